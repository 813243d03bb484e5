//! `serin init`: writes an agent for the Deployment that a repository or a cluster has.

mod choice;
mod existing;
mod follow;
mod layout;
mod objects;
mod plan;
mod quality_gate;
mod revert_paths;

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use choice::{choose, choose_deployment, choose_service};
use layout::{Packaging, YamlFiles, below};
use objects::{TeamFiles, TeamObjects};
use plan::{FoundDeployment, Setup, VALUES_FILE};
use quality_gate::QualityGateArgs;
use revert_paths::TeamRepository;
use serde_json::Value;

use crate::cli::check::{self, CheckArgs, CheckFormat, FailOn};
use crate::cli::common::connect::repository_failure;
use crate::cli::common::gaps::gaps_of;
use crate::cli::common::user_git::{read_git, user_git};
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::{print_note, print_result, to_yaml};
use crate::decision::edit::read_documents;
use crate::git::checkout::{Checkout, MAIN_BRANCH};
use crate::git::working_tree::{WorkingTree, WorkingTreeFiles, read_file};
use crate::ids::{AgentKey, TreePath};
use crate::manifest::load::load_file;
use crate::manifest::{DEFAULT_MAX_FILE_BYTES, DeploymentLinks, assemble, find_parts, is_manifest};
use crate::object::{Object, ObjectKey};
use crate::settings::{Environment, GivenSettings, setting_flags};

pub(super) const EXAMPLES: &str = "\
Examples:
  serin init --follow -n shop                  keep Argo CD, Flux or Helm (recommended)
  serin init                                   let Serin apply the chart, kustomization or manifests
  serin init deploy/bot -n shop -f prod.yaml   use a chart, with the flags from helm install
  serin init overlays/prod --deployment bot    select one of several Deployments
  serin init --agent shop/bot --judge judge    add a judge to an existing agent";

const VALUES_HEADER: &str = "\
# Serin's Helm values. `adoptKinds` lets Serin adopt the existing objects. Remove it afterwards.\n";

/// Flags of `serin init`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("init")))]
pub(crate) struct InitArgs {
    /// Let Argo CD, Flux or Helm keep applying the Deployment
    #[arg(long, conflicts_with_all = ["skip", "release", "set", "helm_skip_kind"])]
    follow: bool,
    /// Add analyses to an existing AgentRuntime in the repository, instead of generating an agent
    #[arg(long, value_name = "NAME", conflicts_with_all = ["follow", "deployment", "extend"])]
    agent: Option<String>,
    /// With --follow: read rendered manifests from this file (- for stdin) instead of the cluster
    #[arg(long, value_name = "FILE", requires = "follow")]
    rendered: Option<PathBuf>,
    /// Directory containing the chart, kustomization or manifests [default: search the current
    /// directory]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,

    /// Deployment to use, if there are several
    #[arg(long, value_name = "NAME")]
    deployment: Option<String>,

    /// Service that receives user traffic, if several Services select the pods
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Name or number of the Service's port, if it has several
    #[arg(long, value_name = "PORT")]
    port: Option<String>,
    /// Objects that another tool applies: a kind, or one object such as Job/migrate
    #[arg(long, value_name = "OBJECT", value_delimiter = ',')]
    skip: Vec<String>,
    /// Helm values of an existing Serin installation; the generated values keep its sources
    #[arg(long, value_name = "FILE")]
    extend: Option<PathBuf>,
    /// Namespace to read with --follow or --agent, and the default for manifests that specify none
    #[arg(short, long, default_value = "default")]
    namespace: String,

    /// Helm release name [default: the chart name]
    #[arg(long, value_name = "NAME", help_heading = "Chart")]
    release: Option<String>,

    /// Helm values file; can be repeated
    #[arg(short = 'f', long, value_name = "FILE", help_heading = "Chart")]
    values: Vec<PathBuf>,

    /// Helm value that only skipped objects use, such as a password in a Secret; the generated
    /// files contain a placeholder instead; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', help_heading = "Chart")]
    set: Vec<String>,
    /// Kind that another tool applies, such as Job.batch; can be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',', help_heading = "Chart")]
    helm_skip_kind: Vec<String>,

    #[command(flatten)]
    quality_gate: QualityGateArgs,
}

/// Writes the files, and checks them.
pub(super) fn run(args: &InitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let here = &environment.current_dir;
    let checkout = Checkout::find(here).map_err(repository_failure)?;
    let root = checkout.root().to_owned();
    let in_repository = |path: &Path| {
        let outside = || usage(format!("{} not found in this repository", path.display()));
        let is_root = here.join(path).canonicalize().is_ok_and(|path| path == root);
        checkout.path_of(&here.join(path)).or(is_root.then(String::new)).ok_or_else(outside)
    };
    let named = in_repository(args.path.as_deref().unwrap_or(Path::new(".")))?;
    let values = args.values.iter().map(|file| in_repository(file)).collect::<Result<Vec<_>, _>>()?;

    if let Some(name) = &args.agent {
        return existing::run(name, args, (&root, &yaml_files(&root, &named)?), given, environment);
    }
    let yaml = yaml_files(&root, "")?;
    if args.follow {
        return follow::run(
            args,
            &TeamRepository { root: &root, yaml: &yaml, named: &named, values: &values },
            given,
            environment,
        );
    }
    if let Some(file) = layout::file_of_gitops_tool(&yaml) {
        print_note(&format!(
            "note: {file} is for Argo CD or Flux; to keep that tool, use `serin init --follow` instead"
        ));
    }
    let found = choose(
        "directory",
        layout::candidates(&yaml, &named),
        |(_, directory)| directory.clone(),
        "serin init DIRECTORY",
    )?;
    let (packaging, directory) = found.clone().unwrap_or((Packaging::Plain, below(&named, "deploy")));
    let (files, mut new_files) =
        (TeamFiles { root: &root, packaging, directory: &directory, values: &values, args, environment }, Vec::new());
    let mut team = if found.is_some() {
        files.load()?
    } else {
        let (path, text) = (below(&directory, "deployment.yaml"), include_str!("deployment.yaml"));
        print_note(&format!("note: no manifests found, so {path} is an example; set your image and port in it"));
        new_files.push((path.clone(), text.to_owned()));
        let file = load_file(&TreePath::new(path), text.as_bytes(), &files.options(&[])?.rules);
        TeamObjects { desired: assemble([file]), ..TeamObjects::default() }
    };
    if packaging == Packaging::Kustomization {
        team.settings["revertPaths"] = layout::own_kustomizations(&yaml, &directory).into_iter().collect();
    }
    refuse_existing(&root, args.quality_gate.has_judge().then_some(VALUES_FILE))?;
    let mut setup = plan_setup(&files, &team)?;
    if let Some(file) = &args.extend {
        setup.extend(read_values(&here.join(file))?);
    }
    new_files.extend(setup.files.iter().cloned());
    new_files.push((VALUES_FILE.to_owned(), format!("{VALUES_HEADER}{}", to_yaml(&setup.values)?)));
    write_new(&root, &new_files)?;

    let notes = setup.notes.iter().chain(&team.note).cloned().chain(other_users(&root, &yaml, &directory));
    notes.for_each(|note| print_note(&format!("note: {note}")));
    note_gaps(&root, setup.files[0].0.rsplit_once('/').map_or("", |it| it.0), &setup.agent)?;
    let status = check_source(&root, setup.added_source.clone(), environment)?;
    print_result(&format!("\n{}", setup.next_steps(team.settings["helm"]["releaseName"].as_str())))?;
    Ok(status)
}

fn plan_setup(files: &TeamFiles<'_>, team: &TeamObjects) -> Result<Setup, Failure> {
    let TeamFiles { root, packaging, directory, args, .. } = *files;
    let all = Vec::from_iter(team.desired.objects.values().map(|manifest| manifest.object()));
    let mut objects = Vec::from_iter(all.iter().map(AsRef::as_ref));
    let deployment = choose_deployment(&objects, &team.desired.diagnostics, args)?;
    if packaging == Packaging::Kustomization && directory.is_empty() {
        let why = "Serin adds an overlay, and kustomize allows none below the kustomization that it builds on";
        return Err(usage(why).hint(
            "move its files into DIR, list DIR in a new kustomization here so that no tool prunes them, and run `serin init DIR`",
        ));
    }
    if team.rules.skips(&deployment.kind(), deployment.name()) {
        let why = format!("{} has placeholders, and Serin would overwrite their real values", deployment.key());
        return Err(Failure::message(ExitStatus::Findings, why).hint("move these values into a Secret"));
    }
    objects.retain(|it| !team.rules.skips(&it.kind(), it.name()));
    let links = DeploymentLinks::among(&Vec::from_iter(
        objects.iter().copied().filter(|it| it.namespace() == deployment.namespace()),
    ));
    let (service, port) = choose_service(deployment.name(), &links, args)?;
    let mut agent = Object::bare(&ObjectKey::agent(&deployment.agent_key()));
    agent.set(&["spec", "workloadRef", "service"], service);
    let parts =
        find_parts(&agent, &links).map_err(|it| Failure::message(ExitStatus::Findings, it.message).hint(&it.hint))?;
    let source = with_origin(root, team.settings.clone());
    let quality_gate = &args.quality_gate.discover(&deployment.agent_key(), deployment, &all)?;
    Ok(Setup::new(FoundDeployment {
        packaging,
        directory,
        parts: &parts,
        port,
        objects: &objects,
        source,
        quality_gate,
    }))
}

/// The settings of a `source`, with the repository and the branch of the clone at `root`.
fn with_origin(root: &Path, mut source: Value) -> Value {
    let git = |arguments: &[&str], otherwise: &str| {
        let answer = read_git(&mut user_git(root, arguments)).ok().filter(|answer| !answer.is_empty());
        answer.unwrap_or_else(|| otherwise.to_owned())
    };
    source["repo"] =
        without_login(&git(&["remote", "get-url", "origin"], "https://git.example.com/team/config.git")).into();
    source["branch"] = git(&["branch", "--show-current"], MAIN_BRANCH).into();
    source
}

/// Runs `serin check` with the values that were written.
fn check_source(root: &Path, source: Option<String>, environment: &Environment) -> Result<ExitStatus, Failure> {
    let config = Some(root.join(VALUES_FILE).display().to_string());
    let check = CheckArgs { paths: Vec::new(), output: CheckFormat::Text, fail_on: FailOn::Warning, config, source };
    check::run(&check, GivenSettings::default(), environment)
}

/// Notes on the files that change what is deployed from `directory`.
fn other_users(root: &Path, yaml: &YamlFiles, directory: &str) -> Vec<String> {
    let deployers = yaml.iter().filter(|(_, text)| layout::deploys(text, directory)).map(|(file, _)| {
        format!("{file} deploys this directory; Serin does not read its namespace, release name, values or patches")
    });
    let overlays = layout::bases(yaml).into_iter().filter(|(_, bases)| bases.iter().any(|it| it == directory)).map(|(overlay, _)| {
        format!("the kustomization in ./{overlay} builds on this directory; Serin ignores it, and a revert reaches it too")
    });
    let names = fs::read_dir(root.join(directory))
        .into_iter()
        .flatten()
        .filter_map(|it| it.ok()?.file_name().into_string().ok());
    let overrides = names.filter(|name| name.starts_with(".argocd-source"));
    deployers
        .chain(overlays)
        .chain(
            overrides.map(|name| format!("Serin does not read {name}; move its images and parameters to your files")),
        )
        .collect()
}

/// Says what the analyses of an agent in `directory` do not check.
fn note_gaps(root: &Path, directory: &str, agent: &AgentKey) -> Result<(), Failure> {
    let objects = plain_objects(&yaml_files(root, directory)?, &agent.namespace);
    let find = |key: &ObjectKey| objects.iter().find(|it| it.key() == *key).map(|it| Object::clone(it));
    if let Some(gaps) = find(&ObjectKey::agent(agent)).and_then(|it| gaps_of(&it, find)) {
        print_note(&format!(
            "note: {gaps}; `serin init --agent {agent}` adds analyses with --judge-url or --prometheus"
        ));
    }
    Ok(())
}

/// The objects of the files that need no rendering.
fn plain_objects(yaml: &YamlFiles, default_namespace: &str) -> Vec<Arc<Object>> {
    let documents = yaml.iter().filter_map(|(path, text)| read_documents(path, text).ok()).flatten();
    let with_namespace = |mut object: Object| {
        if object.namespace().is_empty() {
            object.set(&["metadata", "namespace"], default_namespace);
        }
        Arc::new(object)
    };
    documents.filter_map(|document| Object::from_value(document.into_value()).ok()).map(with_namespace).collect()
}

fn yaml_files(root: &Path, directory: &str) -> Result<YamlFiles, Failure> {
    let mut listed = WorkingTreeFiles::default();
    WorkingTree::around(root).and_then(|tree| tree.list(root, &mut listed)).map_err(Failure::usage)?;
    listed.files.retain(|path, _| is_manifest(path) || path.as_str().ends_with("Kustomization"));
    listed.files.retain(|path, _| Path::new(path.as_str()).starts_with(directory));
    let read = |place: &Path| read_file(place, DEFAULT_MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
    Ok(listed.files.into_iter().map(|(path, place)| (path, read(&place))).collect())
}

/// The Helm values of an installed Serin.
fn read_values(file: &Path) -> Result<Value, Failure> {
    let text = fs::read(file).map_err(|error| not_found(format!("cannot read {}: {error}", file.display())))?;
    let documents =
        read_documents(&TreePath::new(file.display().to_string()), &text).map_err(|error| usage(error.render()))?;
    let mut values = documents.into_iter().map(|document| document.into_value());
    values.find(|it| it["settings"]["sources"].is_array()).ok_or_else(|| {
        usage(format!("{} has no `settings.sources`", file.display()))
            .hint("write it with `helm get values serin -n serin -o yaml`")
    })
}

fn refuse_existing(root: &Path, paths: impl IntoIterator<Item: AsRef<str>>) -> Result<(), Failure> {
    let Some(path) = paths.into_iter().find(|path| root.join(path.as_ref()).symlink_metadata().is_ok()) else {
        return Ok(());
    };
    Err(usage(format!("{} already exists, so nothing was written", path.as_ref())).hint("to start again, remove it"))
}

/// Writes all files, or none if one of them exists.
fn write_new(root: &Path, files: &[(String, String)]) -> Result<(), Failure> {
    refuse_existing(root, files.iter().map(|(path, _)| path))?;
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
