//! Finds facts in the messages of earlier releases, for a status that lacks their fields. Versions
//! 0.1.0 and 0.2.0 wrote no `waitsFor`, and those up to 0.5.0 no `details`.

use crate::api::duration::{after, parse_duration};
use crate::ids::CommitSha;
use crate::object::Object;
use crate::report::StepView;
use crate::report::status::AgentStatus;
use crate::rollout::PhaseName;
use crate::rollout::rules::waiting::WaitCause;
use crate::rollout::status::OVERWRITES_NOTHING;
use crate::rollout::status::details::{RevertState, StatusDetails};
use crate::rollout::status::revert::{DEPLOYMENT_HAS, REVERTING, SEARCHING};
use crate::rollout::status::verdict::released::JUST_CHANGED;
use crate::rollout::status::waits_for::WaitsFor;

impl AgentStatus {
    /// Whether a release has just arrived, so that the status still describes the previous one.
    pub fn is_settling(&self) -> bool {
        self.pending_release().is_some_and(|released| match &self.details.release {
            Some(release) => release.is_settling,
            None => released.message.starts_with(JUST_CHANGED),
        })
    }

    /// Whether unsuspending may overwrite a manual change.
    pub fn may_overwrite_changes(&self) -> bool {
        match self.details.manual_changes {
            Some(count) => count > 0,
            None => self.suspension().is_none_or(|suspended| suspended.message != OVERWRITES_NOTHING),
        }
    }

    /// Whether a blocked revert concerns this `commit`.
    pub(in crate::report) fn suspects(&self, commit: &CommitSha) -> bool {
        match &self.details.revert {
            Some(RevertState::Blocked { commits, .. }) => commits.contains(commit),
            Some(RevertState::InProgress { .. } | RevertState::NotNeeded) => false,
            None => self.message.contains(commit.short()),
        }
    }
}

impl StepView {
    /// The status branch has a step only as text.
    pub fn is_analysis(&self) -> bool {
        self.what.starts_with("analysis ")
    }
}

/// Where the revert stands, by the `details` or else by the `message` of an agent.
pub(in crate::report) fn revert_state(details: &StatusDetails, message: &str) -> RevertState {
    if let Some(state) = &details.revert {
        return state.clone();
    }
    let starts = ["git still has", DEPLOYMENT_HAS, "the rollback is not in git"];
    let Some(start) = starts.iter().find_map(|words| message.find(words)) else { return RevertState::NotNeeded };
    let message = message[start..].to_owned();
    if message.contains(REVERTING) || message.contains(SEARCHING) {
        RevertState::InProgress { message }
    } else {
        RevertState::Blocked { message, commits: Vec::new() }
    }
}

/// Whether a release up to 0.6.0 has written the status of an `agent`, and asks a person for a
/// revert. An error of git is no such request.
pub fn leaves_revert_to_person(agent: &Object) -> bool {
    let requests = ["git revert ", "these suspects", "undo the change", "revert the commits", "revert the part"];
    let message = agent.text("/status/rollout/message").unwrap_or_default();
    agent.at("/status/details/release/verdict").is_none() && requests.iter().any(|words| message.contains(words))
}

pub(in crate::report) fn waits_for(status: &AgentStatus) -> Option<WaitsFor> {
    // Cut off the result of the last rollout, which can quote any words.
    let message = status.message.split("last rollout: ").next().unwrap_or_default();
    let rollout = status.rollout.as_ref();
    let step = rollout.filter(|_| status.phase == PhaseName::Stepping);
    let step = step.and_then(|it| it.all_steps.get(it.step?.checked_sub(1)?)).map_or("", String::as_str);
    let (is_paused, is_analysis) = (rollout.is_some_and(|it| it.is_paused), step.starts_with("analysis "));
    let end_of_pause = || Some(after(rollout?.step_started_at?, parse_duration(step.strip_prefix("pause ")?).ok()?));
    let problem = message.split_once("cannot measure since ").and_then(|(_, since)| since.split_once(", retrying: "));
    let found = if let Some((_, problem)) = problem {
        WaitsFor { problem: Some(problem.to_owned()), ..WaitsFor::of(WaitCause::MetricValue) }
    } else if message.contains("is not in git yet: waiting for") {
        WaitsFor::of(WaitCause::Review)
    } else if message.contains("frozen until ") || message.contains("frozen: ") {
        WaitsFor::of_freeze(between(message, "frozen until ", ": ").and_then(|time| time.parse().ok()))
    } else if is_paused && is_analysis {
        WaitsFor::of(WaitCause::Undecided)
    } else if is_paused {
        end_of_pause().map_or(WaitsFor::of(WaitCause::Resume), |end| WaitsFor {
            until: Some(end),
            ..WaitsFor::of(WaitCause::Pause)
        })
    } else if let Some(what) = between(message, "waiting for ", "; ") {
        WaitsFor::new(WaitCause::Other, what)
    } else {
        match status.phase {
            PhaseName::Stepping => WaitsFor::of(if is_analysis { WaitCause::Measurements } else { WaitCause::Pods }),
            PhaseName::AwaitingPromotion => WaitsFor::of(WaitCause::Commit),
            PhaseName::Promoting | PhaseName::RollingBack => WaitsFor::new(WaitCause::Pods, "the pods of stable"),
            PhaseName::Idle => return None,
        }
    };
    Some(WaitsFor { max_samples: message.split(" samples)").filter_map(sample_limit).collect(), ..found })
}

/// The metric and the number in a text that ends with `quality: 0.9 in ... (...; at most 200`.
fn sample_limit(text: &str) -> Option<(String, u32)> {
    let (before, limit) = text.rsplit_once("; at most ")?;
    Some((before.rsplit_once(": ")?.0.rsplit(' ').next()?.to_owned(), limit.parse().ok()?))
}

/// The text after `start`, up to `end` or to its own end.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::report::outlook::AgentOutlook;
    use crate::report::view::AgentView;

    const START: &str = "2026-01-08T10:00:00Z";

    /// An agent at the first of two steps.
    fn at_step(what: &str, is_paused: bool, reason: &str) -> AgentView {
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
    fn an_old_file_has_the_limit_of_each_open_verdict() {
        let open = |name, limit| {
            format!("{name}: 20 samples, mean 0.9, undecided (result[0] >= 0.8; at most {limit} samples)")
        };
        let view = at_step("analysis a", false, &format!(": {}; {}", open("good", 200), open("fast", 50)));
        assert_eq!(["good", "fast", "other"].map(|name| view.sample_limit(name)), [Some(200), Some(50), None]);
    }

    #[test]
    fn an_old_file_is_enough_to_say_for_what_and_until_when_an_agent_waits() {
        let frozen = ": frozen until 2026-01-09T00:00:00Z: sale";
        let no_value = ": cannot measure since 2026-01-08T10:00:00Z, retrying: NaN";
        let pods = ": waiting for 2 available pods of the candidate";
        for (view, awaited, needs_person, until) in [
            (at_step("pause 5m", true, ""), "the end of a pause", false, "2026-01-08T10:05:00Z"),
            (at_step("pause 5m", true, frozen), "the end of a freeze", false, "2026-01-09T00:00:00Z"),
            (at_step("pause until resumed", true, ""), "a person to resume it", true, ""),
            (at_step("pause 5m", false, pods), "2 available pods of the candidate", false, ""),
            (at_step("analysis a", false, ""), "the measurements of its analysis", false, ""),
            (at_step("analysis a", false, no_value), "a metric to have a value", false, ""),
            (at_step("analysis a", true, ""), "a person to decide, because the analysis has not", true, ""),
        ] {
            let (awaited, then) = (awaited.to_owned(), Some("step 2: setWeight 100".to_owned()));
            assert_eq!(view.outlook(), AgentOutlook { awaited, needs_person, until: until.parse().ok(), then });
        }
    }
}
