//! Gives the objects of a `workloadRef` back before their agent is deleted, without a gap in
//! service.
//!
//! 1. Stable gets all pods, which read the ConfigMaps from git instead of copies.
//! 2. The candidate loses its pods.
//! 3. The Service and the autoscaler become what git says.
//! 4. All objects lose the marks of the agent.

use serde_json::json;

use crate::api::names::{APPLIED_ANNOTATION, candidate_deployment};
use crate::api::workload::{WORKLOAD_KINDS, workload_objects};
use crate::api::{AgentRuntime, Autoscaling};
use crate::apply::add_hash;
use crate::apply::hand_over::give_back;
use crate::object::{Kind, MergePatch, Object, Part};
use crate::rollout::input::deployment::own_deployments;
use crate::rollout::input::world::World;
use crate::rollout::plan::{Plan, Stage, Write};
use crate::rollout::writes::workloads::apply;
use crate::workload::AgentSide;
use crate::workload::of_deployment::{label_pods, marked_objects};

/// Plans the next step. Returns what the deletion waits for. `None`: all objects are given back.
pub(super) fn plan(world: &World, plan: &mut Plan) -> Option<String> {
    let (agent, uid) = (&world.agent, world.agent.uid()?);
    let own = |object: &Object| world.live_at(&object.key()).filter(|live| live.is_controlled_by(&uid));
    let refused = |object: &Object| world.server.refused_applies.get(&object.key());
    let mut ensure = |mut object: Object| {
        let live = own(&object)?;
        add_hash(&mut object);
        // The annotation with the hash is enough: an autoscaler may already have changed the
        // replicas.
        if live.annotation(APPLIED_ANNOTATION) == object.annotation(APPLIED_ANNOTATION) {
            return None;
        }
        let why = refused(&object).map_or_else(|| format!("giving {} back", object.key()), |it| it.why.clone());
        if refused(&object).is_none_or(|refused| refused.is_due) {
            plan.add(Stage::AddPods, apply(object, Some(live), Part::Main));
        }
        Some(why)
    };
    let (mut deployments, others): (Vec<_>, Vec<_>) =
        marked_objects(agent, &WORKLOAD_KINDS).into_iter().partition(|it| it.is_of(&Kind::DEPLOYMENT));
    let mut deployment = deployments.pop()?;
    // The pods keep their labels, because the Service may still select them by their track.
    label_pods(agent, &mut deployment, AgentSide::Stable);
    let scaled = Autoscaling::read(agent.spec()).and_then(|_| world.agent_rollout()?.integer("/spec/replicas"));
    let in_git = AgentRuntime::read(agent).ok()?.total_replicas();
    deployment.set(&["spec", "replicas"], scaled.unwrap_or(in_git.into()).max(i64::from(in_git.min(1))));
    if let Some(why) = ensure(deployment) {
        return Some(why);
    }
    let [stable, candidate] = own_deployments(agent, &world.live);
    if stable.is_some_and(|it| !it.is_observed || it.lacks_pods() && !it.has_exceeded_deadline) {
        return Some("waiting for the pods of the Deployment".to_owned());
    }
    if let Some(candidate) = candidate.filter(|it| it.desired > 0 || it.pods > 0 || !it.is_observed) {
        let live = world.live(&Kind::DEPLOYMENT, &candidate_deployment(agent.name())).filter(|_| candidate.desired > 0);
        let patch = live.and_then(|live| MergePatch::of(live, Part::Main, json!({"spec": {"replicas": 0}})));
        patch.into_iter().for_each(|patch| plan.add(Stage::RemovePods, Write::Patch(Box::new(patch))));
        return Some("waiting for the pods of the candidate to end".to_owned());
    }
    if let Some(why) = others.into_iter().find_map(ensure) {
        return Some(why);
    }
    // The Deployment is last, so that an interrupted deletion goes on with the same steps.
    let (written, live) = workload_objects(agent).into_iter().rev().find_map(|it| own(&it).map(|live| (it, live)))?;
    if refused(&written).is_none_or(|refused| refused.is_due) {
        plan.add(Stage::CleanUp, Write::Patch(Box::new(MergePatch::of(live, Part::Main, give_back(&written))?)));
    }
    Some(refused(&written).map_or_else(|| format!("giving {} back", written.key()), |it| it.why.clone()))
}
