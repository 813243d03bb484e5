//! The releases of an agent for people: their figures, and the one to go back to.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use super::status::AgentStatus;
use serin_base::ids::{CommitSha, RolloutId};
use serin_engine::state::releases::{Release, ReleaseOutcome};
use serin_engine::status::details::CommitProgress;
use serin_engine::status::verdict::VerdictCause;
use serin_measurement::profile::ProfileFigure;

/// One line of `serin history`. Scripts read it with `-o json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseView {
    pub release: u64,
    pub time: Option<Timestamp>,
    pub outcome: ReleaseOutcome,
    /// Whether stable runs it now.
    pub live: bool,
    pub change: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returns_to: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutId>,
    pub revision: Option<CommitSha>,
    /// Newest first.
    pub commits: Vec<CommitSha>,
    pub tokens: Option<f64>,
    pub latency: Option<f64>,
    pub sources: Option<f64>,
    pub tools: Option<f64>,
    pub large_changes: BTreeSet<ProfileFigure>,
}

impl ReleaseView {
    pub fn value(&self, figure: ProfileFigure) -> Option<f64> {
        match figure {
            ProfileFigure::Tokens => self.tokens,
            ProfileFigure::Latency => self.latency,
            ProfileFigure::Sources => self.sources,
            ProfileFigure::Tools => self.tools,
        }
    }

    pub fn shown(&self, figure: ProfileFigure) -> Option<String> {
        self.value(figure).map(|value| figure.show(value))
    }

    /// What it changes, in a few words.
    pub fn summary(&self) -> String {
        match (self.returns_to.filter(|_| self.outcome == ReleaseOutcome::Restored), &self.subject) {
            (Some(earlier), _) => format!("back to release {earlier}"),
            (None, Some(subject)) => subject.clone(),
            (None, None) => self.change.clone(),
        }
    }
}

impl AgentStatus {
    /// Oldest first.
    pub fn releases(&self) -> &[Release] {
        self.state.as_ref().map_or(&[], |state| &state.releases)
    }

    /// Oldest first.
    pub fn release_views(&self) -> Vec<ReleaseView> {
        let live = self.live_release().map(|release| release.number);
        let view = |release: &Release| {
            // A return has no test of its own.
            let same =
                || [release].into_iter().chain(self.releases().iter().rev().filter(|it| it.has_version_of(release)));
            let value = |figure| same().find_map(|it| it.profile.as_ref())?.value(figure);
            let title = same().map(|it| it.title.as_str()).find(|title| !title.is_empty());
            let mut commits =
                if release.commits.is_empty() { &release.other_commits } else { &release.commits }.clone();
            if commits.is_empty() {
                commits.extend(release.commit.as_ref().map(|commit| commit.hash.clone()).or(release.revision.clone()));
            }
            ReleaseView {
                release: release.number,
                time: release.at,
                outcome: release.outcome,
                live: live == Some(release.number),
                change: title.unwrap_or("an untested version").to_owned(),
                subject: release.commit.as_ref().map(|commit| commit.subject.clone()),
                cause: release.cause.clone(),
                returns_to: release.returns_to,
                rollout: release.rollout.clone(),
                revision: release.revision.clone(),
                commits,
                tokens: value(ProfileFigure::Tokens),
                latency: value(ProfileFigure::Latency),
                sources: value(ProfileFigure::Sources),
                tools: value(ProfileFigure::Tools),
                large_changes: release.large_changes.clone(),
            }
        };
        self.releases().iter().map(view).collect()
    }

    fn live_release(&self) -> Option<&Release> {
        self.state.as_ref()?.live_releases().next_back()
    }

    /// The release that `serin rollback` restores by default: the last good one before what the
    /// tool has deployed.
    pub fn previous_release(&self) -> Option<&Release> {
        let state = self.state.as_ref()?;
        let last = state.releases.last()?;
        let live = self.live_release()?;
        if last.number != live.number {
            return last.returns_to.and_then(|earlier| state.release(earlier)).or(Some(live));
        }
        let pushed = self.deploy_record().and_then(|record| state.release_of(record.changes.pushed.as_ref()?));
        // After a rollback in the tool, git still has the version that it has taken back.
        let is_only_in_cluster =
            live.commits.is_empty() && live.other_commits.is_empty() && live.outcome == ReleaseOutcome::Restored;
        if is_only_in_cluster
            && pushed.is_some_and(|pushed| {
                pushed.number > live.returns_to.unwrap_or_default() && !pushed.has_version_of(live)
            })
        {
            return Some(live);
        }
        if self.verdict().is_some_and(|verdict| verdict.cause == VerdictCause::CheckFailed) {
            // A later commit of the release can have broken only a sibling.
            let has_failed_return = live.outcome == ReleaseOutcome::Restored
                && live.commits.last().is_some_and(|commit| self.has_failed(commit));
            let has_suspect = !has_failed_return && live.commits.iter().any(|commit| self.has_failed(commit));
            let before = self.release_before(live).filter(|before| !before.has_version_of(live));
            if let Some(good) = if has_suspect { Some(live) } else { before } {
                return Some(good);
            }
        }
        // A second rollback goes further back, and not to the version that the first has left.
        let first_run_of = |release: &Release| state.live_releases().find(|run| run.has_version_of(release));
        let before = self.release_before(live)?;
        let first_run = first_run_of(live)?;
        let has_moved_forward = first_run.number > first_run_of(before)?.number;
        if has_moved_forward { Some(before) } else { self.release_before(first_run) }
    }

    /// The release that stable ran when a `release` came.
    pub fn release_before(&self, release: &Release) -> Option<&Release> {
        self.state.as_ref()?.live_releases().rfind(|earlier| earlier.number < release.number)
    }

    /// The release that a `rollout` has tested, also before a retry.
    pub fn release_tested_by(&self, rollout: &RolloutId) -> Option<&Release> {
        let is_earlier = |release: &&Release| release.at <= rollout.started_at();
        let of_version = || self.releases().iter().filter(is_earlier).rfind(|it| !rollout.is_of_other_than(&it.digest));
        self.state.as_ref()?.release_by(rollout).or_else(of_version)
    }

    /// The last commit whose `revertPaths` are those of a `release` that has gone live.
    pub fn last_commit_of<'a>(&'a self, release: &'a Release) -> Option<&'a CommitSha> {
        let state = self.state.as_ref()?;
        // Without a revision, a commit that changes no pod is listed with the next release.
        let next = state.release(release.number + 1);
        let unconfirmed =
            next.and_then(|next| next.commits.iter().rev().take_while(|it| next.unconfirmed.contains(*it)).last());
        let has_failed = |commit: &CommitSha| {
            let other = state.release_of(commit).filter(|other| !other.unconfirmed.contains(commit));
            self.has_failed(commit) || other.is_some_and(|other| !other.outcome.went_live())
        };
        let own = unconfirmed.into_iter().chain(&release.commits).chain(&release.revision).find(|it| !has_failed(it));
        let earlier = release.returns_to.filter(|earlier| *earlier < release.number);
        own.or_else(|| self.last_commit_of(state.release(earlier?)?))
    }

    fn has_failed(&self, commit: &CommitSha) -> bool {
        let listed = self.details.release.as_ref().and_then(|details| details.find(commit.as_str()));
        listed.is_some_and(|listed| matches!(listed.progress, CommitProgress::Failed { .. }))
    }

    /// Whether `serin rollback` knows which files a `release` had.
    pub fn can_restore(&self, release: &Release) -> bool {
        let has_paths = self.deploy_record().is_some_and(|record| record.changes.pushed.is_some());
        has_paths && release.outcome.went_live() && self.last_commit_of(release).is_some()
    }
}
