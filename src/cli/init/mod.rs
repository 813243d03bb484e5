//! `serin init`: writes an agent for the Deployment that a repository has, and changes no file.

mod layout;
mod plan;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use layout::{Packaging, below, from_own_directory};
use plan::{FoundDeployment, Setup, VALUES_FILE};
use serde_json::{Value, json};

use crate::cli::check::{self, CheckArgs, CheckFormat, FailOn};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::overlay::load_checkout;
use crate::cli::common::user_git::{read_git, user_git};
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::{print_note, print_result, to_yaml};
use crate::git::checkout::{Checkout, MAIN_BRANCH};
use crate::git::working_tree::{WorkingTree, WorkingTreeFiles, read_file};
use crate::ids::TreePath;
use crate::manifest::load::load_file;
use crate::manifest::{CheckRule, DEFAULT_MAX_FILE_BYTES, Desired, KindRule, assemble, kind_name};
use crate::object::{Kind, Object};
use crate::render::CHART_FILE;
use crate::settings::resolve::load;
use crate::settings::{Environment, GivenSettings, SettingsUse, SourceOptions};

pub(super) const EXAMPLES: &str = "\
Examples:
  serin init                                     find the chart, the kustomization or the manifests
  serin init deploy/bot -n shop -f prod.yaml     a chart, with the flags of its helm install
  serin init overlays/prod --deployment bot      one of several Deployments";

const VALUES_HEADER: &str = "\
# Values for the chart of Serin. `adoptKinds` lets it take over the objects that run already: remove that afterwards.\n";

/// The kinds of a chart that stay with another tool. Secrets do not belong in git, and with roles a
/// push could get any right.
const SKIPPED: [Kind; 3] = [Kind::SECRET, Kind::ROLE, Kind::ROLE_BINDING];

/// Flags of `serin init`.
#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// Directory with the chart, the kustomization or the manifests [default: search the current
    /// directory]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,

    /// Deployment of the agent, if there are several
    #[arg(long, value_name = "NAME")]
    deployment: Option<String>,

    /// Namespace of the objects that name none
    #[arg(short, long, default_value = "default")]
    namespace: String,

    /// Name of the release [default: the name of the chart]
    #[arg(long, value_name = "NAME", help_heading = "Chart")]
    release: Option<String>,

    /// File with values; can be repeated
    #[arg(short = 'f', long, value_name = "FILE", help_heading = "Chart")]
    values: Vec<PathBuf>,

    /// Kind that another tool applies, such as Job.batch; can be repeated
    #[arg(long, value_name = "KIND", help_heading = "Chart")]
    helm_skip_kind: Vec<String>,
}

/// Writes the files, and checks them.
pub(super) fn run(args: &InitArgs, environment: &Environment) -> Result<ExitStatus, Failure> {
    let here = &environment.current_dir;
    let checkout = Checkout::find(here).map_err(repository_failure)?;
    let root = checkout.root().to_owned();
    let in_repository = |path: &Path| {
        let outside = || usage(format!("{} not found in this repository", path.display()));
        let is_root = here.join(path).canonicalize().is_ok_and(|path| path == root);
        checkout.path_of(&here.join(path)).or(is_root.then(String::new)).ok_or_else(outside)
    };
    let named = in_repository(args.path.as_deref().unwrap_or(Path::new(".")))?;
    let values = args.values.iter().map(|file| Ok(from_own_directory(&in_repository(file)?)));
    let values = values.collect::<Result<Vec<_>, Failure>>()?;
    let mut helm = json!({"valuesFiles": values, "skipKinds": []});

    let (found, mut new_files) = (find_directory(&root, &named)?, Vec::new());
    let (packaging, directory) = found.clone().unwrap_or((Packaging::Plain, below(&named, "deploy")));
    let desired = if found.is_some() {
        load_objects(&root, (packaging, &directory), args, &mut helm, environment)?
    } else {
        let (path, text) = (below(&directory, "deployment.yaml"), include_str!("deployment.yaml"));
        let options = source(args, GivenSettings::default(), environment)?;
        new_files.push((path.clone(), text.to_owned()));
        assemble([load_file(&TreePath::new(path), text.as_bytes(), &options.rules)])
    };
    let skipped = Vec::from_iter(helm["skipKinds"].as_array().into_iter().flatten().filter_map(Value::as_str));
    let is_applied = |it: &Arc<Object>| !skipped.contains(&kind_name(&it.kind()).as_str());
    let objects = Vec::from_iter(desired.objects.values().map(|manifest| manifest.object()).filter(is_applied));
    let objects = Vec::from_iter(objects.iter().map(AsRef::as_ref));
    let deployment = choose_deployment(&objects, &desired, args)?;
    let git = |arguments: &[&str], otherwise: &str| {
        let answer = read_git(&mut user_git(&root, arguments)).ok().filter(|answer| !answer.is_empty());
        answer.unwrap_or_else(|| otherwise.to_owned())
    };
    let setup = Setup::new(&FoundDeployment {
        packaging,
        directory: &directory,
        deployment,
        objects: &objects,
        helm: helm.clone(),
        repo: &without_login(&git(&["remote", "get-url", "origin"], "https://git.example.com/team/config.git")),
        branch: &git(&["branch", "--show-current"], MAIN_BRANCH),
    });
    let setup = setup.map_err(|(why, hint)| Failure::message(ExitStatus::Findings, why).hint(&hint))?;
    new_files.extend(setup.files.iter().cloned());
    new_files.push((VALUES_FILE.to_owned(), format!("{VALUES_HEADER}{}", to_yaml(&setup.values)?)));
    write_new(&root, &new_files)?;
    if !skipped.is_empty() {
        print_note(&format!(
            "note: if the chart has objects of these kinds, Serin will not apply them: {}",
            skipped.join(", ")
        ));
    }
    if packaging == Packaging::Chart && args.values.is_empty() {
        print_note(
            "note: Serin will use only the default values; if you install the chart with -f, run `serin init` with it too",
        );
    }
    if !setup.more_kinds.is_empty() {
        let kinds = setup.more_kinds.join(", ");
        print_note(&format!(
            "note: with {VALUES_FILE}, whoever can push can also apply any object of these kinds: {kinds}"
        ));
    }
    let config = Some(root.join(VALUES_FILE).display().to_string());
    let check =
        CheckArgs { paths: Vec::new(), output: CheckFormat::Text, fail_on: FailOn::Warning, config, source: None };
    let status = check::run(&check, GivenSettings::default(), environment)?;
    print_result(&format!("\n{}", setup.next_steps(helm["releaseName"].as_str())))?;
    Ok(status)
}

/// The directory with the Deployment, at or below `named`. `None`: there is none.
fn find_directory(root: &Path, named: &str) -> Result<Option<(Packaging, String)>, Failure> {
    let mut listed = WorkingTreeFiles::default();
    WorkingTree::around(root).and_then(|tree| tree.list(&root.join(named), &mut listed)).map_err(Failure::usage)?;
    let read =
        |path: &TreePath| read_file(&listed.files[path], DEFAULT_MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
    let Some((packaging, all)) = layout::candidates(&Vec::from_iter(listed.files.keys()), named, read) else {
        return Ok(None);
    };
    let directory = choose("directory", &all, "serin init DIRECTORY")?;
    if packaging == Packaging::Kustomization && directory.is_empty() {
        let why = "Serin adds an overlay, and kustomize allows none below the kustomization that it builds on";
        return Err(usage(why.to_owned()).hint("move the kustomization and its files into a directory"));
    }
    Ok(Some((packaging, directory.clone())))
}

/// A source with these settings, and with all kinds.
fn source(args: &InitArgs, given: GivenSettings, environment: &Environment) -> Result<SourceOptions, Failure> {
    let given = given.with("sources[].repo", ".").with("sources[].defaultNamespace", &args.namespace);
    let loaded = load(None, given, environment, SettingsUse::Files).map_err(Failure::usage)?;
    let mut options = loaded.settings.sources[0].options.clone();
    options.rules.kinds = vec![KindRule::Any];
    Ok(options)
}

/// Builds the directory. For a chart, completes the settings in `helm`.
fn load_objects(
    root: &Path,
    (packaging, directory): (Packaging, &str),
    args: &InitArgs,
    helm: &mut Value,
    environment: &Environment,
) -> Result<Desired, Failure> {
    let mut given = GivenSettings::default();
    let mut skipped = BTreeSet::from_iter(args.helm_skip_kind.iter().cloned().chain([kind_name(&Kind::SECRET)]));
    if packaging == Packaging::Chart {
        let description = fs::read_to_string(root.join(below(directory, CHART_FILE))).map_err(Failure::internal)?;
        let description: Value = serde_saphyr::from_str(&description).unwrap_or_default();
        helm["releaseName"] = args.release.as_deref().or(description["name"].as_str()).into();
        given = given.with("sources[].build", "helm").with("sources[].helm.chart", ".");
        // The directory of Serin does not exist yet, so the chart stands in as the source.
        let up = "../".repeat(directory.split_terminator('/').count());
        let files = helm["valuesFiles"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let files = Vec::from_iter(files.map(|file| file.replacen("../", &up, 1)));
        let lists = [("valuesFiles", files.join(",")), ("skipKinds", Vec::from_iter(skipped.clone()).join(","))];
        let all = lists.into_iter().chain(args.release.clone().map(|name| ("releaseName", name)));
        for (key, items) in all.filter(|(_, items)| !items.is_empty()) {
            given = given.with_items(&format!("sources[].helm.{key}"), &items);
        }
    } else if packaging == Packaging::Kustomization {
        given = given.with("sources[].build", "kustomize");
    }
    let mut config = source(args, given, environment)?;
    config.root = TreePath::new(directory);
    let loaded = load_checkout(Checkout::find(root).map_err(repository_failure)?, &config)?;
    if let Some(failure) = loaded.overlay.as_ref().and_then(|overlay| overlay.build.failure.as_ref()) {
        return Err(Failure::message(ExitStatus::Findings, failure.render()));
    }
    if packaging == Packaging::Chart {
        let errors =
            loaded.desired.diagnostics.iter().filter(|it| it.rule == CheckRule::Unsupported && it.field == "kind");
        let of_cluster = errors.filter_map(|error| error.object.as_ref());
        let keys = loaded.desired.objects.keys().filter(|key| SKIPPED.contains(&key.kind)).chain(of_cluster);
        skipped.extend(keys.map(|key| kind_name(&key.kind)));
        helm["skipKinds"] = skipped.into_iter().collect();
    }
    Ok(loaded.desired.clone())
}

fn choose_deployment<'a>(objects: &[&'a Object], desired: &Desired, args: &InitArgs) -> Result<&'a Object, Failure> {
    if let Some(agent) = objects.iter().find(|object| object.is_of(&Kind::AGENT_RUNTIME)) {
        return Err(usage(format!("the manifests have {} already", agent.key())));
    }
    let is_wanted =
        |it: &&Object| it.is_of(&Kind::DEPLOYMENT) && args.deployment.as_deref().is_none_or(|name| it.name() == name);
    let deployments = Vec::from_iter(objects.iter().copied().filter(is_wanted));
    if deployments.is_empty() {
        let named = args.deployment.as_ref().map(|name| format!(" {name:?}")).unwrap_or_default();
        let error = desired.diagnostics.iter().find(|it| it.is_error()).map(|it| format!("\n{}", it.render()));
        return Err(not_found(format!("no valid Deployment{named} found{}", error.unwrap_or_default())));
    }
    let names = Vec::from_iter(deployments.iter().map(|it| it.name().to_owned()));
    let name = choose("Deployment", &names, "--deployment NAME")?;
    Ok(deployments[names.iter().position(|it| it == name).unwrap_or_default()])
}

/// The only choice, or the one that a person on a terminal makes. `how` names it without one.
fn choose<'a>(what: &str, choices: &'a [String], how: &str) -> Result<&'a String, Failure> {
    let undecided = || {
        usage(format!("there is more than one {what}: {}", choices.join(", ")))
            .hint(&format!("choose one with `{how}`"))
    };
    match choices {
        [only] => return Ok(only),
        _ if !io::stdin().is_terminal() => return Err(undecided()),
        _ => (1..).zip(choices).for_each(|(number, choice): (usize, _)| print_note(&format!("{number}. {choice}"))),
    }
    print_note(&format!("Which {what} has the agent? Type its number:"));
    let answer = io::stdin().lines().next().and_then(|line| line.ok()?.trim().parse::<usize>().ok());
    answer.and_then(|number| choices.get(number.checked_sub(1)?)).ok_or_else(undecided)
}

/// Writes all files, or none if one of them exists.
fn write_new(root: &Path, files: &[(String, String)]) -> Result<(), Failure> {
    if let Some((path, _)) = files.iter().find(|(path, _)| root.join(path).symlink_metadata().is_ok()) {
        return Err(usage(format!("{path} already exists, so nothing was written")).hint("to start again, remove it"));
    }
    for (path, text) in files {
        let place = root.join(path);
        let written = fs::create_dir_all(place.parent().unwrap_or(root)).and_then(|()| File::create_new(&place));
        let failure = |error| Failure::message(ExitStatus::Internal, format!("cannot write {path}: {error}"));
        written.and_then(|mut file| file.write_all(text.as_bytes())).map_err(failure)?;
        print_note(&format!("created {path}"));
    }
    Ok(())
}

/// The URL of a clone can have a token, which must not be committed.
fn without_login(url: &str) -> String {
    match url.split_once("://").filter(|(scheme, _)| scheme.starts_with("http")) {
        Some((scheme, rest)) => format!("{scheme}://{}", rest.rsplit('@').next().unwrap_or(rest)),
        None => url.to_owned(),
    }
}
