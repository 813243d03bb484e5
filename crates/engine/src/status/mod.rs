//! `status` of an AgentRuntime: a view for people, tools and dashboards. No decision about a
//! rollout reads it.

mod conditions;
mod delivery;
pub mod details;
mod endpoints;
mod first_version;
mod guarded;
mod images;
mod in_place;
mod mode;
mod outage;
mod problem;
pub mod release_check;
pub mod report;
pub mod revert;
mod traffic;
mod unsupported;
pub mod verdict;
pub mod waits_for;

use conditions::{Condition, not_reconciled, synced};
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::input::git::{AgentOrigin, GitView};
use crate::input::world::World;
use crate::plan::Plan;
use crate::rules::outcome::Transition;
use crate::rules::pods::missing;
use crate::rules::rollback;
use crate::rules::step_selection::skipped_steps;
use crate::state::active::{ActiveRollout, Phase, StepProgress};
use crate::state::recorded::RolloutState;
use crate::status::details::StatusDetails;
use crate::status::report::RolloutReport;
use crate::status::verdict::released;
use crate::writes::workloads::WorkloadErrors;
use serin_api::FieldError;
use serin_api::conditions::{ConditionType, Reason};
use serin_base::object::{FieldManager, Object, Part};
use serin_manifest::apply::drift::overwritten;
use serin_manifest::apply::{owned_fields, remove_additions};
use serin_workload::AgentSide;

pub(crate) use conditions::why_not_synced;

/// The status of an agent with a valid spec.
pub(crate) fn render(
    agent: &AgentContext<'_>,
    next: &Transition,
    report: &RolloutReport,
    problems: &WorkloadErrors,
) -> Object {
    let mode = mode::of(agent);
    let stable = mode.counted_pods(agent);
    let stable = stable.as_ref();
    let candidate = agent.candidate_deployment.as_ref();
    let ready = stable.into_iter().chain(candidate).map(|deployment| deployment.ready).sum();
    let mut conditions = mode.conditions(&mode::StatusInput { agent, next, report, problems, ready });
    let released = released::render(agent, next, &conditions, report.revert.as_ref());
    conditions.progress = conditions.progress.or_else(|| mode.progress(next, &released));
    let conditions = conditions.finish(released.condition);
    let phase = if conditions.iter().any(Condition::is_failure) {
        "Failed"
    } else if ready > 0 {
        "Running"
    } else {
        "Pending"
    };
    let mut status = Map::new();
    status.insert("phase".into(), phase.into());
    // Without the pods of the candidate, as in the Omnia operator.
    let of_stable = |count: fn(&Deployment) -> u32| stable.map_or(0, count);
    let replicas = json!({
        "desired": of_stable(|deployment| deployment.desired),
        "ready": of_stable(|deployment| deployment.ready),
        "available": of_stable(|deployment| deployment.available),
    });
    status.insert("replicas".into(), replicas);
    if let Some(version) = report.state.stable_version() {
        status.insert("activeVersion".into(), version.into());
    }
    status.append(&mut endpoints::render(agent));
    if let Some(rollout) = rollout(agent, report, problems) {
        status.insert("rollout".into(), rollout);
    }
    let details = StatusDetails {
        release: released.details,
        revert: report.revert.clone(),
        hold: next.state.hold().map(|hold| hold.kind),
        review: review_lines(agent, &next.state),
        warnings: next.state.alert().map(str::to_owned).into_iter().chain(next.state.unguarded_warning()).collect(),
        old_stable_pods: old_stable_pods(agent, &next.state),
        is_rollback_blocked: rollback::is_blocked(agent, &next.state),
        skipped_steps: next.state.active.iter().flat_map(|rollout| skipped_steps(agent, rollout)).collect(),
        ..StatusDetails::default()
    };
    if !details.is_empty() {
        status.insert("details".into(), json!(details));
    }
    finish(agent.world, status, &conditions, agent.now)
}

fn review_lines(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<String> {
    let latest = agent.candidate.as_ref().unwrap_or(&agent.stable);
    let review = state.pods.running.review.as_ref().filter(|review| review.version == latest.digest);
    review.map(|review| review.lines(&agent.key)).unwrap_or_default()
}

/// See [`StatusDetails::old_stable_pods`].
fn old_stable_pods(agent: &AgentContext<'_>, state: &RolloutState) -> Option<u32> {
    let stable = agent.stable_deployment.as_ref()?;
    let old = stable.old_pods();
    if state.pods.running.is_restoring && stable.ready > 0 {
        // Until Kubernetes has seen the restored template, it counts the old pods as updated.
        return Some(if old > 0 { old } else { stable.pods });
    }
    let is_serving = stable.is_observed && stable.available > 0;
    (old > 0 && is_serving && missing::of_version(agent, AgentSide::Stable).is_some()).then_some(old)
}

/// The status of a suspended agent. `afterwards` has the writes that would follow the suspension.
pub(crate) fn render_suspended(
    agent: &AgentContext<'_>,
    next: &Transition,
    report: &RolloutReport,
    afterwards: &Plan,
) -> Object {
    // Serin does not know these while it applies nothing.
    const UNKNOWN: [ConditionType; 5] = [
        ConditionType::DeploymentReady,
        ConditionType::ServiceReady,
        ConditionType::AutoscalingReady,
        ConditionType::Reconciling,
        ConditionType::DriftCorrected,
    ];
    let world = agent.world;
    let mut changes =
        Vec::from_iter(afterwards.writes().iter().filter_map(|it| Some(world.overwritten_by(&it.write)?.1)));
    if let AgentOrigin::Git(GitView { manifest: Some(manifest), .. }) = &world.origin {
        let additions = remove_additions(&world.agent, manifest).unwrap_or_default();
        changes.extend(
            additions.as_object().into_iter().chain([manifest.fields()]).filter_map(|it| overwritten(&world.agent, it)),
        );
    }
    changes.retain(|change| !world.telling.spared.contains(change));
    changes.extend_from_slice(&world.telling.spared);
    let message = if changes.is_empty() {
        OVERWRITES_NOTHING.to_owned()
    } else {
        format!("unsuspending overwrites {}", changes.join("; "))
    };
    let mut status = render(agent, next, report, &WorkloadErrors::default());
    let details = StatusDetails { manual_changes: Some(changes.len()), ..StatusDetails::read(&status) };
    status.set(&["status", "details"], json!(details));
    let mut conditions = status.at("/status/conditions").and_then(Value::as_array).cloned().unwrap_or_default();
    conditions.retain(|condition| UNKNOWN.iter().all(|kind| condition["type"] != *kind.to_string()));
    conditions.push(
        Condition::is_true(ConditionType::Suspended, Reason::Suspended, message).to_value(&world.agent, agent.now),
    );
    status.set(&["status", "conditions"], conditions);
    status
}

/// The message of the condition `Suspended` if the cluster has no change that git lacks.
pub(crate) const OVERWRITES_NOTHING: &str = "unsuspending overwrites no manual change";

/// `status.rollout`. It stays after the rollout and says how it ended.
fn rollout(agent: &AgentContext<'_>, report: &RolloutReport, problems: &WorkloadErrors) -> Option<Value> {
    let mut status = json!({
        "active": report.state.active.is_some(),
        "message": report.message,
        "stableVersion": report.state.stable_version().unwrap_or_default(),
        "currentWeight": report.desired_weight,
    });
    if let Some(waits_for) = &report.waits_for {
        status["waitsFor"] = json!(waits_for);
    }
    let Some(rollout) = &report.state.active else {
        return (!report.message.is_empty()).then_some(status);
    };
    let ActiveRollout { started_at, candidate, phase, .. } = rollout;
    let routing = &rollout.routing;
    status["candidateVersion"] = candidate.version.clone().into();
    status["startedAt"] = started_at.to_string().into();
    if let Some(mode) = routing.mode() {
        status["trafficRoutingMode"] = mode.into();
        status["trafficWeightEnforced"] = traffic::is_enforced(agent, &report.state, problems).into();
    }
    if let Some(done) = rollout.steps_done() {
        // The API counts steps from 0.
        status["currentStep"] = done.into();
    }
    match phase {
        Phase::Stepping(StepProgress { step_started_at, analysis, .. }) => {
            status["stepStartedAt"] = step_started_at.to_string().into();
            if let Some(analysis) = analysis {
                status["analysis"] = serde_json::to_value(analysis).expect("the state has only string keys");
            }
        }
        Phase::AwaitingPromotion { since, .. } => status["stepStartedAt"] = since.to_string().into(),
        Phase::Promoting => status["promoting"] = true.into(),
        Phase::RollingBack { .. } => {}
    }
    Some(status)
}

/// The status of an agent with an invalid spec, and its message. Pods keep running, so the fields
/// about them stay.
pub(crate) fn render_invalid(world: &World, errors: &[FieldError], now: Timestamp) -> (Object, String) {
    let agent = &world.agent;
    let mut status = agent.at("/status").and_then(Value::as_object).cloned().unwrap_or_default();
    let kept = ["phase", "replicas", "activeVersion", "rollout"];
    status.retain(|field, _| kept.contains(&field.as_str()) || endpoints::FIELDS.contains(&field.as_str()));
    let errors = errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let message = format!("invalid spec: {errors}");
    let mut conditions = vec![
        Condition::is_false(ConditionType::RolloutActive, Reason::InvalidSpec, &message),
        Condition::is_true(ConditionType::Stalled, Reason::InvalidSpec, &message),
    ];
    conditions.extend(synced(world));
    (finish(world, status, &conditions, now), message)
}

/// The status of an agent in git that the Omnia operator manages too. All fields but these two
/// conditions are those of the operator.
pub(crate) fn render_contested(world: &World, message: &str, now: Timestamp) -> Object {
    let conditions = [
        Condition::is_false(ConditionType::Synced, Reason::ManagedByOperator, message),
        Condition::is_true(ConditionType::Stalled, Reason::ManagedByOperator, message),
    ];
    let mut object = finish(world, Map::new(), &conditions, now);
    object.set(&["status", "observedGeneration"], Value::Null);
    object
}

/// The start of the message of an agent whose deletion waits.
pub const BEING_DELETED: &str = "being deleted";

/// The message of `ProviderReady` if the condition does not apply.
pub const NO_PROVIDERS: &str = "the agent has no Providers";

/// The status of an agent whose deletion waits. Its rollout has ended.
pub(crate) fn render_deleted(agent: &Object, message: &str) -> Object {
    let mut status = owned_fields(agent, FieldManager::Rollout, Part::Status);
    let mut conditions = status.at("/status/conditions").and_then(Value::as_array).cloned().unwrap_or_default();
    // `Guarded` would advise taking the pods from the Deployment that is about to serve alone.
    let outdated = [ConditionType::RolloutActive, ConditionType::Guarded].map(|kind| kind.to_string());
    conditions.retain(|condition| !outdated.iter().any(|kind| condition["type"] == **kind));
    status.set(&["status", "conditions"], conditions);
    status.set(&["status", "rollout"], json!({"active": false, "message": message, "currentWeight": 0}));
    status
}

/// The status that Serin has last applied to `agent`, with the `failure` of its passes. For passes
/// that end before the engine is asked.
pub fn with_failure(agent: &Object, failure: &str, now: Timestamp) -> Object {
    let mut status = owned_fields(agent, FieldManager::Rollout, Part::Status);
    let failure = not_reconciled(failure).to_value(agent, now);
    let others = status.at("/status/conditions").and_then(Value::as_array).into_iter().flatten();
    let mut conditions: Vec<Value> = others.filter(|other| other["type"] != failure["type"]).cloned().collect();
    conditions.push(failure);
    status.set(&["status", "conditions"], conditions);
    status
}

fn finish(world: &World, mut status: Map<String, Value>, conditions: &[Condition], now: Timestamp) -> Object {
    let (agent, failure) = (&world.agent, world.telling.failure.as_deref().map(not_reconciled));
    status.insert("observedGeneration".into(), agent.generation().into());
    let conditions: Vec<Value> =
        conditions.iter().chain(&failure).map(|condition| condition.to_value(agent, now)).collect();
    status.insert("conditions".into(), conditions.into());
    let mut object = Object::bare(&agent.key());
    object.fields_mut().insert("status".into(), Value::Object(status));
    object
}
