//! Decides which replaced releases git still builds on. Pure.

use super::assess::HistoryFinding;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::followed::DeployRecord;
use crate::state::recorded::RolloutState;
use crate::state::replaced::{MAX_REPLACED, ReplacedRelease};
use serin_base::ids::Digest;

/// The releases between stable and the `live` version, oldest first.
pub(super) fn releases_before(live: &Digest, state: &RolloutState, namespace: &str) -> Vec<ReplacedRelease> {
    let Some(record) = state.followed.as_deref() else { return Vec::new() };
    let mut releases = record.replaced.clone();
    let Some(previous) = record.version.as_ref().filter(|version| version.digest != *live) else { return releases };
    if state.last_proven().is_none_or(|stable| stable.digest(namespace) == previous.digest) {
        return Vec::new();
    }
    if let Some(index) = releases.iter().position(|release| release.digest == *live) {
        releases.truncate(index);
    } else if !record.is_reverted() || state.has_futile_revert() {
        let rollout = state.active.as_ref().filter(|rollout| rollout.candidate.digest == previous.digest);
        let passed_steps = previous.passed_steps.max(rollout.map_or(0, ActiveRollout::passed_steps));
        // No revert may end at a release whose pods fail, whichever steps it has passed. A promoted
        // version is not stable yet only if a person has promoted it, and it has no available pod.
        let has_failing_pods = rollout.is_some_and(|rollout| {
            rollout.phase == Phase::Promoting || state.pods.failures.candidate.instability.is_some()
        });
        releases.push(ReplacedRelease {
            digest: previous.digest.clone(),
            origin: [&previous.commit, &previous.revision, &previous.appeared_at].into_iter().find_map(Clone::clone),
            commits: if record.is_reverted() { Vec::new() } else { previous.commits.clone() },
            passed_steps: if has_failing_pods { 0 } else { passed_steps },
        });
        releases.drain(..releases.len().saturating_sub(MAX_REPLACED));
    }
    releases
}

/// Drops the releases that have a commit which git has undone, and marks a change of the tests.
pub(super) fn note_revert(record: &mut DeployRecord, before: &DeployRecord, finding: &HistoryFinding) {
    let undone = match finding {
        HistoryFinding::UndoneCause { undone, .. } => undone.as_slice(),
        HistoryFinding::Revert(_) => before.version.as_ref().map_or(&[][..], |version| &version.commits),
        HistoryFinding::Cause { .. }
        | HistoryFinding::Uncertain(_)
        | HistoryFinding::NotFound
        | HistoryFinding::NotSearched => return,
    };
    let is_undone = |release: &ReplacedRelease| release.commits.iter().any(|commit| undone.contains(commit));
    if let Some(index) = record.replaced.iter().position(is_undone) {
        record.replaced.truncate(index);
    }
    if let Some(tests) = &mut record.tests {
        tests.is_reverted |= undone.contains(&tests.commit);
    }
}
