//! What `serin init` is going to do, and the one function that does it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use super::quality_gate::PendingTrial;
use crate::cli::check::{self, CheckArgs, CheckFormat, FailOn};
use crate::cli::common::gaps::gaps_of;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use crate::setup::files::{PlannedFile, plain_objects, refuse_existing, yaml_files};
use crate::setup::values::VALUES_FILE;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey};
use serin_controller::settings::{Environment, GivenSettings};

/// The result of each mode. All paths start at the root of the repository.
pub(super) struct InitPlan {
    pub(super) agent: AgentKey,
    /// The directory with the agent and its analyses.
    pub(super) directory: String,
    pub(super) new_files: Vec<PlannedFile>,
    pub(super) edited_files: Vec<PlannedFile>,
    pub(super) notes: Vec<String>,
    pub(super) check: PlannedCheck,
    pub(super) next_steps: String,
    /// The drafts to try on stable, once the user can read them.
    pub(super) trial: Option<PendingTrial>,
}

/// How the written files are checked.
pub(super) enum PlannedCheck {
    /// With this source of [`VALUES_FILE`].
    Source { name: String },
    /// The settings of the source are unknown, so the user has to run `serin check`.
    ByUser,
}

impl InitPlan {
    /// Writes the files, checks them and prints the next steps. Writes nothing if one of the new
    /// files exists.
    pub(super) fn write(mut self, root: &Path, environment: &Environment) -> Result<ExitStatus, Failure> {
        refuse_existing(root, self.new_files.iter().map(|file| &file.path))?;
        let failure = |why: String| Failure::message(ExitStatus::Internal, why);
        for PlannedFile { path, text } in &self.new_files {
            create(&root.join(path), text).map_err(|error| failure(format!("cannot write {path}: {error}")))?;
            print_note(&format!("created {path}"));
        }
        for file in &self.edited_files {
            update(root, file)?;
        }
        if let Some(trial) = self.trial.take() {
            trial.run(root, &self.directory)?;
        }
        for note in &self.notes {
            print_note(&format!("note: {note}"));
        }
        self.note_gaps(root)?;
        let status = match &self.check {
            PlannedCheck::Source { name } => check_source(root, name, environment)?,
            PlannedCheck::ByUser => ExitStatus::Ok,
        };
        print_result(&format!("\n{}", self.next_steps))?;
        Ok(status)
    }

    /// Says what the analyses of the agent do not check.
    fn note_gaps(&self, root: &Path) -> Result<(), Failure> {
        let agent = &self.agent;
        let objects = plain_objects(&yaml_files(root, &self.directory)?, &agent.namespace);
        let find =
            |key: &ObjectKey| objects.iter().find(|object| object.key() == *key).map(|object| Object::clone(object));
        if let Some(gaps) = find(&ObjectKey::agent(agent)).and_then(|manifest| gaps_of(&manifest, find)) {
            print_note(&format!(
                "note: {gaps}; `serin init --agent {agent}` adds analyses with --judge-url or --prometheus"
            ));
        }
        Ok(())
    }
}

pub(super) fn update(root: &Path, PlannedFile { path, text }: &PlannedFile) -> Result<(), Failure> {
    let failure = |error| Failure::message(ExitStatus::Internal, format!("cannot update {path}: {error}"));
    if fs::read(root.join(path)).is_ok_and(|before| before == *text) {
        return Ok(());
    }
    fs::write(root.join(path), text).map_err(failure)?;
    print_note(&format!("updated {path}"));
    Ok(())
}

fn create(file: &Path, text: &[u8]) -> io::Result<()> {
    if let Some(directory) = file.parent() {
        fs::create_dir_all(directory)?;
    }
    File::create_new(file)?.write_all(text)
}

/// Runs `serin check` with the values that were written.
fn check_source(root: &Path, name: &str, environment: &Environment) -> Result<ExitStatus, Failure> {
    let config = Some(root.join(VALUES_FILE).display().to_string());
    let source = Some(name.to_owned());
    let check = CheckArgs { paths: Vec::new(), output: CheckFormat::Text, fail_on: FailOn::Warning, config, source };
    check::run(&check, GivenSettings::default(), environment)
}
