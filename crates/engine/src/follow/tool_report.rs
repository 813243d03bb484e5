//! Resolves what a deployment tool reports to the revision of the live version.
//!
//! Tools do not change their report and the Deployment at the same moment:
//!
//! * A pipeline can annotate the Deployment after it has changed the template.
//! * Flux names the commit of an artifact only after its health checks.
//! * `helm rollback` keeps the annotation of the release that it undoes.

use std::collections::BTreeSet;

use crate::state::followed::{DeployRecord, DeployedVersion, LastChanges};
use serin_api::deploy_tool::{ToolActivity, ToolError};
use serin_base::ids::CommitSha;
use serin_base::object::ObjectKey;

/// What the tool that applies the Deployment reports.
#[derive(Default)]
pub struct ToolReport {
    /// The commit that it has begun to apply.
    pub attempted: Option<CommitSha>,
    /// The last commit to `revertPaths` that it has completely applied.
    pub applied: Option<CommitSha>,
    /// All revisions that Flux or Argo CD has begun to apply.
    pub revisions: BTreeSet<String>,
    /// The attempted revisions that are no commits of the branch.
    pub foreign: BTreeSet<String>,
    /// The completely applied revisions that are no commits of the branch.
    pub foreign_applied: BTreeSet<String>,
    /// A digest of the spec of the release, if that is completely applied.
    pub applied_spec: Option<String>,
    /// See [`LastChanges::unconfirmed`].
    pub unconfirmed: Option<String>,
    /// See [`LastChanges::overtaken`]. `None`: the recorded ones stay.
    pub overtaken: Option<Vec<CommitSha>>,
    /// Whether this is from an annotation on the Deployment, and not from Flux or Argo CD.
    pub is_annotation: bool,
    /// The last commit to `revertPaths` that the release itself has begun to apply.
    pub begun: Option<CommitSha>,
    /// `None`: Serin has read no release.
    pub activity: Option<ToolActivity>,
    pub error: Option<ReportedError>,
    /// The ConfigMaps that do not wait for a failed release: another tool applies them, and no
    /// undeployed commit edits them together with the release.
    pub independent: BTreeSet<ObjectKey>,
    /// Whether the chart label is the only evidence. A later commit may be deployed too.
    pub is_chart_label: bool,
}

/// An error of the release, or of its parent.
pub struct ReportedError {
    pub reporter: String,
    pub error: ToolError,
    /// The last commit to `revertPaths` that the reporter has begun to apply.
    pub attempted: Option<CommitSha>,
}

/// How the live version relates to the recorded one.
#[derive(Clone, Copy)]
pub(super) enum DeployChange<'a> {
    Unchanged(&'a DeployedVersion),
    ToStable,
    ToCandidate,
}

/// The revision behind the live version. `foreign` has the revisions of other sources.
pub(super) enum ResolvedRevision {
    /// The tool was applying this commit.
    Known { commit: CommitSha, foreign: BTreeSet<String> },
    /// The tool still names the commit of the previous version. A later report can correct that.
    Pending { foreign: BTreeSet<String> },
    /// The tool names only revisions that are no commits, such as a chart version.
    Foreign(BTreeSet<String>),
    /// The tool names no revision.
    Unknown,
}

impl ResolvedRevision {
    fn of(commit: Option<&CommitSha>, foreign: &BTreeSet<String>) -> Self {
        match commit {
            Some(commit) => Self::Known { commit: commit.clone(), foreign: foreign.clone() },
            None if foreign.is_empty() => Self::Unknown,
            None => Self::Foreign(foreign.clone()),
        }
    }
}

impl ToolReport {
    /// The revision of the live version. `before` is the record of the last pass.
    pub(super) fn resolve(&self, change: DeployChange<'_>, before: &DeployRecord) -> ResolvedRevision {
        let is_outdated = match change {
            DeployChange::Unchanged(known) if !self.corrects(known, before) => {
                return ResolvedRevision::of(known.revision.as_ref(), &known.foreign);
            }
            DeployChange::Unchanged(_) => false,
            DeployChange::ToStable => self.attempted.as_ref() == before.revision() || self.is_annotation_late(before),
            DeployChange::ToCandidate => self.is_annotation_late(before),
        };
        match ResolvedRevision::of(self.attempted.as_ref(), &self.foreign) {
            ResolvedRevision::Known { foreign, .. } if is_outdated => ResolvedRevision::Pending { foreign },
            resolved => resolved,
        }
    }

    /// How far git and the tool have come. `pushed` is the last change on the branch.
    pub(super) fn changes(&self, before: &LastChanges, pushed: Option<CommitSha>) -> LastChanges {
        // An older commit in `applied` would mean that the tool lacks the last change.
        let earlier = if self.is_chart_label { None } else { before.applied.clone() };
        let applied = self.applied.clone().or(earlier);
        let unconfirmed = if applied == pushed { None } else { self.unconfirmed.clone() };
        let overtaken = self.overtaken.as_ref().unwrap_or(&before.overtaken).clone();
        LastChanges { pushed, applied, unconfirmed, overtaken }
    }

    /// Whether this report says more about a `known` version than the one that came with it.
    fn corrects(&self, known: &DeployedVersion, before: &DeployRecord) -> bool {
        let is_unexplained = known.commit.is_none() && (known.revision.is_none() || !has_unproven_change(before));
        let is_new_annotation = self.is_annotation && self.applied != before.changes.applied;
        let resolves_artifact = self.foreign.len() < known.foreign.len() && known.foreign.is_subset(&self.revisions);
        is_new_annotation && is_unexplained || resolves_artifact
    }

    /// Whether the annotation still names the commit of the previous, unproven version.
    fn is_annotation_late(&self, before: &DeployRecord) -> bool {
        let is_unchanged = self.applied == before.changes.applied
            && before.revision().is_none_or(|revision| self.attempted.as_ref() == Some(revision));
        self.is_annotation && is_unchanged && has_unproven_change(before)
    }
}

/// Whether the tool has reported a change that stable lacks.
fn has_unproven_change(record: &DeployRecord) -> bool {
    record.changes.applied != record.stable.applied
}
