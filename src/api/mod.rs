//! Typed views of the custom resources, with the fields that Serin needs.
//!
//! The views are read-only. Changes are made to the [`Object`](crate::object::Object) itself, so
//! that no other field is lost.
//!
//! | Question | File |
//! |---|---|
//! | Which fields make a version, and when are two the same? | `version` |
//! | When do samples decide a verdict? | `verdict` |
//! | What does a test conversation check? | `conversation` |
//! | Which users get the candidate? | `split` |

mod after;
pub mod agent_runtime;
pub mod autoscaling;
pub mod candidate;
pub mod condition;
pub(crate) mod conversation;
pub mod crds;
pub mod duration;
pub(crate) mod facade;
pub(crate) mod gateway;
pub mod istio;
pub(crate) mod json_path;
pub(crate) mod metric_providers;
pub mod names;
pub(crate) mod placeholders;
pub(crate) mod preset;
pub mod prompt_pack;
pub(crate) mod promql;
pub(crate) mod provider_text;
pub(crate) mod references;
pub mod rollout_analysis;
pub(crate) mod several_series;
pub(crate) mod split;
pub mod success_condition;
mod traffic_routing;
pub(crate) mod verdict;
pub(crate) mod version;
pub(crate) mod workload;

pub use after::After;
pub use agent_runtime::{
    AgentRuntime, AnalysisStep, DEFAULT_ROLE, FieldError, MeshRouting, PackTrack, Pause, PromptPackRef, ProviderRef,
    Rollback, RollbackMode, Rollout, Step, ToolRegistryRef, TrafficMode, TrafficRouting,
};
pub use autoscaling::{AutoscalerKind, Autoscaling};
pub use candidate::Candidate;
pub use condition::{ConditionType, Reason};
pub use conversation::ConversationQuery;
pub use gateway::{GatewayRouting, GatewaySpec};
pub use istio::IstioRouting;
pub use rollout_analysis::{Metric, MetricQuery, RolloutAnalysis, WebMethod, WebQuery};
pub use split::HeaderRouting;
pub use success_condition::SuccessCondition;
pub use verdict::{Evidence, Standing, VerdictRule};
pub(crate) use version::Version;
