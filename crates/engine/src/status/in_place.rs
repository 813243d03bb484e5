//! The conditions of an agent with `follow.inPlace`.

use super::conditions::{AgentConditions, Condition, rollout_active, synced};
use super::delivery;
use super::problem::StatusProblem;
use super::release_check::{self, MIGRATION_WARNING, restore_stable_command};
use super::report::RolloutReport;
use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::rules::outcome::Transition;
use crate::rules::running::readiness;
use crate::rules::running::readiness::Readiness;
use crate::state::candidates::RejectedCandidate;
use crate::state::delivery::{ChangeState, TrackedChange};
use crate::state::recorded::RolloutState;
use crate::writes::leave;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::workload::revert_paths;
use serin_base::text::some_of;

const SCOPE: &str = "users get each release first; Serin then tests it, and only prepares a revert";

/// The replicas of the agent's workload, or of stable during a switch from canaries.
pub(super) fn counts(agent: &AgentContext<'_>) -> Option<Deployment> {
    agent.stable_deployment.clone().or_else(|| own_counts(agent))
}

fn own_counts(agent: &AgentContext<'_>) -> Option<Deployment> {
    agent.world.other_tool.as_ref()?.deployment.as_ref().map(Deployment::read)
}

/// After `helm rollback`, the app is good again, and git is not.
pub(super) fn unreverted_commits(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    const CONSEQUENCE: &str = "not reverted, so your next deployment brings the failure back";
    if agent.candidate.is_some() || state.unreverted_rejection().is_none() {
        return None;
    }
    let log = state.followed.as_ref()?.change_log();
    let has_failed = |change: &&TrackedChange| {
        let is_past = matches!(change.state, ChangeState::Past | ChangeState::Replaced);
        is_past && state.release_of(&change.commit).is_none_or(|release| !release.outcome.went_live())
    };
    let commits = Vec::from_iter(log.iter().take_while(has_failed).map(|change| change.commit.short()));
    let subject = match commits[..] {
        [commit] => format!("commit {commit} is"),
        _ => format!("commits {} are", some_of(commits)),
    };
    let command = restore_stable_command(agent, state);
    Some(format!("the rejected {subject} {CONSEQUENCE}; merge the revert, or run `{command}`"))
}

pub(super) fn conditions(agent: &AgentContext<'_>, next: &Transition, report: &RolloutReport) -> AgentConditions {
    let state = &next.state;
    let mut all = vec![rollout_active(agent.world, next, report)];
    all.extend(synced(agent.world).or_else(|| not_proven(agent)));
    all.push(match problem(agent, state) {
        Some(problem) => Condition::is_false(ConditionType::Guarded, problem.reason, problem.text()),
        None => Condition::is_true(ConditionType::Guarded, Reason::InPlace, scope(agent, state)),
    });
    all.push(ready(agent, state));
    AgentConditions { all, progress: None }
}

fn rejection<'a>(agent: &AgentContext<'_>, state: &'a RolloutState) -> Option<&'a RejectedCandidate> {
    state.rejection(&agent.candidate.as_ref()?.digest)
}

fn problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    // Pods that are on their way need no person. The release check reports them at the deadline.
    let is_starting = own_counts(agent).is_some_and(|own| own.lacks_pods());
    if !is_starting && let Some(why) = leave::why_canaries_stay(agent.world) {
        return Some(StatusProblem::new(Reason::NotTested, why));
    }
    if rejection(agent, state).is_none() {
        return release_check::problem(agent, state).or_else(|| delivery::failure(agent, state));
    }
    let message = "the workload keeps the rejected release until you deploy a revert or a fix";
    let problem = StatusProblem::new(Reason::ReleaseFailed, message);
    Some(if release_check::has_new_image(agent, state) { problem.then(MIGRATION_WARNING) } else { problem })
}

fn scope(agent: &AgentContext<'_>, state: &RolloutState) -> String {
    let mut sentences = vec![SCOPE.to_owned()];
    sentences.extend(release_check::warnings(agent, state));
    if revert_paths(&agent.world.agent).is_empty() {
        sentences.push("without `follow.revertPaths`, Serin cannot prepare a revert".to_owned());
    }
    sentences.join("; warning: ")
}

fn not_proven(agent: &AgentContext<'_>) -> Option<Condition> {
    let deployed = agent.candidate.as_ref()?.title();
    let message = format!("the workload has {deployed}, which has not passed; stable is {}", agent.stable.title());
    Some(Condition::is_false(ConditionType::Synced, Reason::NotPromoted, message))
}

fn ready(agent: &AgentContext<'_>, state: &RolloutState) -> Condition {
    if let Some((reason, why)) = missing_pods(agent, state) {
        return Condition::is_false(ConditionType::Ready, reason, why);
    }
    let is_scaled_down = counts(agent).is_some_and(|counts| counts.desired == 0);
    let message = if is_scaled_down { "scaled to 0 pods" } else { "at least one pod is ready" };
    Condition::is_true(ConditionType::Ready, Reason::InPlace, message)
}

/// With `Recreate`, each release has no pod for a while. That needs no person.
pub(super) fn missing_pods(agent: &AgentContext<'_>, state: &RolloutState) -> Option<(Reason, String)> {
    if counts(agent).is_some_and(|counts| counts.ready > 0 || counts.desired == 0) {
        return None;
    }
    // During a release, the other conditions have the cause.
    let passed = state.release_check().filter(|check| check.test.result.is_final() && !agent.is_settling());
    Some(match passed.map(|check| readiness::of_own(agent, check)) {
        Some(Readiness::Blocked(why) | Readiness::Failed(why) | Readiness::FailedByVersion(why)) => {
            (Reason::PodsFailing, why)
        }
        Some(Readiness::Ready | Readiness::Waiting { .. }) | None => {
            (Reason::RuntimeNotReady, "no pod is ready".to_owned())
        }
    })
}
