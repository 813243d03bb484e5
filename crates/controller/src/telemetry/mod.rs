//! Logs and metrics.
//!
//! `event` has one function for each event that the daemon logs. Only the API server client logs
//! by itself, about watches that fail.

mod agent_family;
mod analysis_metrics;
pub mod event;
pub mod logging;
pub mod metrics;
mod problem_metrics;
mod progress_metrics;
mod rollout_metrics;
mod sync_metrics;
#[cfg(test)]
mod tests;

pub use analysis_metrics::AnalysisMetrics;
pub use logging::{LogError, start_logging, start_logging_to};
pub use metrics::Metrics;
pub use progress_metrics::ProgressMetrics;
pub use rollout_metrics::RolloutMetrics;
pub use sync_metrics::{HookResult, SyncMetrics, SyncVerb};
