//! Tests the running app after each change that no rollout has tested. The result changes only the
//! status, because no second version can confirm it.
//!
//! | File | Contents |
//! |---|---|
//! | `changes` | notices that a part of the release has changed |
//! | `readiness` | waits for the workloads of the app, and says which of them fail |
//! | `testing` | runs the test conversations, and records their result |

mod changes;
pub(crate) mod readiness;
mod testing;

use crate::api::workload::checks_release;
use crate::rollout::facts::Fact;
use crate::rollout::input::context::AgentContext;
use crate::rollout::rules::outcome::Transition;
use crate::rollout::rules::stable_tests::first_test::untested;
use crate::rollout::rules::waivers;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::release_check::{CheckEvidence, ObservedRelease, ReadyPods, ReleaseCheck};
use readiness::Readiness;

/// Updates the record, and requests the tests that are due.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let recorded = next.state.pods.running.release_check.take();
    let app = agent.world.app.as_ref().filter(|_| is_observable(agent, &next.state));
    if !checks_release(&agent.world.agent) || recorded.is_none() && app.is_none() {
        return;
    }
    let mut check = recorded.unwrap_or_else(|| Box::new(first_record(agent)));
    if let Some(app) = app {
        changes::observe(agent, app, &next.state, &mut check);
        check.ready_pods = match &app.own {
            Some(own) if !is_at_rest(agent, &next.state) => own.ready_pods(check.last_config_change(), agent.now),
            Some(_) | None => ReadyPods::default(),
        };
    }
    follow_rollout(agent, next, &mut check);
    if app.is_some() && is_at_rest(agent, &next.state) {
        testing::run(agent, &mut check, next);
    }
    next.state.pods.running.release_check = Some(check);
}

/// Whether the spec and the workloads belong to one whole release.
pub(super) fn is_observable(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    let is_partial = state.delivery().is_some_and(|delivery| delivery.partial.is_some());
    agent.is_synced() && agent.world.deployments_are_current && !agent.is_settling() && !is_partial
}

pub(crate) fn is_at_rest(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    state.active.is_none() && agent.candidate.is_none()
}

fn first_record(agent: &AgentContext<'_>) -> ReleaseCheck {
    // After a lost state, the cases that have rejected this version must not count as outdated.
    let known_failures = agent.state.rejection(&agent.stable.digest).map(|_| [].into());
    ReleaseCheck {
        since: agent.now,
        test: untested(agent),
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
                evidence.is_rollout_outdated = false;
            }
            Fact::Measured { rollout, metric, .. } => {
                let results = agent.world.analysis.measurements.iter();
                for result in results.filter(|it| it.target.rollout == *rollout && it.target.metric == *metric) {
                    evidence.rollout_failures.extend(result.details.failing_cases.iter().cloned());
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
    evidence.follows_rollback = false;
    if !has_all_steps {
        // A person has promoted this version, so the next run only records what it fails.
        evidence.known_failures = None;
        if !has_changed_sibling && !agent.is_in_place() {
            testing::pass(state, check);
            check.test.inputs.clear();
        }
        return;
    }
    // Both versions use the same workers, so a case that a worker breaks fails on both.
    if has_changed_sibling && evidence.known_failures.as_ref().is_some_and(|known| !failures.is_subset(known)) {
        return;
    }
    evidence.known_failures = Some(failures);
    if !evidence.is_rollout_outdated && readiness::of_siblings(agent, check).all(|state| state == Readiness::Ready) {
        testing::pass(state, check);
    }
}
