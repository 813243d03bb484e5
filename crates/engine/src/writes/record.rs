//! The writes to the AgentRuntime and its AgentRollout.

use serde_json::{Value, json};

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::git::AgentOrigin;
use crate::input::world::World;
use crate::plan::{Plan, PlannedWrite, Stage, Write};
use crate::rules::outcome::Transition;
use crate::state::recorded::RolloutState;
use crate::writes::autoscaler;
use crate::writes::workloads::apply;
use serin_api::conditions::ConditionType;
use serin_api::switches::is_suspended;
use serin_base::object::{FieldManager, Kind, MergePatch, Object, ObjectKey, Part, merge_patch_between};
use serin_manifest::apply::owned_fields;
use serin_manifest::decision::{Decision, PlannedObject, plan_object};

/// Plans the write of the state to the AgentRollout. Returns whether the AgentRollout has to be
/// created first. `waits_for` goes into its summary.
pub(crate) fn plan_record(
    agent: &AgentContext<'_>,
    next: &Transition,
    waits_for: Option<Value>,
    plan: &mut Plan,
) -> bool {
    let state = &next.state;
    let key = ObjectKey::agent_rollout(&agent.key);
    let refusals = [agent.world.server.refused_applies.get(&key), agent.world.server.refused_deletes.get(&key)];
    if !agent.world.serves(&Kind::AGENT_ROLLOUT) || refusals.into_iter().flatten().any(|refused| !refused.is_due) {
        return false;
    }
    if let Some(live) = agent.agent_rollout() {
        let recorded = live.at("/status").unwrap_or(&Value::Null);
        let mut desired = state.to_status();
        let scale = autoscaler::prepare_scale(agent, live);
        if let Some(waits_for) = waits_for.filter(|waits_for| !waits_for.is_null()) {
            desired["summary"]["waitsFor"] = waits_for;
        }
        // `plan_status` updates them.
        if let Some(details) = recorded.pointer("/summary/details") {
            desired["summary"]["details"] = details.clone();
        }
        autoscaler::add_scale_status(agent, &mut desired);
        // Fields that somebody else added are removed, but an empty state is no reason for a write.
        let is_empty = recorded.is_null() && *state == RolloutState::default() && agent.spec.autoscaling.is_none();
        if *state != agent.state || !is_empty && *recorded != desired {
            let patch = json!({"status": merge_patch_between(recorded, &desired)});
            if let Some(patch) = MergePatch::of(live, Part::Status, patch) {
                plan.add(Stage::Record, Write::Patch(Box::new(patch)));
            }
        } else if let Some(patch) = scale {
            plan.add(Stage::Record, Write::Patch(Box::new(patch)));
        }
        return false;
    }
    if let Some(foreign) = agent.world.live_at(&key) {
        // The AgentRollout is a copy, or belongs to a deleted agent with the same name.
        if let Some(uid) = foreign.uid().filter(|_| !foreign.is_terminating()) {
            plan.add(Stage::Record, Write::Delete(key, uid));
        }
    } else if let Some(mut object) = serin_workload::owned_by(&agent.world.agent, &key) {
        if agent.spec.autoscaling.is_some() {
            object.set(&["spec", "replicas"], agent.total_replicas());
        }
        plan.add(Stage::Record, apply(object, None, Part::Main));
    }
    !plan.is_empty()
}

/// Whether `plan` records nothing but the measurements among `facts`, and all of them have passed
/// or leave their verdict open.
pub(crate) fn adds_only_measurements(facts: &[Fact], plan: &Plan) -> bool {
    let is_routine = |fact: &Fact| {
        matches!(fact, Fact::Measured { measurement, .. }
            if measurement.passed && !measurement.is_held())
    };
    let mut record = plan.writes().iter().filter(|action| action.stage == Stage::Record);
    !facts.is_empty()
        && facts.iter().all(is_routine)
        && record.all(|action| matches!(&action.write, Write::Patch(it) if changes_only_metrics(&it.patch)))
}

/// Whether a patch of the state changes only lists of metrics, of a step or of the background.
fn changes_only_metrics(patch: &Value) -> bool {
    let is_metrics = |(name, below): (&String, &Value)| name == "metrics" || changes_only_metrics(below);
    patch.as_object().is_some_and(|fields| !fields.is_empty() && fields.iter().all(is_metrics))
}

/// Plans the write of the status of the AgentRuntime.
pub(crate) fn plan_status(world: &World, mut status: Object, plan: &mut Plan) {
    let agent = world.agent.as_ref();
    plan_details_in_summary(world, &status, plan);
    for field in &world.server.unknown_fields {
        if status.at(&format!("/{}", field.replace('.', "/"))).is_some() {
            status.set(&field.split('.').collect::<Vec<_>>(), Value::Null);
        }
    }
    status.remove_nulls();
    if world.server.refused_applies.get(&agent.key()).is_some_and(|refused| !refused.is_due) {
        return;
    }
    let written = owned_fields(agent, FieldManager::Rollout, Part::Status);
    if written != status {
        // A person looks at the status after a change of the spec, and around a suspension.
        let observed = agent.integer("/status/observedGeneration");
        let can_wait = observed.is_none_or(|observed| observed == agent.generation())
            && !is_suspended(agent)
            && agent.condition(&ConditionType::Suspended.to_string()).is_none()
            && !differ_only_in_old_pods(&written, &status);
        plan.push(PlannedWrite { stage: Stage::Status, write: apply(status, Some(agent), Part::Status), can_wait });
    }
}

/// Keeps the details of a `status` in the AgentRollout while the CRD of AgentRuntimes lacks them.
fn plan_details_in_summary(world: &World, status: &Object, plan: &mut Plan) {
    let Some(live) = world.agent_rollout() else { return };
    let desired = if world.server.prunes_details() { status.at("/status/details") } else { None };
    let recorded = live.at("/status/summary/details");
    let is_refused = world.server.refused_applies.get(&live.key()).is_some_and(|refused| !refused.is_due);
    // Without a state, a summary alone would count as an empty state.
    if desired == recorded || is_refused || live.at("/status").is_none() {
        return;
    }
    let details = match (recorded, desired) {
        (Some(recorded), Some(desired)) => merge_patch_between(recorded, desired),
        _ => json!(desired),
    };
    match plan.record_mut() {
        // A second write would conflict with the first one.
        Some(Write::Patch(record)) if record.part == Part::Status => {
            record.patch["status"]["summary"]["details"] = details;
        }
        // That write starts another reconcile.
        Some(_) => {}
        None => {
            if let Some(patch) =
                MergePatch::of(live, Part::Status, json!({"status": {"summary": {"details": details}}}))
            {
                plan.add(Stage::Record, Write::Patch(Box::new(patch)));
            }
        }
    }
}

/// A change of only this count is written at once, so that it does not delay the next message.
fn differ_only_in_old_pods(written: &Object, status: &Object) -> bool {
    let count = "/status/details/oldStablePods";
    let without_count = |status: &Object| {
        let mut status = status.clone();
        status.set(&["status", "details", "oldStablePods"], Value::Null);
        status
    };
    written.at(count) != status.at(count) && without_count(written) == without_count(status)
}

/// Returns a decision about an agent in git, for the caller to commit. For any other agent, adds a
/// patch of the live object to the plan instead.
pub(crate) fn commit_or_patch(agent: &AgentContext<'_>, decision: Decision, plan: &mut Plan) -> Option<Decision> {
    if let AgentOrigin::Git(_) = &agent.world.origin {
        return Some(decision);
    }
    let object = &agent.world.agent;
    if let PlannedObject::Changed(new) = plan_object(&decision, object) {
        let patch = merge_patch_between(&Value::Object(object.fields().clone()), &new.into_value());
        if let Some(patch) = MergePatch::of(object, Part::Main, patch) {
            plan.add(Stage::CleanUp, Write::Patch(Box::new(patch)));
        }
    }
    None
}
