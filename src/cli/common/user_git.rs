//! Runs the user's own git, which has their credentials, keys and hooks.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use serin_base::text::one_line;

/// `git` in a directory.
pub(crate) fn user_git(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new("git");
    command.current_dir(directory).args(arguments);
    command
}

/// Runs a git command, and returns what it prints. Git asks for passwords on the terminal itself.
pub(crate) fn read_git(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| cannot_run(&error))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        return Ok(text(&output.stdout).trim_end().to_owned());
    }
    Err(format!("{} failed: {}", name_of(command), one_line(&text(&output.stderr))))
}

/// Runs a git command that may talk to the user: a hook, or a program that signs.
pub(crate) fn run_git(command: &mut Command) -> Result<(), String> {
    // Redirect the output of git, because stdout is for the result of Serin.
    let status = command.stdout(io::stderr()).status().map_err(|error| cannot_run(&error))?;
    if status.success() { Ok(()) } else { Err(format!("{} failed", name_of(command))) }
}

fn cannot_run(error: &io::Error) -> String {
    format!("cannot run git: {error}")
}

/// The command without its options: `git fetch`.
fn name_of(command: &Command) -> String {
    let subcommand = command.get_args().next().unwrap_or_default();
    format!("git {}", subcommand.to_string_lossy())
}
