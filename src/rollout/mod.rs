//! The engine: decides what happens next in the rollout of an agent.
//!
//! [`evaluate`] is a pure function of everything observed and the time. It never fails, and at rest
//! its plan is empty.
//!
//! "Pure" forbids all of this here, and `tests/it/architecture` checks it:
//!
//! * Reads and writes: the cluster, git, files, the network, variables and other processes. What
//!   the engine needs is a field of the [`World`], and what it wants is part of the [`Evaluation`].
//! * The clock and random numbers. The time is an argument, and ids come from the state.
//! * Logs and metrics. The engine returns a [`Fact`] instead.
//! * `async`, threads, and state that outlasts a call. What must be remembered is in the
//!   [`RolloutState`].
//!
//! So the same world gives the same plan in the daemon, in a preview and after a crash.
//!
//! `engine` calls the modules below in their order. Each uses only the modules before it.
//!
//! | Module | Contents |
//! |---|---|
//! | [`state`] | what is stored, and from which Serin continues after a crash |
//! | [`plan`], `facts` | the output: writes in a safe order, and what has happened |
//! | `input` | what was observed: the agent, its manifest in git, and the live objects |
//! | [`routing`] | the routers: Istio and Gateway API |
//! | `rules` | the next state, and the pods and the traffic of each version |
//! | `writes` | the objects that have to change for that |
//! | `status` | what people see |
//!
//! For example, when a pause ends, `rules/steps` says that the step is done. `rules/transition`
//! starts the next step, or awaits the promotion after the last one. One plan then records this
//! state and changes the pods for the new weight.

pub(crate) mod engine;
pub(crate) mod facts;
pub(crate) mod input;
pub mod plan;
pub mod routing;
pub(crate) mod rules;
pub mod state;
pub(crate) mod status;
#[cfg(test)]
mod tests;
pub(crate) mod writes;

pub use crate::released::candidates::RejectedCandidate;
pub use crate::released::fact::{self, Fact};
pub use crate::released::measurement_request::MeasurementRequest;
pub use crate::released::measurements::Phase;
pub use crate::released::rollout::{
    Evaluation, RolloutReport, after, background, conversations, evaluate, freeze, measurement, on_edit, report, untold,
};
pub use crate::released::state::{ActiveRollout, RolloutState, RoutingMode};
pub use crate::released::world::{self, World};
pub(crate) use input::deployment::{Deployment, own_deployments};
pub use input::git::{
    AgentOrigin, CandidateRemoval, DecisionProgress, EditStage, GitView, ManifestStatus, MovedBase, OverlayView,
    PendingEdit, Veto,
};
pub use input::measurement::{MeasuredValue, Measurement};
pub(crate) use input::routes::{hides_candidate, reaching_users};
pub use input::world::{SigningKeysResult, WriteRefusal};
pub use plan::{Plan, PlannedWrite, Stage, Write};
pub(crate) use routing::{ROUTERS, RoutedAgent, RouterKind, SeenRoutes};
pub(crate) use rules::draining::uncounted_event;
pub use rules::on_edit::ClusterManifest;
pub(crate) use rules::pack_content::needed_pack_contents;
pub(crate) use rules::pods::missing::PATIENCE;
pub(crate) use rules::steps::analysis::beyond_limit;
pub(crate) use rules::transition::WATCH_RETRY;
pub use rules::waiting::Awaited;
pub use state::StepPosition;
pub use state::active::PhaseName;
pub(crate) use status::with_failure;
pub(crate) use writes::omnia_operator::is_contested;
