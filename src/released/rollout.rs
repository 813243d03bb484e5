//! The modules and functions of [`rollout`](crate::rollout) at their released paths.

use jiff::Timestamp;

use crate::decision::Decision;
use crate::ids::Weight;
use crate::released::world::{World, to_successor};
use crate::rollout::{Awaited, Fact, MeasurementRequest, PhaseName, Plan, RolloutState, StepPosition, engine, status};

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
            phase, state, step, desired_weight, delivered_weight, message, waiting_for, awaited; waits_for: None
        })
    }
}

/// Decides what to do about one agent.
#[must_use]
pub fn evaluate(world: &World, now: Timestamp) -> Evaluation {
    let engine::Evaluation {
        plan,
        facts,
        decision,
        wake_at,
        measurements,
        report,
        has_only_current_pods: _,
        adds_only_measurements: _,
        upcoming,
    } = engine::evaluate(&to_successor(world.clone()), now);
    let wake_at = wake_at.into_iter().chain(upcoming.iter().map(|it| it.due)).min();
    let report = convert!(report into RolloutReport { phase, state, step, desired_weight, delivered_weight, message, waiting_for, awaited });
    Evaluation { plan, facts, decision, wake_at, measurements, report }
}

/// Staging before production.
pub mod after {
    pub use crate::rollout::input::world::EarlierStage;
}

/// The analysis that watches a whole rollout.
pub mod background {
    pub use crate::rollout::state::background::BackgroundProgress;
}

/// Test conversations and their results.
pub mod conversations {
    pub use crate::rollout::input::measurement::ConversationRequest;
    pub use crate::rollout::state::cases::{FailedCase, QuotedAnswers, StableResult, TestedCases};
}

/// Times in which no rollout starts or goes on.
pub mod freeze {
    pub use crate::rollout::input::freeze::{
        ActiveFreeze, FREEZE_FILE, Freeze, FreezeWindow, Recurrence, WRONG_FREEZE_FILES, active_freeze,
    };
}

/// Requests for measurements, and their results.
pub mod measurement {
    pub use crate::rollout::input::measurement::{
        AnalysisRun, MeasuredDetails, MeasuredQuantity, MeasuredValue, Measurement, MeasurementRequest,
        MeasurementTarget,
    };
    pub use crate::rollout::state::measurements::{MetricRecord, TakenMeasurement, TemplateVersion};
}

/// Agents whose edits are rolled out.
pub mod on_edit {
    pub use crate::rollout::input::git::{EditStage, PendingEdit};
    pub use crate::rollout::rules::on_edit::{ClusterManifest, rolls_out_edits, was_in_git};
}

/// The state of an agent in words.
pub mod report {
    pub use super::RolloutReport;
    pub use crate::rollout::state::active::PhaseName;
}

/// The outcomes that a recipient has not got yet.
pub mod untold {
    pub use crate::rollout::input::world::Audience;
    pub use crate::rollout::state::untold::{OutcomeReceipt, UntoldOutcome};
}
