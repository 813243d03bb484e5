//! Objects of an agent that have lost their owner, for example in a restore from a backup: uids do
//! not survive it. Serin makes the agent their owner again, so that their pods keep running. It
//! also takes over the objects of a `workloadRef`.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::input::world::World;
use crate::plan::{Plan, Stage, Write};
use serin_api::names::{AGENT_LABEL, APPLIED_ANNOTATION, MANAGED_BY_LABEL, WORKLOAD_LABEL, candidate_deployment};
use serin_api::workload::{WorkloadOwner, adopts_objects, deployment_keys, workload_objects};
use serin_base::ids::AgentKey;
use serin_base::object::{CONTROLLER_ANNOTATION, FieldManager, Kind, MergePatch, Object, Part};
use serin_manifest::apply::hand_over::take_over;
use serin_manifest::apply::{take_ownership, tracked_by};
use serin_workload::owned_by;

/// The writes with which an agent adopts its objects. `None`: there are none, or the API server
/// refuses them.
pub fn plan(world: &World) -> Option<Plan> {
    let mut plan = Plan::default();
    let (agent, uid) = (&world.agent, world.agent.uid()?);
    // A manifest is applied only if its objects are handed over.
    let from_git = if world.origin.synced().is_some() { workload_objects(agent) } else { Vec::new() };
    let is_due = |live: &&Arc<Object>| world.server.refused_applies.get(&live.key()).is_none_or(|it| it.is_due);
    for live in world.live.iter().filter(is_due) {
        let patch = if from_git.iter().any(|it| it.is_named_by(&live.key())) && !live.is_controlled_by(&uid) {
            take_over(live, agent.name(), &uid)
        } else if world.origin.synced().is_some() && is_earlier_stable(agent, live) && !live.is_controlled_by(&uid) {
            json!({"metadata": {"annotations": {CONTROLLER_ANNOTATION: uid.as_str()}}})
        } else if is_orphan_of(agent, live) || is_left_canary(&agent.agent_key(), live) && !live.is_controlled_by(&uid)
        {
            // After a restore, the backup tool owns all fields, so Serin could never remove a
            // field.
            let mut patch = take_ownership(live, FieldManager::Rollout).unwrap_or_else(|| json!({}));
            let owned = owned_by(agent, &live.key())?;
            patch["metadata"]["ownerReferences"] = owned.at("/metadata/ownerReferences")?.clone();
            patch
        } else {
            continue;
        };
        plan.add(Stage::AddPods, Write::Patch(Box::new(MergePatch::of(live, Part::Main, patch)?)));
    }
    (!plan.is_empty()).then_some(plan)
}

/// Whether `object` has no owner, and Serin has created it for an agent with the name of `agent`.
/// An AgentRollout is never adopted, because anybody may have written its state.
fn is_orphan_of(agent: &Object, object: &Object) -> bool {
    let has_owner = object.at("/metadata/ownerReferences").and_then(Value::as_array).is_some_and(|all| !all.is_empty());
    if has_owner || object.is_terminating() || [Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT].contains(&object.kind()) {
        return false;
    }
    // The objects of a `workloadRef` outlive their agent, so they never get an owner.
    if object.annotation(CONTROLLER_ANNOTATION).is_some()
        || adopts_objects(agent) && object.name() == agent.name()
        || workload_objects(agent).iter().any(|it| object.is_named_by(&it.key()))
    {
        return false;
    }
    let is_ours = match object.label(WORKLOAD_LABEL).or(object.label(AGENT_LABEL)) {
        Some(name) => {
            name == agent.name()
                && (object.label(WORKLOAD_LABEL).is_some()
                    || object.label(MANAGED_BY_LABEL.0) == Some(MANAGED_BY_LABEL.1))
        }
        // Routes have no labels.
        None => object.annotation(APPLIED_ANNOTATION).is_some(),
    };
    is_ours && tracked_by(object).is_none()
}

/// Whether Serin has made `object` as the stable Deployment of a followed agent with this name.
pub fn is_earlier_stable(agent: &Object, object: &Object) -> bool {
    WorkloadOwner::of(agent) == WorkloadOwner::OtherTool
        && object.is_named_by(&deployment_keys(agent)[0])
        && object.label(WORKLOAD_LABEL) == Some(agent.name())
}

/// Whether `object` is a canary Deployment that outlives its `agent`, because the followed
/// Deployment owns it too.
pub fn is_left_canary(agent: &AgentKey, object: &Object) -> bool {
    object.is_of(&Kind::DEPLOYMENT)
        && object.name() == candidate_deployment(&agent.name)
        && object.label(WORKLOAD_LABEL) == Some(&agent.name)
        && object.texts("/metadata/ownerReferences/*/kind").any(|kind| kind == Kind::DEPLOYMENT.kind)
        && !object.is_terminating()
}
