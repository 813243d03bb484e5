//! What the status says about a version that became stable without a rollout, and about its
//! test after a rollback.

use super::problem::StatusProblem;
use super::release_check;
use crate::input::context::AgentContext;
use crate::rules::running::UNANSWERED_ATTEMPTS;
use crate::state::candidates::{CandidateVersion, RejectedCandidate};
use crate::state::check::CheckOutcome;
use crate::state::recorded::RolloutState;
use serin_api::conditions::Reason;

pub(super) fn problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    let rejection = state.rejection(&agent.stable.digest).map(|rejected| (rejected.candidate.title.clone(), rejected));
    if let Some((title, rejected)) = rejection.or_else(|| rejected_image(agent, state)) {
        let message = format!(
            "stable runs {title}, which rollout {} has {}, \
             because this cluster has no other version",
            rejected.rollout,
            rejected.verb()
        );
        return Some(StatusProblem::new(Reason::RejectedVersion, message).then("deploy a good one"));
    }
    let CheckOutcome::Failed(why) = result(state)? else { return None };
    let message = format!("the first version fails its tests ({why}), and serves because there is no other");
    let action =
        format!("correct the tests, or deploy a good version and run `serin promote {} --after-tests`", agent.key);
    Some(StatusProblem::new(Reason::FirstVersionFailed, message).then(action))
}

/// The problem of a first version whose tests keep giving no result.
pub(super) fn untested(state: &RolloutState) -> Option<StatusProblem> {
    let test = state.pods.running.first_test.as_ref().filter(|test| test.attempts >= UNANSWERED_ATTEMPTS)?;
    let CheckOutcome::NotRun(why) = &test.result else { return None };
    let message = format!("the first version could not be tested ({why})");
    Some(StatusProblem::new(Reason::NotTested, message).then("correct the tests or their credentials"))
}

pub(super) fn warning(state: &RolloutState) -> Option<String> {
    if let Some(CheckOutcome::Tolerated(why)) = result(state) {
        return Some(format!("the first version is untested ({why})"));
    }
    match &state.pods.running.retest.as_ref()?.result {
        CheckOutcome::NotRun(why) => Some(format!("stable could not be tested after the rollback ({why})")),
        CheckOutcome::Tolerated(why) => Some(format!("stable missed some cases after the last rollback ({why})")),
        CheckOutcome::Passed | CheckOutcome::Changed(_) | CheckOutcome::Pending | CheckOutcome::Failed(_) => None,
    }
}

pub(super) fn pending_test(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    if state.active.is_some() || agent.total_replicas() == 0 || agent.is_app_deleted() {
        return None;
    }
    match result(state) {
        Some(CheckOutcome::Pending) => return Some("testing the first version".to_owned()),
        Some(CheckOutcome::NotRun(why)) if untested(state).is_none() => {
            return Some(format!("testing the first version again, after an error ({why})"));
        }
        Some(_) | None => {}
    }
    let retest = state.pods.running.retest.as_ref();
    if retest.is_some_and(|retest| retest.attempts == 0 && !matches!(retest.result, CheckOutcome::NotRun(_))) {
        return Some("testing stable after the rollback".to_owned());
    }
    release_check::pending(agent, state)
}

fn result(state: &RolloutState) -> Option<&CheckOutcome> {
    state.pods.running.first_test.as_ref().map(|test| &test.result)
}

/// The image of a first version, if a rejected version has brought it, and no promoted one.
fn rejected_image<'a>(agent: &AgentContext<'_>, state: &'a RolloutState) -> Option<(String, &'a RejectedCandidate)> {
    let pins = state.pods.running.images.pins_of(&state.pods.running.first_test.as_ref()?.version);
    let pinned = agent.stable.written.with_pod_template(|template| pins.pin(template));
    [pinned.workload_image(), agent.stable.release.clone()].into_iter().flatten().find_map(|image| {
        if state.promotions.iter().any(|promotion| has_brought(&promotion.candidate, &image)) {
            return None;
        }
        let rejected = state.rejected.iter().rfind(|rejected| has_brought(&rejected.candidate, &image))?;
        Some((format!("image {image}"), rejected))
    })
}

/// Whether a candidate had this image, and its stable version another one. Of a version, the status
/// branch has only the names.
fn has_brought(candidate: &CandidateVersion, image: &str) -> bool {
    candidate.version == image && candidate.has_new_image == Some(true)
}
