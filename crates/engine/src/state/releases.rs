//! The releases of an agent. Everything that people ask about the past is a look-up in this list.
//! `engine/releases.rs` keeps it up to date.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::candidates::{RejectedCandidate, ReleaseCommit};
use super::recorded::RolloutState;
use serin_api::analysis::responses::ResponsePart;
use serin_api::version::Version;
use serin_base::defaults::is_default;
use serin_base::ids::{CommitSha, Digest, RolloutId};
use serin_manifest::decision::RollbackReason;
use serin_measurement::profile::{ProfileFigure, ResponseProfile};

/// Each adds about 600 bytes to the state.
pub const MAX_RELEASES: usize = 50;

/// One version, the commits with which it came, and what became of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// Counts the agent's releases from 1.
    pub number: u64,
    /// When Serin first saw it. `None`: a version of Serin without this list has.
    #[serde(default, skip_serializing_if = "is_default")]
    pub at: Option<Timestamp>,
    pub digest: Digest,
    /// What it changes. Only for people.
    pub title: String,
    pub outcome: ReleaseOutcome,
    /// Why it was rejected, or is held.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cause: String,
    /// Its last rollout. `None`: it has had none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rollout: Option<RolloutId>,
    /// The commit at which it was deployed, or else the newest one that has made its version.
    #[serde(default, skip_serializing_if = "is_default")]
    pub revision: Option<CommitSha>,
    /// The commit that gives it its name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commit: Option<ReleaseCommit>,
    /// The commits to `revertPaths` that were deployed with it, newest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commits: Vec<CommitSha>,
    /// Those of them that may have been deployed before, because the tool reports no revision.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unconfirmed: BTreeSet<CommitSha>,
    /// The revisions that change no `revertPaths`, newest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub other_commits: Vec<CommitSha>,
    /// The number of the release to which it returns, as a whole or by a revert of a later one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub returns_to: Option<u64>,
    /// Set once stable has run it. See [`Version::fingerprint`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub fingerprint: Option<Digest>,
    /// Set with the fingerprint. See [`Version::part_digests`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) parts: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub profile: Option<ResponseProfile>,
    /// The figures that differ much from those of stable in the same test.
    #[serde(default, skip_serializing_if = "is_default")]
    pub large_changes: BTreeSet<ProfileFigure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReleaseOutcome {
    InProgress,
    /// It gets no traffic until a fault ends, or a person decides.
    Held,
    /// It has passed its rollout, or a person has promoted it.
    Promoted,
    /// It is a return to an earlier release, and has needed no rollout.
    Restored,
    /// It is the first version, or an edit that is not rolled out.
    Applied,
    /// It has failed, or a person has aborted it.
    Rejected,
    /// A revert or the tool has taken it back before its verdict.
    Withdrawn,
    /// Another release has come before its verdict.
    Replaced,
}

impl ReleaseOutcome {
    /// Whether the outcome can still change.
    pub fn is_open(self) -> bool {
        matches!(self, Self::InProgress | Self::Held)
    }

    /// Whether stable has run the release.
    pub fn went_live(self) -> bool {
        matches!(self, Self::Promoted | Self::Restored | Self::Applied)
    }

    pub fn is_rolled_back(self) -> bool {
        matches!(self, Self::Rejected | Self::Withdrawn)
    }

    pub fn word(self) -> &'static str {
        match self {
            Self::InProgress => "in progress",
            Self::Held => "held",
            Self::Promoted => "promoted",
            Self::Restored => "restored",
            Self::Applied => "applied",
            Self::Rejected => "rejected",
            Self::Withdrawn => "withdrawn",
            Self::Replaced => "replaced",
        }
    }
}

impl Release {
    pub(crate) fn new(number: u64, digest: Digest, at: Option<Timestamp>) -> Self {
        Self {
            number,
            at,
            digest,
            title: String::new(),
            outcome: ReleaseOutcome::InProgress,
            cause: String::new(),
            rollout: None,
            revision: None,
            commit: None,
            commits: Vec::new(),
            unconfirmed: BTreeSet::new(),
            other_commits: Vec::new(),
            returns_to: None,
            fingerprint: None,
            parts: BTreeMap::new(),
            profile: None,
            large_changes: BTreeSet::new(),
        }
    }

    pub fn has(&self, commit: &CommitSha) -> bool {
        self.commits.contains(commit) || self.other_commits.contains(commit)
    }

    /// Whether both have the same version.
    pub fn has_version_of(&self, other: &Self) -> bool {
        self.digest == other.digest || self.fingerprint.is_some() && self.fingerprint == other.fingerprint
    }
}

impl RolloutState {
    pub fn release(&self, number: u64) -> Option<&Release> {
        self.releases.iter().find(|release| release.number == number)
    }

    /// The release with which a `commit` was deployed.
    pub fn release_of(&self, commit: &CommitSha) -> Option<&Release> {
        self.releases.iter().find(|release| release.has(commit))
    }

    pub fn release_by(&self, rollout: &RolloutId) -> Option<&Release> {
        self.releases.iter().rfind(|release| release.rollout.as_ref() == Some(rollout))
    }

    /// The releases that stable has run, oldest first.
    pub fn live_releases(&self) -> impl DoubleEndedIterator<Item = &Release> {
        self.releases.iter().filter(|release| release.outcome.went_live())
    }

    /// The number of the live release, if it has taken stable back to another version.
    pub(crate) fn live_return(&self) -> Option<u64> {
        let mut newest_first = self.live_releases().rev();
        let live = newest_first.next()?;
        let left = newest_first.next()?;
        (live.outcome == ReleaseOutcome::Restored && !live.has_version_of(left)).then_some(live.number)
    }

    /// The last release in which stable has run this `version`.
    pub fn earlier_run_of(&self, version: &Version, namespace: &str) -> Option<&Release> {
        self.live_releases().next()?;
        let digest = version.digest(namespace);
        let fingerprint = Some(version.fingerprint(namespace));
        self.live_releases().rfind(|release| release.digest == digest || release.fingerprint == fingerprint)
    }

    /// The parts that the responses of the newest release must keep, if it takes a promoted release
    /// back. What that one had added is no loss.
    pub(crate) fn parts_before_revert(&self) -> Option<BTreeSet<ResponsePart>> {
        let earlier = self.release(self.releases.last()?.returns_to?);
        Some(earlier.and_then(|release| release.profile.clone()).unwrap_or_default().parts)
    }

    /// Why Serin must not revert a `rejected` version: that would commit a release again that a
    /// person has taken back.
    pub fn why_not_reverted(&self, rejected: &RejectedCandidate) -> Option<String> {
        let release = self.releases.iter().rfind(|release| release.digest == rejected.candidate.digest)?;
        let earlier = release.returns_to.filter(|_| rejected.reason != RollbackReason::Aborted)?;
        Some(format!(
            "this version takes back what came after release {earlier}, so Serin does not revert it; \
             push a fix, or return to a promoted release, which needs no rollout"
        ))
    }
}
