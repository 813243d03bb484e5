//! Deletes the stable Deployment of a followed agent, once the original serves in its place.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use super::release::{awaits_proxies, record_release};
use crate::input::context::{AgentContext, PROPAGATION_TIME};
use crate::input::deployed::ToolObjects;
use crate::input::deployment::{Deployment, own_deployments};
use crate::input::world::World;
use crate::plan::{Plan, Stage, Write};
use crate::routing::istio::external;
use serin_api::AgentRuntime;
use serin_api::duration::after;
use serin_api::names::{SHRUNK_ANNOTATION, TRACK_LABEL};
use serin_api::workload::{WORKLOAD_KINDS, deployment_keys};
use serin_base::object::{Kind, MergePatch, Object, Part};

/// Each step ends a quarter of the pods, like the default `maxUnavailable` of a Deployment.
const SHRINK_STEPS: u32 = 4;

/// Plans the next step. Returns what the deletion of the agent waits for.
pub(super) fn plan(world: &World, objects: &ToolObjects, now: Timestamp, plan: &mut Plan) -> Option<String> {
    let [key, _] = deployment_keys(&world.agent);
    let uid = world.agent.uid()?;
    let stable = world.live_at(&key).filter(|live| live.is_controlled_by(&uid) && !live.is_terminating())?;
    if Deployment::read(stable).desired > 0
        && let Some(why) = why_needed(world, objects)
    {
        return Some(format!("{key} keeps serving {why}; to stop the app instead, delete {key}"));
    }
    // It can send all requests to the pods with the track label, which the original lacks.
    if let Some(routes) =
        world.live.iter().find(|live| live.is_of(&Kind::VIRTUAL_SERVICE) && live.is_controlled_by(&uid))
    {
        record_release(world, now).into_iter().for_each(|write| plan.add(Stage::Record, write));
        plan.add(Stage::TakeWeight, Write::Delete(routes.key(), routes.uid()?));
        return Some(format!("deleting {}", routes.key()));
    }
    if let Some(why) = awaits_proxies(world, now, plan) {
        return Some(why.to_owned());
    }
    if objects.has_pods() && shrink(world, stable, now, plan) {
        return Some(format!("ending the pods of {key} one after another"));
    }
    let refused = world.server.refused_deletes.get(&key);
    if refused.is_none_or(|refused| refused.is_due) {
        plan.add(Stage::RemovePods, Write::Delete(key.clone(), stable.uid()?));
    }
    Some(refused.map_or_else(|| format!("deleting {key}"), |refused| refused.why.clone()))
}

/// Ends a quarter of the pods of `stable`, so that its callers do not all reconnect at once.
/// Returns whether it must not be deleted yet.
fn shrink(world: &World, stable: &Arc<Object>, now: Timestamp, plan: &mut Plan) -> bool {
    if next_shrink_at(world, now).is_some() {
        return true;
    }
    let pods = Deployment::read(stable).desired;
    let left = pods - pods.div_ceil(SHRINK_STEPS);
    if left == 0 || world.server.refused_applies.contains_key(&stable.key()) {
        return false;
    }
    let patch = json!({"metadata": {"annotations": {SHRUNK_ANNOTATION: now}}, "spec": {"replicas": left}});
    MergePatch::of(stable, Part::Main, patch)
        .into_iter()
        .for_each(|it| plan.add(Stage::RemovePods, Write::Patch(Box::new(it))));
    true
}

/// The earliest time for the next step of [`shrink`]. `None`: it need not wait for the proxies.
pub(crate) fn next_shrink_at(world: &World, now: Timestamp) -> Option<Timestamp> {
    let [key, _] = deployment_keys(&world.agent);
    let shrunk_at: Timestamp = world.live_at(&key)?.annotation(SHRUNK_ANNOTATION)?.parse().ok()?;
    Some(after(shrunk_at, PROPAGATION_TIME)).filter(|at| (shrunk_at..*at).contains(&now))
}

/// After a switch to `follow.inPlace`, deletes the objects that Serin has created for canaries.
pub(crate) fn plan_end_of_canaries(agent: &AgentContext<'_>, plan: &mut Plan) {
    let world = agent.world;
    // Anybody who may edit the agent can have set the field in the cluster.
    if !agent.is_synced() || !world.deployments_are_current || why_canaries_stay(world).is_some() {
        return;
    }
    let own = || world.live.iter().filter(|live| live.is_controlled_by(&agent.uid) && !live.is_terminating());
    let [stable, _] = deployment_keys(&world.agent);
    if own().find(|live| live.is_named_by(&stable)).is_some_and(|stable| shrink(world, stable, agent.now, plan)) {
        return;
    }
    for live in own() {
        let is_due = world.server.refused_deletes.get(&live.key()).is_none_or(|refused| refused.is_due);
        if is_due
            && WORKLOAD_KINDS.contains(&live.kind())
            && let Some(uid) = live.uid()
        {
            plan.add(Stage::RemovePods, Write::Delete(live.key(), uid));
        }
    }
}

/// Why an agent in place still needs Serin's pods.
pub(crate) fn why_canaries_stay(world: &World) -> Option<String> {
    own_deployments(&world.agent, &world.live).iter().flatten().next()?;
    Some(format!("Serin's pods keep serving {}", why_needed(world, world.other_tool.as_ref()?)?))
}

/// Why requests still depend on stable. None do after the app was uninstalled.
fn why_needed(world: &World, objects: &ToolObjects) -> Option<String> {
    objects.deployment.as_ref().or(objects.service.as_ref())?;
    if !objects.has_pods() {
        let has_replicas = objects.deployment.as_ref().is_some_and(|live| Deployment::read(live).desired > 0);
        let advice = if has_replicas { "" } else { "; set its replicas above 0" };
        return Some(format!("until Deployment {} has ready pods{advice}", world.agent.name()));
    }
    let routings = external::in_use(&world.state, AgentRuntime::read(&world.agent).ok().as_ref());
    if routings.iter().any(|routing| external::can_fall_back(world, routing)) {
        return None;
    }
    let rule = world.routers.user_objects.iter().find(|live| {
        live.spec()["subsets"].as_array().into_iter().flatten().any(|subset| subset["labels"][TRACK_LABEL] == "stable")
    })?;
    Some(format!("while a subset of {} selects only its pods; remove the label {TRACK_LABEL} there", rule.key()))
}
