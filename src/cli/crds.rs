//! `serin crds`: prints the CustomResourceDefinitions.

use crate::api::crds;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_result;

pub(super) const EXAMPLES: &str = "\
Examples:
  serin crds --all | kubectl apply -f -   # in a cluster without CRDs from Omnia
  serin crds | kubectl apply -f -         # leaves Provider and ToolRegistry unchanged";

/// Flags of `serin crds`.
#[derive(Debug, clap::Args)]
pub(crate) struct CrdsArgs {
    /// Also print those of Provider and ToolRegistry
    #[arg(long)]
    pub(super) all: bool,
}

/// Prints the CustomResourceDefinitions that Serin needs as one YAML stream.
///
/// # Errors
/// If stdout cannot be written.
pub fn run() -> Result<ExitStatus, Failure> {
    print_result(&crds::print())?;
    Ok(ExitStatus::Ok)
}

/// Also prints those of Provider and ToolRegistry.
pub(super) fn run_all() -> Result<ExitStatus, Failure> {
    let optional = crds::optional().map(|(_, text)| text).join("---\n");
    print_result(&format!("{}---\n{optional}", crds::print()))?;
    Ok(ExitStatus::Ok)
}
