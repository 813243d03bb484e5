//! Typed views of the custom resources, with the fields that Serin needs.
//!
//! The views are read-only. Changes are made to the [`Object`](serin_base::object::Object) itself,
//! so that no other field is lost.
//!
//! Each module uses only those before it.
//!
//! | Module | Contents |
//! |---|---|
//! | [`names`], [`duration`], [`crds`], `conditions`, `reader` | what all resources share |
//! | `other_tools`, `deploy_tool` | the annotations of Helm, Argo CD and Flux; which of them has applied which commit |
//! | `switches` | the emergency abort and the suspension |
//! | `workload` | what an agent runs as, and how it scales |
//! | `routing` | how routes split the traffic, and which users get the candidate |
//! | `references` | the objects that an agent names |
//! | `preset` | what `preset: safe` means |
//! | `version` | which fields make a version, and when two are the same |
//! | `neighbours` | what a rollout means for the objects around a Deployment |
//! | `siblings` | which other workloads belong to the same app |
//! | `agent` | AgentRuntime |
//! | `analysis` | RolloutAnalysis |

mod agent;
pub mod analysis;
pub mod conditions;
pub mod crds;
pub mod deploy_tool;
pub mod duration;
pub mod inherited;
pub mod field_ownership;
pub mod names;
pub mod pods;
pub mod neighbours;
pub mod other_tools;
pub mod preset;
pub mod reader;
pub mod references;
pub mod routing;
pub mod siblings;
pub mod start_fault;
pub mod switches;
pub mod version;
pub mod waiver;
pub mod workload;

pub use agent::agent_runtime::{
    AgentRuntime, AnalysisStep, DEFAULT_ROLE, FieldError, MeshRouting, PackTrack, Pause, PromptPackRef, ProviderRef,
    RollbackMode, Rollout, Step, ToolRegistryRef, TrafficMode, TrafficRouting,
};
pub use agent::{agent_runtime, candidate};
pub use analysis::conversation::ConversationQuery;
pub use analysis::success_condition::SuccessCondition;
pub use analysis::verdict::{Evidence, Standing, VerdictRule};
pub use references::prompt_pack;
pub use routing::gateway::{GatewayRouting, GatewaySpec};
pub use routing::istio;
pub use routing::istio::IstioRouting;
pub use routing::split::HeaderRouting;
pub use version::Version;
pub use workload::autoscaling::{AutoscalerKind, Autoscaling};
