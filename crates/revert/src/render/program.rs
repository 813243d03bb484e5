//! Runs the program of a build on a copy of the inputs.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use super::inputs::BuildInputs;
use serin_base::text::{one_line, shorten};
use serin_git::{ChildFailure, run_limited};

/// As in Argo CD.
const TIME_LIMIT: Duration = Duration::from_secs(90);

const MAX_OUTPUT_BYTES: u64 = 64 << 20;

const MAX_ERROR_CHARS: usize = 600;

/// The first output starts the time limit. Without `PATH`, the program finds neither git nor a
/// plugin. Shells count the size of files in blocks of at least 512 bytes.
const SCRIPT: &str = r#"
echo; program=$(command -v "$1") || { echo 'no program'; exit 1; }
shift; ulimit -f 131073; PATH= HOME=$PWD exec "$program" "$@" >output 2>errors"#;

/// The directory with the copy of the inputs, relative to that in which the program runs.
pub(super) const COPY: &str = "files";

/// A program that writes manifests.
pub(super) struct Program {
    pub(super) name: &'static str,
    /// The oldest version that works.
    pub(super) version: &'static str,
    pub(super) arguments: Vec<String>,
}

/// Why a build has no output.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ProgramFailure {
    /// The same inputs fail again.
    Inputs(String),
    /// Another try may succeed.
    Machine(String),
}

/// The output of the build.
pub(super) fn run(
    Program { name, version, arguments }: &Program,
    inputs: &BuildInputs,
) -> Result<String, ProgramFailure> {
    let of_disk = |error: io::Error| ProgramFailure::Machine(format!("cannot use a temporary directory: {error}"));
    let scratch = tempfile::Builder::new().prefix("serin-build-").tempdir().map_err(of_disk)?;
    let directory = scratch.path().canonicalize().map_err(of_disk)?;
    let copy = directory.join(COPY);
    for (path, contents) in &inputs.files {
        let file = copy.join(path.as_str());
        fs::create_dir_all(file.parent().unwrap_or(&copy))
            .and_then(|()| fs::write(&file, contents))
            .map_err(of_disk)?;
    }
    // Otherwise Go collects its garbage too late for the limit of the process.
    let variables = [("GOMEMLIMIT".to_owned(), "256MiB".to_owned())];
    let command =
        Vec::from_iter(["sh", "-c", SCRIPT, "sh", name].into_iter().chain(arguments.iter().map(String::as_str)));
    let result = run_limited(&directory, &command, &variables, (TIME_LIMIT, TIME_LIMIT));
    let output = directory.join("output");
    if output.metadata().is_ok_and(|file| file.len() > MAX_OUTPUT_BYTES) {
        return Err(ProgramFailure::Inputs(format!("its output has more than {MAX_OUTPUT_BYTES} bytes")));
    }
    match result {
        Ok(_) => fs::read_to_string(output).map_err(of_disk),
        Err(ChildFailure::TimedOut(limit)) => {
            Err(ProgramFailure::Machine(format!("{name} has not ended after {}s", limit.as_secs())))
        }
        Err(ChildFailure::Exit(said)) if said.contains("no program") => {
            Err(ProgramFailure::Machine(format!("{name} not found: install {name} {version} or newer")))
        }
        Err(ChildFailure::Exit(_)) => {
            let errors = fs::read(directory.join("errors")).unwrap_or_default();
            Err(failure(name, &String::from_utf8_lossy(&errors), &copy))
        }
    }
}

/// Reads what a failed program has printed. `copy` is the directory with the inputs.
fn failure(name: &str, errors: &str, copy: &Path) -> ProgramFailure {
    if ["out of memory", "cannot allocate memory"].iter().any(|words| errors.contains(words)) {
        return ProgramFailure::Inputs("it needs more than 384 MiB of memory".to_owned());
    }
    let errors = errors.replace(&format!("{}/", copy.display()), "");
    let short = |text: &str| shorten(&one_line(text), MAX_ERROR_CHARS);
    let errors = errors.split("\ngoroutine ").next().unwrap_or_default();
    // Warnings about deprecated fields come first.
    match errors.split_once("Error: ").or_else(|| errors.split_once("panic: ")) {
        Some((_, error)) if !error.contains("no space left") => ProgramFailure::Inputs(short(error)),
        _ => ProgramFailure::Machine(format!("{name} has ended without a result: {}", short(errors))),
    }
}
