//! Decides how far the revert of a rejected version goes, and whether the tests justify it. Pure.
//!
//! `blame/explain.rs` and `blame/attribute.rs` have the doubts that follow from the edits.

use serin_base::ids::CommitSha;
use serin_base::text::some_of;
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::state::followed::DeployRecord;
use serin_engine::state::recorded::RolloutState;
use serin_engine::state::releases::Release;
use serin_engine::state::replaced::ReplacedRelease;
use serin_manifest::decision::RollbackReason;
use serin_revert::blame::{BlamedCause, GuiltyCommits, PathHistory, Succession};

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

    /// Why the tests do not show that a revert would help.
    pub(crate) fn doubt(&self, cause: &BlamedCause, history: &PathHistory) -> Option<String> {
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
        let stays = |release: &&ReplacedRelease| {
            release.commits.first().is_none_or(|own| !cause.guilty.commits.contains(own) && !history.is_reverted(own))
        };
        // Any later release that git still has would differ from the base in something else.
        let result = if cause.is_traced { self.base().filter(stays) } else { self.record.replaced.iter().rfind(stays) };
        let rejected = self.state.rejection(&result?.digest)?;
        Some(format!("the revert leads back to {}, which was rejected too", rejected.candidate.title))
    }

    /// `None`: no test could clear one of the `guilty` commits.
    pub(crate) fn choice(&self, guilty: &GuiltyCommits, history: &PathHistory) -> Option<CommitChoice> {
        // An abort does not say which change is bad, even if each has overwritten the one before.
        let is_aborted = self.rejected.reason == RollbackReason::Aborted;
        let unpromoted = Vec::from_iter(self.record.unpromoted_commits().into_iter().cloned());
        let all = if is_aborted && unpromoted.len() > 1 { unpromoted } else { guilty.lasting.clone() };
        let failed = Vec::from_iter(all.iter().filter(|commit| self.has_failed_earlier(commit, history)).cloned());
        let earlier = all.get(1..).unwrap_or_default();
        let is_certain = match guilty.succession {
            Succession::OneChange if !is_aborted => true,
            Succession::Overwritten if !is_aborted => earlier.iter().all(|commit| failed.contains(commit)),
            Succession::OneChange | Succession::Overwritten | Succession::Combined => earlier.is_empty(),
        };
        let failed = if failed.len() == all.len() { Vec::new() } else { failed };
        (!is_certain).then_some(CommitChoice { all, failed })
    }

    /// Whether a `commit` was in another release that has failed a step, or repeats all of one.
    fn has_failed_earlier(&self, commit: &CommitSha, history: &PathHistory) -> bool {
        let has_failed = |release: &&Release| {
            Some(&release.digest) != self.record.digest()
                && self.state.rejection(&release.digest).is_some_and(|rejected| rejected.failed_step.is_some())
        };
        self.state.releases.iter().filter(has_failed).any(|failed| {
            let repeats_all = failed.commits.iter().all(|earlier| history.repeats(commit, earlier));
            failed.commits.contains(commit) || !failed.commits.is_empty() && repeats_all
        })
    }
}

/// The commits among which a person chooses.
pub(crate) struct CommitChoice {
    all: Vec<CommitSha>,
    /// Those that have failed without the others.
    pub(crate) failed: Vec<CommitSha>,
}

impl CommitChoice {
    /// The doubt about a revert of all commits.
    pub(crate) fn about_all(&self) -> String {
        let commits = names(&self.all);
        if self.failed.is_empty() {
            return format!("any of the commits {commits} may be the cause, so choose which of them to revert");
        }
        let failed = names(&self.failed);
        format!("the release of {failed} has already failed by itself, so you may not need to revert all of {commits}")
    }

    /// The doubt about a revert of only the `failed` ones.
    pub(crate) fn about_failed(&self) -> String {
        let others = names(self.all.iter().filter(|commit| !self.failed.contains(commit)));
        format!("the release of {} has already failed by itself, so the revert keeps {others}", names(&self.failed))
    }
}

fn names<'a>(commits: impl IntoIterator<Item = &'a CommitSha>) -> String {
    some_of(commits.into_iter().map(CommitSha::short))
}
