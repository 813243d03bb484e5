//! The steps of a rollout, and its end.

use jiff::Timestamp;

use crate::ui::page::StateBadge;
use serin_engine::PhaseName;
use serin_report::history::RolloutHistory;
use serin_report::times::span;
use serin_report::view::AgentView;
use serin_report::{AgentHealth, StepState, StepView};

/// A step, or the end after the last one.
pub(super) struct TimelineNode {
    pub(super) look: &'static str,
    pub(super) title: String,
    /// Its state in words.
    pub(super) note: String,
    pub(super) is_current: bool,
}

/// The look of a step of an agent with this health.
pub(super) fn step_look(step: &StepView, health: &AgentHealth) -> &'static str {
    match step.state {
        StepState::Done => "good",
        StepState::Current => StateBadge::of_health(*health).look,
        StepState::Pending => "later",
        StepState::Skipped => "skip",
    }
}

/// The timeline of a rollout. `active` is its agent, while it is in progress.
pub(super) fn timeline(rollout: &RolloutHistory, active: Option<&AgentView>, now: Timestamp) -> Vec<TimelineNode> {
    let steps = active.map_or_else(|| rollout.step_views(), |view| view.steps.clone());
    let health = active.map_or(AgentHealth::Healthy, |view| view.health);
    let stopped = StepView::stopped(&steps, rollout.outcome);
    let node = |step: &StepView| {
        let time = |until: Timestamp| step.entered_at.map(|entered| span(until.duration_since(entered)));
        let (look, note) = match step.state {
            _ if stopped == Some(step.step) => ("bad", "stopped here".to_owned()),
            StepState::Done => {
                ("good", step.completed_at.and_then(time).map_or("done".into(), |it| format!("took {it}")))
            }
            StepState::Current => {
                (step_look(step, &health), time(now).map_or("now".into(), |it| format!("now, for {it}")))
            }
            StepState::Pending => ("later", "not started".to_owned()),
            StepState::Skipped => ("skip", "skipped".to_owned()),
        };
        let title = format!("{}. {}", step.step, step.what);
        TimelineNode { look, title, note, is_current: step.state == StepState::Current }
    };
    let is_promoting =
        active.is_some_and(|it| matches!(it.status.phase, PhaseName::AwaitingPromotion | PhaseName::Promoting));
    let (StateBadge { look, label }, note) = match rollout.revert.as_ref().map(|revert| revert.at).or(rollout.ended_at)
    {
        Some(at) => (StateBadge::of_rollout(rollout), format!("after {}", span(at.duration_since(rollout.started_at)))),
        None if is_promoting => (StateBadge { look: "busy", label: "Promotion" }, "now".to_owned()),
        None => (StateBadge { look: "later", label: "Promotion" }, "not started".to_owned()),
    };
    let end = TimelineNode { look, title: label.to_owned(), note, is_current: is_promoting };
    steps.iter().map(node).chain([end]).collect()
}
