//! What the status says about the app's other workloads, and about the test of the running app.

use jiff::SignedDuration;

use super::problem::StatusProblem;
use crate::input::context::AgentContext;
use crate::rules::running::is_at_rest;
use crate::rules::running::readiness;
use crate::rules::running::readiness::Readiness;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::check::{CheckCause, CheckOutcome};
use crate::state::recorded::RolloutState;
use crate::state::release_check::ReleaseCheck;
use serin_api::conditions::Reason;
use serin_api::duration::elapsed;
use serin_base::ids::CommitSha;
use serin_base::text::some_of;
use serin_measurement::error::MeasurementError;

/// How long a release may give no answer. A short outage of a vendor needs nobody.
const OUTAGE_TIME: SignedDuration = SignedDuration::from_secs(90);

pub const MIGRATION_WARNING: &str =
    "the release has a new image, which may have migrated data, so check that the previous one can still read it";

const MAY_BE_OUTAGE: &str = "an outage of the model's vendor looks the same, so Serin keeps testing";

/// Why the release needs a person. The reason is `ReleaseFailed` or `NotTested`.
pub(super) fn problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    let check = state.release_check()?;
    if let Some(rollout) = &state.active {
        return of_rollout(agent, state, rollout, check);
    }
    if agent.candidate.is_some() || check.test.result.is_final() {
        return None;
    }
    match (readiness::of_app(agent, check), &check.test.result) {
        (Readiness::Blocked(why), _) => Some(StatusProblem::new(Reason::NotTested, why)),
        (_, CheckOutcome::Failed(why)) => Some(failure(agent, check, why)),
        (_, CheckOutcome::NotRun(why)) if elapsed(check.since, check.test.at) >= agent.progress_deadline() => {
            Some(StatusProblem::new(Reason::NotTested, cannot_test(why)))
        }
        _ => None,
    }
}

/// What blocks or fails the pods that another tool runs. A crashing pod can look healthy between
/// two crashes, so the result of a failed check takes precedence over its current state.
pub(super) fn pod_problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let check = state.release_check()?;
    match (readiness::of_app(agent, check), &check.test.result) {
        (Readiness::Blocked(why), _) => Some(why),
        (_, CheckOutcome::Failed(why)) => Some(format!("the running release fails: {why}")),
        (Readiness::Failed(why) | Readiness::FailedByVersion(why), _) => Some(why),
        _ => None,
    }
}

/// What an open check waits for.
pub(super) fn pending(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let check = state.release_check().filter(|check| !check.test.result.is_final())?;
    if !is_at_rest(agent, state) || problem(agent, state).is_some() {
        return None;
    }
    Some(match (readiness::of_app(agent, check), &check.test.result) {
        (Readiness::Waiting { what, .. }, _) => format!("waiting for {what}"),
        (_, CheckOutcome::NotRun(why)) => cannot_test(why),
        _ => "testing the running release".to_owned(),
    })
}

pub(super) fn warnings(agent: &AgentContext<'_>, state: &RolloutState) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(CheckOutcome::NotRun(why)) =
        state.pods.running.check(CheckCause::TestsEdited).map(|check| &check.result)
    {
        warnings.push(format!("cannot run the edited tests, retrying: {why}"));
    } else if let Some(CheckOutcome::Tolerated(why)) = state.release_check().map(|check| &check.test.result) {
        warnings.push(format!("the running release has not passed all tests ({why})"));
    }
    warnings.extend(state.unguarded_warning());
    if agent.world.app.as_ref().is_some_and(|app| app.lacks_stateful_sets) {
        warnings.push("StatefulSets are not checked; set Serin's Helm value `rbac.statefulSets: true`".to_owned());
    }
    warnings
}

pub(super) fn has_new_image(agent: &AgentContext<'_>, state: &RolloutState) -> bool {
    agent.candidate.iter().any(|candidate| state.has_new_image(&agent.stable.written, &candidate.written))
}

/// The verdict on a commit that a failed check suspects.
pub(super) fn of_suspect(agent: &AgentContext<'_>, check: &ReleaseCheck) -> String {
    match &check.test.result {
        CheckOutcome::Failed(why) => failure(agent, check, why).text(),
        _ => "the app failed its tests after this commit, and has changed since".to_owned(),
    }
}

fn cannot_test(why: &str) -> String {
    format!("cannot test the running release, retrying: {why}")
}

fn of_rollout(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    rollout: &ActiveRollout,
    check: &ReleaseCheck,
) -> Option<StatusProblem> {
    let Phase::Stepping(progress) = &rollout.phase else { return None };
    if let Readiness::Blocked(why) = readiness::of_own(agent, check) {
        return Some(StatusProblem::new(Reason::NotTested, why));
    }
    if elapsed(progress.problem.as_ref()?.since, agent.now) < OUTAGE_TIME {
        return None;
    }
    let changed = check.changed_siblings();
    let finding = match state.pods.timers.app_error? {
        MeasurementError::NoAnswer => {
            format!("users get {}, which does not answer its tests", rollout.candidate.name())
        }
        MeasurementError::NeitherAnswers if !changed.is_empty() => {
            format!("neither version answers, and the release has also changed {}", some_of(changed))
        }
        MeasurementError::NeitherAnswers
        | MeasurementError::NoData
        | MeasurementError::Overloaded
        | MeasurementError::Unavailable => return None,
    };
    let mut problem = StatusProblem::new(Reason::ReleaseFailed, format!("{finding}; {MAY_BE_OUTAGE}"));
    if let Some(record) = state.followed.as_ref().filter(|record| !record.is_reverted()) {
        problem.next.extend(revert_advice(agent, &record.unpromoted_commits()));
    }
    Some(if has_new_image(agent, state) { problem.then(MIGRATION_WARNING) } else { problem })
}

fn failure(agent: &AgentContext<'_>, check: &ReleaseCheck, why: &str) -> StatusProblem {
    let mut sentences = vec![format!("the running release fails: {why}")];
    let is_stranger = |name: &str| agent.world.app.as_ref().is_some_and(|app| app.has_failing_stranger(name));
    let changed = some_of(check.changed_siblings().into_iter().filter(|name| !is_stranger(name)));
    if check.evidence.follows_rollback {
        sentences.push(
            "this version was live before, so look for a migration, a changed test, or a cause outside the release"
                .to_owned(),
        );
    } else if !changed.is_empty() {
        sentences.push(format!("it has changed {changed}"));
    }
    if check.test.error == Some(MeasurementError::NoAnswer) {
        sentences.push(MAY_BE_OUTAGE.to_owned());
    }
    let problem = StatusProblem::new(Reason::ReleaseFailed, sentences.join("; "));
    match revert_advice(agent, &Vec::from_iter(&check.evidence.suspects)) {
        Some(advice) if check.has_new_sibling_image() => problem.then(advice).then(MIGRATION_WARNING),
        Some(advice) => problem.then(advice),
        None => problem,
    }
}

/// The command that gives git the files of stable again. Without `--to`, it would leave stable.
pub(super) fn restore_stable_command(agent: &AgentContext<'_>, state: &RolloutState) -> String {
    let to = state.live_releases().next_back().map(|stable| format!(" --to {}", stable.number));
    format!("serin rollback {}{}", agent.key, to.unwrap_or_default())
}

fn revert_advice(agent: &AgentContext<'_>, suspects: &[&CommitSha]) -> Option<String> {
    let commits = some_of(suspects.iter().map(|commit| commit.short()));
    let suspect = match suspects {
        [] => return None,
        [_] => "commit",
        _ => "one of the commits",
    };
    Some(format!("if {suspect} {commits} is the cause, run `serin rollback {}`, and deploy that", agent.key))
}
