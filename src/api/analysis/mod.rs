//! RolloutAnalysis. `metric_providers` says what is measured, `conversation` what a test
//! conversation checks, and `confirm`, `verdict` and `pairwise` when samples decide.

pub(crate) mod confirm;
pub(crate) mod conversation;
pub(crate) mod coverage;
pub(crate) mod pass_count;
pub(crate) mod json_path;
pub(crate) mod metric_providers;
pub(crate) mod pairwise;
pub(crate) mod placeholders;
pub(crate) mod promql;
pub(crate) mod provider_text;
pub(crate) mod responses;
pub(crate) mod rollout_analysis;
pub(crate) mod several_series;
pub mod success_condition;
pub(crate) mod verdict;

pub(crate) use metric_providers::MetricQuery;
pub(crate) use rollout_analysis::{Metric, RolloutAnalysis};
