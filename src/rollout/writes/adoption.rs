//! Objects of an agent that have lost their owner, for example in a restore from a backup: uids do
//! not survive it. Serin makes the agent their owner again, so that their pods keep running.

use serde_json::{Value, json};

use crate::api::names::{AGENT_LABEL, APPLIED_ANNOTATION, MANAGED_BY_LABEL};
use crate::apply::{take_ownership, tracked_by};
use crate::object::{FieldManager, Kind, MergePatch, Object, Part};
use crate::rollout::input::world::World;
use crate::rollout::plan::{Plan, Stage, Write};
use crate::workload::owned_by;

/// The writes with which an agent adopts its objects. `None`: there are none, or the API server
/// refuses them.
pub(crate) fn plan(world: &World) -> Option<Plan> {
    let mut plan = Plan::default();
    for orphan in world.live.iter().filter(|object| is_orphan_of(&world.agent, object)) {
        if world.server.refused_applies.get(&orphan.key()).is_some_and(|refused| !refused.is_due) {
            continue;
        }
        // After a restore, the backup tool owns all fields, so Serin could never remove a field.
        let mut patch = take_ownership(orphan, FieldManager::Rollout).unwrap_or_else(|| json!({}));
        let owned = owned_by(&world.agent, &orphan.key())?;
        patch["metadata"]["ownerReferences"] = owned.at("/metadata/ownerReferences")?.clone();
        plan.add(Stage::AddPods, Write::Patch(Box::new(MergePatch::of(orphan, Part::Main, patch)?)));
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
    let is_ours = match object.label(AGENT_LABEL) {
        Some(name) => name == agent.name() && object.label(MANAGED_BY_LABEL.0) == Some(MANAGED_BY_LABEL.1),
        // Routes have no labels.
        None => object.annotation(APPLIED_ANNOTATION).is_some(),
    };
    is_ours && tracked_by(object).is_none()
}
