//! Tests the version that users already get. The results change only the status and who serves,
//! because no second version can confirm them.
//!
//! | File | Contents |
//! |---|---|
//! | `schedule` | decides which test runs, and when |
//! | `check` | runs all test conversations, whatever the [`CheckCause`], and judges them |
//! | `probe` | sends one message, to find out whether stable still answers |
//! | `health` | says whether stable could take the traffic now |
//! | `release` | keeps the record of `follow.checkRelease`, with the results of earlier tests |
//! | `changes` | notices that a part of the release has changed |
//! | `readiness` | waits for the workloads of the app, and says which of them fail |
//! | `known_cases` | remembers the cases of the last good release, to tell which ones are new |
//! | `unguarded` | remembers the cases that stable fails, for a warning |

mod changes;
mod check;
pub(super) mod health;
mod known_cases;
mod probe;
pub(crate) mod readiness;
mod release;
mod schedule;
mod unguarded;

use crate::input::context::AgentContext;
use crate::rules::outcome::Transition;
use crate::state::check::{CheckCause, CheckRecord};
use crate::state::recorded::RolloutState;
use check::CheckTests;
pub(crate) use check::UNANSWERED_ATTEMPTS;
use serin_manifest::decision::RollbackReason;

pub(crate) use probe::is_message_pending;
pub(crate) use release::{is_at_rest, is_observable};

/// Opens and ends the checks of the stable pods that Serin runs, and sends their test message.
pub(super) fn watch_stable(agent: &AgentContext<'_>, next: &mut Transition) {
    let record = &mut next.state.pods.running;
    if !agent.safeguards.maintains_stable {
        record.first_test = None;
        record.retest = None;
        record.stable_check = None;
        return;
    }
    if agent.state.stable.is_none() && next.state.stable.is_some() {
        record.first_test = Some(Box::new(CheckRecord::new(&agent.stable.digest, agent.now)));
    }
    record.first_test.take_if(|test| test.version != agent.stable.digest);
    update_retest(agent, &mut next.state);
    probe::update(agent, next);
}

/// Requests the conversations of the check that is due, or records their result.
pub(super) fn run_check(agent: &AgentContext<'_>, next: &mut Transition) {
    let mut open = Vec::from_iter(release::update(agent, next));
    if probe::has_complete_pods(agent, &next.state) {
        let is_open = |cause: &CheckCause| next.state.pods.running.check(*cause).is_some_and(CheckRecord::is_open);
        open.extend([CheckCause::FirstVersion, CheckCause::Rollback].into_iter().filter(is_open));
    }
    let attempt = schedule::first_of(&open).and_then(|cause| check::attempt(agent, cause, next));
    known_cases::update(agent, next, attempt.as_ref());
    let ended = attempt.as_ref().filter(|attempt| attempt.has_ended);
    unguarded::update(agent, next, ended.map(|attempt| &attempt.failing_cases));
    if let Some(attempt) = attempt {
        release::note_attempt(attempt, &mut next.state);
    }
}

fn update_retest(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let record = &mut state.pods.running;
    record.retest.take_if(|test| state.active.is_some() || test.version != agent.stable.digest);
    let has_ended = agent.state.active.is_some() && state.active.is_none();
    let reason = state.last_result.as_ref().and_then(|result| result.rolled_back);
    if !has_ended || reason.is_none_or(RollbackReason::is_replacement) {
        return;
    }
    let has_own_test = record.first_test.as_deref().is_some_and(CheckRecord::is_open);
    let has_tests = CheckTests::find(agent).is_ok_and(|tests| !tests.metrics(CheckCause::Rollback).is_empty());
    if has_tests && !has_own_test {
        record.retest = Some(Box::new(CheckRecord::new(&agent.stable.digest, agent.now)));
    }
}
