//! The test of the running app after a release. `rules/running` decides each field.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::check::CheckRecord;
use super::delivery::ChangeState;
use super::recorded::RolloutState;
use serin_api::Version;
use serin_api::analysis::responses::RememberedResponses;
use serin_api::workload::RolloutMode;
use serin_base::defaults::is_default;
use serin_base::ids::CommitSha;
use serin_base::object::Object;

/// `status.pods.releaseCheck` of an AgentRollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseCheck {
    /// When a part of the release has last changed.
    pub since: Timestamp,
    /// Its `version` is the deployed one, which can be on trial.
    pub test: CheckRecord,
    /// The attempts with edited tests, until one of them has a result.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) edited_tests: Option<CheckRecord>,
    #[serde(flatten)]
    pub(crate) release: ObservedRelease,
    #[serde(flatten)]
    pub evidence: CheckEvidence,
    /// It is only shown, and no decision reads it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ready_pods: ReadyPods,
}

/// The ready pods of a workload in place, while its version is on trial or rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadyPods {
    /// Those that run the deployed version.
    pub updated: u32,
    pub outdated: u32,
}

/// The parts of a release besides its version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ObservedRelease {
    /// The last deployed commit that has made no version.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) commit: Option<CommitSha>,
    /// In place, a digest of the restart markers.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) restart: Option<String>,
    /// In place, the ConfigMaps of the version by name.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) config_maps: BTreeMap<String, ObservedConfigMap>,
    /// By `KIND/NAME`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) siblings: BTreeMap<String, ObservedSibling>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObservedConfigMap {
    pub(crate) digest: String,
    /// The last write that its managed fields show, which may have changed only a label.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) written_at: Option<Timestamp>,
    /// `None`: Serin has seen no other content.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) changed_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObservedSibling {
    pub(crate) template: String,
    /// A digest of its images.
    pub(crate) images: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_down: bool,
    /// `None`: it has not changed since the last pass of the tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) change: Option<SiblingChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SiblingChange {
    pub(crate) has_new_image: bool,
    /// Whether it was down before, so that its failure says nothing about this change.
    pub(crate) was_down: bool,
}

/// What earlier tests have shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CheckEvidence {
    /// The IDs of the cases that the last good release has failed. `None`: there is no such result.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) known_failures: Option<BTreeSet<String>>,
    /// The same for the rollout in progress.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rollout_failures: BTreeSet<String>,
    /// With `compareResponses`, what the last good release has responded.
    #[serde(skip_serializing_if = "is_default")]
    pub responses: RememberedResponses,
    /// The same for the rollout in progress.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rollout_responses: RememberedResponses,
    /// Whether the release has changed after that rollout began its tests.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_rollout_outdated: bool,
    /// Whether a version was taken back since the last pass.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) follows_rollback: bool,
    /// The number of the last release that has returned to an earlier version, and was checked.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) checked_return: Option<u64>,
    /// Whether the last check with a result has failed.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_failed: bool,
    /// The last commit to `revertPaths` at the last pass.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) good_commit: Option<CommitSha>,
    /// The commits of the last release that has failed its check, newest first.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) suspects: Vec<CommitSha>,
}

impl ObservedRelease {
    /// The digest of each sibling's pod template.
    pub(crate) fn templates(&self) -> BTreeMap<String, String> {
        self.siblings.iter().map(|(name, sibling)| (name.clone(), sibling.template.clone())).collect()
    }
}

impl ReleaseCheck {
    /// When a ConfigMap of the workload has last changed.
    pub(crate) fn last_config_change(&self) -> Option<Timestamp> {
        self.release.config_maps.values().filter_map(|config_map| config_map.changed_at).max()
    }

    pub fn changed_siblings(&self) -> Vec<&str> {
        let changed = self.release.siblings.iter().filter(|(_, sibling)| sibling.change.is_some());
        changed.map(|(name, _)| name.as_str()).collect()
    }

    pub(crate) fn has_new_sibling_image(&self) -> bool {
        self.release.siblings.values().filter_map(|sibling| sibling.change).any(|change| change.has_new_image)
    }
}

impl RolloutState {
    pub fn release_check(&self) -> Option<&ReleaseCheck> {
        self.pods.running.release_check.as_deref()
    }

    /// Whether the `deployed` version or a sibling has an image that the `good` release lacks.
    pub fn has_new_image(&self, good: &Version, deployed: &Version) -> bool {
        !deployed.images_not_in(good).is_empty()
            || self.release_check().is_some_and(ReleaseCheck::has_new_sibling_image)
    }

    /// `None`: the agent does not run in place.
    pub fn ready_pods_in_place(&self) -> Option<ReadyPods> {
        match self.mode() {
            RolloutMode::Canary => None,
            RolloutMode::InPlace => Some(self.release_check().map(|check| check.ready_pods).unwrap_or_default()),
        }
    }

    /// The mode in which this state was recorded.
    pub fn mode(&self) -> RolloutMode {
        self.followed.as_ref().map(|record| record.mode).unwrap_or_default()
    }

    pub(crate) fn mark_in_place(&mut self) {
        self.followed.get_or_insert_default().mode = RolloutMode::InPlace;
    }

    /// The newest deployed commit, unless it came with the deployed version.
    pub(crate) fn commit_without_version(&self, namespace: &str) -> Option<CommitSha> {
        let record = self.followed.as_ref()?;
        let commit = record.change_log().into_iter().find(|change| change.state == ChangeState::Deployed)?.commit;
        // Until the commit of a stable version is known, any later release can become its revision.
        let is_revision_final = record.commit().is_some() || !self.is_stable_deployed(namespace);
        let came_with_version = record.is_made_by(&commit) || is_revision_final && record.revision() == Some(&commit);
        (!came_with_version).then_some(commit)
    }

    /// The last commit that the tool reports, or else the last one in git.
    pub(crate) fn presumed_commit(&self) -> Option<&CommitSha> {
        let changes = &self.followed.as_ref()?.changes;
        changes.applied.as_ref().or(changes.pushed.as_ref())
    }

    /// The commits that were deployed since the last pass of a `check`, newest first.
    pub(crate) fn commits_since_pass(&self, check: &ReleaseCheck) -> Vec<CommitSha> {
        let Some((record, good)) = self.followed.as_ref().zip(check.evidence.good_commit.as_ref()) else {
            return Vec::new();
        };
        // Plain Helm reports no commit, so only a changed sibling shows that it has deployed one.
        let may_be_deployed = record.changes.applied.is_none() && !check.changed_siblings().is_empty();
        let newer = record.change_log().into_iter().take_while(|change| change.commit != *good);
        let deployed = newer.filter(|change| may_be_deployed || change.state == ChangeState::Deployed);
        deployed.map(|change| change.commit).collect()
    }

    /// An `agent` that switches to canaries joins with its live version. Serin must not start an
    /// earlier one, because a release may have migrated its data.
    pub fn leave_in_place_with(&mut self, agent: &Object) {
        if !self.mode().runs_pods() && RolloutMode::of(agent).runs_pods() {
            let Self { started_rollouts, releases, rejected, untold, .. } = std::mem::take(self);
            *self = Self { started_rollouts, releases, rejected, untold, ..Self::default() };
        }
    }
}
