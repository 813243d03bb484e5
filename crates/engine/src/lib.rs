//! The engine: decides what happens next in the rollout of an agent.
//!
//! [`evaluate`] is a pure function of everything observed and the time. It never fails, and at rest
//! its plan is empty.
//!
//! "Pure" forbids all of this here, and `tests/it/architecture` checks it:
//!
//! * Reads and writes: the cluster, git, files, the network, variables and other processes. What
//!   the engine needs is a field of the [`World`], and what it wants is part of the
//!   [`Evaluation`](engine::Evaluation).
//! * The clock and random numbers. The time is an argument, and ids come from the state.
//! * Logs and metrics. The engine returns a [`Fact`](facts::Fact) instead.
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
//! | `releases` | the list of releases, from what the rules have decided |
//! | `writes` | the objects that have to change for that |
//! | `status` | what people see |
//!
//! For example, when a pause ends, `rules/steps` says that the step is done. `rules/transition`
//! starts the next step, or awaits the promotion after the last one. One plan then records this
//! state and changes the pods for the new weight.
//!
//! [`stored`] reads and migrates stored data. [`follow`] decides which version a followed
//! Deployment has, and how far its tool has come with each commit. [`revert_target`] decides
//! whether git may return to the stable version.

pub mod stored;
pub mod follow;

pub mod engine;
pub mod facts;
pub mod input;
pub mod plan;
pub mod routing;
mod releases;
pub mod revert_target;
pub mod rules;
pub mod state;
pub mod status;
#[cfg(test)]
mod tests;
pub mod writes;

pub use engine::evaluate;
pub use input::deployment::{Deployment, own_deployments};
pub use input::git::{
    AgentOrigin, CandidateRemoval, DecisionProgress, EditStage, GitView, ManifestStatus, MovedBase, OverlayView, Veto,
};
pub use input::routes::{hides_candidate, reaching_users};
pub use input::world::World;
pub use input::world::{SigningKeysResult, WriteRefusal};
pub use plan::{Stage, Write};
pub use routing::{ROUTERS, RoutedAgent, RouterKind, SeenRoutes};
pub use rules::draining::uncounted_event;
pub use rules::on_edit::ClusterManifest;
pub use rules::pack_content::needed_pack_contents;
pub use rules::pods::missing::PATIENCE;
pub use rules::transition::WATCH_RETRY;
pub use rules::waiting::Awaited;
pub use state::StepPosition;
pub use state::active::PhaseName;
pub use state::active::{ActiveRollout, Phase};
pub use state::recorded::RolloutState;
pub use status::with_failure;
pub use writes::omnia_operator::is_contested;
