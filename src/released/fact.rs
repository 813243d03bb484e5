//! What happened to a rollout, for logs, metrics, the history and Kubernetes Events.

use jiff::SignedDuration;

use crate::api::{Step, SuccessCondition};
use crate::decision::RollbackReason;
use crate::ids::{RolloutId, Uid, Weight};
use crate::object::{EventRecord, ObjectKey};
use crate::released::measurements::TakenMeasurement;
use crate::rollout::{StepPosition, facts};

/// Something that happened to a rollout. The engine reports each fact once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The rollout started.
    Started {
        /// The rollout.
        rollout: RolloutId,
        /// Pack and version of the candidate, such as `support-pack 2.0.0`.
        title: String,
        /// The rollout of the same candidate that it replaces, because a person changed the steps.
        replaces: Option<RolloutId>,
    },
    /// A step was completed.
    StepCompleted {
        /// The rollout.
        rollout: RolloutId,
        /// The number of the step.
        position: StepPosition,
        /// The step.
        step: Step,
        /// How long it took.
        took: SignedDuration,
        /// The desired weight during the step.
        weight: Weight,
    },
    /// A metric was measured.
    Measured {
        /// The rollout.
        rollout: RolloutId,
        /// The name of the RolloutAnalysis.
        template: String,
        /// The number of the step, from 1.
        step: usize,
        /// The name of the metric.
        metric: String,
        /// The query or the URL.
        query: String,
        /// What the value has to meet.
        condition: SuccessCondition,
        /// The value, and whether it met the condition.
        measurement: TakenMeasurement,
    },
    /// A run of an `analysis` has failed.
    AnalysisFailed {
        /// The rollout.
        rollout: RolloutId,
        /// The name of the RolloutAnalysis.
        template: String,
        /// The metric that failed, and its condition.
        message: String,
        /// Whether it gets a Kubernetes Event. Only the first of several equal failures does.
        is_event: bool,
    },
    /// The promotion is in the spec, and stable rolls to the new version.
    PromotionStarted {
        /// The rollout.
        rollout: RolloutId,
    },
    /// The promotion is complete.
    Promoted {
        /// The rollout.
        rollout: RolloutId,
        /// Pack and version of the candidate.
        title: String,
    },
    /// A rollback started.
    RolledBack {
        /// The rollout.
        rollout: RolloutId,
        /// Pack and version of the candidate.
        title: String,
        /// The reason.
        reason: RollbackReason,
    },
}

impl Fact {
    /// The rollout.
    pub fn rollout(&self) -> &RolloutId {
        match self {
            Self::Started { rollout, .. }
            | Self::StepCompleted { rollout, .. }
            | Self::Measured { rollout, .. }
            | Self::AnalysisFailed { rollout, .. }
            | Self::PromotionStarted { rollout }
            | Self::Promoted { rollout, .. }
            | Self::RolledBack { rollout, .. } => rollout,
        }
    }

    /// The name of the fact, as Kubernetes Events and the history show it.
    pub fn reason(&self) -> &'static str {
        self.to_successor().reason()
    }

    /// What happened, in words.
    pub fn message(&self) -> String {
        self.to_successor().message()
    }

    /// The Kubernetes Event, if the fact has one.
    pub fn event(&self, about: ObjectKey, uid: Uid) -> Option<EventRecord> {
        self.to_successor().event(about, uid)
    }

    pub(super) fn of(fact: facts::Fact) -> Self {
        match fact {
            facts::Fact::Started { rollout, title, replaces } => Self::Started { rollout, title, replaces },
            facts::Fact::StepCompleted { rollout, position, step, took, weight } => {
                Self::StepCompleted { rollout, position, step, took, weight }
            }
            facts::Fact::Measured { rollout, template, step, metric, query, condition, measurement } => {
                let measurement = TakenMeasurement::of(&measurement);
                Self::Measured { rollout, template, step, metric, query, condition, measurement }
            }
            facts::Fact::AnalysisFailed { rollout, template, message, is_event } => {
                Self::AnalysisFailed { rollout, template, message, is_event }
            }
            facts::Fact::PromotionStarted { rollout } => Self::PromotionStarted { rollout },
            facts::Fact::Promoted { rollout, title } => Self::Promoted { rollout, title },
            facts::Fact::RolledBack { rollout, title, reason } => Self::RolledBack { rollout, title, reason },
        }
    }

    pub(super) fn to_successor(&self) -> facts::Fact {
        match self.clone() {
            Self::Started { rollout, title, replaces } => facts::Fact::Started { rollout, title, replaces },
            Self::StepCompleted { rollout, position, step, took, weight } => {
                facts::Fact::StepCompleted { rollout, position, step, took, weight }
            }
            Self::Measured { rollout, template, step, metric, query, condition, measurement } => {
                let measurement = measurement.to_successor();
                facts::Fact::Measured { rollout, template, step, metric, query, condition, measurement }
            }
            Self::AnalysisFailed { rollout, template, message, is_event } => {
                facts::Fact::AnalysisFailed { rollout, template, message, is_event }
            }
            Self::PromotionStarted { rollout } => facts::Fact::PromotionStarted { rollout },
            Self::Promoted { rollout, title } => facts::Fact::Promoted { rollout, title },
            Self::RolledBack { rollout, title, reason } => facts::Fact::RolledBack { rollout, title, reason },
        }
    }
}
