//! Runs the test conversations of the steps with the running version.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::readiness::{self, POD_POLL, Readiness};
use crate::api::duration::after;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::measurement::{ConversationPurpose, GIVES_NO_ANSWER};
use crate::rollout::rules::conversations::StableQuestion;
use crate::rollout::rules::outcome::Transition;
use crate::rollout::rules::stable_tests::first_test::{TestCause, judge_retest, templates};
use crate::rollout::rules::stable_tests::is_attempt_due;
use crate::rollout::state::first_test::FirstTestResult;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::release_check::ReleaseCheck;

/// A tool applies the objects of a release one after another.
const QUIET_TIME: SignedDuration = SignedDuration::from_secs(2);

/// So many attempts take 90 seconds, which outlasts a short outage.
const UNANSWERED_ATTEMPTS: u32 = 3;

/// The result of all tests.
struct TestRun {
    result: FirstTestResult,
    failures: BTreeSet<String>,
}

pub(super) fn current_inputs(agent: &AgentContext<'_>) -> Option<String> {
    TestCause::FirstVersion.current_inputs(agent)
}

pub(super) fn run(agent: &AgentContext<'_>, check: &mut ReleaseCheck, next: &mut Transition) {
    if agent.world.analysis.awaits_source {
        return;
    }
    let inputs = current_inputs(agent).unwrap_or_default();
    if has_first_test(agent) {
        let results = agent.world.analysis.measurements.iter();
        let failures = results.flat_map(|result| result.details.failing_cases.iter().cloned());
        check.evidence.known_failures = Some(failures.collect());
        check.test.inputs = inputs;
        return pass(&next.state, check);
    }
    if check.test.result.is_final() {
        return refresh_baseline(agent, check, inputs, next);
    }
    if check.test.inputs != inputs {
        check.test.inputs = inputs;
        check.test.attempts = 0;
    }
    match readiness::of_app(agent, check) {
        Readiness::Ready if agent.now < after(check.since, QUIET_TIME) => next.wake_by(after(check.since, QUIET_TIME)),
        Readiness::Ready if has_pods(agent) && is_attempt_due(agent, &check.test, next) => attempt(agent, check, next),
        Readiness::Ready => {}
        Readiness::Waiting { until, .. } => next.wake_by(until),
        Readiness::Blocked(_) => next.wake_by(after(agent.now, POD_POLL)),
        Readiness::Failed(why) | Readiness::FailedByVersion(why) => {
            fail(&next.state, check, why);
            next.wake_by(after(agent.now, POD_POLL));
        }
    }
}

/// Whether the agent is joining with canaries, whose first version has a test of its own.
fn has_first_test(agent: &AgentContext<'_>) -> bool {
    let is_open = agent.state.pods.running.first_test.as_ref().is_some_and(|test| !test.result.is_final());
    !agent.is_in_place() && (is_open || agent.state.stable.is_none())
}

fn has_pods(agent: &AgentContext<'_>) -> bool {
    match agent.world.app.as_ref().and_then(|app| app.own.as_ref()) {
        Some(own) => own.counts().ready > 0,
        None => agent.stable_deployment.as_ref().is_some_and(|stable| stable.ready > 0) && !agent.has_old_stable_pods(),
    }
}

fn attempt(agent: &AgentContext<'_>, check: &mut ReleaseCheck, next: &mut Transition) {
    let known = check.evidence.known_failures.clone();
    let Some(TestRun { result, failures }) = ask(agent, check, &check.test.inputs, known.as_ref(), next) else {
        return;
    };
    check.test.attempts = check.test.attempts.saturating_add(1);
    check.test.at = agent.now;
    next.wake_by(agent.now);
    let had_failed = matches!(check.test.result, FirstTestResult::Failed(_));
    match result {
        FirstTestResult::Passed | FirstTestResult::Tolerated(_) => {
            // The same release has recovered, so its commits were not the cause.
            if had_failed {
                check.evidence.suspects.clear();
            }
            pass(&next.state, check);
            check.evidence.known_failures = Some(failures);
            check.test.result = result;
        }
        FirstTestResult::Failed(why) => fail(&next.state, check, why),
        FirstTestResult::NotRun(why) if why.contains(GIVES_NO_ANSWER) && check.test.attempts >= UNANSWERED_ATTEMPTS => {
            fail(&next.state, check, why);
        }
        // Only a pass ends a failure.
        FirstTestResult::NotRun(_) | FirstTestResult::Pending if had_failed => {}
        FirstTestResult::NotRun(_) | FirstTestResult::Pending => check.test.result = result,
    }
}

/// Finds out which edited tests the good release fails, so that they do not blame the next one.
/// They can be written for a release that is not deployed yet, so a failure is only a warning.
fn refresh_baseline(agent: &AgentContext<'_>, check: &mut ReleaseCheck, inputs: String, next: &mut Transition) {
    if inputs.is_empty() || check.test.inputs == inputs || !has_pods(agent) {
        return;
    }
    let Some(TestRun { result, failures }) = ask(agent, check, &inputs, None, next) else { return };
    check.test.inputs = inputs;
    check.test.at = agent.now;
    if !matches!(result, FirstTestResult::NotRun(_)) {
        check.evidence.known_failures = Some(failures);
    }
    check.test.result = match result {
        FirstTestResult::Failed(why) | FirstTestResult::NotRun(why) => FirstTestResult::Tolerated(why),
        result => result,
    };
}

/// Requests the conversations, or returns their result.
fn ask(
    agent: &AgentContext<'_>,
    check: &ReleaseCheck,
    inputs: &str,
    known_failures: Option<&BTreeSet<String>>,
    next: &mut Transition,
) -> Option<TestRun> {
    let mut run = TestRun { result: FirstTestResult::Passed, failures: BTreeSet::new() };
    let templates = match templates(agent) {
        Ok(templates) => templates,
        Err(why) => return Some(TestRun { result: FirstTestResult::NotRun(why), ..run }),
    };
    let mut is_complete = true;
    for (number, metric) in TestCause::FirstVersion.metrics(&templates).into_iter().enumerate() {
        let question = StableQuestion {
            metric,
            purpose: ConversationPurpose::ReleaseCheck,
            suspect: None,
            known_failures: known_failures.cloned(),
            name: format!("release-check-{number}"),
            attempt: format!("{inputs}/{}/{}", check.since, check.test.at),
        };
        let Some(measurement) = question.ask(agent, &mut next.measurements) else {
            is_complete = false;
            continue;
        };
        run.result = run.result.max(judge_retest(metric, measurement));
        run.failures.extend(measurement.details.failing_cases.iter().cloned());
    }
    is_complete.then_some(run)
}

pub(super) fn pass(state: &RolloutState, check: &mut ReleaseCheck) {
    check.test.result = FirstTestResult::Passed;
    for sibling in check.release.siblings.values_mut() {
        sibling.change = None;
    }
    let evidence = &mut check.evidence;
    evidence.follows_rollback = false;
    evidence.has_failed = false;
    evidence.good_commit = state.presumed_commit().cloned();
}

fn fail(state: &RolloutState, check: &mut ReleaseCheck, why: String) {
    // A commit that is pushed after the failure is probably its fix.
    if !matches!(check.test.result, FirstTestResult::Failed(_)) {
        check.evidence.suspects =
            if check.evidence.follows_rollback { Vec::new() } else { state.commits_since_pass(check) };
    }
    check.evidence.has_failed = true;
    check.test.result = FirstTestResult::Failed(why);
}
