//! `serin test`: runs scenario files, and compares what happens with the timeline beside them.

use std::fmt::Write as _;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use rayon::iter::{IntoParallelRefIterator as _, ParallelIterator as _};
use similar::TextDiff;

use crate::cli::common::manifest_files::manifests_below;
use crate::cli::common::overlay::load_checkout;
use crate::cli::common::paint::Paint;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::{print_note, print_result, to_junit};
use serin_base::encoding::{decode, decode_lossy, text_of};
use serin_base::ids::TreePath;
use serin_base::text::{counted, without_controls};
use serin_controller::settings::{Environment, SourceOptions};
use serin_controller::simulation::scenario::is_scenario;
use serin_controller::simulation::scenario_file::Scenario;
use serin_controller::simulation::{ScenarioResult, StateObserver};
use serin_git::checkout::Checkout;
use serin_git::working_tree::WorkingTree;
use serin_io::files;
use serin_manifest::DEFAULT_MAX_FILE_BYTES;

/// Far more than the longest scenario writes.
const MAX_TIMELINE_BYTES: usize = 64 << 20;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin test                       run all scenario files under the current directory
  serin test --update              update the expected timelines, for review with git diff
  serin test -o junit > tests.xml  write a test report for a CI pipeline";

/// Flags of `serin test`.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct TestArgs {
    /// Scenario files, or directories to search recursively [default: the current directory]
    #[arg(value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,

    /// Update the expected timelines instead of comparing with them
    #[arg(long)]
    pub(crate) update: bool,

    /// Output format: text or junit
    #[arg(short, long, value_enum, default_value_t = TestFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: TestFormat,
}

/// `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum TestFormat {
    /// For people.
    #[default]
    Text,
    /// JUnit XML.
    Junit,
}

struct ScenarioFile {
    name: TreePath,
    place: PathBuf,
    contents: Vec<u8>,
}

/// A scenario file and the result of its run.
struct Tested {
    file: String,
    result: Result<(), TestFailure>,
    warnings: Vec<String>,
}

/// Why a scenario fails.
#[derive(Debug, thiserror::Error)]
enum TestFailure {
    /// It cannot run.
    #[error("{0}")]
    Invalid(String),
    /// The timeline differs. Has the diff.
    #[error("{0}")]
    Different(String),
}

/// Runs all scenarios and prints those that differ.
///
/// # Errors
/// If a path cannot be read, or there are no scenarios.
pub(crate) fn run(args: &TestArgs, environment: &Environment) -> Result<ExitStatus, Failure> {
    let here = &environment.current_dir;
    let paths = if args.paths.is_empty() { vec![here.clone()] } else { args.paths.clone() };
    let mut scenarios = Vec::new();
    for path in &paths {
        scenarios.extend(scenarios_at(&here.join(path))?);
    }
    if scenarios.is_empty() {
        let message = "no scenarios found\n  hint: a scenario file begins with `apiVersion: serin.dev/v1alpha1` and `kind: Scenario`";
        return Err(not_found(message));
    }
    let tested: Vec<Tested> = scenarios.par_iter().map(|file| test(file, args.update)).collect();
    for Tested { file, warnings, .. } in &tested {
        warnings.iter().for_each(|warning| print_note(&format!("warning: {file}: {warning}")));
    }
    print_result(&match args.output {
        TestFormat::Text => render_text(&tested, Paint::for_stdout()),
        TestFormat::Junit => render_junit(&tested)?,
    })?;
    Ok(if tested.iter().any(|test| test.result.is_err()) { ExitStatus::Findings } else { ExitStatus::Ok })
}

/// The scenarios at or below a path.
fn scenarios_at(path: &Path) -> Result<Vec<ScenarioFile>, Failure> {
    let mut scenarios = Vec::new();
    for (name, place) in manifests_below(path)? {
        match files::read(&place, DEFAULT_MAX_FILE_BYTES) {
            Ok(contents) if is_scenario(&decode_lossy(&contents)) => {
                scenarios.push(ScenarioFile { name, place, contents });
            }
            Ok(_) => {}
            // A repository can have large files of any other kind.
            Err(error) if error.kind() == ErrorKind::FileTooLarge && path.is_dir() => {
                print_note(&format!("warning: skipping {name}: {error}"));
            }
            Err(error) => return Err(not_found(format!("cannot read {}: {error}", place.display()))),
        }
    }
    Ok(scenarios)
}

fn test(ScenarioFile { name, place, contents }: &ScenarioFile, update: bool) -> Tested {
    let file = name.to_string();
    let text = decode(contents).map_err(|error| format!("{error}; save it as UTF-8"));
    match text.and_then(|text| timeline(place, &text, None)) {
        Ok(ScenarioResult { timeline, warnings }) => {
            Tested { file, result: compare(place, timeline, update), warnings }
        }
        Err(why) => Tested { file, result: Err(TestFailure::Invalid(why)), warnings: Vec::new() },
    }
}

/// Compares the `timeline` of a scenario with the expected one. With `update`, writes it.
fn compare(place: &Path, timeline: String, update: bool) -> Result<(), TestFailure> {
    let expected_in = place.with_extension("timeline");
    if expected_in.is_symlink() {
        return Err(TestFailure::Invalid(format!("{} is a symbolic link", expected_in.display())));
    }
    if update {
        let failed = |error| TestFailure::Invalid(format!("{}: {error}", expected_in.display()));
        return fs::write(&expected_in, timeline).map_err(failed);
    }
    let expected = match text_of(files::read(&expected_in, MAX_TIMELINE_BYTES)) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(TestFailure::Invalid(format!("cannot read {}: {error}", expected_in.display())));
        }
        read => read.unwrap_or_default(),
    };
    // On Windows, git can change the line endings.
    let expected = expected.replace("\r\n", "\n");
    if timeline == expected {
        return Ok(());
    }
    let name = expected_in.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let diff = TextDiff::from_lines(&expected, &timeline).unified_diff().header(&name, "this run").to_string();
    Err(TestFailure::Different(diff))
}

/// Runs the scenario in the file `place`.
pub fn timeline(place: &Path, text: &str, observer: Option<StateObserver>) -> Result<ScenarioResult, String> {
    let scenario = Scenario::parse(text).map_err(|error| error.to_string())?;
    let directory = place.parent().unwrap_or(place).join(&scenario.manifests);
    let root = directory.canonicalize().map_err(|error| format!("{}: {error}", directory.display()))?;
    // A scenario of somebody else must not show or change private files.
    let tree = WorkingTree::around(place.parent().unwrap_or(place)).map_err(|error| error.to_string())?;
    if !root.starts_with(tree.root()) {
        let (manifests, root) = (scenario.manifests.display(), tree.root().display());
        return Err(format!(
            "manifests: {manifests} must be inside of {root}, the repository or directory of this file; \
             outside of a git repository, put both into one directory"
        ));
    }
    if let Some(path) = &scenario.path {
        if scenario.build.is_some() {
            return Err("path: cannot be combined with `build`; remove one of them".to_owned());
        }
        if !root.join(TreePath::normal(path).as_str()).is_dir() {
            return Err(format!("path: directory {path:?} not found in {}", scenario.manifests.display()));
        }
    }
    if scenario.build.is_some() {
        let checkout = Checkout::find(tree.root()).map_err(|error| error.to_string())?;
        let mut options = SourceOptions::unrestricted("main", &checkout.path_of(&root).unwrap_or_default());
        options.rules.build = scenario.build.map(Into::into);
        let loaded = load_checkout(checkout, &options).map_err(|failure| failure.text().to_owned())?;
        let builds = || loaded.overlay.iter().map(|overlay| &overlay.build);
        builds().find_map(|build| build.failure.as_ref()).map_or(Ok(()), |failure| Err(failure.render()))?;
        let files = builds().flat_map(|build| build.inputs()).map(|(path, text)| (path.clone(), text.to_vec()));
        return scenario.run_in(&options.root, files.collect(), observer).map_err(|error| error.to_string());
    }
    let places = manifests_below(&root).map_err(|failure| failure.text().to_owned())?;
    let manifest = |place: PathBuf| {
        let name = place.strip_prefix(&root).unwrap_or(&place).to_string_lossy().into_owned();
        files::read(&place, DEFAULT_MAX_FILE_BYTES)
            .map(|text| (TreePath::new(name), text))
            .map_err(|error| format!("{}: {error}", place.display()))
    };
    let manifests = places.into_values().map(manifest).collect::<Result<_, _>>()?;
    scenario.run_in(&TreePath::new(""), manifests, observer).map_err(|error| error.to_string())
}

fn render_text(tested: &[Tested], paint: Paint) -> String {
    let mut text = String::new();
    for Tested { file, result, .. } in tested {
        let Err(failure) = result else { continue };
        let lines: String = failure
            .to_string()
            .lines()
            .map(|line| format!("  {}\n", paint.diff_line(&without_controls(line))))
            .collect();
        let _ = write!(text, "{} {file}\n{lines}\n", paint.red("failed:"));
    }
    let failed = tested.iter().filter(|test| test.result.is_err()).count();
    let is_different = tested.iter().any(|test| matches!(test.result, Err(TestFailure::Different(_))));
    let hint = if is_different { "\nif the new timelines are right, write them with serin test --update" } else { "" };
    format!("{text}{} passed, {failed} failed{hint}\n", counted(tested.len() - failed, "scenario"))
}

fn render_junit(tested: &[Tested]) -> Result<String, Failure> {
    let mut suite = TestSuite::new("scenarios");
    for Tested { file, result, .. } in tested {
        let status = match result {
            Ok(()) => TestCaseStatus::success(),
            Err(failure) => {
                let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
                status.set_description(failure.to_string());
                status
            }
        };
        suite.add_test_case(TestCase::new(file.as_str(), status));
    }
    let mut report = Report::new("serin test");
    report.add_test_suite(suite);
    to_junit(&report)
}
