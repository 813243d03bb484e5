//! The engine: decides what happens next in the rollout of an agent.
//!
//! [`evaluate`] is a pure function of everything observed and the time. It never fails, and at rest
//! its plan is empty.
//!
//! "Pure" forbids all of this here, and `tests/it/architecture.rs` checks it:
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
//! To follow a rollout through the code, read the files in this order:
//!
//! | File | Contents |
//! |---|---|
//! | `input` | the `World`: the agent, its manifest in git, and the live objects |
//! | `engine` | `evaluate`, which calls all others |
//! | [`state`] | the recorded state of a rollout, from which Serin continues after a crash |
//! | `context`, `version` | the input, parsed: two versions with their references resolved |
//! | `transition` | the next state: the rules of each [`Phase`] |
//! | `start` | when a candidate starts, and what prevents it |
//! | [`after`](mod@after) | the evidence of another agent that a candidate waits for |
//! | `trigger` | when a new version of the PromptPack becomes the candidate |
//! | `steps` | when a step is done, one file for each kind of step |
//! | `pods` | pods that fail, do not start, or have no room |
//! | [`freeze`] | times in which no rollout starts or goes on |
//! | [`measurement`] | requests for measurements, and their results |
//! | `measuring` | when a metric is due, and what its result counts as |
//! | [`conversations`] | what test conversations need, and their results |
//! | [`background`] | analyses that watch the whole rollout |
//! | `known_versions` | what is known about a version: proven, rejected, promoted, settled, used |
//! | `rejection` | rollbacks, and how long a candidate stays rejected |
//! | `remembered` | which versions count as proven after the state was lost |
//! | `settled` | candidates that equal the spec |
//! | [`on_edit`] | agents whose edits are rolled out: what the cluster gets from their manifest |
//! | `decision` | which change of the candidate is to be committed |
//! | `replicas`, `routes`, [`routing`] | how many pods and how much traffic each version gets, and the routes of Istio and Gateway API |
//! | `rollback` | when stable takes the traffic back |
//! | `isolation` | a pod of the candidate that only test conversations reach |
//! | `scaling` | how many pods both versions get together, if the agent is autoscaled |
//! | `workloads`, `rendering` | the Deployments and the objects beside them |
//! | `earlier_template` | Deployments that keep their pods after an upgrade of Serin |
//! | `draining` | open connections that a promotion waits for |
//! | `adoption` | objects that have lost their owner |
//! | `omnia_operator` | agents that the Omnia operator manages, and how Serin takes them over |
//! | `user_objects` | changes of routes that belong to the user |
//! | `status`, [`report`], `waiting` | what people see |
//! | [`plan`] | the output: writes, in the order in which they are safe |
//!
//! For example, when a pause ends: `steps` says that the step is done, and `transition` starts the
//! next step, or awaits the promotion after the last one. One plan then records this state and
//! changes the pods for the new weight.

pub mod after;
pub mod background;
pub mod conversations;
pub(crate) mod engine;
pub mod fact;
pub mod freeze;
pub(crate) mod input;
pub mod measurement;
pub mod on_edit;
mod pack_content;
pub mod plan;
pub(crate) mod pods;
pub(crate) mod remembered;
pub mod report;
pub mod routing;
pub mod state;
pub mod untold;

mod adoption;
mod context;
mod decision;
mod draining;
mod earlier_template;
mod isolation;
mod known_versions;
mod measuring;
mod omnia_operator;
mod rejection;
mod rendering;
mod replicas;
mod rollback;
mod routes;
mod scaling;
mod settled;
mod start;
mod status;
mod steps;
#[cfg(test)]
mod tests;
mod transition;
mod trigger;
mod user_objects;
mod version;
pub(crate) mod waiting;
mod workloads;

use jiff::Timestamp;

use crate::decision::Decision;

pub use crate::released::world::World;
pub use crate::released::{evaluate, world};
pub(crate) use context::{Deployment, own_deployments, progress_deadline};
pub(crate) use draining::uncounted_event;
pub use fact::Fact;
pub use input::{
    AgentOrigin, CandidateRemoval, DecisionProgress, GitView, ManifestStatus, MovedBase, OverlayView,
    SigningKeysResult, Veto, WriteRefusal,
};
pub(crate) use isolation::{hides_candidate, reaching_users};
pub use measurement::{MeasuredValue, Measurement, MeasurementRequest};
pub(crate) use omnia_operator::is_contested;
pub use on_edit::{ClusterManifest, EditStage, PendingEdit};
pub(crate) use pack_content::needed_pack_contents;
pub use plan::{Plan, PlannedWrite, Stage, Write};
pub(crate) use pods::missing::PATIENCE;
pub use report::{PhaseName, RolloutReport};
pub use routing::RoutingMode;
pub(crate) use routing::{ROUTERS, RoutedAgent, RouterKind, SeenRoutes};
pub use state::{ActiveRollout, Phase, RejectedCandidate, RolloutState, StepPosition};
pub(crate) use status::with_failure;
pub(crate) use steps::analysis::beyond_limit;
pub(crate) use transition::WATCH_RETRY;
pub(crate) use user_objects::fields_of_rollouts;
pub use waiting::Awaited;

/// What to do about one agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evaluation {
    /// The writes, in order. After an error the rest is skipped, and the next evaluation starts
    /// anew.
    pub plan: Plan,
    /// What happened, to be reported once [`Stage::Record`] is done. No later evaluation repeats
    /// it.
    pub facts: Vec<Fact>,
    /// The decision to commit to the config branch. `None` also cancels an earlier decision that is
    /// not pushed yet.
    pub decision: Option<Decision>,
    /// When to evaluate again, if no object changes before.
    pub wake_at: Option<Timestamp>,
    /// The measurements to take. Their results belong into the next [`World`].
    pub measurements: Vec<MeasurementRequest>,
    /// The state of the agent, for people.
    pub report: RolloutReport,
}
