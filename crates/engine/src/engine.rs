//! One evaluation: the next state of the rollout, and the writes that follow from it.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::deployment::own_deployments;
use crate::input::git::{AgentOrigin, GitView};
use crate::input::routes::{hides_candidate, reaching_users};
use crate::input::world::World;
use crate::plan::Plan;
use crate::routing;
use crate::routing::{ROUTERS, RoutedAgent, SeenRoutes};
use crate::rules::control;
use crate::rules::outcome::Transition;
use crate::rules::waiting::{Awaited, OtherFault, WaitReason};
use crate::rules::{blocked, decision, in_place, pods, replicas, transition};
use crate::state::recorded::RolloutState;
use crate::status;
use crate::status::BEING_DELETED;
use crate::status::report;
use crate::status::report::RolloutReport;
use crate::status::waits_for::WaitsFor;
use crate::writes::omnia_operator;
use crate::writes::omnia_operator::Handover;
use crate::writes::record::{adds_only_measurements, commit_or_patch, plan_record, plan_status};
use crate::writes::workloads::WorkloadErrors;
use crate::writes::{adoption, autoscaler, leave, release, user_objects, workloads};
use serin_api::names::SUSPEND_ANNOTATION;
use serin_api::switches::{emergency_abort, is_suspended, suspension};
use serin_api::workload::RolloutMode;
use serin_api::{FieldError, preset};
use serin_base::ids::CommitSha;
use serin_base::object::ObjectKey;
use serin_manifest::decision::Decision;
use serin_manifest::decision::RollbackReason;
use serin_measurement::request::{MeasurementRequest, UpcomingMeasurement};
use std::collections::BTreeSet;

/// What to do about one agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evaluation {
    /// The writes, in order. After an error the rest is skipped, and the next evaluation starts
    /// anew.
    pub plan: Plan,
    /// What happened, to be reported once `Stage::Record` is done. No later evaluation repeats
    /// it.
    pub facts: Vec<Fact>,
    /// The decision to commit to the config branch. `None` also cancels an earlier decision that is
    /// not pushed yet.
    pub decision: Option<Decision>,
    /// When to evaluate again, if no object changes before.
    pub wake_at: Option<Timestamp>,
    /// The measurements to take. Their results belong into the next [`World`].
    pub measurements: Vec<MeasurementRequest>,
    /// The measurements to take later, unless another evaluation comes first. They do not count for
    /// `wake_at`.
    pub upcoming: Vec<UpcomingMeasurement>,
    /// The state of the agent, for people.
    pub report: RolloutReport,
    /// Whether no pod of an earlier version is left, which could need a copy of its content.
    pub has_only_current_pods: bool,
    /// Whether the plan only records measurements that change no verdict. If so, the agent needs
    /// no new evaluation after that write.
    pub adds_only_measurements: bool,
    /// Whether the agent needs another evaluation after the next fetch.
    pub awaits_fetch: bool,
    /// If there are any, this evaluation does not count. Evaluate again with
    /// [`World::secret_writes`].
    pub secrets_to_read: BTreeSet<ObjectKey>,
    /// Whether it fails the candidate for its pods. A watch can die in silence, so read them from
    /// the API server, and evaluate again.
    pub blames_pods: bool,
}

/// Decides what to do about one agent.
pub fn evaluate(world: &World, now: Timestamp) -> Evaluation {
    if world.agent.is_terminating() {
        return being_deleted(world, now);
    }
    if is_suspended(&world.agent) {
        return suspended(world, now);
    }
    if let Some(evaluation) = beside_operator(world, now) {
        return evaluation;
    }
    if let Some(plan) = adoption::plan(world) {
        let report = report_at_rest(world, "adopting objects of the agent that have no owner".to_owned());
        return Evaluation { plan, report, wake_at: Some(now), ..Evaluation::default() };
    }
    match AgentContext::read(world, now) {
        Ok(agent) => match agent.mode {
            RolloutMode::Canary => evaluate_canaries(routing::observe(agent)),
            RolloutMode::InPlace => evaluate_in_place(&agent),
        },
        Err(errors) => invalid_spec(world, &errors, now),
    }
}

/// Serin runs the pods, so the plan also has the Deployments and the routes.
fn evaluate_canaries(agent: AgentContext<'_>) -> Evaluation {
    let world = agent.world;
    let next = transition::next(&agent);
    let rollout = next.state.active.as_ref();
    let decision = decision::due(&agent, &next);
    let in_summary = WaitsFor::is_in_summary(world).then(|| json!(report::waits_for(&agent, &next, decision.as_ref())));

    let mut plan = Plan::default();
    let is_missing = plan_record(&agent, &next, in_summary, &mut plan);
    let lone_pod = control::lone_pod(&agent, &next.state);
    let carried_out = next.state.as_carried_out();
    let targets = replicas::targets(&agent, carried_out.active.as_ref(), &next.state.pods, lone_pod.as_ref());
    let problems = workloads::plan(&agent, &carried_out, targets, lone_pod.as_ref(), &mut plan);
    let decision = decision.and_then(|decision| commit_or_patch(&agent, decision, &mut plan));
    let is_awaited = matches!(next.waiting, Some(WaitReason::OtherFault(OtherFault::Outside { .. })))
        && pods::broken::refused_deployment(&agent).is_some();
    let of_candidate = problems.candidate.as_ref().filter(|_| !is_awaited);
    let problem = problems.routes.as_ref().filter(|_| rollout.is_some()).or(of_candidate);
    let report = report::report(&agent, &next, decision.as_ref(), problem);
    plan_status(world, status::render(&agent, &next, &report, &problems), &mut plan);

    // The state can be recorded as soon as the AgentRollout exists.
    let record_at = is_missing.then_some(agent.now);
    let router_check = ROUTERS.iter().filter_map(|router| router.wake_at(&agent, &next.state)).min();
    let autoscaler_check = autoscaler::failure(&agent).and_then(Result::err);
    let pod_check = pods::next_change(&agent, &next.state.pods);
    let wake_at = [record_at, next.wake_at, agent.routes_effective_at(), router_check, autoscaler_check, pod_check];
    let wake_at = wake_at.into_iter().flatten().min();
    let adds_only_measurements = adds_only_measurements(&next.facts, &plan);
    let awaits_fetch = blocked::awaits_fetch(&agent, &next);
    let secrets_to_read = control::secrets_to_read(&agent, &next.state);
    let blames_pods = blames_pods(&agent, &next);
    let Transition { facts, measurements, upcoming, .. } = next;
    Evaluation {
        plan,
        facts,
        decision,
        wake_at,
        measurements,
        upcoming,
        report,
        has_only_current_pods: agent.has_only_current_pods(),
        adds_only_measurements,
        awaits_fetch,
        secrets_to_read,
        blames_pods,
    }
}

fn blames_pods(agent: &AgentContext<'_>, next: &Transition) -> bool {
    let is_of_pods = |state: &RolloutState| {
        state.pods.timers.failure.as_ref().is_some_and(|failure| failure.reason == RollbackReason::PodUnhealthy)
    };
    let is_rejection = |fact: &Fact| matches!(fact, Fact::RolledBack { reason: RollbackReason::PodUnhealthy, .. });
    is_of_pods(&next.state) && !is_of_pods(&agent.state) || next.facts.iter().any(is_rejection)
}

/// Another tool runs the pods, so the plan has only the state and the status.
fn evaluate_in_place(agent: &AgentContext<'_>) -> Evaluation {
    let next = in_place::next(agent);
    let decision = decision::due(agent, &next).filter(|_| agent.is_in_git());
    let report = report::report(agent, &next, decision.as_ref(), None);
    let mut plan = Plan::default();
    let is_missing = plan_record(agent, &next, None, &mut plan);
    leave::plan_end_of_canaries(agent, &mut plan);
    plan_status(agent.world, status::render(agent, &next, &report, &WorkloadErrors::default()), &mut plan);
    let wake_at = [is_missing.then_some(agent.now), next.wake_at, leave::next_shrink_at(agent.world, agent.now)];
    Evaluation {
        plan,
        decision,
        report,
        wake_at: wake_at.into_iter().flatten().min(),
        facts: next.facts,
        measurements: next.measurements,
        upcoming: next.upcoming,
        has_only_current_pods: agent.stable_deployment.is_none() && agent.candidate_deployment.is_none(),
        ..Evaluation::default()
    }
}

/// Only the state and the status of a suspended agent change.
fn suspended(world: &World, now: Timestamp) -> Evaluation {
    let agent = match AgentContext::read(world, now) {
        Ok(agent) => routing::observe(agent),
        Err(errors) => return invalid_spec(world, &errors, now),
    };
    let abort =
        agent.state.rollout().and_then(|id| emergency_abort(&world.agent, id)).map(|it| format!(", and then {it}"));
    let message =
        format!("{} until `serin unsuspend {}`{}", suspension(&world.agent), agent.key, abort.unwrap_or_default());
    let mut next = Transition::to(agent.state.clone(), Some(WaitReason::Suspended(message)));
    crate::rules::on_edit::keep_manual_rollback(&agent, &mut next.state);
    let mut plan = Plan::default();
    let report = report::report(&agent, &next, None, None);
    plan_record(&agent, &next, WaitsFor::is_in_summary(world).then(|| json!(report.waits_for)), &mut plan);
    let afterwards = evaluate(&without_suspension(world), now).plan;
    plan_status(world, status::render_suspended(&agent, &next, &report, &afterwards), &mut plan);
    Evaluation { plan, report, ..Evaluation::default() }
}

/// The agent after the first sync that follows its suspension.
fn without_suspension(world: &World) -> World {
    let mut world = world.clone();
    let agent = Arc::make_mut(&mut world.agent);

    if let AgentOrigin::Git(GitView { synced, manifest, .. }) = &mut world.origin {
        *synced = Some(CommitSha::new(""));
        if let Some(manifest) = manifest {
            agent.set(&["spec"], manifest.spec().clone());
            agent.set(&["metadata", "annotations"], manifest.at("/metadata/annotations").cloned());
        }
    }
    agent.remove_annotation(SUSPEND_ANNOTATION);
    world.state.leave_in_place_with(agent);
    World { agent: preset::resolved(world.agent), ..world }
}

/// The evaluation of an agent that the Omnia operator manages. `None`: Serin manages the agent.
fn beside_operator(world: &World, now: Timestamp) -> Option<Evaluation> {
    let mut plan = Plan::default();
    let Handover { message, wake_at, is_contested } = omnia_operator::plan(world, now, &mut plan)?;
    let mut report = report_at_rest(world, message.clone());
    if is_contested {
        plan_status(world, status::render_contested(world, &message, now), &mut plan);
        (report.waiting_for, report.awaited) = (Some(message), Some(Awaited::Person));
    }
    Some(Evaluation { plan, report, wake_at, ..Evaluation::default() })
}

/// Kubernetes deletes the objects that the agent owns. Serin undoes its changes to objects of the
/// user.
fn being_deleted(world: &World, now: Timestamp) -> Evaluation {
    let mut plan = Plan::default();
    let refused = user_objects::plan_deletion(world, now, &mut plan);
    if plan.is_empty() {
        omnia_operator::plan_deletion(world, &mut plan);
    }
    let message = refused.as_ref().map_or(BEING_DELETED.to_owned(), |why| format!("{BEING_DELETED}: {why}"));
    if refused.is_some() && plan.is_empty() {
        plan_status(world, status::render_deleted(&world.agent, &message), &mut plan);
    }
    let wake_at = release::routes_effective_at(world, now).or(leave::next_shrink_at(world, now));
    // If git still has the agent, its successor takes the proven version from the status branch.
    Evaluation { plan, report: report_at_rest(world, message), wake_at, ..Evaluation::default() }
}

/// With an invalid spec, only the status changes: it shows the errors.
fn invalid_spec(world: &World, errors: &[FieldError], now: Timestamp) -> Evaluation {
    let (status, message) = status::render_invalid(world, errors, now);
    let mut plan = Plan::default();
    plan_status(world, status, &mut plan);
    Evaluation { plan, report: report_at_rest(world, message), ..Evaluation::default() }
}

/// The report on an agent whose rollout is not evaluated.
fn report_at_rest(world: &World, message: String) -> RolloutReport {
    let state = world.state.clone();
    let deployments = own_deployments(&world.agent, &world.live);
    let routes =
        SeenRoutes::read(RoutedAgent { object: &world.agent, state: &state, spec: None }, world.objects()).routes;
    let routes = reaching_users(routes, hides_candidate(&world.agent, &world.live));
    RolloutReport::new(state, deployments.each_ref().map(Option::as_ref), routes, message)
}
