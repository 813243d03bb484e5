//! The tokio runtimes of the commands.

use tokio::runtime::{Builder, Runtime};

use crate::cli::exit::Failure;

/// The runtime of a command that does its work and exits.
pub(crate) fn single_thread_runtime() -> Result<Runtime, Failure> {
    Builder::new_current_thread().enable_all().build().map_err(Failure::internal)
}

/// The runtime of a command that serves until it is stopped.
pub(crate) fn multi_thread_runtime() -> Result<Runtime, Failure> {
    Builder::new_multi_thread().enable_all().build().map_err(Failure::internal)
}
