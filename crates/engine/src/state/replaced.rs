//! The releases of a followed Deployment that came after stable, and that newer ones have replaced.

use serde::{Deserialize, Serialize};

use super::followed::{DeployRecord, StableCommits};
use super::format::with_sorted_keys;
use super::recorded::RolloutState;
use serin_api::Version;
use serin_base::ids::{CommitSha, Digest};

/// Each adds about 150 bytes to each write of the status.
pub(crate) const MAX_REPLACED: usize = 50;

/// Each adds a pod template to the status, and keeps the copies of its ConfigMaps.
const MAX_KEPT_VERSIONS: usize = 5;

/// A release that git still builds on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplacedRelease {
    pub digest: Digest,
    /// It is from this commit or an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<CommitSha>,
    /// The commits that it has added, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commits: Vec<CommitSha>,
    /// 0 if its pods were failing when it was replaced.
    pub passed_steps: usize,
}

/// The values of a release that has passed a step. They can be secret, so git does not get them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptVersion {
    pub(crate) digest: Digest,
    #[serde(serialize_with = "with_sorted_keys")]
    pub(crate) version: Version,
}

/// A commit that has changed both the app and its tests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangedTests {
    pub commit: CommitSha,
    /// A hash of the tests. The record ends with another one, or when the commit is promoted.
    pub digest: String,
    /// Whether git has undone its change of the app.
    pub is_reverted: bool,
}

impl DeployRecord {
    /// This record for a search that ends at the `base` instead of stable.
    pub fn since(&self, base: &ReplacedRelease) -> Self {
        let origin = base.origin.clone().or_else(|| self.stable.origin.clone());
        Self { stable: StableCommits { origin, ..self.stable.clone() }, ..self.clone() }
    }

    /// The known commits that stable lacks, newest first.
    pub fn unpromoted_commits(&self) -> Vec<&CommitSha> {
        let own = self.version.iter().flat_map(|version| &version.commits);
        let mut commits = Vec::new();
        for commit in own.chain(self.replaced.iter().rev().flat_map(|release| &release.commits)) {
            if !commits.contains(&commit) {
                commits.push(commit);
            }
        }
        commits
    }
}

impl RolloutState {
    /// Notes how far the rollout of the live `candidate` has come.
    pub(crate) fn note_passed_steps(&mut self, candidate: Option<KeptVersion>) {
        let Some(record) = &mut self.followed else { return };
        let kept = &mut self.pods.running.versions;
        let is_live = |digest: &Digest| candidate.as_ref().is_some_and(|candidate| candidate.digest == *digest);
        kept.retain(|kept| {
            is_live(&kept.digest) || record.replaced.iter().any(|release| release.digest == kept.digest)
        });
        let Some((candidate, rollout)) = candidate.zip(self.active.as_ref()) else { return };
        let Some(deployed) = &mut record.version else { return };
        if deployed.digest != candidate.digest || rollout.candidate.digest != candidate.digest {
            return;
        }
        deployed.passed_steps = deployed.passed_steps.max(rollout.steps_done().unwrap_or(0));
        if deployed.passed_steps.max(rollout.passed_steps()) > 0
            && kept.iter().all(|kept| kept.digest != candidate.digest)
        {
            kept.push(candidate);
            kept.drain(..kept.len().saturating_sub(MAX_KEPT_VERSIONS));
        }
    }

    pub fn version_of(&self, release: &ReplacedRelease) -> Option<&Version> {
        self.pods.running.versions.iter().find(|kept| kept.digest == release.digest).map(|kept| &kept.version)
    }

    /// The versions that a rollback can return to.
    pub fn earlier_versions(&self) -> Vec<Version> {
        let mut versions = self.proven_versions();
        versions.extend(self.pods.running.versions.iter().map(|kept| kept.version.clone()));
        versions
    }
}
