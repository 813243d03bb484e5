//! What Serin knows about the versions of an agent. No other file changes that part of the state.
//!
//! | A version is | from | until | so that |
//! |---|---|---|---|
//! | proven | stable ran it with all pods, or it passed a rollout | its release leaves the list in `releases` | an edit to it needs no rollout |
//! | rejected | it failed, or its promotion was reverted | a person adds it again (`rejection`) | it does not start again |
//! | promoted | its promotion | the spec has the version from before again | a revert of the promotion rejects it |
//! | settled | it was the candidate and equaled the spec | the manifest has another candidate, or none (`settled`) | it does not start when the spec changes |
//! | used | the manifest of an agent with a trigger had its pack | twenty newer ones are used | the trigger does not set it |

use std::mem;

use serde::{Deserialize, Serialize};

use crate::state::candidates::{CandidateVersion, Promotion, RejectedCandidate, ReleaseCommit};
use crate::state::recorded::RolloutState;
use crate::state::releases::Release;
use crate::state::stages::{PastRelease, ReleaseRun};
use serin_api::names::SOURCE_LABEL;
use serin_api::prompt_pack::canonical_version;
use serin_api::version::content::VersionContent;
use serin_api::version::{Version, has_steps};
use serin_api::workload::RolloutMode;
use serin_base::ids::{CommitSha, Digest, RolloutId};
use serin_base::object::Object;

/// The versions whose values and copies are kept: that of stable, and the one to which `kubectl
/// rollout undo` returns.
const MAX_KEPT: usize = 2;

/// The maximum number of rejected candidates, of promotions, and of used versions. Each has a list
/// of its own, so that rejections push no other entry out.
const MAX_REMEMBERED: usize = 20;

/// Each past release adds about 100 bytes to each write of the status.
const MAX_PAST_RELEASES: usize = 100;

/// A version that stable has proven.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProvenVersion {
    #[serde(flatten)]
    version: Version,
    /// The pod fields of an agent that applies their edits at once, so that `version` lacks them.
    #[serde(skip_serializing_if = "Option::is_none")]
    applied: Option<Version>,
    /// The pod fields from before the current candidate.
    #[serde(skip_serializing_if = "Option::is_none")]
    before_candidate: Option<Version>,
    /// Its release, and since when stable runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<ReleaseRun>,
    /// The releases before it. Only the last proven version has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    past_releases: Option<Vec<PastRelease>>,
}

impl ProvenVersion {
    fn with_applied_pods(&self) -> Version {
        self.applied.iter().fold(self.version.clone(), Version::with_pods_of)
    }

    /// Another version with the same releases.
    fn replaced_by(&self, version: Version) -> Self {
        Self { version, release: self.release.clone(), past_releases: self.past_releases.clone(), ..Self::default() }
    }
}

/// What a commit means for a rejection.
pub(crate) enum RejectionUpdate {
    /// The version may start again.
    Ends,
    /// See the fields of [`RejectedCandidate`].
    Stays { commit: Option<CommitSha>, removed_by: Option<CommitSha> },
}

/// Proven versions.
impl RolloutState {
    /// The proven versions, oldest first. An older version without recorded pods gets the pods of
    /// the last version. Otherwise it would let any change of the pods skip the steps. For the same
    /// reason, it does not stand for any content.
    pub fn proven_versions(&self) -> Vec<Version> {
        let last = self.last_proven().unwrap_or_default();
        let versions = self.proven.iter().map(ProvenVersion::with_applied_pods);
        let versions = versions.map(|version| if version.has_pods() { version } else { version.with_pods_of(&last) });
        let lacks_content = |version: &Version| version.content().is_none() && last.content().is_some();
        versions
            .map(|it| if lacks_content(&it) { it.with_content(Some(VersionContent::default())) } else { it })
            .collect()
    }

    /// The version that stable keeps during the rollout of an edit.
    pub fn last_proven(&self) -> Option<Version> {
        self.proven.last().map(ProvenVersion::with_applied_pods)
    }

    /// Whether stable has run this version, or is about to, so that it needs no rollout.
    pub fn is_proven(&self, version: &Version, namespace: &str) -> bool {
        // An earlier Serin may have started or rejected it, and an upgrade must change no pod.
        let is_return = |run: &Release| {
            let digest = version.digest(namespace);
            let is_on_trial = self.active.as_ref().is_some_and(|rollout| rollout.candidate.digest == digest);
            !is_on_trial && self.rejection(&digest).or(self.rejection(&run.digest)).is_none()
        };
        self.proven_versions().iter().any(|proven| proven.is_same(version, namespace))
            || self.earlier_run_of(version, namespace).is_some_and(is_return)
    }

    /// Records that stable runs this version, or is about to. If stable returns to the previous
    /// version, the values of the newer one are dropped.
    pub fn prove(&mut self, version: &Version, namespace: &str) {
        let version = version.clone().with_used_content(namespace);
        let past_releases = self.proven.last_mut().and_then(|last| last.past_releases.take());
        let known = self.proven_versions().iter().position(|proven| proven.is_same(&version, namespace));
        // After a return to the previous version, the run of its release starts anew.
        let current = self.proven.last().filter(|_| known == self.proven.len().checked_sub(1));
        let release = current.and_then(|current| current.release.clone());
        let known = known.and_then(|at| self.proven.drain(at..).next());
        self.proven.push(match known.filter(|_| !version.has_pod_fields()) {
            Some(known) => {
                ProvenVersion { version: version.with_pods_of(&known.version), release, past_releases, ..known }
            }
            None => ProvenVersion { version, release, past_releases, ..ProvenVersion::default() },
        });
        drop_oldest(&mut self.proven, MAX_KEPT);
    }

    /// Records the pods of the last proven version, for an agent whose pods get each edit at once.
    /// So the commit that adds `rollout-all` can already change an image. With a `candidate` or a
    /// rollout, the pods from before it stay known.
    pub(crate) fn note_pods(&mut self, pods: &Version, candidate: Option<&Digest>) {
        let before = self.pods_before_candidate().filter(|_| candidate.is_some() || self.active.is_some());
        let Some(last) = self.proven.last_mut() else { return };
        let only_pods = |of: &Version| of.has_pods().then(|| Version::default().with_pods_of(of));
        last.version = mem::take(&mut last.version).without_pods();
        last.applied = only_pods(pods);
        last.before_candidate = before.as_ref().filter(|before| !before.has_pods_of(pods)).and_then(only_pods);
    }

    /// The release of each proven version and the start of its run, oldest first.
    pub(crate) fn release_runs(&self) -> Vec<Option<ReleaseRun>> {
        self.proven.iter().map(|entry| entry.release.clone()).collect()
    }

    /// Records the release of the last proven version, and the start of its run.
    pub(crate) fn note_release(&mut self, run: &ReleaseRun) {
        self.proven.last_mut().into_iter().for_each(|last| last.release = Some(run.clone()));
    }

    /// The releases that stable no longer runs, and those that have failed, oldest first.
    pub(crate) fn past_releases(&self) -> Vec<PastRelease> {
        self.proven.last().and_then(|last| last.past_releases.clone()).unwrap_or_default()
    }

    pub(crate) fn set_past_releases(&mut self, mut past: Vec<PastRelease>) {
        drop_oldest(&mut past, MAX_PAST_RELEASES);
        if let Some(last) = self.proven.last_mut() {
            last.past_releases = Some(past);
        }
    }

    /// If the last proven version has no pod fields, takes them from the `live` agent. An agent
    /// gets its steps, or comes into git, after that version was proven.
    pub(crate) fn assume_pods_of(&mut self, live: &Object) {
        if self.last_proven().is_some_and(|last| !last.has_pods())
            && has_steps(live)
            && live.label(SOURCE_LABEL).is_some()
        {
            self.note_pods(&Version::whole_of(live.spec()), None);
        }
    }

    /// Sets the content of the last proven version.
    pub fn set_proven_content(&mut self, content: VersionContent) {
        if let Some(last) = self.proven.last_mut() {
            last.version = mem::take(&mut last.version).with_content(Some(content));
        }
    }

    /// The last proven version with the pods from before the current candidate.
    pub(crate) fn pods_before_candidate(&self) -> Option<Version> {
        let last = self.proven.last()?;
        Some(last.before_candidate.iter().fold(last.with_applied_pods(), Version::with_pods_of))
    }

    /// Whether the pods of the last proven version are known only by their digest.
    pub fn lacks_proven_pods(&self) -> bool {
        self.last_proven().is_some_and(|version| version.has_pods() && !version.has_pod_fields())
    }

    /// Takes the pods that are known only by their digest from an earlier manifest that has them.
    pub fn restore_proven_pods(&mut self, manifest: &Object) {
        let earlier = Version::whole_of(manifest.spec());
        self.change_proven(|version| {
            let is_found = version.has_pods() && version.has_pods_of(&earlier);
            Some(if is_found { version.with_pods_of(&earlier) } else { version })
        });
    }

    /// Replaces or forgets each proven version.
    pub fn change_proven(&mut self, mut change: impl FnMut(Version) -> Option<Version>) {
        let changed = |entry: &ProvenVersion| Some(entry.replaced_by(change(entry.version.clone())?));
        self.proven = self.proven.iter().filter_map(changed).collect();
    }
}

/// Rejected versions.
impl RolloutState {
    /// The rejection of a candidate with this digest.
    pub fn rejection(&self, candidate: &Digest) -> Option<&RejectedCandidate> {
        self.rejected.iter().find(|rejected| rejected.candidate.digest == *candidate)
    }

    /// The rejection that a rollout has ended with.
    pub fn rejection_by(&self, rollout: &RolloutId) -> Option<&RejectedCandidate> {
        self.rejected.iter().find(|rejected| rejected.rollout == *rollout)
    }

    /// The mode in which a `rollout` has failed.
    pub fn mode_of_rejection(&self, rollout: &RolloutId) -> RolloutMode {
        self.rejection_by(rollout).map(RejectedCandidate::mode).unwrap_or_default()
    }

    /// See [`RejectedCandidate::verb`].
    pub fn rollback_verb(&self, rollout: &RolloutId) -> &'static str {
        self.mode_of_rejection(rollout).words().rejected
    }

    pub(crate) fn forget_rejection(&mut self, version: &Digest) {
        self.rejected.retain(|rejected| rejected.candidate.digest != *version);
    }

    /// Adds a rejected candidate. Replaces an earlier rejection of the same version.
    pub(crate) fn reject(&mut self, candidate: RejectedCandidate) {
        self.forget_rejection(&candidate.candidate.digest);
        // Only the commit of the newest rejection can still be due, so the others need no metrics.
        self.rejected.iter_mut().for_each(|other| other.metrics.clear());
        self.rejected.push(candidate);
        drop_oldest(&mut self.rejected, MAX_REMEMBERED);
    }

    pub(crate) fn update_rejections(&mut self, update: impl Fn(&RejectedCandidate) -> RejectionUpdate) {
        self.rejected.retain_mut(|rejected| match update(rejected) {
            RejectionUpdate::Ends => false,
            RejectionUpdate::Stays { commit, removed_by } => {
                (rejected.commit, rejected.removed_by) = (commit, removed_by);
                true
            }
        });
    }

    /// Ends the rejections of versions that git no longer had, as if a person added them again.
    pub fn forget_removed_rejections(&mut self) {
        self.rejected.retain(|rejected| rejected.removed_by.is_none());
    }
}

/// Promoted, settled and used versions.
impl RolloutState {
    /// Adds a promotion. Forgets earlier promotions that started from the promoted version, so that
    /// the return to this version does not count as their revert.
    pub(crate) fn add_promotion(&mut self, promotion: Promotion) {
        self.promotions.retain(|earlier| earlier.from != promotion.candidate.digest);
        self.promotions.push(promotion);
        drop_oldest(&mut self.promotions, MAX_REMEMBERED);
    }

    /// Removes and returns the promotions that are undone if the spec has the version `stable`.
    pub(crate) fn undo_promotions_from(&mut self, stable: &Digest) -> Vec<Promotion> {
        let (undone, others) = mem::take(&mut self.promotions).into_iter().partition(|it| it.from == *stable);
        self.promotions = others;
        undone
    }

    /// The candidate of a rollout, if the state still has it.
    pub fn candidate_of(&self, rollout: &RolloutId) -> Option<&CandidateVersion> {
        self.candidates().find(|(id, _)| *id == rollout).map(|(_, candidate)| candidate)
    }

    /// The candidate in progress, the rejected ones, and the promoted ones.
    pub fn candidates(&self) -> impl Iterator<Item = (&RolloutId, &CandidateVersion)> {
        let active = self.active.iter().map(|active| (&active.id, &active.candidate));
        let rejected = self.rejected.iter().map(|rejected| (&rejected.rollout, &rejected.candidate));
        let promoted = self.promotions.iter().map(|promotion| (&promotion.rollout, &promotion.candidate));
        active.chain(rejected).chain(promoted)
    }

    /// Whether a version is in progress or rejected, and its commit is not known.
    pub fn lacks_commit_of(&self, version: &Digest) -> bool {
        let active = self.active.iter().map(|active| &active.candidate);
        let mut all = active.chain(self.rejected.iter().map(|rejected| &rejected.candidate));
        all.any(|candidate| candidate.digest == *version && candidate.commit.is_none())
    }

    pub(crate) fn add_commit_of(&mut self, version: &Digest, commit: &ReleaseCommit) {
        let active = self.active.iter_mut().map(|active| &mut active.candidate);
        let all = active.chain(self.rejected.iter_mut().map(|rejected| &mut rejected.candidate));
        for candidate in all.filter(|candidate| candidate.digest == *version) {
            candidate.commit.get_or_insert_with(|| commit.clone());
        }
    }

    /// Whether the candidate with this digest, as written, is settled.
    pub(crate) fn is_settled(&self, candidate: Option<&Digest>) -> bool {
        candidate.is_some() && self.settled.as_ref() == candidate
    }

    pub(crate) fn set_settled(&mut self, candidate: Option<Digest>) {
        self.settled = candidate;
    }

    /// Whether the manifest has had this version of a PromptPack.
    pub(crate) fn is_used(&self, pack: &str, version: &str) -> bool {
        self.used_versions.contains(&used_version(pack, version))
    }

    pub(crate) fn note_used(&mut self, pack: &str, version: &str) {
        if !self.is_used(pack, version) {
            self.used_versions.push(used_version(pack, version));
            drop_oldest(&mut self.used_versions, MAX_REMEMBERED);
        }
    }

    /// The part of the state that is also true in a new cluster. `None`: there is nothing. It never
    /// moves a rollout forward, because people who can push to the status branch can forge it. Of
    /// the pods of a version it has only a digest, because variables can be secret.
    pub fn without_cluster(&self) -> Option<Self> {
        let proven = self.proven.iter().map(|it| it.replaced_by(it.version.clone().without_values())).collect();
        let Self { started_rollouts, releases, rejected, promotions, settled, used_versions, followed, .. } =
            self.clone();
        let state = Self {
            started_rollouts,
            proven,
            releases,
            rejected,
            promotions,
            settled,
            used_versions,
            followed,
            ..Self::default()
        };
        (state != Self::default()).then_some(state)
    }
}

fn used_version(pack: &str, version: &str) -> String {
    format!("{pack} {}", canonical_version(version))
}

fn drop_oldest<T>(entries: &mut Vec<T>, max: usize) {
    entries.drain(..entries.len().saturating_sub(max));
}
