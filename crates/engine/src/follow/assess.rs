//! Decides what the live version of a followed Deployment means, and what to record. Pure.
//!
//! Reading the tool's objects and the history costs requests. So a [`FollowInput`] also says which
//! of them [`assess`] needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use super::delivery::{self, DeliveryInput};
use super::replaced;
use super::tool_report::{DeployChange, ResolvedRevision, ToolReport};
use crate::state::candidates::RejectedCandidate;
use crate::state::followed::{DeployRecord, DeployedVersion, LastChanges, RevertProgress, StableCommits};
use crate::state::recorded::RolloutState;
use crate::state::replaced::{ChangedTests, ReplacedRelease};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::version::{Version, maintains_stable};
use serin_api::workload::{ReleaseStamp, pod_source, revert_paths};
use serin_base::ids::{CommitSha, Digest};
use serin_base::object::Object;
use serin_manifest::workload::followed::rejoin;

/// What one pass has read.
pub struct FollowInput<'a> {
    /// The agent in git, which has no template.
    pub manifest: &'a Arc<Object>,
    /// The agent in the cluster.
    pub live: Option<&'a Object>,
    pub state: &'a RolloutState,
    /// The record in that state.
    pub before: DeployRecord,
    /// The live version, or why it cannot be followed. During a partial release, the recorded one.
    pub joined: Result<JoinedAgent, String>,
    /// The tip of the branch.
    pub tip: &'a CommitSha,
    /// The last commit on the branch that changes `revertPaths`.
    pub pushed: Option<CommitSha>,
    /// Empty unless [`Self::needs_tool_report`].
    pub tool: ToolReport,
    /// Those of [`Self::doubted_commits`] that the branch lacks.
    pub off_branch: Vec<CommitSha>,
    /// When [`Self::unrecorded_change`] has lasted long enough. `None`: it has, or there is none.
    pub settles_at: Option<Timestamp>,
    /// Whether a person has reverted the rollback of [`Self::rejection`].
    pub is_retried: bool,
    /// The recorded change of the tests, or one by the cause of the version, while git has it.
    pub tests: Option<ChangedTests>,
    pub delivery: DeliveryInput,
    pub now: Timestamp,
}

/// The manifest of an agent with the live template, and the digests of the live ConfigMaps.
pub struct JoinedAgent {
    pub(super) manifest: Arc<Object>,
    pub(super) version: Version,
    pub(super) digest: Digest,
}

impl JoinedAgent {
    pub fn new(manifest: Object) -> Self {
        let version = Version::of(&manifest);
        let digest = version.digest(manifest.namespace());
        Self { manifest: Arc::new(manifest), version, digest }
    }
}

/// What has to stay the same for a moment before it is recorded.
#[derive(PartialEq, Eq)]
pub struct UnrecordedChange {
    digest: Option<Digest>,
    applied: Option<CommitSha>,
}

/// What to look for in the commits to `revertPaths`.
pub enum HistorySearch<'a> {
    Nothing,
    /// The commit that has undone the version of [`FollowInput::before`].
    Revert,
    /// The commits that have led to `live` from the first of the `bases` that explains it.
    Cause {
        bases: Vec<SearchBase>,
        live: &'a Version,
    },
}

/// An earlier version, and the record for a search that ends there.
pub struct SearchBase {
    pub version: Version,
    pub record: DeployRecord,
}

/// The result of a [`HistorySearch`].
pub enum HistoryFinding {
    NotSearched,
    NotFound,
    /// One or more of these commits may be the cause.
    Uncertain(Vec<CommitSha>),
    Revert(CommitSha),
    /// The branch still has the edits of these commits, which come newest first.
    Cause {
        commits: Vec<CommitSha>,
        /// A commit of stable that they undo.
        undoes: Option<CommitSha>,
    },
    /// A later commit has undone the edits of some commits behind the version.
    UndoneCause {
        commits: Vec<CommitSha>,
        undone: Vec<CommitSha>,
    },
}

/// Where a followed Deployment stands. Each `manifest` is the agent with the version to go on with.
pub enum DeployState {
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

/// Decides where the Deployment stands. `finding` answers [`FollowInput::history_search`].
pub fn assess(seen: &FollowInput<'_>, finding: HistoryFinding) -> DeployState {
    if let Some(settling) = seen.settling() {
        return settling;
    }
    let joined = match &seen.joined {
        Ok(joined) => joined,
        Err(why) => {
            let mut record = seen.before.clone();
            record.changes.applied = seen.changes().applied;
            return DeployState::Refused { why: why.clone(), record: delivery::complete(seen, record) };
        }
    };
    let manifest = Arc::clone(&joined.manifest);
    let is_stable = seen.other_stable_version(joined).is_none();
    let mut record = seen.record(seen.version(joined));
    replaced::note_revert(&mut record, &seen.before, &finding);
    let version = match finding {
        // The revert has brought a replaced release back, so `serin wait` looks for its rollout.
        HistoryFinding::Revert(commit) if !is_stable => {
            DeployedVersion { commit: Some(commit), ..seen.version(joined) }
        }
        finding => with_finding(seen.version(joined), finding),
    };
    if is_stable {
        let is_promoted = version.commit.is_some() && !seen.before.unpromoted_commits().is_empty();
        let tests = record.tests.filter(|tests| tests.is_reverted && !is_promoted);
        let record = DeployRecord { tests, ..seen.record_as_stable(version) };
        return DeployState::Stable { manifest, record: delivery::complete(seen, record) };
    }
    record.version = Some(version);
    let record = delivery::complete(seen, record);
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
        HistoryFinding::Uncertain(commits) => {
            // An undone commit looks like the cause until Serin has fetched the real ones.
            let commit = if version.revert == RevertProgress::Committed { None } else { version.commit };
            DeployedVersion { commit, commits, revert: RevertProgress::None, ..version }
        }
        HistoryFinding::Revert(commit) => DeployedVersion { revert: RevertProgress::Deployed(commit), ..version },
        HistoryFinding::Cause { commits, undoes } => {
            DeployedVersion { undoes, ..with_cause(version, commits, RevertProgress::None) }
        }
        HistoryFinding::UndoneCause { commits, .. } => with_cause(version, commits, RevertProgress::Committed),
    }
}

fn with_cause(version: DeployedVersion, commits: Vec<CommitSha>, revert: RevertProgress) -> DeployedVersion {
    let is_known = commits.first() == version.commits.first() && version.commit.is_some();
    let commit = if is_known { version.commit } else { commits.first().cloned() };
    DeployedVersion { commit, commits, revert, ..version }
}

fn is_refused(live: &Object) -> bool {
    let synced = live.condition(&ConditionType::Synced.to_string());
    synced.is_some_and(|condition| condition["reason"] == *Reason::ManifestRefused.to_string())
}

impl FollowInput<'_> {
    /// Whether the live version is not the recorded one.
    pub fn is_new(&self) -> bool {
        self.digest() != self.before.digest()
    }

    /// Whether Serin can follow the live version, and that version needs a rollout.
    pub fn is_unproven(&self) -> bool {
        self.joined.as_ref().is_ok_and(|joined| !self.state.is_proven(&joined.version, self.manifest.namespace()))
    }

    /// The pod label `helm.sh/chart`. `None` also if the tool reports commits, which are better
    /// evidence.
    pub fn chart_label(&self) -> Option<&str> {
        Some(self.delivery.stamp.chart.as_str()).filter(|label| !label.is_empty() && self.before.revision().is_none())
    }

    /// Whether the chart label differs from the recorded one while the version is unchanged.
    pub fn has_new_chart_label(&self) -> bool {
        let (Ok(joined), Some(label)) = (&self.joined, self.chart_label()) else { return false };
        let own = ReleaseStamp::of(&joined.version.pod_template());
        !self.is_new() && self.before.delivery.stamps.get(&joined.digest).unwrap_or(&own).chart != label
    }

    pub fn needs_tool_report(&self) -> bool {
        self.is_new() || self.before.changes.applied != self.pushed
    }

    /// The commits that may be of another repository, or lost in a force push. Stable must not get
    /// one of them as its origin.
    pub fn doubted_commits(&self) -> BTreeSet<CommitSha> {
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

    pub fn unrecorded_change(&self) -> Option<UnrecordedChange> {
        let applied = self.changes().applied;
        if !self.is_new() && !self.has_new_chart_label() && applied == self.before.changes.applied {
            return None;
        }
        Some(UnrecordedChange { digest: self.digest().cloned(), applied })
    }

    /// Whether a new template probably ends an outage: it returns to the previous version, or the
    /// Service cuts off one of Serin's `running` Deployments. Tools apply ConfigMaps before it.
    pub fn is_urgent(&self, running: &[Arc<Object>]) -> bool {
        let (Ok(joined), Some(live)) = (&self.joined, self.live) else { return false };
        let Some(workload) = pod_source(&joined.manifest).template() else { return false };
        let has_new_template = !joined.version.has_pods_of(&Version::of(&rejoin(self.manifest, live)));
        let is_cut_off = running.iter().any(|deployment| workload.cuts_off(&deployment.spec()["template"]).is_some());
        let is_return = self.other_stable_version(joined).is_some()
            && self.state.is_proven(&joined.version, self.manifest.namespace());
        maintains_stable(self.manifest) && self.before.mode.runs_pods() && has_new_template && (is_cut_off || is_return)
    }

    /// The rejection of the live version.
    pub fn rejection(&self) -> Option<&RejectedCandidate> {
        self.state.rejection(self.digest()?)
    }

    /// The history is searched only while the version, the branch or the tool's report differs from
    /// the record.
    pub fn history_search(&self) -> HistorySearch<'_> {
        let Ok(joined) = &self.joined else { return HistorySearch::Nothing };
        if self.settling().is_some() {
            return HistorySearch::Nothing;
        }
        let Some(stable) = self.other_stable_version(joined) else {
            let may_be_revert = self.is_new() && self.before.commit().is_some();
            return if may_be_revert { HistorySearch::Revert } else { HistorySearch::Nothing };
        };
        if self.returned_release(joined).is_some() {
            return HistorySearch::Revert;
        }
        let mut version = self.version(joined);
        if self.record(version.clone()) == self.before {
            return HistorySearch::Nothing;
        }
        // A rejection is about the commit that was tested, even if a later one repeats it.
        let stays_rejected = self.rejection().is_some() && !self.is_retried;
        if !stays_rejected {
            version.commit = None;
        }
        let record = self.record(version);
        let mut bases = Vec::new();
        for release in record.replaced.iter().rev() {
            let version = self.state.version_of(release).cloned();
            bases.extend(version.map(|version| SearchBase { version, record: record.since(release) }));
        }
        bases.push(SearchBase { version: record.with_last_stamp(&stable, self.manifest.namespace()), record });
        HistorySearch::Cause { bases, live: &joined.version }
    }

    /// The replaced release that the Deployment has just returned to.
    fn returned_release(&self, joined: &JoinedAgent) -> Option<&ReplacedRelease> {
        self.before.replaced.iter().find(|release| release.digest == joined.digest)
    }

    fn digest(&self) -> Option<&Digest> {
        self.joined.as_ref().ok().map(|joined| &joined.digest)
    }

    fn changes(&self) -> LastChanges {
        self.tool.changes(&self.before.changes, self.pushed.clone())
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
        Some(DeployState::Settling { manifest: self.recorded_agent()?.manifest, until })
    }

    /// The manifest with the recorded version, if the live agent still has that.
    pub fn recorded_agent(&self) -> Option<JoinedAgent> {
        let last = JoinedAgent::new(rejoin(self.manifest, self.live?));
        (self.before.digest() == Some(&last.digest)).then_some(last)
    }

    /// Whether the version of a `record` is the last proven one, or the first one.
    pub(super) fn is_stable(&self, record: &DeployRecord) -> bool {
        let stable = self.state.last_proven();
        stable.is_none_or(|stable| record.digest() == Some(&stable.digest(self.manifest.namespace())))
    }

    /// The last proven version, if the Deployment has another one.
    fn other_stable_version(&self, joined: &JoinedAgent) -> Option<Version> {
        self.state.last_proven().filter(|stable| !stable.is_same(&joined.version, self.manifest.namespace()))
    }

    /// What is known about the live version without a search.
    fn version(&self, joined: &JoinedAgent) -> DeployedVersion {
        let change = match &self.before.version {
            Some(known) if known.digest == joined.digest => DeployChange::Unchanged(known),
            _ if self.other_stable_version(joined).is_none() => DeployChange::ToStable,
            _ => DeployChange::ToCandidate,
        };
        let (revision, foreign) = match self.tool.resolve(change, &self.before) {
            ResolvedRevision::Known { commit, foreign } => (Some(commit), foreign),
            ResolvedRevision::Pending { foreign } | ResolvedRevision::Foreign(foreign) => (None, foreign),
            ResolvedRevision::Unknown => (None, BTreeSet::new()),
        };
        let appeared_at = match change {
            DeployChange::Unchanged(known) => return DeployedVersion { revision, foreign, ..known.clone() },
            DeployChange::ToStable => None,
            DeployChange::ToCandidate => self.pushed.clone(),
        };
        let returned = self.returned_release(joined);
        let commits = returned.map(|release| release.commits.clone()).unwrap_or_default();
        let commit = if self.has_paths() { commits.first().cloned() } else { revision.clone() };
        DeployedVersion {
            digest: joined.digest.clone(),
            revision,
            commit,
            commits,
            undoes: None,
            passed_steps: returned.map_or(0, |release| release.passed_steps),
            revert: RevertProgress::None,
            appeared_at,
            foreign,
        }
    }

    fn record(&self, version: DeployedVersion) -> DeployRecord {
        let replaced = if maintains_stable(self.manifest) {
            replaced::releases_before(&version.digest, self.state, self.manifest.namespace())
        } else {
            Vec::new()
        };
        DeployRecord {
            replaced,
            tests: self.tests.clone(),
            delivery: self.before.delivery.clone(),
            mode: self.before.mode,
            version: Some(version),
            changes: self.changes(),
            stable: self.stable_commits(),
        }
    }

    /// After a rollback outside git, the tool still names the commit that it has taken back. In
    /// place, that commit needs a revert if it is deployed again, so it must not count as good.
    fn stable_commits(&self) -> StableCommits {
        let mut stable = self.before.stable.clone();
        if !self.before.mode.runs_pods() {
            stable.applied.take_if(|commit| self.state.rolled_back_version(commit).is_some());
        }
        stable
    }

    /// The record for a `version` that stable has, so that earlier commits are not blamed.
    fn record_as_stable(&self, mut version: DeployedVersion) -> DeployRecord {
        // After a promotion by a person, a revert in git is a new version.
        if version.revert == RevertProgress::Committed {
            version.revert = RevertProgress::None;
        }
        let mut stable = self.before.stable.clone();
        for commit in [&mut version.commit, &mut version.revision, &mut version.appeared_at, &mut stable.origin] {
            commit.take_if(|commit| self.off_branch.contains(commit));
        }
        stable.spec = self.tool.applied_spec.clone().or(stable.spec);
        let mut record = DeployRecord { stable, ..self.record(version) };
        record.mark_stable(self.tool.foreign_applied.clone());
        // A shallow mirror may lack the last change.
        let tip = self.has_paths().then(|| self.tip.clone());
        record.stable.origin = record.stable.origin.or_else(|| self.pushed.clone()).or(tip);
        record
    }
}
