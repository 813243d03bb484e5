//! `serin check`: validates the manifests of a working tree as the daemon does.
//!
//! It needs no cluster and no network.

mod before;
mod files;
mod github;
mod json;
mod published;
mod sarif;
#[cfg(test)]
mod tests;
mod text;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::ValueEnum;

use crate::cli::check::files::CheckedFiles;
use crate::cli::common::overlay::check_overlay;
use crate::cli::common::paint::Paint;
use crate::cli::common::recorded_sources::{PATH, Reach, with_recorded_settings};
use crate::cli::common::source::find_source;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use crate::setup::values::VALUES_FILE;
use serin_api::workload::WORKLOAD_KINDS;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::policy::{Policies, PolicyFile, check_policies};
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, SourceOptions, setting_flags};
use serin_engine::input::freeze::{FREEZE_FILE, Freeze, WRONG_FREEZE_FILES};
use serin_git::working_tree::{WorkingTree, WorkingTreeError, read_file};
use serin_manifest::checks::adoption::adoption_notes;
use serin_manifest::checks::adoption::placeholders::placeholder_notes;
use serin_manifest::checks::notes::manifest_notes;
use serin_manifest::{
    Desired, Diagnostic, DiagnosticSeverity, POLICY_FILE, check_edits, check_images, check_references,
    propose_all_kinds, restart_note,
};

pub(crate) use crate::cli::check::before::{behind_note, commit_before};

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin check --config .serin-values.yaml   check the source that serin init has set up
  serin check                               check the current directory
  serin check clusters/prod -o github       annotate a pull request in GitHub Actions
  serin check prod --build kustomize        check an overlay
  helm template chart | serin check -       check rendered manifests";

/// Flags of `serin check`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("check")))]
pub(crate) struct CheckArgs {
    /// Files and directories to validate, or - for stdin [default: the source's directory from
    /// --config, or the current directory]
    #[arg(value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,

    /// Output format: text, json, sarif or github
    #[arg(short, long, value_enum, default_value_t = CheckFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: CheckFormat,

    /// Minimum severity that causes exit code 1: warning (all findings) or error
    #[arg(long, value_enum, default_value_t = FailOn::Warning, hide_possible_values = true, value_name = "SEVERITY")]
    pub(crate) fail_on: FailOn,

    /// Settings file for serin run; provides the source's directory, kinds and namespaces
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG", help_heading = "Source")]
    pub(crate) config: Option<String>,

    /// Source to use from the settings file [default: the only source]
    #[arg(long, value_name = "NAME", requires = "config", help_heading = "Source")]
    pub(crate) source: Option<String>,
}

/// `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CheckFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
    /// SARIF 2.1.0, for code scanning.
    Sarif,
    /// Workflow commands of GitHub Actions.
    Github,
}

/// `--fail-on`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailOn {
    /// Errors and warnings.
    Warning,
    /// Only errors.
    Error,
}

/// The result of a check.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct CheckReport {
    /// The problems, sorted by file and line.
    pub(crate) findings: Vec<Diagnostic>,
    /// The number of manifest files.
    pub(crate) files: usize,
    /// The number of objects in them, valid or not.
    pub(crate) objects: usize,
    /// Effects of the change that are not wrong, but may surprise.
    pub(crate) notes: Vec<String>,
}

impl CheckReport {
    /// The number of findings with this severity.
    pub(crate) fn count(&self, severity: DiagnosticSeverity) -> usize {
        self.findings.iter().filter(|finding| finding.severity == severity).count()
    }
}

/// Checks the files and prints the findings.
///
/// # Errors
/// If the settings are invalid, a file cannot be read, or there are no manifests.
pub(crate) fn run(args: &CheckArgs, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let CheckArgs { paths, output, fail_on, config, source } = args;
    let here = &environment.current_dir;
    let tree = WorkingTree::around(here).map_err(unreadable)?;
    // An empty variable counts as not set.
    let config = config.as_deref().filter(|config| !config.is_empty());
    let given = match (config, &paths[..]) {
        (None, [] | [_]) if !paths.iter().any(|path| is_stdin(path)) => {
            with_recorded_settings(&given, environment, paths.first().map(PathBuf::as_path), Reach::Clone)
        }
        _ => given,
    };
    // The settings require a repository. It is not used.
    let given = if config.is_none() { given.with("sources[].repo", ".") } else { given };
    let has_directory = config.is_some() || given.text(PATH).is_some();
    let has_unread_settings = !has_directory && paths.is_empty() && here.join(VALUES_FILE).is_file();
    let loaded = load(config, given, environment, SettingsUse::Files).map_err(Failure::usage)?;
    let source = find_source(&loaded.settings.sources, source.as_deref())?;
    let paths = match &paths[..] {
        [] if has_directory => vec![tree.root().join(source.options.root.as_str())],
        [] => vec![here.clone()],
        paths => paths.iter().map(|path| if is_stdin(path) { path.clone() } else { here.join(path) }).collect(),
    };
    let report = check(&tree, &paths, &source.options)?;
    print_result(&match output {
        CheckFormat::Text => text::render(&report, Paint::for_stdout()),
        CheckFormat::Json => json::render(&report),
        CheckFormat::Sarif => sarif::render(&report),
        CheckFormat::Github => github::render(&report),
    })?;
    report.notes.iter().for_each(|note| print_note(&format!("note: {note}")));
    if *output == CheckFormat::Sarif && report.findings.len() > sarif::MAX_RESULTS {
        print_note(&format!("warning: the output has only the first {} findings", sarif::MAX_RESULTS));
    }
    if has_unread_settings && !report.findings.is_empty() {
        print_note(&format!("note: to check with the settings that serin init wrote, pass --config {VALUES_FILE}"));
    }
    let fails = |finding: &Diagnostic| finding.is_error() || *fail_on == FailOn::Warning;
    Ok(if report.findings.iter().any(fails) { ExitStatus::Findings } else { ExitStatus::Ok })
}

/// The note for a repository with SHA-256 ids or reftables.
const NO_HISTORY: &str = "Serin cannot read the commits of this repository, so it has not checked what has changed";

/// Loads the files at `paths` as the daemon loads a commit.
fn check(tree: &WorkingTree, paths: &[PathBuf], options: &SourceOptions) -> Result<CheckReport, Failure> {
    let files = match options.rules.build {
        Some(_) => CheckedFiles::built(tree, paths, options)?,
        None => CheckedFiles::plain(tree, paths, options)?,
    };
    let (CheckedFiles { desired, before, .. }, rules) = (&files, &options.rules);
    let read_place = |place: &Path| read_file(place, rules.max_file_bytes).map_err(unreadable);
    let read = |path: &TreePath| files.read(path);
    let objects = desired.objects.len() + desired.invalid.len();
    let mut findings = check_references(desired, |_| true, read);
    findings.extend(check_images(desired, |_| true, read));
    findings.extend(published::changes(tree.root(), paths, options, desired, read)?);
    findings.extend(check_edits(desired, before, read));
    let has_changed = |key: &&ObjectKey| {
        let (now, earlier) = (desired.objects.get(*key), before.objects.get(*key));
        now.zip(earlier).is_some_and(|(now, earlier)| *now.object() != *earlier.object())
    };
    let notes = desired.objects.keys().filter(has_changed).filter_map(|key| restart_note(desired, key));
    // The files may be in another repository than the current directory.
    let first = paths.iter().find_map(|path| path.canonicalize().ok());
    let directory = first.as_deref().map(|path| if path.is_dir() { path } else { path.parent().unwrap_or(path) });
    let clone = directory.and_then(|directory| WorkingTree::around(directory).ok()).filter(WorkingTree::is_repository);
    let root = clone.as_ref().unwrap_or(tree).root();
    let policies = policies_of(&root.join(POLICY_FILE), options, read_place)?;
    let no_history = tree.has_unreadable_commits().then(|| NO_HISTORY.to_owned());
    let notes = notes
        .chain(files.notes.clone())
        .chain(manifest_notes(desired))
        .chain(adoption_notes(desired, rules, |_| true))
        .chain(placeholder_notes(desired))
        .chain(policies.note())
        .chain(no_history)
        .collect();
    findings.extend(check_policies(&policies, desired, None, read));
    if let Some(loaded) = &files.built {
        let (changed, others): (Vec<_>, Vec<_>) = desired.objects.keys().partition(has_changed);
        check_overlay(loaded, changed.into_iter().chain(others).cloned(), &mut findings);
        findings = findings.into_iter().map(|finding| loaded.locate(finding)).collect();
    }
    findings.extend(desired.diagnostics.iter().filter(|it| !is_caused_by_invalid_agent(it, desired)).cloned());
    let freeze = root.join(FREEZE_FILE);
    if paths.iter().all(|path| is_stdin(path)) {
        // The manifests may be for another repository.
    } else if freeze.is_file() {
        findings.extend(Freeze::parse(&read_place(&freeze)?.unwrap_or_default()).err());
    } else {
        let wrong = WRONG_FREEZE_FILES.iter().filter(|name| root.join(name).is_file());
        findings.extend(wrong.map(|name| Freeze::wrong_name(name)));
    }
    propose_all_kinds(&mut findings, rules);
    findings.sort();
    Ok(CheckReport { findings, files: files.count, objects, notes })
}

/// Whether the kind of an object may be refused only because the agent that adopts it is invalid.
fn is_caused_by_invalid_agent(finding: &Diagnostic, desired: &Desired) -> bool {
    let Some(key) = finding.object.as_ref().filter(|it| finding.is_kind_refused() && WORKLOAD_KINDS.contains(&it.kind))
    else {
        return false;
    };
    let mut agents =
        desired.invalid.iter().filter(|it| it.kind == Kind::AGENT_RUNTIME && it.namespace == key.namespace);
    agents.any(|agent| desired.invalid.contains(&ObjectKey { kind: Kind::DEPLOYMENT, ..agent.clone() }))
}

/// The policies of the settings, and those in the file of the working tree.
fn policies_of(
    place: &Path,
    options: &SourceOptions,
    read: impl Fn(&Path) -> Result<Option<Vec<u8>>, Failure>,
) -> Result<Arc<Policies>, Failure> {
    let problem = |why: &str| Failure::message(ExitStatus::Findings, format!("{POLICY_FILE}: {why}"));
    if place.with_extension("yml").exists() {
        return Err(problem("not found\n  hint: rename .serin/policies.yml"));
    }
    if place.is_symlink() || place.is_dir() {
        return Err(problem("must be a regular file"));
    }
    if !place.is_file() {
        return Ok(Arc::clone(&options.policies));
    }
    let contents = read(place)?.ok_or_else(|| problem("the file is too large"))?;
    let file = PolicyFile::new(TreePath::new(POLICY_FILE), &contents);
    Ok(Arc::new(Policies::read(options.policies.files().iter().cloned().chain([file]).collect())))
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn unreadable(error: WorkingTreeError) -> Failure {
    let status = match &error {
        WorkingTreeError::Missing { .. }
        | WorkingTreeError::Link { .. }
        | WorkingTreeError::Special { .. }
        | WorkingTreeError::TooDeep { .. } => ExitStatus::NotFound,
        WorkingTreeError::Repository { .. } => ExitStatus::Unavailable,
        // The file was deleted during the check.
        WorkingTreeError::Read { source, .. } if source.kind() == ErrorKind::NotFound => ExitStatus::NotFound,
        WorkingTreeError::Read { .. } => ExitStatus::Internal,
    };
    Failure::new(status, error)
}
