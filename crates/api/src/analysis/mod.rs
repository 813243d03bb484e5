//! RolloutAnalysis. `metric_providers` says what is measured, `conversation` what a test
//! conversation checks, and `confirm`, `verdict` and `pairwise` when samples decide.

pub mod confirm;
pub mod conversation;
pub mod coverage;
pub mod pass_count;
pub mod json_path;
pub mod metric_providers;
pub mod pairwise;
pub mod placeholders;
pub mod promql;
pub mod provider_text;
pub mod responses;
pub mod rollout_analysis;
pub mod several_series;
pub(crate) mod success_condition;
pub mod verdict;

pub use metric_providers::MetricQuery;
pub use rollout_analysis::{Metric, RolloutAnalysis};
