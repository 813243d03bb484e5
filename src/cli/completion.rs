//! `serin completion`: prints a completion script for a shell.

use clap::Command;
use clap_complete::{Shell, generate};

use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_result;

pub(crate) const EXAMPLES: &str = "\
Examples:
  source <(serin completion bash)
  serin completion zsh > \"${fpath[1]}/_serin\"
  serin completion fish > ~/.config/fish/completions/serin.fish";

/// Flags of `serin completion`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CompletionArgs {
    /// Shell: bash, zsh, fish, elvish or powershell
    #[arg(value_enum, hide_possible_values = true, value_name = "SHELL")]
    pub(crate) shell: Shell,
}

/// Prints the script for `command`.
///
/// # Errors
/// If stdout cannot be written.
pub(crate) fn run(args: &CompletionArgs, mut command: Command) -> Result<ExitStatus, Failure> {
    let mut script = Vec::new();
    generate(args.shell, &mut command, "serin", &mut script);
    print_result(&String::from_utf8_lossy(&script))?;
    Ok(ExitStatus::Ok)
}
