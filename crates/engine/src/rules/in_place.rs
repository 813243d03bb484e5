//! The next state of an agent with `follow.inPlace`. Its tool runs the pods, so a rollout only
//! tests them: stable is the last good version, and the candidate is the one that users get.
//!
//! | The deployed version | Serin |
//! |---|---|
//! | is new | waits for its pods, runs the steps, and then proves or rejects it |
//! | is rejected | prepares its revert, and tests it again if anything else changes |
//! | is the first one, or a proven one | runs the check of `running` |

use jiff::SignedDuration;

use super::review;
use crate::input::context::AgentContext;
use crate::input::deployed::{DeployUpdate, VersionOrigin};
use crate::releases;
use crate::rules::outcome::{PhaseOutcome, StepOutcome, Transition, routing_of_candidate};
use crate::rules::running::readiness;
use crate::rules::running::readiness::{POD_POLL, Readiness};
use crate::rules::steps::{analysis, pause};
use crate::rules::transition;
use crate::rules::transition::WATCH_RETRY;
use crate::rules::veto::veto;
use crate::rules::waiting::{Wait, WaitReason};
use crate::rules::{blocked, on_edit, rejection, running, standstill, start, unmeasured, untold};
use crate::state::active::{ActiveRollout, Phase, StepProgress};
use crate::state::candidates::RejectedCandidate;
use crate::state::failure::FailureEvidence;
use crate::state::pods::PodRecord;
use crate::state::{PodProgress, StableVersion};
use serin_api::duration::{after, elapsed};
use serin_api::{Pause, Step};
use serin_manifest::decision::RollbackReason;
use serin_measurement::cases::StableResult;

/// A sibling can get a revert before the agent's own workload does.
const RETEST_DELAY: SignedDuration = SignedDuration::from_secs(3);

pub(crate) fn next(agent: &AgentContext<'_>) -> Transition {
    let mut next = Transition::to(agent.state.clone(), None);
    // After a switch from canaries, stable stays until the workload has its own pods.
    rejection::finish_restoring(agent, &mut next.state);
    if let VersionOrigin::Cluster(DeployUpdate::Record { record, .. }) = &agent.world.version_origin
        && agent.is_synced()
    {
        next.state.record_deploy(record);
    }
    next.state.mark_in_place();
    if agent.state.mode() != agent.mode {
        end_canaries(agent, &mut next);
    } else if running::is_observable(agent, &next.state) {
        decide(agent, &mut next);
    } else if let Some(rollout) = next.state.active.clone()
        && let Some(PhaseOutcome::Vetoed(reason, words)) = veto(agent, &rollout)
    {
        next.state.active = None;
        take_back(agent, &mut next, rollout, reason, words, None);
    } else if !agent.world.deployments_are_current || agent.world.app_error.is_some() {
        let why = agent.world.app_error.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
        next.waiting = Some(WaitReason::WorkloadWatch(why));
        next.wake_by(after(agent.now, WATCH_RETRY));
    } else if next.state.active.is_some() {
        next.waiting = Some(if agent.is_synced() { WaitReason::Settling } else { WaitReason::NotSynced });
    }
    transition::note_candidate(agent, &mut next.state);
    running::run_check(agent, &mut next);
    releases::update(agent, &mut next);
    untold::update(agent, &mut next);
    standstill::update(agent, &mut next);
    let own = agent.world.app.as_ref().and_then(|app| app.own.as_ref());
    if own.is_some_and(|own| own.counts().lacks_pods()) {
        next.wake_by(after(agent.now, POD_POLL));
    }
    transition::if_recorded(agent, next)
}

/// Drops what the state says about Serin's own pods. The workload's pods need a test of their own.
fn end_canaries(agent: &AgentContext<'_>, next: &mut Transition) {
    next.state.pods = PodRecord::default();
    next.state.background = None;
    match next.state.active.take() {
        Some(rollout) if rollout.is_on_trial() => {
            take_back(agent, next, rollout, RollbackReason::Superseded, String::new(), None);
        }
        Some(rollout) => transition::finish(agent, next, rollout),
        None => {}
    }
}

fn decide(agent: &AgentContext<'_>, next: &mut Transition) {
    rejection::update_rejections(agent, next);
    if agent.candidate.is_none() {
        on_edit::prove_spec(agent, &mut next.state);
        next.state.stable =
            Some(StableVersion { digest: agent.stable.digest.clone(), version: agent.stable.release.clone() });
    }
    let Some(mut rollout) = next.state.active.take() else { return start_if_new(agent, next) };
    let outcome = veto(agent, &rollout).unwrap_or_else(|| outcome_of(agent, &mut rollout, next));
    let outcome = review::apply(agent, &rollout, outcome, next);
    next.wake_at = Some(agent.now);
    let mut error = None;
    match outcome {
        PhaseOutcome::Stay(wait) => {
            error = wait.error;
            next.waiting = wait.reason;
            next.wake_at = wait.until;
            next.measurements = wait.measurements;
            next.upcoming = wait.upcoming;
            next.state.active = Some(rollout);
        }
        PhaseOutcome::StartStep(index) => transition::start_step(agent, next, rollout, index),
        PhaseOutcome::Restart => start::start_unchecked(agent, next, Some(&rollout)),
        PhaseOutcome::ProveEdit | PhaseOutcome::CommitPromotion => {
            on_edit::prove_candidate(agent, &mut next.state);
            next.state.active = Some(rollout);
        }
        PhaseOutcome::Promote | PhaseOutcome::HandOver(_) | PhaseOutcome::Finish => {
            transition::finish(agent, next, rollout);
        }
        PhaseOutcome::RollBack(reason) => take_back(agent, next, rollout, reason, String::new(), None),
        PhaseOutcome::Vetoed(reason, words) => take_back(agent, next, rollout, reason, words, None),
        PhaseOutcome::Fail(failure) => {
            let had_failed = agent.state.release_check().is_some_and(|check| check.evidence.has_failed);
            let stable = if had_failed { StableResult::Failed } else { StableResult::Unknown };
            let evidence = FailureEvidence { stable, ..failure.evidence };
            take_back(agent, next, rollout, failure.reason, failure.detail, Some(evidence));
        }
    }
    unmeasured::note_error(&mut next.state, error);
}

fn start_if_new(agent: &AgentContext<'_>, next: &mut Transition) {
    let Some(candidate) = &agent.candidate else { return };
    if let Some(rejected) = next.state.rejection(&candidate.digest).cloned() {
        next.waiting = blocked::wait_for_revert(agent, &next.state);
        if next.waiting.is_some() || !may_have_changed(agent, &rejected, next) {
            return;
        }
    }
    next.state.forget_rejection(&candidate.digest);
    start::start_unchecked(agent, next, None);
}

/// Whether a rejected version deserves another test. Users get it either way.
fn may_have_changed(agent: &AgentContext<'_>, rejected: &RejectedCandidate, next: &mut Transition) -> bool {
    let Some(check) = agent.state.release_check() else { return false };
    if check.test.version != rejected.candidate.digest || rejected.mode() != agent.mode {
        return true;
    }
    // No test overrules a person.
    if rejected.reason == RollbackReason::Aborted {
        return false;
    }
    if check.since > rejected.at {
        next.wake_by(after(check.since, RETEST_DELAY));
        return elapsed(check.since, agent.now) >= RETEST_DELAY;
    }
    if rejected.reason != RollbackReason::PodUnhealthy {
        return false;
    }
    next.wake_by(after(agent.now, POD_POLL));
    readiness::of_app(agent, check) == Readiness::Ready
}

fn outcome_of(agent: &AgentContext<'_>, rollout: &mut ActiveRollout, next: &mut Transition) -> PhaseOutcome {
    if let Err(outcome) = routing_of_candidate(agent, rollout) {
        return outcome;
    }
    let Phase::Stepping(mut progress) = rollout.phase.clone() else { return PhaseOutcome::ProveEdit };
    let is_outdated = agent.state.release_check().is_some_and(|check| check.evidence.is_rollout_outdated);
    if is_outdated || rollout.steps != agent.steps_as_written() {
        return PhaseOutcome::Restart;
    }
    let outcome = readiness::step_outcome(agent).unwrap_or_else(|| run_step(agent, rollout, &mut progress, next));
    let next_step = progress.number();
    rollout.phase = Phase::Stepping(progress);
    match outcome {
        StepOutcome::Done => PhaseOutcome::StartStep(next_step),
        StepOutcome::Waiting(wait) => PhaseOutcome::Stay(wait),
        StepOutcome::Failed(failure) => PhaseOutcome::Fail(failure),
    }
}

fn run_step(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    progress: &mut StepProgress,
    next: &mut Transition,
) -> StepOutcome {
    if progress.pods != PodProgress::Available {
        progress.pods = PodProgress::Available;
        progress.step_started_at = agent.now;
    }
    match agent.steps().get(progress.steps_done) {
        Some(Step::Analysis(step)) => analysis::run(agent, rollout, step, progress, &mut next.facts),
        Some(Step::Pause(pause @ Pause::For(_))) => pause::run(agent, rollout, progress, &mut next.state.pods, *pause),
        // A spec with these steps is invalid.
        Some(Step::SetWeight(_) | Step::Pause(Pause::Indefinite)) | None => StepOutcome::Waiting(Wait::default()),
    }
}

/// Ends a rollout without a promotion. No pod has to move, so that takes no time.
fn take_back(
    agent: &AgentContext<'_>,
    next: &mut Transition,
    rollout: ActiveRollout,
    reason: RollbackReason,
    words: String,
    evidence: Option<FailureEvidence>,
) {
    rejection::roll_back(agent, next, rollout, reason, words, evidence);
    if let Some(rollout) = next.state.active.take() {
        transition::finish(agent, next, rollout);
    }
}
