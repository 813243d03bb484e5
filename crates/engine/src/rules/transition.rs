//! Decides the next state of the rollout.
//!
//! Each [`Phase`] has its rules in a function here. [`next`] turns their outcome into the new
//! state. An evaluation changes the phase at most once, and the new state is recorded before
//! anything else follows from it. So a crash at any time is harmless: the next evaluation either
//! decides the same again or continues from the recorded state.

use jiff::{SignedDuration, Timestamp};

use super::review;
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::deployed::{DeployUpdate, VersionOrigin};
use crate::input::serving::Substitute;
use crate::routing::istio::replaced_load_balancer;
use crate::rules::blocked::held_by;
use crate::rules::outcome::{CandidateFailure, PhaseOutcome, StepOutcome, Transition, at_step, routing_of_candidate};
use crate::rules::pods::{broken, registration, room, surge};
use crate::rules::step_selection::{StepSelection, is_skipped, next_step};
use crate::rules::veto::{is_emergency, veto, withdrawal};
use crate::rules::waiting::{Wait, WaitReason};
use crate::rules::{
    background, before_rollback, floating_tags, inherited, on_edit, rejection, replicas, restarts, rollback, routes,
    running, settled, standstill, start, steps, trigger, unmeasured, untold,
};
use crate::rules::{control, held};
use crate::state::active::{ActiveRollout, Phase, StepProgress};
use crate::state::candidates::Promotion;
use crate::state::pods::{InheritedPods, PodRecord};
use crate::state::recorded::RolloutState;
use crate::state::replaced::KeptVersion;
use crate::state::{PodProgress, RolloutResult};
use serin_api::Step;
use serin_api::duration::{after, elapsed};
use serin_base::ids::{CommitSha, Weight};
use serin_base::object::ObjectKey;
use serin_manifest::decision::RollbackReason;
use serin_measurement::summary::MetricSummary;
use serin_workload::AgentSide;

/// The interval of evaluations while the Deployment watch is failing. Its recovery changes no
/// object, so nothing else triggers an evaluation.
pub const WATCH_RETRY: SignedDuration = SignedDuration::from_secs(3);

/// Decides the next state.
pub(crate) fn next(agent: &AgentContext<'_>) -> Transition {
    let mut next = decide(agent);
    control::restart::update(agent, &mut next);
    if !background::goes_on(&agent.state, &next.state) {
        next.state.background = None;
    }
    expire_pod_record(agent, &mut next.state);
    agent.expire_stand_in(&mut next.state);
    next.state.pods.running.original = restarts::original_identity(agent);
    next.state.pods.running.images = floating_tags::next(agent, &next.state);
    note_candidate(agent, &mut next.state);
    rejection::note_left_revert(agent, &mut next);
    running::watch_stable(agent, &mut next);
    running::run_check(agent, &mut next);
    standstill::update(agent, &mut next);
    held::update(agent, &mut next);
    review::follow_up(agent, &mut next);
    crate::releases::update(agent, &mut next);
    untold::update(agent, &mut next);
    if let Some(at) = inherited::room_check_at(agent, &next.state) {
        next.wake_by(at);
    }
    next.state.routes.clone_from(&agent.observed_routes);
    next.state.objections.clone_from(&agent.route_record);
    next.state.load_balancer = replaced_load_balancer(agent, &next.state);
    if_recorded(agent, next)
}

/// Records the commit of the candidate, and the steps that it has passed.
pub(super) fn note_candidate(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if let Some((candidate, commit)) = agent.candidate.as_ref().zip(agent.world.telling.commit.as_ref()) {
        state.add_commit_of(&candidate.digest, commit);
    }
    if agent.safeguards.maintains_stable && agent.is_synced() {
        let candidate = agent.candidate.as_ref();
        state.note_passed_steps(
            candidate
                .map(|candidate| KeptVersion { digest: candidate.digest.clone(), version: candidate.written.clone() }),
        );
    }
}

/// The transition, unless the API server refuses its state.
pub(super) fn if_recorded(agent: &AgentContext<'_>, next: Transition) -> Transition {
    let refused = agent.world.server.refused_applies.get(&ObjectKey::agent_rollout(&agent.key));
    match refused.filter(|refused| !refused.is_due) {
        Some(refused) if next.state.with_observations_of(&agent.state) != agent.state => {
            without_record(agent, next, &refused.why)
        }
        Some(_) | None => next,
    }
}

/// Drops the parts of the record about the pods whose lifetime ends with the next phase.
fn expire_pod_record(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let pods = &state.pods;
    let inherited = inherited::next(agent, state);
    let mut kept = PodRecord { room: pods.room, running: pods.running.clone(), inherited, ..PodRecord::default() };
    if let Some(rollout) = &state.active {
        match rollout.phase {
            // The control has replaced the pods of the candidate.
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } if state.control().is_some() => {
                kept.failures.retries = pods.failures.retries;
                if state.rollout() == agent.state.rollout() {
                    kept.timers.failure.clone_from(&pods.timers.failure);
                    let carried_out = state.as_carried_out();
                    kept.rollback_waits_since =
                        carried_out.active.as_ref().and_then(|rollout| rollback::waits_since(agent, rollout, pods));
                }
            }
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } => {
                // A rollout that starts again keeps its pods, but not its timers.
                kept.failures = pods.failures.clone();
                kept.placement = pods.placement.clone();
                if state.rollout() == agent.state.rollout() {
                    kept.timers = pods.timers.clone();
                    kept.timers.fails_at = broken::earliest_deadline(agent, pods);
                }
            }
            Phase::Promoting => kept.placement = pods.placement.clone(),
            Phase::RollingBack { .. } => kept.rollback_waits_since = rollback::waits_since(agent, rollout, pods),
        }
    }
    state.pods = kept;
}

/// The API server refuses the new state, so the rollout stays in the recorded one. Only a rollback
/// that follows from the spec goes on, because each evaluation decides it again.
fn without_record(agent: &AgentContext<'_>, next: Transition, why: &str) -> Transition {
    let is_caused_by_spec = next.state.active.as_ref().is_some_and(|rollout| match rollout.phase {
        Phase::RollingBack { reason } => {
            !reason.is_failure() || is_emergency(agent, rollout) || next.state.rejection_by(&rollout.id).is_none()
        }
        Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::Promoting => false,
    });
    let state = if is_caused_by_spec { next.state.with_observations_of(&agent.state) } else { agent.state.clone() };
    let waiting = Some(WaitReason::NotRecorded(Some(why.to_owned())));
    Transition::to(state, waiting)
}

fn decide(agent: &AgentContext<'_>) -> Transition {
    let mut next = Transition::to(agent.state.clone(), None);
    next.state.pods.room = room::measure(agent);
    rejection::finish_restoring(agent, &mut next.state);
    if let VersionOrigin::Cluster(DeployUpdate::Record { record, .. }) = &agent.world.version_origin {
        next.state.record_deploy(record);
    }
    rejection::update_rejections(agent, &mut next);
    rejection::forget_other_mode(agent, &mut next.state);
    on_edit::note_return(agent, &mut next.state);
    settled::update(agent, &mut next.state);
    trigger::update_used_versions(agent, &mut next.state);
    let phase = next.state.active.as_ref().map(|rollout| &rollout.phase);
    if matches!(phase, None | Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. })) {
        start::record_stable(agent, &mut next.state);
    }
    let Some(mut rollout) = next.state.active.take() else {
        start::start_if_ready(agent, &mut next);
        trigger::look_for_version(agent, &mut next);
        return next;
    };
    if rollout.is_on_trial() && next.state.control().is_none() {
        next.state.pods.failures.candidate.update(agent, AgentSide::Candidate, rollout.started_at);
        next.state.pods.failures.stable.update(agent, AgentSide::Stable, rollout.started_at);
    }
    on_edit::prove_before_next_release(agent, &mut next.state, &rollout);
    next.state.pods.placement.cannot_surge = surge::is_impossible(agent, &rollout, &next.state.pods);
    next.state.pods.placement.exposure = registration::exposure(agent, &rollout);
    let outcome = match (rollout.phase.clone(), agent.pending_failure(&rollout)) {
        (_, Some(failure)) => before_rollback::outcome_of(agent, &rollout, failure),
        (_, None) if let Some(outcome) = held::outcome_of(agent, &rollout) => outcome,
        (Phase::Stepping(progress), None) => {
            stepping(agent, &mut rollout, progress, &mut next.state.pods, &mut next.facts)
        }
        (Phase::AwaitingPromotion { since, commit, pods }, None) => {
            awaiting_promotion(agent, &mut rollout, since, commit, pods, &mut next.state.pods)
        }
        (Phase::Promoting, None) => promoting(agent, &rollout, &next.state),
        (Phase::RollingBack { .. }, None) => rolling_back(agent, &rollout, &next.state),
    };
    let (outcome, watch) = with_overrides(agent, &rollout, outcome, &mut next);
    // After any change, the next evaluation follows at once.
    next.wake_at = Some(agent.now);
    let mut error = watch.error;
    match outcome {
        PhaseOutcome::Stay(Wait { reason, until, measurements, upcoming, error: of_step }) => {
            error = error.max(of_step);
            (next.waiting, next.wake_at, next.measurements, next.upcoming) = (reason, until, measurements, upcoming);
            next.state.active = Some(rollout);
        }
        PhaseOutcome::CommitPromotion => {
            (next.is_promotion_due, next.wake_at) = (true, None);
            next.state.active = Some(rollout);
        }
        PhaseOutcome::StartStep(index) => start_step(agent, &mut next, rollout, index),
        PhaseOutcome::Restart => start::start_unchecked(agent, &mut next, Some(&rollout)),
        PhaseOutcome::ProveEdit => {
            on_edit::prove_candidate(agent, &mut next.state);
            next.state.active = Some(rollout);
        }
        PhaseOutcome::Promote => {
            on_edit::prove_promoted(agent, &mut next.state, &rollout);
            next.facts.push(Fact::PromotionStarted { rollout: rollout.id.clone() });
            rollout.phase = Phase::Promoting;
            next.state.active = Some(rollout);
        }
        PhaseOutcome::RollBack(reason) => rejection::roll_back(agent, &mut next, rollout, reason, String::new(), None),
        PhaseOutcome::Fail(CandidateFailure { reason, detail, evidence, .. }) => {
            rejection::roll_back(agent, &mut next, rollout, reason, detail, Some(evidence));
        }
        PhaseOutcome::Vetoed(reason, words) => rejection::roll_back(agent, &mut next, rollout, reason, words, None),
        PhaseOutcome::HandOver(pods) => hand_over(agent, &mut next, rollout, pods),
        // Without a rollout, the routes would return to stable.
        PhaseOutcome::Finish if agent.serving(Some(&rollout)).substitute() == Some(Substitute::RolledBackCandidate) => {
            finish(agent, &mut next, rollout);
            start::start_unchecked(agent, &mut next, None);
        }
        PhaseOutcome::Finish => finish(agent, &mut next, rollout),
    }
    // The pods and the routes follow the recorded state.
    let before = &agent.state.pods;
    if next.state.pods.timers.failure != before.timers.failure
        || next.state.pods.running.stand_in != before.running.stand_in
    {
        next.wake_by(agent.now);
    }
    next.measurements.extend(watch.measurements);
    next.upcoming.extend(watch.upcoming);
    unmeasured::note_error(&mut next.state, error);
    let (unmeasured, until) = unmeasured::next(agent, &next.state, error);
    next.state.pods.timers.unmeasured = unmeasured;
    next.wake_at = next.wake_at.into_iter().chain(watch.until).chain(until).min();
    next
}

/// Applies the rules that can replace the `outcome` of any phase. Each overrules those before it.
/// Also returns what the background analysis waits for.
fn with_overrides(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    outcome: PhaseOutcome,
    next: &mut Transition,
) -> (PhaseOutcome, Wait) {
    // 1. The background analysis and the review are measurements like those of a step, so the rules
    //    below must see their results.
    let (outcome, watch) = background::watch(agent, rollout, outcome, next);
    let outcome = review::apply(agent, rollout, outcome, next);

    // 2. A freeze, git, the tool or a new Secret can stop any progress, but never a failure.
    let outcome = held_by(agent, &next.state, rollout, &outcome).map_or(outcome, PhaseOutcome::Stay);
    let outcome = control::untested::replacement(agent, rollout, &outcome).unwrap_or(outcome);
    // 3. A failure from any source waits until it is proven.
    let outcome = before_rollback::review(agent, rollout, outcome, &mut next.state);

    // 4. A revert in git ends a wait. It follows rule 3, so a pending failure keeps its pods.
    let outcome = withdrawal(agent, &next.state, rollout, &outcome).unwrap_or(outcome);

    // 5. A person can stop a rollout during any hold, even if stable is broken.
    (veto(agent, rollout).unwrap_or(outcome), watch)
}

/// Completes the current step, and starts the one with this `index`.
pub(super) fn start_step(agent: &AgentContext<'_>, next: &mut Transition, mut rollout: ActiveRollout, index: usize) {
    if matches!(rollout.phase, Phase::Stepping(_)) && !is_skipped(agent, &rollout) {
        next.facts.extend(completed_step(agent, &rollout));
        rollout.completed_at.push(agent.now);
    }
    // The list has one entry for each step before the current one, even if it was skipped.
    if index < rollout.steps.len() && StepSelection::of(agent, &rollout) != StepSelection::All {
        rollout.completed_at.resize(index, agent.now);
    }
    rollout.metrics = rollout.all_metrics();
    rollout.phase = at_step(agent, index);
    next.state.active = Some(rollout);
}

/// A step is in progress.
fn stepping(
    agent: &AgentContext<'_>,
    rollout: &mut ActiveRollout,
    mut progress: StepProgress,
    record: &mut PodRecord,
    facts: &mut Vec<Fact>,
) -> PhaseOutcome {
    let routing = match routing_of_candidate(agent, rollout) {
        Ok(routing) => routing,
        Err(outcome) => {
            steps::hold(agent, rollout, &progress, record);
            return outcome;
        }
    };
    if routing != rollout.routing {
        return PhaseOutcome::RollBack(RollbackReason::RoutingChanged);
    }
    let must_restart = have_steps_changed(agent, rollout, progress.steps_done);
    if must_restart && agent.freeze().is_none() {
        return PhaseOutcome::Restart;
    }
    if !must_restart {
        update_from_spec(agent, rollout);
    }
    // During a freeze, the old step goes on instead of a restart, so that a failure is noticed.
    let step = rollout.steps.get(progress.steps_done).and_then(Step::read);
    let Some(step) = step else { return PhaseOutcome::Restart };
    // If the clock was set back, the step counts as started now.
    progress.step_started_at = progress.step_started_at.min(agent.now);
    let outcome = match steps::run(agent, rollout, &step, &mut progress, record, facts) {
        StepOutcome::Waiting(_) if is_skipped(agent, rollout) => StepOutcome::Done,
        outcome => outcome,
    };
    let next_step = next_step(agent, rollout, progress.steps_done.saturating_add(1));
    rollout.phase = Phase::Stepping(progress);
    let spec_changed = has_baseline_changed(agent, rollout).then(|| spec_changed(agent, rollout));
    match outcome {
        StepOutcome::Waiting(wait) => PhaseOutcome::Stay(Wait { reason: spec_changed.or(wait.reason), ..wait }),
        StepOutcome::Done | StepOutcome::Failed(_) if !agent.world.deployments_are_current => {
            wait_for_deployments(agent)
        }
        StepOutcome::Done => match spec_changed {
            Some(reason) => PhaseOutcome::Stay(reason.into()),
            None => PhaseOutcome::StartStep(next_step),
        },
        StepOutcome::Failed(failure) if agent.rolls_back_automatically() => PhaseOutcome::Fail(failure),
        StepOutcome::Failed(failure) => PhaseOutcome::Stay(failure.waiting.into()),
    }
}

/// All steps are done. The promotion is due, or on its way to git.
fn awaiting_promotion(
    agent: &AgentContext<'_>,
    rollout: &mut ActiveRollout,
    since: Timestamp,
    commit: Option<CommitSha>,
    mut pods: PodProgress,
    record: &mut PodRecord,
) -> PhaseOutcome {
    let routing = match routing_of_candidate(agent, rollout) {
        Ok(routing) => routing,
        Err(outcome) => return outcome,
    };
    if rejection::is_promotion_reverted(agent, rollout) {
        return PhaseOutcome::RollBack(RollbackReason::PromotionReverted);
    }
    // Until git answers, nothing may contradict a promotion that may be on the branch.
    let may_be_promoted = agent.may_be_promoted(rollout);
    let has_new_steps = rollout.steps != agent.steps_as_written();
    if routing != rollout.routing || has_new_steps && agent.freeze().is_none() {
        if may_be_promoted {
            return PhaseOutcome::Stay(WaitReason::PromotionPushed.into());
        }
        if routing != rollout.routing {
            return PhaseOutcome::RollBack(RollbackReason::RoutingChanged);
        }
        let steps_done = rollout.steps.len();
        if have_steps_changed(agent, rollout, steps_done) {
            return PhaseOutcome::Restart;
        }
        update_from_spec(agent, rollout);
        return PhaseOutcome::StartStep(steps_done);
    }
    if !has_new_steps {
        update_from_spec(agent, rollout);
    }
    let needed = replicas::needed(agent, rollout).candidate;
    let outcome = match steps::pods::check(agent, rollout, needed, since, &mut pods, record) {
        StepOutcome::Done if agent.is_split_refused() => StepOutcome::Waiting(WaitReason::SplitRefused.into()),
        StepOutcome::Done => steps::pods::hold_if_unstable(agent, record, StepOutcome::Done),
        outcome => outcome,
    };
    let commit = commit.map(|commit| agent.world.origin.on_branch(commit));
    rollout.phase = Phase::AwaitingPromotion { since, commit, pods };
    match outcome {
        StepOutcome::Waiting(wait) => PhaseOutcome::Stay(wait),
        StepOutcome::Done | StepOutcome::Failed(_) if !agent.world.deployments_are_current => {
            wait_for_deployments(agent)
        }
        StepOutcome::Done if has_baseline_changed(agent, rollout) => {
            PhaseOutcome::Stay(spec_changed(agent, rollout).into())
        }
        StepOutcome::Done => match agent.freeze() {
            Some(freeze) => PhaseOutcome::Stay(freeze.into()),
            None if on_edit::is_promoted_in_place(agent) => PhaseOutcome::ProveEdit,
            None => match &agent.world.blockers.history_gap {
                Some(why) => PhaseOutcome::Stay(WaitReason::HistoryGap(why.clone()).into()),
                None => PhaseOutcome::CommitPromotion,
            },
        },
        StepOutcome::Failed(failure) if agent.rolls_back_automatically() && !may_be_promoted => {
            PhaseOutcome::Fail(failure)
        }
        StepOutcome::Failed(failure) => PhaseOutcome::Stay(failure.waiting.into()),
    }
}

/// The spec has the candidate's version, and stable rolls to it.
fn promoting(agent: &AgentContext<'_>, rollout: &ActiveRollout, state: &RolloutState) -> PhaseOutcome {
    if agent.stable.digest != rollout.candidate.digest {
        // The tool's next release also restores the old spec if the promoted version is unproven.
        let is_released = agent.world.other_tool.is_some()
            && agent.candidate.as_ref().is_some_and(|newer| newer.digest != rollout.candidate.digest);
        let is_revert = agent.stable.digest == rollout.stable && !is_released;
        let reason = if is_revert { RollbackReason::PromotionReverted } else { RollbackReason::Superseded };
        return PhaseOutcome::RollBack(reason);
    }
    if agent.is_stable_complete() && agent.is_candidate_gone() {
        return PhaseOutcome::Finish;
    }
    if standstill::gives_way(agent, state) {
        let pods = inherited::from(agent, rollout, state);
        return pods.map_or(PhaseOutcome::RollBack(RollbackReason::Superseded), PhaseOutcome::HandOver);
    }
    if !agent.world.deployments_are_current {
        return wait_for_deployments(agent);
    }
    if agent.has_all_stable_pods(agent.total_replicas())
        && registration::unregistered(agent, &agent.state.pods, AgentSide::Stable) > 0
    {
        return PhaseOutcome::Stay(WaitReason::Registration.into());
    }
    PhaseOutcome::Stay(routes::wait_for_connections(agent, rollout).unwrap_or(WaitReason::RollingUpdate.into()))
}

/// Traffic and pods go back to stable.
fn rolling_back(agent: &AgentContext<'_>, rollout: &ActiveRollout, state: &RolloutState) -> PhaseOutcome {
    let keeps_serving = agent.serving(Some(rollout)).substitute() == Some(Substitute::RolledBackCandidate);
    if agent.is_candidate_gone() || keeps_serving && start::can_start(agent, state) {
        return PhaseOutcome::Finish;
    }
    // Inherited pods show that stable was stuck before this rollout.
    if (standstill::is_stuck(agent) || agent.serving_inherited_pods() > 0)
        && start::can_replace(agent, state)
        && let Some(pods) = inherited::from(agent, rollout, state)
    {
        return PhaseOutcome::HandOver(pods);
    }
    let reason = match agent.serving_inherited_pods() {
        0 => WaitReason::CandidateRemoval,
        _ => WaitReason::RollingUpdate,
    };
    PhaseOutcome::Stay(rollback::wait(agent, rollout, &state.pods).unwrap_or(reason.into()))
}

/// Ends a stuck `rollout` and starts the next one in one write, so that its `pods` keep serving.
fn hand_over(agent: &AgentContext<'_>, next: &mut Transition, mut rollout: ActiveRollout, pods: InheritedPods) {
    if rollout.phase == Phase::Promoting {
        rejection::roll_back(agent, next, rollout.clone(), RollbackReason::Superseded, String::new(), None);
        rollout = next.state.active.take().unwrap_or(rollout);
    }
    finish(agent, next, rollout);
    start::start_unchecked(agent, next, None);
    next.state.pods =
        PodRecord { running: next.state.pods.running.clone(), inherited: Some(pods), ..PodRecord::default() };
}

/// Takes over changes that do not restart the rollout: later steps, and the version of stable.
fn update_from_spec(agent: &AgentContext<'_>, rollout: &mut ActiveRollout) {
    if agent.is_synced() {
        rollout.steps = agent.steps_as_written().to_vec();
        rollout.stable = agent.stable.digest.clone();
    }
}

/// Whether a person has changed a field of the spec that the promotion would overwrite.
fn has_baseline_changed(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
    rollout.baseline.as_ref().is_some_and(|it| !it.stable.is_same(&agent.stable.written, &agent.key.namespace))
}

/// Whether a person changed any step up to the one with the index `current`.
fn have_steps_changed(agent: &AgentContext<'_>, rollout: &ActiveRollout, current: usize) -> bool {
    let passed = current.saturating_add(1).min(rollout.steps.len());
    agent.steps_as_written().get(..passed) != rollout.steps.get(..passed)
}

fn spec_changed(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> WaitReason {
    WaitReason::SpecChanged { title: rollout.candidate.title.clone(), is_in_git: agent.is_in_git() }
}

/// The Deployment watch is failing: nothing is decided on old pod counts.
fn wait_for_deployments(agent: &AgentContext<'_>) -> PhaseOutcome {
    let until = after(agent.now, WATCH_RETRY);
    PhaseOutcome::Stay(Wait { until: Some(until), ..WaitReason::DeploymentWatch.into() })
}

fn completed_step(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<Fact> {
    let Phase::Stepping(progress) = &rollout.phase else { return None };
    Some(Fact::StepCompleted {
        rollout: rollout.id.clone(),
        position: rollout.step()?,
        step: agent.steps().get(progress.steps_done)?.clone(),
        took: elapsed(rollout.start_of_step(progress.steps_done), agent.now),
        weight: agent.mode.fixed_weight().or(rollout.desired_weight(agent.total_replicas())).unwrap_or(Weight::ZERO),
    })
}

/// Ends the rollout and records its result.
pub(super) fn finish(agent: &AgentContext<'_>, next: &mut Transition, rollout: ActiveRollout) {
    let left = on_edit::left_in_place(agent, &next.state, &rollout);
    let ActiveRollout { id, candidate, stable, phase, metrics, .. } = rollout;
    let rolled_back = match phase {
        Phase::RollingBack { reason } => Some(reason),
        Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::Promoting => None,
    };
    let rejected = next.state.rejection_by(&id).filter(|_| rolled_back.is_some());
    let detail = rejected.map(|rejected| rejected.detail.clone()).filter(|detail| !detail.is_empty());
    let is_withdrawn = matches!(rolled_back, Some(RollbackReason::Withdrawn | RollbackReason::Aborted));
    let detail = detail.or(left.filter(|_| is_withdrawn));
    let warnings = MetricSummary::warnings(rejected.map_or(&metrics, |rejected| &rejected.metrics));
    let detail = detail.into_iter().chain(warnings).collect::<Vec<_>>().join("; ");
    let (rollout, candidate_title) = (id.clone(), candidate.title.clone());
    next.state.last_result =
        Some(RolloutResult { rollout, candidate: candidate_title, rolled_back, detail, at: agent.now });
    if rolled_back.is_none() {
        next.facts.push(Fact::Promoted { rollout: id.clone(), title: candidate.title.clone() });
        next.state.add_promotion(Promotion { rollout: id, from: stable, candidate });
        on_edit::prove_complete(agent, &mut next.state);
    }
    start::record_stable(agent, &mut next.state);
}
