//! One evaluation: the next state of the rollout, and the writes that follow from it.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::api::duration::after;
use crate::api::{FieldError, TrafficMode};
use crate::apply::owned_fields;
use crate::object::{FieldManager, MergePatch, Object, ObjectKey, Part, merge_patch_between};
use crate::rollout::context::{AgentContext, own_deployments};
use crate::rollout::input::World;
use crate::rollout::isolation::{hides_candidate, reaching_users};
use crate::rollout::plan::{Plan, PlannedWrite, Stage, Write};
use crate::rollout::report::{self, RolloutReport};
use crate::rollout::routing::{RoutedAgent, RoutingMode, SeenRoutes};
use crate::rollout::state::{ActiveRollout, RolloutState};
use crate::rollout::transition::Transition;
use crate::rollout::workloads::{self, apply};
use crate::rollout::{
    Evaluation, adoption, decision, omnia_operator, pods, replicas, scaling, status, transition, user_objects,
};
use crate::workload;

/// How often the labels of a namespace are read while a rollout depends on them.
const NAMESPACE_RETRY: SignedDuration = SignedDuration::from_mins(1);

/// Decides what to do about one agent.
pub(crate) fn evaluate(world: &World, now: Timestamp) -> Evaluation {
    if world.agent.is_terminating() {
        return being_deleted(world);
    }
    if let Some(evaluation) = omnia_operator::evaluate(world, now).or_else(|| adoption::evaluate(world, now)) {
        return evaluation;
    }
    let agent = match AgentContext::read(world, now) {
        Ok(agent) => agent,
        Err(errors) => return invalid_spec(world, &errors, now),
    };
    let next = transition::next(&agent);
    let rollout = next.state.active.as_ref();

    let mut plan = Plan::default();
    let is_missing = plan_record(&agent, &next, &mut plan);
    let targets = replicas::targets(&agent, rollout, &next.pods);
    let problems = workloads::plan(&agent, &next.state, targets, &mut plan);
    let decision = decision::due(&agent, &next);
    let decision = decision.and_then(|decision| decision::commit_or_patch(&agent, decision, &mut plan));
    let problem = problems.routes.as_ref().filter(|_| rollout.is_some()).or(problems.candidate.as_ref());
    let report = report::report(&agent, &next, decision.as_ref(), problem);
    plan_status(world, status::render(&agent, &next, &report, &problems), &mut plan);

    // The state can be recorded as soon as the AgentRollout exists.
    let record_at = is_missing.then_some(agent.now);
    let namespace_check = depends_on_namespace(&agent, rollout).then(|| after(agent.now, NAMESPACE_RETRY));
    let autoscaler_check = scaling::failure(&agent).and_then(Result::err);
    let pod_check = pods::next_change(&agent, &next.pods);
    let wake_at = [record_at, next.wake_at, agent.routes_effective_at(), namespace_check, autoscaler_check, pod_check];
    let wake_at = wake_at.into_iter().flatten().min();
    Evaluation { plan, facts: next.facts, decision, wake_at, measurements: next.measurements, report }
}

/// Whether a change of the namespace, which no watch reports, matters now: a rollout uses the mesh,
/// or the spec asks for it and the pods are not in one.
fn depends_on_namespace(agent: &AgentContext<'_>, rollout: Option<&ActiveRollout>) -> bool {
    let mode = agent.rollout_spec().and_then(|spec| spec.traffic_routing.as_ref()?.mode);
    agent.world.serves_istio
        && (rollout.is_some_and(|rollout| rollout.routing == RoutingMode::Mesh)
            || mode == Some(TrafficMode::Mesh) && agent.routing_mode() != Ok(RoutingMode::Mesh))
}

/// Plans the write of the state to the AgentRollout. Returns whether the AgentRollout has to be
/// created first.
fn plan_record(agent: &AgentContext<'_>, next: &Transition, plan: &mut Plan) -> bool {
    let state = &next.state;
    let key = ObjectKey::agent_rollout(&agent.key);
    let refusals = [agent.world.refused_applies.get(&key), agent.world.refused_deletes.get(&key)];
    if !agent.world.serves_agent_rollouts || refusals.into_iter().flatten().any(|refused| !refused.is_due) {
        return false;
    }
    if let Some(live) = agent.agent_rollout() {
        let recorded = live.at("/status").unwrap_or(&Value::Null);
        let mut desired = state.to_status();
        next.pods.add_to(&mut desired);
        agent.gateway.add_to(&mut desired);
        scaling::add_scale_status(agent, &mut desired);
        // Fields that somebody else added are removed, but an empty state is no reason for a write.
        let is_empty = recorded.is_null() && *state == RolloutState::default() && agent.spec.autoscaling.is_none();
        if *state != agent.state || !is_empty && *recorded != desired {
            let patch = json!({"status": merge_patch_between(recorded, &desired)});
            if let Some(patch) = MergePatch::of(live, Part::Status, patch) {
                plan.add(Stage::Record, Write::Patch(Box::new(patch)));
            }
        } else if let Some(patch) = scaling::prepare_scale(agent, live) {
            plan.add(Stage::Record, Write::Patch(Box::new(patch)));
        }
        return false;
    }
    if let Some(foreign) = agent.world.live_at(&key) {
        // It is a copy, or that of a deleted agent with the same name.
        if let Some(uid) = foreign.uid().filter(|_| !foreign.is_terminating()) {
            plan.add(Stage::Record, Write::Delete(key, uid));
        }
    } else if let Some(mut object) = workload::owned_by(&agent.world.agent, &key) {
        if agent.spec.autoscaling.is_some() {
            object.set(&["spec", "replicas"], agent.total_replicas());
        }
        plan.add(Stage::Record, apply(object, None, Part::Main));
    }
    !plan.is_empty()
}

/// Plans the write of the status of the AgentRuntime.
pub(super) fn plan_status(world: &World, mut status: Object, plan: &mut Plan) {
    let agent = world.agent.as_ref();
    for field in &world.unknown_fields {
        if status.at(&format!("/{}", field.replace('.', "/"))).is_some() {
            status.set(&field.split('.').collect::<Vec<_>>(), Value::Null);
        }
    }
    status.remove_nulls();
    if world.refused_applies.get(&agent.key()).is_some_and(|refused| !refused.is_due) {
        return;
    }
    if owned_fields(agent, FieldManager::Rollout, Part::Status) != status {
        // After a change of the spec, a person looks at the status. Then the write cannot wait.
        let observed = agent.integer("/status/observedGeneration");
        let can_wait = observed.is_none_or(|observed| observed == agent.generation());
        plan.push(PlannedWrite { stage: Stage::Status, write: apply(status, Some(agent), Part::Status), can_wait });
    }
}

/// Kubernetes deletes the objects that the agent owns. Those of the user get their values back.
fn being_deleted(world: &World) -> Evaluation {
    let mut plan = Plan::default();
    let refused = user_objects::plan_deletion(world, &mut plan);
    if plan.is_empty() {
        omnia_operator::plan_deletion(world, &mut plan);
    }
    let message = refused.map_or("being deleted".to_owned(), |why| format!("being deleted: {why}"));
    let report = RolloutReport { message, ..RolloutReport::default() };
    Evaluation { plan, report, ..Evaluation::default() }
}

/// With an invalid spec, only the status changes: it shows the errors.
fn invalid_spec(world: &World, errors: &[FieldError], now: Timestamp) -> Evaluation {
    let (status, message) = status::render_invalid(world, errors, now);
    let mut plan = Plan::default();
    plan_status(world, status, &mut plan);
    Evaluation { plan, report: report_at_rest(world, message), ..Evaluation::default() }
}

/// The report on an agent whose rollout is not evaluated.
pub(super) fn report_at_rest(world: &World, message: String) -> RolloutReport {
    let state = world.recorded_state();
    let deployments = own_deployments(&world.agent, &world.live);
    let routes =
        SeenRoutes::read(RoutedAgent { object: &world.agent, state: &state, spec: None }, world.objects()).routes;
    let routes = reaching_users(routes, hides_candidate(&world.agent, &world.live));
    RolloutReport::new(state, deployments.each_ref().map(Option::as_ref), routes, message)
}
