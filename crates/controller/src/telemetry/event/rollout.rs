//! Rollouts of agents.

use std::time::Duration;

use tracing::{debug, info, warn};

use crate::telemetry::Metrics;
use serin_api::{Step, SuccessCondition};
use serin_base::ids::{AgentKey, RolloutId, Weight};
use serin_base::object::ObjectKey;
use serin_cluster::ClusterError;
use serin_engine::{Awaited, StepPosition};
use serin_manifest::decision::RollbackReason;
use serin_measurement::records::TakenMeasurement;

pub(crate) fn started(metrics: &Metrics, agent: &AgentKey, rollout: &RolloutId, candidate: &str, stable: &str) {
    metrics.rollout.set_active(agent, true);
    metrics.rollout.set_weight(agent, Weight::ZERO);
    metrics.analysis.forget(agent);
    info!(%agent, %rollout, candidate, stable, "rollout started");
}

pub(crate) fn stable_without_agent(agent: &AgentKey) {
    warn!(%agent, "the stable pods of a deleted agent serve without updates; set the replicas of its Deployment above 0");
}

pub(crate) fn namespace_not_allowed(agent: &AgentKey) {
    warn!(%agent, "ignoring agent: it is not in git, and no source lists its namespace in `namespaces`");
}

/// `step` counts from 1.
pub(crate) fn step_started(
    metrics: &Metrics,
    agent: &AgentKey,
    rollout: &RolloutId,
    step: usize,
    steps: usize,
    status: &str,
) {
    // Also set here because the gauges are empty after a restart.
    metrics.rollout.set_active(agent, true);
    info!(%agent, %rollout, step, steps, status, "step started");
}

/// `step` counts from 1.
pub(crate) fn step_completed(
    metrics: &Metrics,
    agent: &AgentKey,
    rollout: &RolloutId,
    step: usize,
    kind: &Step,
    took: Duration,
) {
    metrics.rollout.step_completed(agent, kind, took);
    debug!(%agent, %rollout, step, seconds = took.as_secs_f64(), "step completed");
}

/// Only for the metrics: the other events are logged.
pub(crate) fn progressed(metrics: &Metrics, agent: &AgentKey, step: Option<StepPosition>, awaited: Option<Awaited>) {
    metrics.progress.set(agent, step, awaited);
}

pub(crate) fn measured(
    metrics: &Metrics,
    agent: &AgentKey,
    rollout: &RolloutId,
    template: &str,
    metric: &str,
    condition: &SuccessCondition,
    measurement: &TakenMeasurement,
) {
    let TakenMeasurement { value, passed, warnings, .. } = measurement;
    metrics.analysis.measured(agent, template, metric, *value, condition.threshold());
    let warnings = warnings.join("; ");
    let cases = measurement.confirmation().map(ToString::to_string);
    info!(%agent, %rollout, template, metric, %value, %condition, passed, warnings, cases, "metric measured");
}

/// A metric has no value. `is_repeated`: the previous attempt failed too, so this one is only
/// logged at the level `debug`.
pub(crate) fn measurement_failed(metrics: &Metrics, agent: &AgentKey, metric: &str, error: &str, is_repeated: bool) {
    metrics.analysis.failed(agent, metric);
    if is_repeated {
        debug!(%agent, metric, error, "cannot measure, retrying");
    } else {
        warn!(%agent, metric, error, "cannot measure, retrying");
    }
}

/// A run of an analysis has failed. The rollback, if any, follows.
pub(crate) fn analysis_failed(metrics: &Metrics, agent: &AgentKey, rollout: &RolloutId, template: &str, why: &str) {
    metrics.rollout.analysis_completed(agent, template, "fail");
    warn!(%agent, %rollout, template, why, "analysis failed");
}

/// The status message of a running rollout has changed.
pub(crate) fn waiting(agent: &AgentKey, rollout: &RolloutId, status: &str) {
    info!(%agent, %rollout, status, "rollout waiting");
}

pub(crate) fn weight_changed(
    metrics: &Metrics,
    agent: &AgentKey,
    rollout: &RolloutId,
    delivered: Weight,
    desired: Weight,
) {
    metrics.rollout.set_weight(agent, delivered);
    info!(%agent, %rollout, delivered = delivered.percent(), desired = desired.percent(), "traffic weight changed");
}

/// All steps are done.
pub(crate) fn promoting(agent: &AgentKey, rollout: &RolloutId, candidate: &str) {
    info!(%agent, %rollout, candidate, "promoting");
}

/// Stable runs the promoted version and gets all traffic.
pub(crate) fn promoted(metrics: &Metrics, agent: &AgentKey, rollout: &RolloutId, candidate: &str) {
    metrics.rollout.promoted(agent);
    metrics.rollout.set_active(agent, false);
    metrics.rollout.set_weight(agent, Weight::ZERO);
    info!(%agent, %rollout, candidate, "promoted");
}

/// A rollback has started: traffic and pods go back to stable.
pub(crate) fn rolled_back(
    metrics: &Metrics,
    agent: &AgentKey,
    rollout: &RolloutId,
    candidate: &str,
    reason: RollbackReason,
    action: &str,
) {
    metrics.rollout.rolled_back(agent, reason.as_str());
    metrics.rollout.set_active(agent, false);
    metrics.rollout.set_weight(agent, Weight::ZERO);
    if reason.is_failure() {
        warn!(%agent, %rollout, candidate, %reason, "{action}");
    } else {
        info!(%agent, %rollout, candidate, %reason, "{action}");
    }
}

/// No rollout is active, and the status says why: how the last rollout ended, or what keeps the
/// candidate from starting.
pub(crate) fn not_started(agent: &AgentKey, status: &str) {
    info!(%agent, status, "no active rollout");
}

/// The first reconcile of an agent without an active rollout.
pub(crate) fn idle(metrics: &Metrics, agent: &AgentKey) {
    metrics.rollout.set_active(agent, false);
    metrics.rollout.set_weight(agent, Weight::ZERO);
}

pub(crate) fn agent_deleted(metrics: &Metrics, agent: &AgentKey) {
    metrics.forget(agent);
    info!(%agent, "agent deleted");
}

pub(crate) fn drift_corrected(object: &ObjectKey, changes: &str) {
    warn!(%object, changes, "undid a manual change");
}

/// The rollout continues without the Kubernetes Event.
pub(crate) fn event_not_recorded(agent: &AgentKey, error: &ClusterError) {
    warn!(%agent, %error, "cannot record an event");
}

pub(crate) fn transcripts_not_stored(agent: &AgentKey, error: &dyn std::error::Error) {
    warn!(%agent, %error, "cannot store the answers of failed test cases");
}

pub(crate) fn credential_unreadable(secret: &ObjectKey, error: &ClusterError) {
    warn!(%secret, %error, "cannot read the credential of a provider; pods are not replaced when it changes");
}

/// The API server rejects an object of the agent, such as its Deployment. The live object is left
/// unchanged.
pub(crate) fn workload_rejected(agent: &AgentKey, reason: &str) {
    warn!(%agent, reason, "the API server rejects an object of the agent, retrying");
}
