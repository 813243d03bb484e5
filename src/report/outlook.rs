//! What an agent waits for, until when, and what happens then.
//!
//! The status has the reason of a wait only in its message (`rollout/waiting.rs`). This is the one
//! file that looks for words in that message.

use jiff::Timestamp;

use crate::api::duration::{after, parse_duration};
use crate::report::{AgentHealth, AgentView, StepState, StepView};
use crate::rollout::PhaseName;

/// What an agent waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AgentOutlook {
    /// The words after "waits for".
    pub(crate) awaited: String,
    /// Whether nothing happens until a person acts.
    pub(crate) needs_person: bool,
    pub(crate) until: Option<Timestamp>,
    /// `None`: the agent is at rest.
    pub(crate) then: Option<String>,
}

impl AgentView {
    /// What the agent waits for.
    pub(crate) fn outlook(&self) -> AgentOutlook {
        let message = self.current_message();
        let (awaited, needs_person) = self.awaited();
        let frozen_until = between(message, "frozen until ", ": ").and_then(|time| time.parse().ok());
        let then = match (&self.next, self.current(), self.status.phase) {
            (Some(next), ..) => next.what.clone(),
            (None, Some(step), _) => match self.steps.get(step.step) {
                Some(next) => format!("step {}: {}", next.step, next.what),
                None => "promotion".to_owned(),
            },
            (None, None, PhaseName::Idle) => "the agent runs as git says".to_owned(),
            (None, None, PhaseName::Stepping | PhaseName::AwaitingPromotion) => "rolling update of stable".to_owned(),
            (None, None, PhaseName::Promoting | PhaseName::RollingBack) => {
                "the candidate's pods are deleted".to_owned()
            }
        };
        let then = (awaited != PUSH).then_some(then);
        let is_frozen = awaited == FREEZE;
        let until = self.next.as_ref().and_then(|next| next.at).or_else(|| self.end_of_pause());
        AgentOutlook { until: if is_frozen { frozen_until } else { until }, awaited, needs_person, then }
    }

    fn awaited(&self) -> (String, bool) {
        let message = self.current_message();
        let step = self.current().map_or("", |step| &step.what);
        let in_pause = self.awaited_in_pause().unwrap_or_default();
        let is_measuring = step.starts_with("analysis ");
        let (awaited, needs_person) = match self.health {
            AgentHealth::Invalid => ("a person to correct its manifests", true),
            _ if self.measurement_problem().is_some() => ("a metric to have a value", self.has_failed()),
            AgentHealth::Degraded => ("a person to solve a problem", true),
            _ if message.contains(IN_REVIEW) => ("a person to review a pull request", true),
            _ if message.contains("frozen until ") || message.contains("frozen: ") => (FREEZE, false),
            AgentHealth::Paused if !in_pause.is_empty() => (in_pause, false),
            AgentHealth::Paused if is_measuring => ("a person to decide, because the samples have not", true),
            AgentHealth::Paused if self.end_of_pause().is_none() => ("a person to resume it", true),
            AgentHealth::Paused => ("the end of a pause", false),
            AgentHealth::Healthy | AgentHealth::Progressing => {
                let named = between(message, "waiting for ", "; ");
                let by_phase = match self.status.phase {
                    PhaseName::Stepping if is_measuring => "the measurements of its analysis",
                    PhaseName::Stepping => "the pods of the candidate",
                    PhaseName::AwaitingPromotion => "the commit of its promotion",
                    PhaseName::Promoting | PhaseName::RollingBack => "the pods of stable",
                    PhaseName::Idle if self.health == AgentHealth::Healthy => PUSH,
                    PhaseName::Idle => "its pods",
                };
                (named.unwrap_or(by_phase), false)
            }
        };
        (awaited.to_owned(), needs_person)
    }

    /// What a pause waits for besides time, such as pods that stay ready.
    fn awaited_in_pause(&self) -> Option<&str> {
        let step = self.current().filter(|step| step.what.starts_with("pause "))?;
        between(self.current_message(), &format!("{}: waiting for ", step.what), "; ")
    }

    /// The message, without the end of the last rollout, which can quote any words.
    fn current_message(&self) -> &str {
        self.status.message.split("last rollout: ").next().unwrap_or_default()
    }

    fn has_failed(&self) -> bool {
        self.health >= AgentHealth::Degraded
    }

    /// The step in progress.
    pub(crate) fn current(&self) -> Option<&StepView> {
        self.steps.iter().find(|step| step.state == StepState::Current)
    }

    /// When the current step ends, if it is a pause with a duration.
    fn end_of_pause(&self) -> Option<Timestamp> {
        let step = self.current().filter(|_| self.status.rollout.as_ref().is_some_and(|it| it.is_paused))?;
        let counted_from =
            self.status.rollout.as_ref()?.step_started_at.filter(|_| self.awaited_in_pause().is_none())?;
        Some(after(counted_from, parse_duration(step.what.strip_prefix("pause ")?).ok()?))
    }

    /// Why a metric has no value, such as NaN.
    pub(crate) fn measurement_problem(&self) -> Option<&str> {
        let (_, since) = self.current_message().split_once("cannot measure since ")?;
        Some(since.split_once(", retrying: ")?.1)
    }

    /// `maxSamples` of a metric whose verdict is open.
    pub(crate) fn sample_limit(&self, metric: &str) -> Option<u64> {
        let (_, progress) = self.current_message().split_once(&format!(" {metric}: "))?;
        between(progress.split(')').next()?, "; at most ", " ")?.parse().ok()
    }
}

const PUSH: &str = "your next push";
const FREEZE: &str = "the end of a freeze";

/// How the message names an open pull request.
const IN_REVIEW: &str = "is not in git yet: waiting for";

/// The text after `start`, up to `end` or to its own end.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rollout::input::freeze::ActiveFreeze;
    use crate::rollout::rules::waiting::WaitReason;

    const START: &str = "2026-01-08T10:00:00Z";

    /// An agent at the first of two steps.
    fn at_step(what: &str, is_paused: bool, reason: Option<WaitReason>) -> AgentView {
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let rollout = json!({
            "id": "r", "step": 1, "steps": 2, "desiredWeight": 25, "deliveredWeight": 25, "candidateVersion": "2",
            "startedAt": START, "stepStartedAt": START, "isPaused": is_paused, "allSteps": [what, "setWeight 100"],
        });
        let status = json!({
            "version": 1, "agent": {"namespace": "shop", "name": "bot"}, "phase": "stepping", "rollout": rollout,
            "message": format!("step 1: {what}{reason}"),
        });
        AgentView::of_branch(&serde_json::from_value(status).unwrap())
    }

    #[test]
    fn the_status_branch_is_enough_to_say_for_what_and_until_when_an_agent_waits() {
        let since = START.parse().unwrap();
        let freeze = ActiveFreeze { reason: "sale".to_owned(), until: "2026-01-09T00:00:00Z".parse().ok() };
        let frozen = WaitReason::Frozen { freeze, candidate: None };
        let no_value = WaitReason::CannotMeasure { message: "NaN".to_owned(), since, is_overdue: false };
        let pods = WaitReason::CandidatePods { needed: 2 };
        for (view, awaited, needs_person, until) in [
            (at_step("pause 5m", true, None), "the end of a pause", false, "2026-01-08T10:05:00Z"),
            (at_step("pause 5m", true, Some(frozen)), "the end of a freeze", false, "2026-01-09T00:00:00Z"),
            (at_step("pause until resumed", true, None), "a person to resume it", true, ""),
            (at_step("pause 5m", false, Some(pods)), "2 available pods of the candidate", false, ""),
            (at_step("analysis a", false, None), "the measurements of its analysis", false, ""),
            (at_step("analysis a", false, Some(no_value)), "a metric to have a value", false, ""),
            (at_step("analysis a", true, None), "a person to decide, because the samples have not", true, ""),
        ] {
            let (awaited, then) = (awaited.to_owned(), Some("step 2: setWeight 100".to_owned()));
            assert_eq!(view.outlook(), AgentOutlook { awaited, needs_person, until: until.parse().ok(), then });
        }
    }
}
