//! What happened to a rollout, for logs, metrics, the history and Kubernetes Events.

use jiff::SignedDuration;

use crate::state::StepPosition;
use crate::state::recorded::RolloutState;
use serin_api::{Step, SuccessCondition};
use serin_base::ids::{RolloutId, Uid, Weight};
use serin_base::object::{EventRecord, EventType, ObjectKey};
use serin_manifest::decision::RollbackReason;
use serin_measurement::records::TakenMeasurement;

/// Something that happened to a rollout. The engine reports each fact once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "an evaluation has few facts, and most are measurements")]
pub enum Fact {
    /// The rollout started.
    Started {
        rollout: RolloutId,
        /// Pack and version of the candidate, such as `support-pack 2.0.0`.
        title: String,
        /// The rollout of the same candidate that it replaces, because a person changed the steps.
        replaces: Option<RolloutId>,
    },
    /// A step was completed.
    StepCompleted {
        rollout: RolloutId,
        /// The number of the step.
        position: StepPosition,
        step: Step,
        /// How long it took.
        took: SignedDuration,
        /// The desired weight during the step.
        weight: Weight,
    },
    /// A metric was measured.
    Measured {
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
        rollout: RolloutId,
        /// The name of the RolloutAnalysis.
        template: String,
        /// The metric that failed, and its condition.
        message: String,
        /// Whether it gets a Kubernetes Event. Only the first of several equal failures does.
        is_event: bool,
    },
    /// The promotion is in the spec, and stable rolls to the new version.
    PromotionStarted { rollout: RolloutId },
    /// The promotion is complete.
    Promoted {
        rollout: RolloutId,
        /// Pack and version of the candidate.
        title: String,
    },
    /// A rollback started.
    RolledBack {
        rollout: RolloutId,
        /// Pack and version of the candidate.
        title: String,
        reason: RollbackReason,
    },
}

impl Fact {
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
        match self {
            Self::Started { .. } => "RolloutStarted",
            Self::StepCompleted { step: Step::Analysis(_), .. } => "RolloutAnalysisPassed",
            Self::StepCompleted { .. } => "RolloutStep",
            Self::Measured { .. } => "RolloutMeasured",
            Self::AnalysisFailed { .. } => "RolloutAnalysisFailed",
            Self::PromotionStarted { .. } => "RolloutPromoting",
            Self::Promoted { .. } => "RolloutPromoted",
            Self::RolledBack { .. } => "RolloutRolledBack",
        }
    }

    /// What happened, in words.
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Started { title, .. } => format!("started the rollout of {title}"),
            Self::StepCompleted { position, step, .. } => {
                format!("completed step {} of {}: {step}", position.number, position.of)
            }
            Self::Measured { metric, measurement: TakenMeasurement { evidence: Some(evidence), .. }, .. } => {
                format!("{metric}: {evidence}")
            }
            Self::Measured { metric, condition, measurement: TakenMeasurement { value, passed, .. }, .. } => {
                let not = if *passed { "" } else { " not" };
                format!("{metric} is {value}: {condition} is{not} met")
            }
            Self::AnalysisFailed { template, message, .. } => format!("analysis {template} failed: {message}"),
            Self::PromotionStarted { .. } => "started the rolling update of stable".to_owned(),
            Self::Promoted { title, .. } => format!("promoted {title}"),
            Self::RolledBack { title, reason: RollbackReason::Superseded, .. } => {
                format!("replaced {title} with another version")
            }
            Self::RolledBack { title, reason, .. } => format!("rolled back {title}: {reason}"),
        }
    }

    /// Like [`Self::message`], but calls a rejection in place no rollback.
    pub fn message_in(&self, state: &RolloutState) -> String {
        match self {
            Self::RolledBack { rollout, title, reason } if *reason != RollbackReason::Superseded => {
                format!("{} {title}: {reason}", state.rollback_verb(rollout))
            }
            _ => self.message(),
        }
    }

    /// The Kubernetes Event. The start has none, because each Event is a write to etcd: the first
    /// step follows soon.
    pub fn event(&self, about: ObjectKey, uid: Uid) -> Option<EventRecord> {
        let event_type = match self {
            Self::Started { .. } | Self::Measured { .. } | Self::AnalysisFailed { is_event: false, .. } => return None,
            Self::StepCompleted { .. }
            | Self::PromotionStarted { .. }
            | Self::Promoted { .. }
            | Self::RolledBack { reason: RollbackReason::Superseded, .. } => EventType::Normal,
            Self::AnalysisFailed { is_event: true, .. } | Self::RolledBack { .. } => EventType::Warning,
        };
        Some(EventRecord { about, uid, event_type, reason: self.reason(), message: self.message() })
    }
}
