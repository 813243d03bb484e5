//! Decides what the live version of a followed Deployment means, and what to record. Pure.
//!
//! Reading the tool's objects and the history costs requests. So a [`Sighting`] also says which of
//! them [`assess`] needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use crate::api::conditions::{ConditionType, Reason};
use crate::api::version::{Version, maintains_stable};
use crate::api::workload::{pod_source, revert_paths};
use crate::ids::{CommitSha, Digest};
use crate::manifest::workload::followed::rejoin;
use crate::object::Object;
use crate::rollout::state::RejectedCandidate;
use crate::rollout::state::followed::{DeployRecord, DeployedVersion, LastChanges, RevertProgress};
use crate::rollout::state::recorded::RolloutState;

/// What one pass has read.
pub(super) struct Sighting<'a> {
    /// The agent in git, which has no template.
    pub(super) manifest: &'a Arc<Object>,
    /// The agent in the cluster.
    pub(super) live: Option<&'a Object>,
    pub(super) state: &'a RolloutState,
    /// The record in that state.
    pub(super) before: DeployRecord,
    /// The live version, or why it cannot be followed.
    pub(super) joined: Result<JoinedAgent, String>,
    /// The tip of the branch.
    pub(super) tip: &'a CommitSha,
    /// The last commit on the branch that changes `revertPaths`.
    pub(super) pushed: Option<CommitSha>,
    /// Empty unless [`Self::needs_tool_report`].
    pub(super) tool: ToolReport,
    /// Those of [`Self::doubted_commits`] that the branch lacks.
    pub(super) off_branch: Vec<CommitSha>,
    /// When [`Self::unrecorded_change`] has lasted long enough. `None`: it has, or there is none.
    pub(super) settles_at: Option<Timestamp>,
    /// Whether a person has reverted the rollback of [`Self::rejection`].
    pub(super) is_retried: bool,
}

/// The manifest of an agent with the live template, and the digests of the live ConfigMaps.
pub(super) struct JoinedAgent {
    manifest: Arc<Object>,
    version: Version,
    digest: Digest,
}

impl JoinedAgent {
    pub(super) fn new(manifest: Object) -> Self {
        let version = Version::of(&manifest);
        let digest = version.digest(manifest.namespace());
        Self { manifest: Arc::new(manifest), version, digest }
    }
}

/// What the tool that applies the Deployment reports.
#[derive(Default)]
pub(super) struct ToolReport {
    /// The commit that it has begun to apply.
    pub(super) attempted: Option<CommitSha>,
    /// The last commit to `revertPaths` that it has completely applied.
    pub(super) applied: Option<CommitSha>,
    /// All revisions that Flux or Argo CD has begun to apply.
    pub(super) revisions: BTreeSet<String>,
    /// The attempted revisions that are no commits of the branch.
    pub(super) foreign: BTreeSet<String>,
    /// The applied ones.
    pub(super) foreign_applied: BTreeSet<String>,
    /// See [`LastChanges::unconfirmed`].
    pub(super) unconfirmed: Option<String>,
    /// See [`LastChanges::overtaken`]. `None`: the recorded ones stay.
    pub(super) overtaken: Option<Vec<CommitSha>>,
    /// Whether this is from an annotation on the Deployment, and not from Flux or Argo CD.
    pub(super) is_annotation: bool,
}

/// What has to stay the same for a moment before it is recorded.
#[derive(PartialEq, Eq)]
pub(super) struct UnrecordedChange {
    digest: Option<Digest>,
    applied: Option<CommitSha>,
}

/// What to look for in the commits to `revertPaths`.
pub(super) enum HistorySearch<'a> {
    Nothing,
    /// The commit that has undone the version of [`Sighting::before`].
    Revert,
    /// The commit that has changed `stable` to `live`, within the commits of `record`.
    Cause {
        stable: Version,
        live: &'a Version,
        record: Box<DeployRecord>,
    },
}

/// The result of a [`HistorySearch`].
pub(super) enum HistoryFinding {
    NotSearched,
    NotFound,
    Revert(CommitSha),
    /// The branch still has the edits of this commit.
    Cause(CommitSha),
    /// A later commit has undone the edits of this one.
    UndoneCause(CommitSha),
}

/// Where a followed Deployment stands. Each `manifest` is the agent with the version to go on with.
pub(super) enum DeployState {
    /// The tool may still be applying a release, so the recorded version stays. Ends at `until`.
    Settling { manifest: Arc<Object>, until: Timestamp },
    /// Serin cannot follow it, so the agent stays as it is. Ends when a person removes the cause.
    Refused { why: String, record: DeployRecord },
    /// It has the last proven version, or the first one. Ends when the tool applies another.
    Stable { manifest: Arc<Object>, record: DeployRecord },
    /// It has another version, which may have been rejected. Ends with a promotion, with a revert
    /// in git, or when the tool applies another version.
    OnTrial { manifest: Arc<Object>, record: DeployRecord, is_retried: bool },
    /// It has another version, which git has undone. Ends when the tool applies that revert.
    Reverted { manifest: Arc<Object>, record: DeployRecord },
}

/// Decides where the Deployment stands. `finding` answers [`Sighting::history_search`].
pub(super) fn assess(seen: &Sighting<'_>, finding: HistoryFinding) -> DeployState {
    if let Some(settling) = seen.settling() {
        return settling;
    }
    let joined = match &seen.joined {
        Ok(joined) => joined,
        Err(why) => {
            let mut record = seen.before.clone();
            record.changes.applied = seen.applied();
            return DeployState::Refused { why: why.clone(), record };
        }
    };
    let manifest = Arc::clone(&joined.manifest);
    let version = with_finding(seen.version(joined), finding);
    if seen.other_stable_version(joined).is_none() {
        return DeployState::Stable { manifest, record: seen.record_as_stable(version) };
    }
    let record = seen.record(version);
    if record.is_reverted() {
        DeployState::Reverted { manifest, record }
    } else {
        DeployState::OnTrial { manifest, record, is_retried: seen.is_retried }
    }
}

fn with_finding(version: DeployedVersion, finding: HistoryFinding) -> DeployedVersion {
    match finding {
        HistoryFinding::NotSearched => version,
        HistoryFinding::NotFound => DeployedVersion { revert: RevertProgress::None, ..version },
        HistoryFinding::Revert(commit) => DeployedVersion { revert: RevertProgress::Deployed(commit), ..version },
        HistoryFinding::Cause(commit) => {
            DeployedVersion { commit: Some(commit), revert: RevertProgress::None, ..version }
        }
        HistoryFinding::UndoneCause(commit) => {
            DeployedVersion { commit: Some(commit), revert: RevertProgress::Committed, ..version }
        }
    }
}

fn is_refused(live: &Object) -> bool {
    let synced = live.condition(&ConditionType::Synced.to_string());
    synced.is_some_and(|condition| condition["reason"] == *Reason::ManifestRefused.to_string())
}

impl Sighting<'_> {
    /// Whether the live version is not the recorded one.
    pub(super) fn is_new(&self) -> bool {
        self.digest() != self.before.digest()
    }

    pub(super) fn needs_tool_report(&self) -> bool {
        self.is_new() || self.before.changes.applied != self.pushed
    }

    /// The commits that may be of another repository, or lost in a force push. Stable must not get
    /// one of them as its origin.
    pub(super) fn doubted_commits(&self) -> BTreeSet<CommitSha> {
        let has_moved = self.pushed.is_some() && self.pushed != self.before.changes.pushed;
        let has_foreign = !self.tool.foreign.is_empty() || self.before.new_foreign_revisions().next().is_some();
        if !self.has_paths() || !has_moved && !has_foreign {
            return BTreeSet::new();
        }
        let of_version =
            self.before.version.iter().flat_map(|known| [&known.commit, &known.revision, &known.appeared_at]);
        of_version.chain([&self.before.stable.origin, &self.tool.attempted]).flatten().cloned().collect()
    }

    fn has_paths(&self) -> bool {
        !revert_paths(self.manifest).is_empty()
    }

    pub(super) fn unrecorded_change(&self) -> Option<UnrecordedChange> {
        let applied = self.applied();
        if !self.is_new() && applied == self.before.changes.applied {
            return None;
        }
        Some(UnrecordedChange { digest: self.digest().cloned(), applied })
    }

    /// Whether a new template probably ends an outage: it returns to the previous version, or the
    /// Service cuts off one of Serin's `running` Deployments. Tools apply ConfigMaps before it.
    pub(super) fn is_urgent(&self, running: &[Arc<Object>]) -> bool {
        let (Ok(joined), Some(live)) = (&self.joined, self.live) else { return false };
        let Some(workload) = pod_source(&joined.manifest).template() else { return false };
        let has_new_template = !joined.version.has_pods_of(&Version::of(&rejoin(self.manifest, live)));
        let is_cut_off = running.iter().any(|deployment| workload.cuts_off(&deployment.spec()["template"]).is_some());
        let is_return = self.other_stable_version(joined).is_some()
            && self.state.is_proven(&joined.version, self.manifest.namespace());
        maintains_stable(self.manifest) && has_new_template && (is_cut_off || is_return)
    }

    /// The rejection of the live version.
    pub(super) fn rejection(&self) -> Option<&RejectedCandidate> {
        self.state.rejection(self.digest()?)
    }

    /// The history is searched only while the version, the branch or the tool's report differs from
    /// the record.
    pub(super) fn history_search(&self) -> HistorySearch<'_> {
        let Ok(joined) = &self.joined else { return HistorySearch::Nothing };
        if self.settling().is_some() {
            return HistorySearch::Nothing;
        }
        let Some(stable) = self.other_stable_version(joined) else {
            let may_be_revert = self.is_new() && self.before.commit().is_some();
            return if may_be_revert { HistorySearch::Revert } else { HistorySearch::Nothing };
        };
        let mut version = self.version(joined);
        if self.record(version.clone()) == self.before {
            return HistorySearch::Nothing;
        }
        // A rejection is about the commit that was tested, even if a later one repeats it.
        let stays_rejected = self.rejection().is_some() && !self.is_retried;
        if !stays_rejected {
            version.commit = None;
        }
        HistorySearch::Cause { stable, live: &joined.version, record: Box::new(self.record(version)) }
    }

    fn digest(&self) -> Option<&Digest> {
        self.joined.as_ref().ok().map(|joined| &joined.digest)
    }

    fn applied(&self) -> Option<CommitSha> {
        self.tool.applied.clone().or_else(|| self.before.changes.applied.clone())
    }

    /// Serin can wait only if the live agent still has the recorded version to go on with.
    fn settling(&self) -> Option<DeployState> {
        let until = self.settles_at?;
        let live = self.live?;
        // A refused version is never recorded, so it looks new after a restart. Waiting for it to
        // settle would remove the refusal from the status.
        if self.joined.is_err() && is_refused(live) {
            return None;
        }
        let last = JoinedAgent::new(rejoin(self.manifest, live));
        let is_recorded = self.before.digest() == Some(&last.digest);
        is_recorded.then_some(DeployState::Settling { manifest: last.manifest, until })
    }

    /// The last proven version, if the Deployment has another one.
    fn other_stable_version(&self, joined: &JoinedAgent) -> Option<Version> {
        self.state.last_proven().filter(|stable| !stable.is_same(&joined.version, self.manifest.namespace()))
    }

    /// What is known about the live version without a search.
    fn version(&self, joined: &JoinedAgent) -> DeployedVersion {
        let revision = self.tool.attempted.clone();
        let foreign = self.tool.foreign.clone();
        match self.before.version.clone() {
            Some(known) if known.digest == joined.digest => {
                // A pipeline can annotate the Deployment after it has changed the template.
                let is_unexplained =
                    known.commit.is_none() && (known.revision.is_none() || !self.has_unproven_change());
                let is_new_annotation = self.tool.is_annotation && self.tool.applied != self.before.changes.applied;
                // Flux names the commit of an artifact only after its health checks.
                let is_resolved = foreign.len() < known.foreign.len() && known.foreign.is_subset(&self.tool.revisions);
                if is_new_annotation && is_unexplained || is_resolved {
                    DeployedVersion { revision, foreign, ..known }
                } else {
                    known
                }
            }
            Some(_) | None => {
                let revision = revision.filter(|_| !self.has_annotation_of_previous_version());
                let commit = if self.has_paths() { None } else { revision.clone() };
                let appeared_at = self.other_stable_version(joined).and(self.pushed.clone());
                DeployedVersion {
                    digest: joined.digest.clone(),
                    revision,
                    commit,
                    revert: RevertProgress::None,
                    appeared_at,
                    foreign,
                }
            }
        }
    }

    /// Whether the tool has reported a change that stable lacks.
    fn has_unproven_change(&self) -> bool {
        self.before.changes.applied != self.before.stable.applied
    }

    /// Whether the annotation still names the commit of the previous version, which was not
    /// promoted. That commit must not be recorded as the revision of the new version.
    fn has_annotation_of_previous_version(&self) -> bool {
        let is_unchanged = self.tool.applied == self.before.changes.applied
            && self.before.revision().is_none_or(|revision| self.tool.attempted.as_ref() == Some(revision));
        self.tool.is_annotation && is_unchanged && self.has_unproven_change()
    }

    fn record(&self, version: DeployedVersion) -> DeployRecord {
        let applied = self.applied();
        let unconfirmed = if applied == self.pushed { None } else { self.tool.unconfirmed.clone() };
        let overtaken = self.tool.overtaken.as_ref().unwrap_or(&self.before.changes.overtaken).clone();
        DeployRecord {
            version: Some(version),
            changes: LastChanges { pushed: self.pushed.clone(), applied, unconfirmed, overtaken },
            stable: self.before.stable.clone(),
        }
    }

    /// The record for a `version` that stable has, so that earlier commits are not blamed.
    fn record_as_stable(&self, mut version: DeployedVersion) -> DeployRecord {
        // After a promotion by a person, a revert in git is a new version.
        if version.revert == RevertProgress::Committed {
            version.revert = RevertProgress::None;
        }
        // `helm rollback` keeps the annotation, so the tool still names the version that it undid.
        if self.is_new() && version.revision.as_ref() == self.before.revision() {
            version.revision = None;
        }
        let mut stable = self.before.stable.clone();
        for commit in [&mut version.commit, &mut version.revision, &mut version.appeared_at, &mut stable.origin] {
            commit.take_if(|commit| self.off_branch.contains(commit));
        }
        // A shallow mirror may lack the last change.
        let tip = self.has_paths().then(|| self.tip.clone());
        let best_first = [&version.commit, &version.revision, &version.appeared_at, &stable.origin, &self.pushed, &tip];
        stable.origin = best_first.iter().copied().find_map(Clone::clone);
        stable.applied = self.applied();
        if !self.tool.foreign_applied.is_empty() {
            stable.foreign.clone_from(&self.tool.foreign_applied);
        }
        DeployRecord { stable, ..self.record(version) }
    }
}
