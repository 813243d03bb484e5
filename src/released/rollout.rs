//! The modules and functions of [`rollout`](crate::rollout) at their released paths.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::api::Version;
use crate::decision::Decision;
use crate::ids::Weight;
use crate::object::Object;
use crate::released::world::{World, to_successor};
use crate::rollout::{
    Awaited, ClusterManifest, Fact, MeasurementRequest, PhaseName, Plan, RolloutState, StepPosition, engine, input,
    rules, status,
};

/// What to do about one agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evaluation {
    /// The writes, in order. After an error the rest is skipped, and the next evaluation starts
    /// anew.
    pub plan: Plan,
    /// What happened, to be reported once `Stage::Record` is done. No later evaluation repeats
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

/// The state of an agent in words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RolloutReport {
    /// The phase of the rollout.
    pub phase: PhaseName,
    /// The recorded state.
    pub state: RolloutState,
    /// The current step. `None` without a rollout and during a rollback.
    pub step: Option<StepPosition>,
    /// The candidate's share of traffic that the steps ask for.
    pub desired_weight: Weight,
    /// The candidate's share of traffic that reaches available pods.
    pub delivered_weight: Weight,
    /// `status.rollout.message`: what happens, and what the agent waits for.
    pub message: String,
    /// What the agent waits for. `None` if it only waits for time, or for nothing.
    pub waiting_for: Option<String>,
    /// What a person should know about if it takes too long: the label `for` of a metric.
    pub awaited: Option<Awaited>,
}

impl RolloutReport {
    pub(super) fn to_successor(&self) -> status::report::RolloutReport {
        convert!(self into status::report::RolloutReport {
            phase, step, desired_weight, delivered_weight, message, waiting_for, awaited;
            state: self.state.to_successor(), waits_for: None, gaps: None, revert: None
        })
    }
}

/// Decides what to do about one agent.
#[must_use]
pub fn evaluate(world: &World, now: Timestamp) -> Evaluation {
    let engine::Evaluation { plan, facts, decision, wake_at, measurements, report, upcoming, .. } =
        engine::evaluate(&to_successor(world.clone()), now);
    let wake_at = wake_at.into_iter().chain(upcoming.iter().map(|it| it.due)).min();
    let report = convert!(report into RolloutReport {
        phase, step, desired_weight, delivered_weight, message, waiting_for, awaited;
        state: RolloutState::of(&report.state)
    });
    let facts = facts.into_iter().map(Fact::of).collect();
    let measurements = measurements.iter().map(MeasurementRequest::of).collect();
    Evaluation { plan, facts, decision, wake_at, measurements, report }
}

/// What is known of the agent that `rollout.after` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EarlierStage {
    /// Serin has not looked for that agent.
    Unread,
    /// The field names this agent itself. That is allowed, so that a base can set the field for all
    /// its overlays.
    Itself,
    /// Serin has looked for it.
    Read {
        /// Its state, or why that is not known.
        state: Result<Box<RolloutState>, String>,
        /// When Serin looks again.
        again_at: Timestamp,
    },
}

impl EarlierStage {
    pub(super) fn into_successor(self) -> input::world::EarlierStage {
        match self {
            Self::Unread => input::world::EarlierStage::Unread,
            Self::Itself => input::world::EarlierStage::Itself,
            Self::Read { state, again_at } => {
                input::world::EarlierStage::Read { state: state.map(|it| Box::new(it.to_successor())), again_at }
            }
        }
    }
}

impl ClusterManifest {
    /// Translates a manifest in git. `state` is the recorded state of the agent.
    pub fn new(manifest: Arc<Object>, state: &RolloutState) -> Self {
        Self::of(manifest, &state.to_successor())
    }
}

/// Whether each reference of these versions was in the spec or the candidate of one of these
/// manifests.
pub fn was_in_git(versions: &Value, manifests: &[Object]) -> bool {
    rules::on_edit::was_in_git(&Version::read(versions), manifests)
}

/// Staging before production.
pub mod after {
    pub use crate::released::rollout::EarlierStage;
}

/// The analysis that watches a whole rollout.
pub mod background {
    pub use crate::rollout::state::background::BackgroundProgress;
}

/// Test conversations and their results.
pub mod conversations {
    pub use crate::released::measurements::TestedCases;
    pub use crate::rollout::input::measurement::ConversationRequest;
    pub use crate::rollout::state::cases::{FailedCase, QuotedAnswers, StableResult};
}

/// Times in which no rollout starts or goes on.
pub mod freeze {
    pub use crate::rollout::input::freeze::{
        ActiveFreeze, FREEZE_FILE, Freeze, FreezeWindow, Recurrence, WRONG_FREEZE_FILES, active_freeze,
    };
}

/// Requests for measurements, and their results.
pub mod measurement {
    pub use crate::released::measurement_request::{MeasuredQuantity, MeasurementRequest};
    pub use crate::released::measurements::{MetricRecord, TakenMeasurement};
    pub use crate::rollout::input::measurement::{
        AnalysisRun, MeasuredDetails, MeasuredValue, Measurement, MeasurementTarget,
    };
    pub use crate::rollout::state::measurements::TemplateVersion;
}

/// Agents whose edits are rolled out.
pub mod on_edit {
    pub use crate::released::rollout::was_in_git;
    pub use crate::rollout::input::git::{EditStage, PendingEdit};
    pub use crate::rollout::rules::on_edit::{ClusterManifest, rolls_out_edits};
}

/// The state of an agent in words.
pub mod report {
    pub use crate::released::rollout::RolloutReport;
    pub use crate::rollout::state::active::PhaseName;
}

/// The outcomes that a recipient has not got yet.
pub mod untold {
    pub use crate::rollout::input::world::Audience;
    pub use crate::rollout::state::untold::{OutcomeReceipt, UntoldOutcome};
}
