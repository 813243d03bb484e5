//! `serin crds`: prints the CustomResourceDefinitions.

use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_result;
use serin_api::crds;

pub(super) const EXAMPLES: &str = "\
Examples:
  serin crds --all | kubectl apply -f -   # in a cluster without Omnia's CRDs
  serin crds | kubectl apply -f -         # leaves Provider and ToolRegistry unchanged";

/// Flags of `serin crds`.
#[derive(Debug, clap::Args)]
pub(crate) struct CrdsArgs {
    /// Also print the Provider and ToolRegistry CRDs
    #[arg(long)]
    pub(crate) all: bool,
}

/// Prints the CustomResourceDefinitions as one YAML stream.
pub(crate) fn print(args: &CrdsArgs) -> Result<ExitStatus, Failure> {
    let files = crds::all().into_iter().chain(crds::optional().into_iter().filter(|_| args.all));
    print_result(&Vec::from_iter(files.map(|(_, text)| text)).join("---\n"))?;
    Ok(ExitStatus::Ok)
}
