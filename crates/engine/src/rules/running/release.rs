//! The record of `follow.checkRelease`: which release needs a check, and what earlier tests have
//! shown.

use super::changes;
use super::check::{CheckAttempt, CheckTests};
use super::readiness::{self, POD_POLL, Readiness};
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::rules::waivers;
use crate::state::check::{CheckCause, CheckOutcome, CheckRecord};
use crate::state::recorded::RolloutState;
use crate::state::release_check::{CheckEvidence, ObservedRelease, ReadyPods, ReleaseCheck};
use serin_api::analysis::responses::RememberedResponses;
use serin_api::duration::after;
use serin_api::workload::checks_release;

/// Updates the record. Returns why the release needs a check, once its pods are ready for one.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) -> Option<CheckCause> {
    let recorded = next.state.pods.running.release_check.take();
    if !checks_release(&agent.world.agent) {
        return None;
    }
    if agent.world.app_error.is_some() {
        next.wake_by(after(agent.now, POD_POLL));
    }
    let app = agent.world.app.as_ref().filter(|_| is_observable(agent, &next.state));
    let mut check = recorded.or_else(|| app.map(|_| Box::new(first_record(agent))))?;
    if let Some(app) = app {
        changes::observe(agent, app, &next.state, &mut check);
        check.ready_pods = match &app.own {
            Some(own) if !is_at_rest(agent, &next.state) => own.ready_pods(check.last_config_change(), agent.now),
            Some(_) | None => ReadyPods::default(),
        };
    }
    follow_rollout(agent, next, &mut check);
    let can_run = app.is_some() && is_at_rest(agent, &next.state) && !agent.world.analysis.awaits_source;
    let cause = if can_run { open_check(agent, &mut check, next) } else { None };
    next.state.pods.running.release_check = Some(check);
    cause
}

fn open_check(agent: &AgentContext<'_>, check: &mut ReleaseCheck, next: &mut Transition) -> Option<CheckCause> {
    let tests = CheckTests::find(agent).ok();
    if has_first_test(agent) {
        let results = agent.world.analysis.measurements.iter();
        let failures = results.clone().flat_map(|result| result.details.failing_cases.iter().cloned());
        check.evidence.known_failures = Some(failures.collect());
        for result in results {
            check.evidence.responses.update(&result.details.responses);
        }
        check.test.inputs = tests.map(|tests| tests.inputs(CheckCause::TestsEdited)).unwrap_or_default();
        pass(&next.state, check);
        return None;
    }
    if let Some(tests) = tests.as_ref().filter(|tests| has_passed_retest(tests, check, &next.state)) {
        check.test.inputs = tests.inputs(CheckCause::Release);
        pass(&next.state, check);
    }
    if !check.test.is_open() {
        note_edited_tests(tests.as_ref()?, check);
        return (check.edited_tests.is_some() && has_pods(agent)).then_some(CheckCause::TestsEdited);
    }
    match readiness::of_app(agent, check) {
        Readiness::Ready => return has_pods(agent).then_some(CheckCause::Release),
        Readiness::Waiting { until, .. } => next.wake_by(until),
        Readiness::Blocked(_) => next.wake_by(after(agent.now, POD_POLL)),
        Readiness::Failed(why) | Readiness::FailedByVersion(why) => {
            if !check.test.has_failed() {
                note_failure(&next.state, check);
            }
            check.test.result = CheckOutcome::Failed(why);
            check.test.error = None;
            next.wake_by(after(agent.now, POD_POLL));
        }
    }
    None
}

/// Whether the agent is joining with canaries, whose first version has a check of its own.
fn has_first_test(agent: &AgentContext<'_>) -> bool {
    let is_open = agent.state.pods.running.first_test.as_deref().is_some_and(CheckRecord::is_open);
    agent.mode.runs_pods() && (is_open || agent.state.stable.is_none())
}

/// Whether the revert has only returned the template to a version that has just passed its check.
fn has_passed_retest(tests: &CheckTests<'_>, check: &ReleaseCheck, state: &RolloutState) -> bool {
    let Some(retest) = state.pods.running.retest.as_deref() else { return false };
    check.evidence.follows_rollback
        && check.test.result == CheckOutcome::Pending
        && check.changed_siblings().is_empty()
        && retest.result == CheckOutcome::Passed
        && tests.are_covered_by(retest)
}

fn note_edited_tests(tests: &CheckTests<'_>, check: &mut ReleaseCheck) {
    // After a pass, only the tests count. A restart of Serin's pods gets a test message instead.
    let inputs = tests.inputs(CheckCause::TestsEdited);
    if check.test.inputs == tests.inputs(CheckCause::Release) {
        check.test.inputs.clone_from(&inputs);
    }
    if check.test.inputs == inputs {
        check.edited_tests = None;
    } else if check.edited_tests.is_none() {
        check.edited_tests = Some(CheckRecord::new(&check.test.version, check.test.at));
    }
}

fn has_pods(agent: &AgentContext<'_>) -> bool {
    match agent.world.app.as_ref().and_then(|app| app.own.as_ref()) {
        Some(own) => own.counts().ready > 0,
        None => agent.stable_deployment.as_ref().is_some_and(|stable| stable.ready > 0) && !agent.has_old_stable_pods(),
    }
}

/// Keeps what an `attempt` says about later releases.
pub(super) fn note_attempt(attempt: CheckAttempt, state: &mut RolloutState) {
    let Some(mut check) = state.pods.running.release_check.take() else { return };
    match attempt.cause {
        CheckCause::Release if !attempt.has_ended => {
            if check.test.has_failed() && !attempt.had_failed {
                note_failure(state, &mut check);
            }
            // This check has replaced the one after the rollback, but only a pass ends a failure.
            state.pods.running.retest.take_if(|retest| !retest.has_failed());
        }
        CheckCause::Release => {
            // The same release has recovered, so its commits were not the cause.
            if attempt.had_failed {
                check.evidence.suspects.clear();
            }
            note_pass(state, &mut check);
            check.evidence.known_failures = Some(attempt.failing_cases);
            check.evidence.checked_return = state.live_return();
            // Otherwise the repair would be the next large change.
            if !matches!(check.test.result, CheckOutcome::Changed(_)) {
                check.evidence.responses.update(&attempt.responses);
            }
            state.pods.running.retest = None;
        }
        CheckCause::TestsEdited => {
            if let Some(edited) = check.edited_tests.take_if(|edited| !edited.is_open()) {
                check.test = edited;
                check.evidence.known_failures = Some(attempt.failing_cases);
                check.evidence.responses.update(&attempt.responses);
            }
        }
        CheckCause::FirstVersion | CheckCause::Rollback => {}
    }
    state.pods.running.release_check = Some(check);
}

/// Passes the check on the evidence of another test.
fn pass(state: &RolloutState, check: &mut ReleaseCheck) {
    check.test.result = CheckOutcome::Passed;
    check.test.error = None;
    note_pass(state, check);
}

fn note_pass(state: &RolloutState, check: &mut ReleaseCheck) {
    for sibling in check.release.siblings.values_mut() {
        sibling.change = None;
    }
    let evidence = &mut check.evidence;
    evidence.follows_rollback = false;
    evidence.has_failed = false;
    evidence.good_commit = state.presumed_commit().cloned();
}

/// Call this only for the first failure, because a commit that is pushed later is probably its fix.
fn note_failure(state: &RolloutState, check: &mut ReleaseCheck) {
    check.evidence.suspects =
        if check.evidence.follows_rollback { Vec::new() } else { state.commits_since_pass(check) };
    check.evidence.has_failed = true;
}

/// Whether the spec and the workloads belong to one whole release.
pub(crate) fn is_observable(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let is_partial = state.delivery().is_some_and(|delivery| delivery.partial.is_some());
    let is_read = agent.world.deployments_are_current && agent.world.app_error.is_none();
    agent.is_synced() && is_read && !agent.is_settling() && !is_partial
}

pub(crate) fn is_at_rest(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    state.active.is_none() && agent.candidate.is_none()
}

fn first_record(agent: &AgentContext<'_>) -> ReleaseCheck {
    // After a lost state, the cases that have rejected this version must not count as outdated.
    let known_failures = agent.state.rejection(&agent.stable.digest).map(|_| [].into());
    ReleaseCheck {
        since: agent.now,
        test: CheckRecord::new(&agent.stable.digest, agent.now),
        edited_tests: None,
        release: ObservedRelease::default(),
        evidence: CheckEvidence { known_failures, ..CheckEvidence::default() },
        ready_pods: ReadyPods::default(),
    }
}

/// Takes over the results of a rollout, so that its promotion needs no second run of the tests.
fn follow_rollout(agent: &AgentContext<'_>, next: &Transition, check: &mut ReleaseCheck) {
    for fact in &next.facts {
        let evidence = &mut check.evidence;
        match fact {
            Fact::Started { .. } => {
                evidence.rollout_failures.clear();
                evidence.rollout_responses = RememberedResponses::default();
                evidence.is_rollout_outdated = false;
            }
            Fact::Measured { rollout, metric, .. } => {
                let results = agent.world.analysis.measurements.iter();
                for result in results.filter(|it| it.target.rollout == *rollout && it.target.metric == *metric) {
                    evidence.rollout_failures.extend(result.details.failing_cases.iter().cloned());
                    evidence.rollout_responses.update(&result.details.responses);
                }
            }
            // A person has accepted these failures.
            Fact::StepCompleted { .. } if !waivers::in_force(agent).is_empty() => {
                evidence.known_failures.get_or_insert_default().extend(evidence.rollout_failures.iter().cloned());
            }
            Fact::RolledBack { .. } => evidence.follows_rollback = true,
            Fact::Promoted { .. } => note_promotion(agent, &next.state, check),
            Fact::StepCompleted { .. } | Fact::AnalysisFailed { .. } | Fact::PromotionStarted { .. } => {}
        }
    }
}

fn note_promotion(agent: &AgentContext<'_>, state: &RolloutState, check: &mut ReleaseCheck) {
    let has_changed_sibling = !check.changed_siblings().is_empty();
    let has_all_steps = agent.state.active.iter().all(|rollout| rollout.completed_at.len() >= rollout.steps.len());
    let evidence = &mut check.evidence;
    let failures = std::mem::take(&mut evidence.rollout_failures);
    let responses = std::mem::take(&mut evidence.rollout_responses);
    evidence.follows_rollback = false;
    if !has_all_steps {
        // A person has promoted this version, so the next run only records what it fails.
        evidence.known_failures = None;
        evidence.responses = responses;
        if !has_changed_sibling && agent.world.app_error.is_none() && agent.mode.runs_pods() {
            pass(state, check);
            check.test.inputs.clear();
        }
        return;
    }
    // Both versions use the same workers, so they share what a worker breaks. The check that
    // follows needs the results of the last good release.
    let has_new_failure = evidence.known_failures.as_ref().is_some_and(|known| !failures.is_subset(known));
    let has_waived_loss = waivers::of_stable(agent).iter().any(|tests| !tests.losses.is_empty());
    let has_shared_loss = agent.mode.runs_pods() && !has_waived_loss && responses.suggest_loss(&evidence.responses);
    if has_changed_sibling && has_shared_loss {
        return;
    }
    evidence.responses = responses;
    if has_changed_sibling && has_new_failure {
        return;
    }
    evidence.known_failures = Some(failures);
    let is_current = !evidence.is_rollout_outdated && agent.world.app_error.is_none();
    if is_current && readiness::of_siblings(agent, check).all(|state| state == Readiness::Ready) {
        pass(state, check);
    }
}
