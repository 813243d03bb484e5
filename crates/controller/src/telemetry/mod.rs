//! Logs and metrics.
//!
//! `event` has one function for each event that the daemon logs. Only the API server client logs
//! by itself, about watches that fail.

mod agent_family;
mod analysis_metrics;
pub mod event;
pub(crate) mod logging;
pub(crate) mod metrics;
mod problem_metrics;
mod progress_metrics;
mod rollout_metrics;
mod sync_metrics;
#[cfg(test)]
mod tests;

pub use logging::{start_logging, start_logging_to};
pub use metrics::Metrics;
pub(crate) use sync_metrics::{HookResult, SyncVerb};
