//! What an agent waits for, as a value for programs and pages.
//!
//! It is `status.rollout.waitsFor` of the AgentRuntime. If the installed CRD lacks that field, it
//! is in `status.summary` of the AgentRollout.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::input::freeze::{Freeze, active_freeze};
use crate::input::world::World;
use crate::rules::waiting::{Awaited, WaitCause, WaitReason};
use crate::state::active::{ActiveRollout, Phase, PodProgress};
use serin_api::duration::after;
use serin_api::{Pause, Step};
use serin_base::object::Object;

/// What an agent waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitsFor {
    pub reason: WaitCause,
    /// The text for people, which follows the words "waits for".
    pub what: String,
    /// Whether nothing happens until a person acts.
    #[serde(default)]
    pub needs_person: bool,
    /// The end of a pause or a freeze.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// Why a metric has no value, such as NaN. A background metric can hold the rollout in addition
    /// to the `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// `maxSamples` of the metrics whose samples it waits for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub max_samples: BTreeMap<String, u32>,
}

impl WaitsFor {
    pub fn new(reason: WaitCause, what: impl Into<String>) -> Self {
        let needs_person = matches!(
            reason,
            WaitCause::Resume | WaitCause::Undecided | WaitCause::Review | WaitCause::Problem | WaitCause::Suspension
        );
        Self { reason, what: what.into(), needs_person, until: None, problem: None, max_samples: BTreeMap::new() }
    }

    /// A wait of this kind, without details.
    pub fn of(reason: WaitCause) -> Self {
        let what = match reason {
            WaitCause::Pods => "the pods of the candidate",
            WaitCause::Pause => "the end of a pause",
            WaitCause::Resume => "a person to resume it",
            WaitCause::Measurements => "the measurements of its analysis",
            WaitCause::MetricValue => "a metric to have a value",
            WaitCause::Undecided => "a person to review the release",
            WaitCause::Suspension => "a person to unsuspend it",
            WaitCause::Freeze => "the end of a freeze",
            WaitCause::Commit => "the commit of its promotion",
            WaitCause::Review => "a person to review a pull request",
            WaitCause::Problem => "a person to solve a problem",
            WaitCause::Routes
            | WaitCause::Connections
            | WaitCause::EarlierStage
            | WaitCause::Git
            | WaitCause::State
            | WaitCause::Other => "the cluster",
        };
        Self::new(reason, what)
    }

    /// A wait for the correction of a manifest that is not applied.
    pub fn of_manifests() -> Self {
        Self::new(WaitCause::Problem, "a person to correct its manifests")
    }

    /// A wait for the end of a freeze. Without an end, a person has to lift the freeze.
    pub(crate) fn of_freeze(until: Option<Timestamp>) -> Self {
        Self { until, needs_person: until.is_none(), ..Self::of(WaitCause::Freeze) }
    }

    /// A pause that ends during a freeze becomes a wait for the end of that freeze.
    pub(super) fn with_freezes(self, freezes: &[Freeze]) -> Self {
        let end = self.until.filter(|_| self.reason == WaitCause::Pause);
        let Some(freeze) = end.and_then(|end| active_freeze(freezes, end)) else { return self };
        Self { what: "the end of a pause and of a freeze".to_owned(), ..Self::of_freeze(freeze.until) }
    }

    /// What a rollout waits for, as far as its phase and its step tell.
    pub(super) fn in_phase(rollout: &ActiveRollout) -> Self {
        let progress = match &rollout.phase {
            Phase::Stepping(progress) => progress,
            Phase::AwaitingPromotion { .. } => return Self::of(WaitCause::Commit),
            Phase::Promoting => return Self::new(WaitCause::Pods, "the rolling update of stable"),
            Phase::RollingBack { .. } => return Self::new(WaitCause::Pods, "the pods of stable"),
        };
        let has_pods = progress.pods == PodProgress::Available;
        match rollout.steps.get(progress.steps_done).and_then(Step::read) {
            Some(Step::Pause(Pause::For(duration))) if has_pods => {
                Self { until: Some(after(progress.step_started_at, duration)), ..Self::of(WaitCause::Pause) }
            }
            Some(Step::Pause(Pause::Indefinite)) if has_pods => Self::of(WaitCause::Resume),
            Some(Step::Analysis(_)) if has_pods && progress.is_held() => Self::of(WaitCause::Undecided),
            Some(Step::Analysis(_)) => Self::of(WaitCause::Measurements),
            Some(Step::Pause(_) | Step::SetWeight(_)) | None => Self::of(WaitCause::Pods),
        }
    }

    /// The wait for a reason that the rules have found. `in_phase` is the fallback, which follows
    /// from the phase alone.
    pub(super) fn because(reason: &WaitReason, in_phase: Option<Self>) -> Option<Self> {
        Some(match reason {
            WaitReason::Frozen { freeze, .. } => Self::of_freeze(freeze.until),
            WaitReason::Suspended(_) => Self::of(WaitCause::Suspension),
            WaitReason::Resume { .. } => Self::of(WaitCause::Resume),
            WaitReason::Undecided { .. } | WaitReason::Review(_) => Self::of(WaitCause::Undecided),
            WaitReason::CannotMeasure { message, is_overdue, .. } => {
                Self { needs_person: *is_overdue, problem: Some(message.clone()), ..Self::of(WaitCause::MetricValue) }
            }
            WaitReason::EarlierStage { what, has_rejected, .. } => {
                Self { needs_person: *has_rejected, ..Self::new(WaitCause::EarlierStage, what) }
            }
            WaitReason::Samples { max_samples, .. } => {
                Self { max_samples: max_samples.clone(), ..Self::of(WaitCause::Measurements) }
            }
            _ if reason.awaited() == Some(Awaited::Person) => Self::of(WaitCause::Problem),
            _ => return reason.cause_and_words().map(|(reason, what)| Self::new(reason, what)).or(in_phase),
        })
    }

    /// Whether the CRD of AgentRuntimes lacks the field, as that of Omnia does.
    pub(crate) fn is_in_summary(world: &World) -> bool {
        world.server.unknown_fields.contains("status.rollout.waitsFor")
    }

    /// The value that Serin has written for an agent.
    pub fn read(agent: &Object, agent_rollout: Option<&Object>) -> Option<Self> {
        let written = agent.at("/status/rollout/waitsFor").or_else(|| agent_rollout?.at("/status/summary/waitsFor"));
        Self::deserialize(written?).ok()
    }
}
