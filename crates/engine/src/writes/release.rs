//! Gives the objects of a `workloadRef` back before their agent is deleted, without a gap in
//! service.
//!
//! 1. Stable gets all traffic and all pods, and then the candidate loses its pods.
//! 2. If git still has the agent, that is all: its successor takes the objects over.
//! 3. The pods read the ConfigMaps from git instead of copies, once these have the proven content.
//! 4. The Service and the autoscaler become what git says.
//! 5. All objects lose the marks of the agent.
//!
//! For a followed Deployment, `leave` replaces the steps 3 to 5.

use jiff::Timestamp;
use serde_json::json;

use super::leave;
use crate::input::context::PROPAGATION_TIME;
use crate::input::deployment::own_deployments;
use crate::input::git::{AgentOrigin, GitView};
use crate::input::world::World;
use crate::plan::{Plan, Stage, Write};
use crate::state::ObservedRoutes;
use crate::writes::earlier_template::keep_overwritten_label;
use crate::writes::workloads::apply;
use serin_api::duration::after;
use serin_api::names::{APPLIED_ANNOTATION, candidate_deployment};
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::{WORKLOAD_KINDS, has_workload_ref, stable_name, workload_objects};
use serin_api::{AgentRuntime, Autoscaling};
use serin_base::object::{Kind, MergePatch, Object, Part};
use serin_manifest::apply::add_hash;
use serin_manifest::apply::hand_over::give_back;
use serin_workload::AgentSide;
use serin_workload::of_deployment::{label_pods, marked_objects};

/// Plans the next step. Returns what the deletion waits for. `None`: all objects are given back.
pub(super) fn plan(world: &World, now: Timestamp, plan: &mut Plan) -> Option<String> {
    let (agent, uid) = (Some(&world.agent).filter(|it| has_workload_ref(it))?, world.agent.uid()?);
    let own = |object: &Object| world.live_at(&object.key()).filter(|live| live.is_controlled_by(&uid));
    let refused = |object: &Object| world.server.refused_applies.get(&object.key());
    let may_write = |object: &Object| refused(object).is_none_or(|refused| refused.is_due);
    let waits_for =
        |object: &Object| refused(object).map_or_else(|| format!("giving {} back", object.key()), |it| it.why.clone());
    let scaled = Autoscaling::read(agent.spec()).and_then(|_| world.agent_rollout()?.integer("/spec/replicas"));
    let in_git = AgentRuntime::read(agent).ok()?.total_replicas();
    let replicas = scaled.unwrap_or(in_git.into()).max(i64::from(in_git.min(1)));
    let of_rollout = world.state.active.as_ref().and_then(|_| awaits_proxies(world, now, plan));
    if let Some(why) = of_rollout.or_else(|| end_candidate(world, replicas, plan)) {
        return Some(why.to_owned());
    }
    if matches!(&world.origin, AgentOrigin::Git(GitView { manifest: Some(_), .. })) {
        return None;
    }
    if let Some(objects) = &world.other_tool {
        return leave::plan(world, objects, now, plan);
    }
    let (mut deployments, others): (Vec<_>, Vec<_>) =
        marked_objects(agent, &WORKLOAD_KINDS).into_iter().partition(|it| it.is_of(&Kind::DEPLOYMENT));
    let mut deployment = deployments.pop()?;
    let is_edited = |item: &ContentItem| world.live_at(&item.key()).is_some_and(|live| !item.is_in(live));
    if let Some(item) =
        own(&deployment).and(VersionContent::of(agent)).and_then(|it| it.items.into_iter().find(is_edited))
    {
        return Some(format!(
            "{} has an edit that is not promoted; revert it, or add the agent to git again",
            item.key()
        ));
    }
    let mut ensure = |mut object: Object| {
        let live = own(&object)?;
        keep_overwritten_label(live, &mut object);
        add_hash(&mut object);
        // The annotation with the hash is enough: an autoscaler may already have changed the
        // replicas.
        if live.annotation(APPLIED_ANNOTATION) == object.annotation(APPLIED_ANNOTATION) {
            return None;
        }
        let why = waits_for(&object);
        if may_write(&object) {
            plan.add(Stage::AddPods, apply(object, Some(live), Part::Main));
        }
        Some(why)
    };
    // The pods keep their labels, because the Service may still select them by their track.
    label_pods(agent, &mut deployment, AgentSide::Stable);
    deployment.set(&["spec", "replicas"], replicas);
    if let Some(why) = ensure(deployment).or_else(|| awaits_stable(world).map(str::to_owned)) {
        return Some(why);
    }
    if let Some(why) = others.into_iter().find_map(ensure) {
        return Some(why);
    }
    // The Deployment is last, so that an interrupted deletion goes on with the same steps.
    let (written, live) = workload_objects(agent).into_iter().rev().find_map(|it| own(&it).map(|live| (it, live)))?;
    if may_write(&written) {
        plan.add(Stage::CleanUp, Write::Patch(Box::new(MergePatch::of(live, Part::Main, give_back(&written))?)));
    }
    Some(waits_for(&written))
}

/// The revision of routes that have no split any more, because their agent is being deleted.
const RELEASED: &str = "released";

/// When all proxies follow the released routes. `None`: they do, or the time is not recorded yet.
pub(crate) fn routes_effective_at(world: &World, now: Timestamp) -> Option<Timestamp> {
    let since = world.state.routes.as_ref().filter(|routes| routes.revision == RELEASED)?.since;
    Some(after(since, PROPAGATION_TIME)).filter(|at| *at > now)
}

/// Records when the routes were released. The candidate keeps its pods until the proxies follow.
pub(super) fn awaits_proxies(world: &World, now: Timestamp, plan: &mut Plan) -> Option<&'static str> {
    let live = world.agent_rollout()?;
    let is_new = world.state.routes.as_ref()?.revision != RELEASED;
    if is_new && !world.server.refused_applies.contains_key(&live.key()) {
        plan.add(Stage::Record, record_release(world, now)?);
    } else {
        routes_effective_at(world, now)?;
    }
    Some("waiting for the proxies to follow the routes")
}

/// The write that starts the wait for the proxies.
pub(super) fn record_release(world: &World, now: Timestamp) -> Option<Write> {
    let patch = json!({"status": {"routes": ObservedRoutes { revision: RELEASED.to_owned(), since: now }}});
    Some(Write::Patch(Box::new(MergePatch::of(world.agent_rollout()?, Part::Status, patch)?)))
}

/// Moves all `replicas` to stable. Returns what that waits for.
fn end_candidate(world: &World, replicas: i64, plan: &mut Plan) -> Option<&'static str> {
    let [stable, candidate] = own_deployments(&world.agent, &world.live);
    let candidate = candidate.filter(|it| it.desired > 0 || it.pods > 0 || !it.is_observed)?;
    let mut scale = |name: &str, stage, replicas: i64| {
        let live = world.live(&Kind::DEPLOYMENT, name);
        let patch = live.and_then(|live| MergePatch::of(live, Part::Main, json!({"spec": {"replicas": replicas}})));
        patch.into_iter().for_each(|patch| plan.add(stage, Write::Patch(Box::new(patch))));
    };
    if stable.is_some_and(|it| i64::from(it.desired) < replicas) {
        scale(&stable_name(&world.agent), Stage::AddPods, replicas);
        return Some(AWAITS_STABLE);
    }
    if candidate.desired > 0 && awaits_stable(world).is_none() {
        scale(&candidate_deployment(world.agent.name()), Stage::RemovePods, 0);
    }
    awaits_stable(world).or(Some("waiting for the pods of the candidate to end"))
}

const AWAITS_STABLE: &str = "waiting for the pods of the Deployment";

fn awaits_stable(world: &World) -> Option<&'static str> {
    let [stable, _] = own_deployments(&world.agent, &world.live);
    stable.filter(|it| !it.is_observed || it.lacks_pods() && !it.has_exceeded_deadline).map(|_| AWAITS_STABLE)
}
