//! Writes to routes and other objects that belong to the user.
//!
//! While they are changed, the agent has a finalizer. If somebody deletes it, all traffic goes back
//! to stable first. An idle agent that follows a Deployment without routes has changed nothing, so
//! its namespace can be deleted without Serin.

use jiff::Timestamp;
use serde_json::json;

use crate::input::context::AgentContext;
use crate::input::git::{AgentOrigin, GitView};
use crate::input::world::World;
use crate::plan::{Plan, Stage, Write};
use crate::routing::{ROUTERS, RoutedAgent};
use crate::state::recorded::RolloutState;
use crate::state::routing::Routing;
use crate::writes::release;
use serin_api::AgentRuntime;
use serin_api::names::ROUTING_FINALIZER;
use serin_api::workload::WorkloadOwner;
use serin_base::object::{MergePatch, Object, Part, merge_patch_between};

/// Plans the writes of the `edited` objects for the next `state`. Returns why a write is refused.
pub(crate) fn plan(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    edited: Vec<(Stage, Object)>,
    plan: &mut Plan,
) -> Option<String> {
    let edits_routes = ROUTERS.iter().any(|router| router.edits_user_objects(state));
    plan_finalizer(&agent.world.agent, edits_routes || has_to_return_pods(agent, state), plan);
    plan_patches(agent.world, edited, plan)
}

/// Whether a deletion without Serin would leave the app with too few pods, or with wrong routes.
fn has_to_return_pods(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let live = &agent.world.agent;
    match WorkloadOwner::of(live) {
        WorkloadOwner::Agent => false,
        WorkloadOwner::Source => true,
        WorkloadOwner::OtherTool => {
            let has_routes = agent.routes.is_some() || agent.routing.as_ref().is_ok_and(Routing::has_routes);
            let may_be_leaving = matches!(agent.world.origin, AgentOrigin::Git(GitView { manifest: None, .. }));
            state.active.is_some() || has_routes || may_be_leaving && has_finalizer(live)
        }
    }
}

/// The patch that a sync needs before it deletes `object`. It keeps the status and the autoscaler
/// of an agent until the other tool's Deployment has pods (`leave`).
pub fn before_prune(object: &Object) -> Option<MergePatch> {
    if WorkloadOwner::of(object) != WorkloadOwner::OtherTool || object.is_terminating() {
        return None;
    }
    finalizer_patch(object, true)
}

/// Plans the last writes for an agent that is being deleted. Returns what holds the deletion.
pub(crate) fn plan_deletion(world: &World, now: Timestamp, plan: &mut Plan) -> Option<String> {
    if !has_finalizer(&world.agent) {
        return None;
    }
    let (state, spec) = (world.state.clone(), AgentRuntime::read(&world.agent).ok());
    let agent = RoutedAgent { object: &world.agent, state: &state, spec: spec.as_ref() };
    let released = ROUTERS.iter().flat_map(|router| router.release(world, agent));
    let refused = plan_patches(world, released.map(|object| (Stage::TakeWeight, object)).collect(), plan);
    if refused.is_some() || !plan.is_empty() {
        return refused;
    }
    let waits_for = release::plan(world, now, plan);
    if waits_for.is_none() {
        plan_finalizer(&world.agent, false, plan);
    }
    waits_for
}

fn plan_patches(world: &World, edited: Vec<(Stage, Object)>, plan: &mut Plan) -> Option<String> {
    let mut problem = None;
    for (stage, desired) in edited {
        let key = desired.key();
        let live = world.objects().find(|live| live.is_named_by(&key));
        let Some(live) = live.filter(|live| live.spec() != desired.spec()) else { continue };
        let (refused, patch) =
            (world.server.refused_applies.get(&key), merge_patch_between(live.spec(), desired.spec()));
        if refused.is_none_or(|refused| refused.is_due)
            && let Some(patch) = MergePatch::of(live, Part::Main, json!({"spec": patch}))
        {
            plan.add(stage, Write::Patch(Box::new(patch)));
        }
        problem = problem.or_else(|| refused.map(|refused| refused.why.clone()));
    }
    problem
}

/// Whether Serin has changed objects of the user for this agent.
pub(crate) fn has_finalizer(agent: &Object) -> bool {
    agent.finalizers().any(|finalizer| finalizer == ROUTING_FINALIZER)
}

/// Adds or removes the finalizer. It is added before any other write.
fn plan_finalizer(agent: &Object, is_needed: bool, plan: &mut Plan) {
    if let Some(patch) = finalizer_patch(agent, is_needed) {
        plan.add(Stage::Record, Write::Patch(Box::new(patch)));
    }
}

fn finalizer_patch(agent: &Object, is_needed: bool) -> Option<MergePatch> {
    if has_finalizer(agent) == is_needed {
        return None;
    }
    let others = agent.finalizers().filter(|finalizer| *finalizer != ROUTING_FINALIZER);
    let finalizers: Vec<&str> = others.chain(is_needed.then_some(ROUTING_FINALIZER)).collect();
    MergePatch::of(agent, Part::Main, json!({"metadata": {"finalizers": finalizers}}))
}
