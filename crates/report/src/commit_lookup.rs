//! Looks a commit up in the releases that the status of a followed agent lists. Both forms of
//! `serin wait` use it.
//!
//! A commit belongs to the first release whose revision contains it. If the commit may have been
//! deployed before that release, it shares only a success, and is unknown otherwise.

use std::collections::HashMap;

use serin_base::ids::CommitSha;
use serin_engine::status::details::{CommitDetails, CommitProgress, ReleaseDetails};
use serin_engine::status::verdict::{ReleaseVerdict, VerdictCause, VerdictState};

/// A commit, and the later ones that contain it.
#[derive(Clone, Debug, Default)]
pub struct Descendants(HashMap<CommitSha, usize>);

impl Descendants {
    /// Each of the `later` commits comes before its parents, as in `git rev-list --topo-order`.
    pub fn new(commit: &CommitSha, later: Vec<CommitSha>) -> Self {
        let oldest_first = [commit.clone()].into_iter().chain(later.into_iter().rev());
        Self(oldest_first.zip(0..).collect())
    }

    pub fn has(&self, commit: Option<&CommitSha>) -> bool {
        commit.is_some_and(|commit| self.0.contains_key(commit))
    }

    pub fn newest_first(&self) -> Vec<&CommitSha> {
        let mut commits = Vec::from_iter(self.0.keys());
        commits.sort_by_key(|commit| std::cmp::Reverse(self.0[*commit]));
        commits
    }

    /// The `other` commit if it is known to be the later one.
    pub fn newer_of<'a>(&self, one: &'a CommitSha, other: Option<&'a CommitSha>) -> &'a CommitSha {
        other.filter(|other| self.0.get(*other) > self.0.get(one)).unwrap_or(one)
    }
}

/// What a commit changes, as far as one agent is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangedFiles {
    RevertPaths,
    /// The tool may deploy them too, such as shared values.
    Others,
    OfOtherApp,
}

/// How far the tool has come with a commit. A `release` is a [`ReleaseDetails::digest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SyncProgress {
    /// No tool says so.
    #[default]
    Unknown,
    Behind {
        message: String,
        release: Option<String>,
    },
    /// It has given up. Another attempt can end that.
    Failed(String),
    Synced {
        commit: CommitSha,
        release: Option<String>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Arrival {
    Open,
    /// The commit has come with this listed one.
    Listed(CommitSha),
    /// It has made no new version, but may have changed a sibling of the release with this digest.
    Live(String),
    Unchanged,
}

#[derive(Clone, Debug)]
pub struct CommitLookup {
    /// It can be abbreviated if no clone has it.
    pub commit: CommitSha,
    /// The commit that the user has named. It deploys the same files.
    named: CommitSha,
    pub files: ChangedFiles,
    pub later: Descendants,
    tool: SyncProgress,
    /// Whether the tool is known to lack the commit, and with which release.
    lacked_by: Option<Option<String>>,
    arrival: Arrival,
    /// Whether no earlier release can have had the commit.
    is_certain: bool,
    last: Option<ReleaseVerdict>,
}

impl CommitLookup {
    pub fn new(commit: CommitSha, named: CommitSha, files: ChangedFiles) -> Self {
        Self {
            later: Descendants::new(&commit, Vec::new()),
            commit,
            named,
            files,
            tool: SyncProgress::Unknown,
            lacked_by: None,
            arrival: Arrival::Open,
            is_certain: false,
            last: None,
        }
    }

    pub fn note_tool(&mut self, tool: SyncProgress) {
        match (&tool, &self.tool) {
            // Only a later commit may still repair it.
            (SyncProgress::Behind { .. }, SyncProgress::Failed(_)) => return,
            (SyncProgress::Behind { release, .. }, _) => self.lacked_by = Some(release.clone()),
            _ => {}
        }
        self.tool = tool;
    }

    pub fn is_synced(&self) -> bool {
        matches!(self.tool, SyncProgress::Synced { .. })
    }

    /// Whether the next status can say more than the last one that lists the commit.
    pub fn is_open(&self, release: &ReleaseDetails) -> bool {
        match &self.arrival {
            Arrival::Open => self.first_with(release).is_none(),
            Arrival::Listed(_) | Arrival::Live(_) => !self.last.as_ref().is_some_and(is_final),
            Arrival::Unchanged => false,
        }
    }

    /// Whether the tool has deployed the commit, and the agent's workloads are as before.
    pub fn is_unchanged(&self) -> bool {
        self.arrival == Arrival::Unchanged
    }

    /// The listed commit with which it was deployed.
    pub fn listed_as(&self) -> Option<&CommitSha> {
        if let Arrival::Listed(commit) = &self.arrival { Some(commit) } else { None }
    }

    /// The verdict after the next status. `None`: the commit does not change the agent.
    pub fn verdict(&mut self, release: &ReleaseDetails) -> Option<ReleaseVerdict> {
        let is_listed = release.find(self.commit.as_str()).is_some();
        if self.arrival == Arrival::Open || is_listed && matches!(self.arrival, Arrival::Live(_)) {
            self.arrival = self.find_arrival(release);
        }
        let found = match &self.arrival {
            Arrival::Open => return self.while_open(release),
            Arrival::Unchanged => return None,
            Arrival::Listed(commit) => release.find(commit.as_str()).map(|entry| release.verdict_on(entry)),
            Arrival::Live(digest) => (release.digest() == *digest).then(|| release.verdict.clone()),
        };
        let known = self.last.take().filter(is_final);
        self.last = match (found, known) {
            (Some(found), Some(known)) if found.state == VerdictState::Unknown => Some(known),
            (Some(found), _) => Some(self.if_own(found, release)),
            (None, Some(known)) if known.state == VerdictState::Live => Some(ReleaseVerdict::succeeded()),
            (None, Some(known)) => Some(known),
            (None, None) => {
                self.arrival = Arrival::Open;
                return self.verdict(release);
            }
        };
        self.last.clone()
    }

    fn find_arrival(&mut self, release: &ReleaseDetails) -> Arrival {
        let can_follow_history = release.without_revision.is_none()
            && (self.lacked_by.is_some() || release.oldest_commit().is_some_and(|it| !self.later.has(Some(it))));
        let first = self.first_with(release).filter(|_| can_follow_history);
        let (arrival, with) = match (release.find(self.commit.as_str()).or(first), &self.tool) {
            (Some(entry), _) => (Arrival::Listed(entry.commit.clone()), &entry.commit),
            (None, SyncProgress::Synced { commit, release: now }) => {
                let is_unchanged = match (self.lacked_by.as_ref().and_then(Option::as_ref), now) {
                    (Some(before), Some(now)) => before == now,
                    _ => release.verdict.cause.is_of_candidate() && release.has_deployed_commit(),
                };
                (if is_unchanged { Arrival::Unchanged } else { Arrival::Live(release.digest()) }, commit)
            }
            (None, _) => return Arrival::Open,
        };
        let is_own = with.as_str().starts_with(self.commit.as_str()) || *with == self.named;
        let has_just_arrived = self.lacked_by.take().is_some();
        self.is_certain = is_own || has_just_arrived || self.files == ChangedFiles::RevertPaths;
        if self.files == ChangedFiles::OfOtherApp && !is_own { Arrival::Unchanged } else { arrival }
    }

    /// The oldest listed commit that contains this one, and that has come to the cluster.
    fn first_with<'a>(&self, release: &'a ReleaseDetails) -> Option<&'a CommitDetails> {
        let listed = release.commits.iter().chain(&release.other_commits);
        let deployed =
            listed.filter(|it| !matches!(it.progress, CommitProgress::Pending { .. } | CommitProgress::Replaced));
        let ranked = deployed.filter_map(|entry| Some((self.later.0.get(&entry.commit)?, entry)));
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, entry)| entry)
    }

    fn if_own(&self, verdict: ReleaseVerdict, release: &ReleaseDetails) -> ReleaseVerdict {
        let is_of_release = verdict.cause.is_of_candidate() || verdict.cause > VerdictCause::Stable;
        let has_ended_badly = verdict.state.is_failure() || verdict.state == VerdictState::Replaced;
        if is_of_release && has_ended_badly && !self.is_certain {
            return release.unknown("a later commit has not gone live, and this one may have been deployed before it");
        }
        verdict
    }

    fn while_open(&self, release: &ReleaseDetails) -> Option<ReleaseVerdict> {
        let commit = &self.commit;
        Some(match (&self.tool, self.files, &release.refusal) {
            (SyncProgress::Unknown, ChangedFiles::OfOtherApp, _) => return None,
            (_, _, Some(why)) => ReleaseVerdict::new(VerdictCause::ManifestRefused, why),
            (SyncProgress::Failed(why), ..) => {
                ReleaseVerdict::new(VerdictCause::DeployFailed, format!("not applied: {why}"))
            }
            (SyncProgress::Behind { message, .. }, ..) => ReleaseVerdict::new(VerdictCause::NotDeployed, message),
            _ if self.first_with(release).is_some() && release.without_revision.is_none() => {
                release.unknown("the commit is older than the releases that Serin lists")
            }
            (_, ChangedFiles::RevertPaths, _) if self.first_with(release).is_none() => ReleaseVerdict::new(
                VerdictCause::NotObserved,
                format!("waiting for Serin to find {:.7} among the commits to `revertPaths`", commit.as_str()),
            ),
            _ if release.without_revision.is_some() => release.unknown("cannot tell whether the commit is deployed"),
            _ => release.unknown("your tool has not reported the commit as deployed"),
        })
    }
}

fn is_final(verdict: &ReleaseVerdict) -> bool {
    !matches!(verdict.state, VerdictState::Pending | VerdictState::Reverting | VerdictState::Unknown)
}
