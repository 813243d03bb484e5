//! The modules and functions of [`rollout`](crate::rollout) at their released paths.

use jiff::Timestamp;

use crate::released::world::{World, to_successor};
use crate::rollout::{Evaluation, engine};

/// Decides what to do about one agent.
#[must_use]
pub fn evaluate(world: &World, now: Timestamp) -> Evaluation {
    engine::evaluate(&to_successor(world.clone()), now)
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
    pub use crate::rollout::state::active::PhaseName;
    pub use crate::rollout::status::report::RolloutReport;
}

/// The outcomes that a recipient has not got yet.
pub mod untold {
    pub use crate::rollout::input::world::Audience;
    pub use crate::rollout::state::untold::{OutcomeReceipt, UntoldOutcome};
}
