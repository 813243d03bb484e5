//! The command line: a file or directory for each command, and `common` for what they share.
//!
//! `command.rs` lists the commands. `run/reload.rs` decides what happens if the settings file of
//! the daemon changes.

pub mod abort;
pub(crate) mod check;
pub mod command;
pub mod commit;
pub mod common;
pub(crate) mod completion;
pub(crate) mod crds;
pub(crate) mod demo;
pub(crate) mod diff;
pub(crate) mod doctor;
pub(crate) mod eval;
mod history;
mod init;
mod leave;
pub(crate) mod pack;
pub(crate) mod preview;
pub mod promote;
pub mod resume;
pub mod retry;
pub(crate) mod rollback;
mod run;
pub mod status;
mod suspend;
pub mod test;
pub(crate) mod ui;
pub mod wait;

use std::path::Path;

use clap::FromArgMatches as _;

use crate::cli::command::definition;
use crate::cli::exit::{ExitStatus, Failure};
use serin_controller::settings::{Environment, GivenSettings};

pub use common::exit;
pub(crate) use common::output;

/// Runs the command of this process.
pub fn main() -> ExitStatus {
    run_command().unwrap_or_else(|failure| {
        output::print_failure(&failure);
        failure.status()
    })
}

fn run_command() -> Result<ExitStatus, Failure> {
    // kubectl runs the program `kubectl-serin` as `kubectl serin`.
    let program = std::env::args_os().next().unwrap_or_default();
    let is_plugin = Path::new(&program).file_name().is_some_and(|name| name == "kubectl-serin");
    let command = if is_plugin { definition().bin_name("kubectl serin") } else { definition() };
    let matches = match command.try_get_matches() {
        Ok(matches) => matches,
        Err(error) => return output::print_usage(&error),
    };
    let command = match command::Cli::from_arg_matches(&matches) {
        Ok(cli) => cli.command,
        Err(error) => return output::print_usage(&error),
    };
    let mut matches = &matches;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    command.run(GivenSettings::from_matches(matches, |name| std::env::var(name).ok()), &Environment::of_process())
}
