//! Whether a commit waits behind the release that it corrects.
//!
//! A tool applies nothing while its hook waits for the verdict. So Serin ends that wait, and holds
//! the rollout until the tool has applied the commit.
//! With its feature gate `CancelHealthCheckOnNewRevision`, Flux cancels a health check by itself.

use jiff::SignedDuration;

use crate::follow::assess::FollowInput;
use crate::state::delivery::WaitingCorrection;
use serin_api::deploy_tool::ToolPhase;
use serin_api::duration::after;
use serin_base::ids::CommitSha;

/// The tool may never deploy the commit. Argo CD's five default retries take about seven minutes.
const LIMIT: SignedDuration = SignedDuration::from_mins(15);

/// Whether the last commit could be a new correction. Only then does a pass read its edits.
pub fn may_wait(seen: &FollowInput<'_>) -> bool {
    let is_idle = seen.tool.activity.as_ref().is_some_and(|activity| activity.phase == ToolPhase::Idle);
    !is_idle
        && seen.before.delivery.correction.is_none()
        && seen.pushed.as_ref().is_some_and(|commit| is_ahead_of_candidate(seen, commit))
        && seen.tool.begun != seen.pushed
}

pub(super) fn of(seen: &FollowInput<'_>) -> Option<WaitingCorrection> {
    if seen.delivery.is_corrected {
        return Some(WaitingCorrection { commit: seen.pushed.clone()?, until: after(seen.now, LIMIT) });
    }
    seen.before.delivery.correction.clone().filter(|correction| is_ahead_of_candidate(seen, &correction.commit))
}

/// Whether the Deployment still has its candidate, and the tool has not applied a `commit`.
fn is_ahead_of_candidate(seen: &FollowInput<'_>, commit: &CommitSha) -> bool {
    let log = &seen.delivery.log;
    let Some(age) = log.iter().position(|change| change.commit == *commit && change.is_undeployed()) else {
        return false;
    };
    let has_it = |other: &Option<CommitSha>| log[..=age].iter().any(|change| Some(&change.commit) == other.as_ref());
    // Flux calls a commit applied only after its test, which waits for this rollout.
    let is_checked = seen.tool.activity.as_ref().is_some_and(|activity| activity.phase == ToolPhase::Checking);
    let has_arrived = has_it(&seen.tool.applied) || is_checked && has_it(&seen.tool.begun);
    !has_arrived && !seen.is_new() && !seen.is_stable(&seen.before) && seen.rejection().is_none()
}
