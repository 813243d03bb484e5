//! What an agent waits for, until when, and what happens then.

use jiff::Timestamp;

use crate::view::AgentView;
use crate::{AgentHealth, StepState, StepView};
use serin_engine::PhaseName;
use serin_engine::rules::waiting::WaitCause;
use serin_engine::status::waits_for::WaitsFor;

/// What an agent waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentOutlook {
    /// The words after "waits for".
    pub awaited: String,
    /// Whether nothing happens until a person acts.
    pub needs_person: bool,
    pub until: Option<Timestamp>,
    /// `None`: the agent is at rest.
    pub then: Option<String>,
}

impl AgentView {
    /// What the agent waits for.
    pub fn outlook(&self) -> AgentOutlook {
        let waits_for = self.awaited();
        let runs_unproven = self.has_unproven_pods();
        let then = match (&self.next, self.current(), self.status.phase) {
            (Some(next), ..) => next.what.clone(),
            (None, Some(step), _) => match self.steps.get(step.step) {
                Some(next) => format!("step {}: {}", next.step, next.what),
                None => "promotion".to_owned(),
            },
            (None, None, PhaseName::Idle) if runs_unproven => "Serin tests the running release".to_owned(),
            (None, None, PhaseName::Idle) => "the agent runs as git says".to_owned(),
            (None, None, PhaseName::Stepping | PhaseName::AwaitingPromotion) => {
                self.status.mode().words().after_steps.to_owned()
            }
            (None, None, PhaseName::Promoting | PhaseName::RollingBack) => {
                "the candidate's pods are deleted".to_owned()
            }
        };
        let Some(WaitsFor { what, needs_person, until, .. }) = waits_for else {
            return AgentOutlook { awaited: "your next push".to_owned(), needs_person: false, until: None, then: None };
        };
        // `next.at` is the end of a pause or the deadline for pods, so it applies only to these.
        let is_timed =
            self.status.waits_for.as_ref().is_none_or(|it| matches!(it.reason, WaitCause::Pause | WaitCause::Pods));
        let next = self.next.as_ref().and_then(|next| next.at).filter(|_| is_timed);
        AgentOutlook { awaited: what, needs_person, until: next.or(until), then: Some(then) }
    }

    /// The wait that the engine has reported, unless the agent has a problem. `None`: the agent is
    /// at rest.
    fn awaited(&self) -> Option<WaitsFor> {
        let reported = self.status.waits_for.clone();
        match self.health {
            AgentHealth::Invalid => Some(WaitsFor::of_manifests()),
            AgentHealth::Degraded => Some(match reported {
                Some(reported) if reported.reason == WaitCause::MetricValue => {
                    WaitsFor { needs_person: true, ..reported }
                }
                // A problem such as an autoscaler without metrics holds no pause.
                Some(reported) if reported.reason == WaitCause::Pause => reported,
                Some(_) | None => WaitsFor::of(WaitCause::Problem),
            }),
            AgentHealth::Paused | AgentHealth::Progressing => {
                reported.or_else(|| Some(WaitsFor::new(WaitCause::Pods, "its pods")))
            }
            AgentHealth::Healthy => reported,
        }
    }

    /// The step in progress.
    pub(crate) fn current(&self) -> Option<&StepView> {
        self.steps.iter().find(|step| step.state == StepState::Current)
    }

    /// Why a metric has no value, such as NaN.
    pub fn measurement_problem(&self) -> Option<&str> {
        self.status.waits_for.as_ref()?.problem.as_deref()
    }

    /// `maxSamples` of a metric whose verdict is open.
    pub fn sample_limit(&self, metric: &str) -> Option<u64> {
        self.status.waits_for.as_ref()?.max_samples.get(metric).copied().map(u64::from)
    }
}
