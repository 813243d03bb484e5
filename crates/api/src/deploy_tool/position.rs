//! How far Flux or Argo CD has come in the repository, whatever the commits change.

use super::{ErrorScope, ToolError, ToolPhase, ToolRevision, ToolStatus, VersionParts};

pub struct ToolPosition {
    /// The revisions that it has begun to apply.
    pub revisions: Vec<ToolRevision>,
    /// Whether the cluster has all of them.
    pub is_complete: bool,
    /// What keeps it from applying them, or a later revision.
    pub error: Option<ToolError>,
}

impl ToolStatus<'_> {
    pub fn position(self, parts: &VersionParts) -> ToolPosition {
        let activity = self.activity(parts);
        let is_applying = activity.phase == ToolPhase::Applying;
        // Argo CD keeps a failed sync in its status if a later commit needs no sync.
        if self.is_in_sync() || self.only_needs_pruning() {
            return ToolPosition { revisions: self.compared(), is_complete: !is_applying, error: None };
        }
        // Serin has its own verdict on a version that is applied.
        let error = activity.error.filter(|error| error.scope != ErrorScope::Check);
        let has_failed = error.as_ref().is_some_and(|error| error.scope == ErrorScope::Attempt);
        let is_complete = !is_applying && !has_failed && activity.missing.is_none();
        ToolPosition { revisions: self.attempted(), is_complete, error }
    }

    /// Whether it applies a new revision without a request.
    pub fn syncs_itself(self) -> bool {
        if self.0.is_of(&super::application_kind()) { self.is_automated() } else { !self.is_suspended() }
    }

    /// Whether each commit reaches it. An artifact has only those that a pipeline publishes.
    pub fn reads_git(self) -> bool {
        if self.is_helm_release() {
            self.0.text("/spec/chart/spec/sourceRef/kind") == Some("GitRepository")
        } else {
            self.0.text("/spec/sourceRef/kind").is_none_or(|kind| kind == "GitRepository")
        }
    }

    /// Whether a commit can change its objects only through its own spec.
    pub fn reads_only_spec(self) -> bool {
        let has_chart_in_git = self.is_helm_release() && self.reads_git();
        self.deploys_only_charts() && !has_chart_in_git && self.values_sources().is_empty()
    }
}
