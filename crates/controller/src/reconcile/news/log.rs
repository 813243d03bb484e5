//! Logs and metrics of rollouts.

use jiff::Timestamp;

use crate::reconcile::Controller;
use crate::reconcile::news::{News, Receiver};
use crate::telemetry::{Metrics, event};
use serin_base::ids::AgentKey;
use serin_engine::engine::Evaluation;
use serin_engine::facts::Fact;
use serin_engine::status::report::RolloutReport;
use serin_engine::{PhaseName, StepPosition};

pub(super) struct LogAndMetrics;

impl Receiver for LogAndMetrics {
    fn note(&self, Controller { metrics, .. }: &Controller, news: &News<'_>, _now: Timestamp) {
        match *news {
            News::Facts { world, facts, report, .. } => {
                facts.iter().for_each(|fact| log_fact(&world.agent.agent_key(), fact, report, metrics));
            }
            News::Pushed { source, decision, commit } => event::decision::pushed(metrics, source, decision, commit),
        }
    }
}

fn log_fact(agent: &AgentKey, fact: &Fact, report: &RolloutReport, metrics: &Metrics) {
    match fact {
        Fact::Started { rollout, title, .. } => {
            let stable = report.state.stable_version().unwrap_or_default();
            event::rollout::started(metrics, agent, rollout, title, stable);
        }
        Fact::StepCompleted { rollout, position, step, took, .. } => {
            event::rollout::step_completed(metrics, agent, rollout, position.number, step, took.unsigned_abs());
        }
        Fact::Measured { rollout, template, metric, condition, measurement, .. } => {
            event::rollout::measured(metrics, agent, rollout, template, metric, condition, measurement);
        }
        Fact::AnalysisFailed { rollout, template, message, .. } => {
            event::rollout::analysis_failed(metrics, agent, rollout, template, message);
        }
        Fact::PromotionStarted { .. } => {}
        Fact::Promoted { rollout, title } => event::rollout::promoted(metrics, agent, rollout, title),
        Fact::RolledBack { rollout, title, reason } => {
            let action = report.state.mode_of_rejection(rollout).words().rejecting;
            event::rollout::rolled_back(metrics, agent, rollout, title, *reason, action);
        }
    }
}

/// Logs what has changed since the previous evaluation, whose report is `before`.
pub(crate) fn log_changes(
    agent: &AgentKey,
    before: Option<&RolloutReport>,
    evaluation: &Evaluation,
    metrics: &Metrics,
) {
    let report = &evaluation.report;
    let message = &report.message;
    let has_new_message = before.is_none_or(|before| before.message != *message);
    if before.is_none_or(|before| (before.step, before.awaited) != (report.step, report.awaited)) {
        event::rollout::progressed(metrics, agent, report.step, report.awaited);
    }
    let Some(rollout) = report.state.rollout() else {
        if before.is_none_or(|before| before.state.active.is_some()) {
            event::rollout::idle(metrics, agent);
        }
        if !message.is_empty() && has_new_message {
            event::rollout::not_started(agent, message);
        }
        return;
    };
    if let Some(StepPosition { number, of }) = report.step
        && before.and_then(|before| before.step) != report.step
        && report.phase == PhaseName::Stepping
    {
        event::rollout::step_started(metrics, agent, rollout, number, of, message);
    }
    let (delivered, desired) = (report.delivered_weight, report.desired_weight);
    if before.is_none_or(|before| (before.delivered_weight, before.desired_weight) != (delivered, desired)) {
        event::rollout::weight_changed(metrics, agent, rollout, delivered, desired);
    }
    if report.phase == PhaseName::AwaitingPromotion
        && evaluation.decision.is_some()
        && before.is_none_or(|before| before.phase != PhaseName::AwaitingPromotion)
    {
        let candidate = report.state.candidate_version().unwrap_or_default();
        event::rollout::promoting(agent, rollout, candidate);
    }
    if has_new_message {
        event::rollout::waiting(agent, rollout, message);
    }
}
