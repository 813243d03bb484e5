//! Decides how far the revert of a rejected version goes, and whether the tests justify it. Pure.
//!
//! `blame/attribute.rs` has the doubts that follow from the edits themselves.

use crate::blame::GuiltyCommits;
use crate::decision::RollbackReason;
use crate::ids::CommitSha;
use crate::rollout::state::candidates::RejectedCandidate;
use crate::rollout::state::followed::DeployRecord;
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::replaced::ReplacedRelease;
use crate::text::some_of;

/// The rejection of the live version.
pub(crate) struct RevertScope<'a> {
    pub(crate) state: &'a RolloutState,
    pub(crate) record: &'a DeployRecord,
    pub(crate) rejected: &'a RejectedCandidate,
}

impl RevertScope<'_> {
    /// The newest release that has passed the failed step. `None`: that is stable.
    pub(crate) fn base(&self) -> Option<&ReplacedRelease> {
        let step = self.rejected.failed_step?;
        self.record.replaced.iter().rfind(|release| release.passed_steps > step.index)
    }

    /// Why a person has to decide about the revert of the `guilty` commits.
    pub(crate) fn doubt(&self, guilty: &GuiltyCommits) -> Option<String> {
        if self.state.pods.running.stable_check.as_ref().is_some_and(|check| check.is_broken()) {
            return Some(
                "stable was failing requests, so a revert may lead to a version that does not work".to_owned(),
            );
        }
        if let Some(step) = self.rejected.failed_step {
            if step.is_shared {
                return Some("stable has failed too, so a revert may not help".to_owned());
            }
            if self.record.version.as_ref().is_some_and(|version| version.passed_steps > step.index) {
                return Some(format!("this version has passed step {} in an earlier rollout", step.index + 1));
            }
        }
        let stays =
            |release: &&ReplacedRelease| release.commits.first().is_none_or(|own| !guilty.commits.contains(own));
        let result = self.record.replaced.iter().rfind(stays);
        if let Some(rejected) = result.and_then(|release| self.state.rejection(&release.digest)) {
            return Some(format!("the revert leads back to {}, which was rejected too", rejected.candidate.title));
        }
        // An abort does not say which change is bad, even if each has overwritten the one before.
        let is_aborted = self.rejected.reason == RollbackReason::Aborted;
        let unpromoted = self.record.unpromoted_commits();
        let choice = if is_aborted && unpromoted.len() > 1 {
            unpromoted
        } else if !guilty.is_one_change || is_aborted && guilty.commits.len() > 1 {
            Vec::from_iter(&guilty.commits)
        } else {
            return None;
        };
        let commits = some_of(choice.iter().map(|commit| commit.short()));
        let failed = Vec::from_iter(choice.iter().filter(|commit| self.has_failed_earlier(commit)));
        if failed.is_empty() || failed.len() == choice.len() {
            return Some(format!("any of the commits {commits} may be the cause, so choose which of them to revert"));
        }
        let failed = some_of(failed.iter().map(|commit| commit.short()));
        Some(format!(
            "the release of {failed} has already failed by itself, so you may not need to revert all of {commits}"
        ))
    }

    /// Whether a `commit` has been part of another release that has failed a step.
    fn has_failed_earlier(&self, commit: &CommitSha) -> bool {
        let version = self.record.rolled_back_version(commit).filter(|version| Some(*version) != self.record.digest());
        version.and_then(|version| self.state.rejection(version)).is_some_and(|rejected| rejected.failed_step.is_some())
    }
}
