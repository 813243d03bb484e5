//! Reads the sync operation, the conditions and the sources of an Application.

use serde_json::Value;

use super::activity::message_of;
use super::{
    ErrorScope, MissingPart, ProblemState, ToolActivity, ToolError, ToolPhase, ToolRevision, ToolStatus, VersionParts,
};
use serin_base::object::ObjectKey;

const OPERATION: &str = "/status/operationState";
pub(super) const RESULTS: &str = "/status/operationState/syncResult/resources";

/// A value in an Application that replaces the one in git, as Image Updater writes it.
pub struct ParameterOverride {
    pub name: String,
    pub value: String,
}

pub(super) fn activity(application: ToolStatus<'_>, parts: &VersionParts) -> ToolActivity {
    let sync = SyncOperation { application, state: application.0.at(OPERATION).unwrap_or(&Value::Null) };
    let missing = sync.missing(parts);
    let phase = match missing {
        _ if !sync.is_running() => ToolPhase::Idle,
        Some(_) => ToolPhase::Applying,
        None => ToolPhase::Checking,
    };
    let is_outdated = parts.config_maps.iter().chain([&parts.deployment]).any(|key| application.is_out_of_sync(key));
    ToolActivity {
        phase,
        missing,
        has_newer_release: is_outdated && application.is_automated() && !sync.is_of_compared_state(),
        error: of_conditions(application).or_else(|| sync.error()).or_else(|| sync.why_not_started()),
    }
}

/// The errors that keep Argo CD from comparing git with the cluster. It compares again at each
/// refresh, so it never gives up on them.
fn of_conditions(ToolStatus(application): ToolStatus<'_>) -> Option<ToolError> {
    if application.annotation("argocd.argoproj.io/skip-reconcile") == Some("true") {
        return Some(ToolError::paused("SkipReconcile"));
    }
    ["InvalidSpecError", "ComparisonError", "UnknownError", "DeletionError"].into_iter().find_map(|kind| {
        let condition = application.condition(kind)?;
        // A failed health script has this condition too, and stops no sync.
        if kind == "ComparisonError" && application.text("/status/sync/status") != Some("Unknown") {
            return None;
        }
        Some(ToolError::new(kind, ProblemState::Retrying, ErrorScope::latest(condition)))
    })
}

/// The current or the last sync of an Application.
struct SyncOperation<'a> {
    application: ToolStatus<'a>,
    state: &'a Value,
}

impl SyncOperation<'_> {
    fn is_running(&self) -> bool {
        // Argo CD clears the state when it requests a sync.
        let is_requested = self.state.is_null() && self.application.0.at("/operation").is_some();
        is_requested || self.state["phase"] == "Running" || self.state["phase"] == "Terminating"
    }

    fn results(&self) -> &[Value] {
        if self.application.has_earlier_result() { &[] } else { self.application.list(RESULTS) }
    }

    fn has_failed(&self) -> bool {
        self.state["phase"] == "Failed" || self.state["phase"] == "Error"
    }

    fn has_applied_all(&self) -> bool {
        // Argo CD also lists a hook that it has refused before it began the sync.
        self.results().iter().any(|result| result["syncPhase"] == "PostSync" && result["status"] != "SyncFailed")
    }

    fn missing(&self, parts: &VersionParts) -> Option<MissingPart> {
        let request = &self.state["operation"]["sync"];
        if !self.is_running() && !self.has_failed() || self.has_applied_all() || request["dryRun"] == true {
            return None;
        }
        let application = self.application;
        let selected = request["resources"].as_array().filter(|selected| !selected.is_empty());
        let is_open = |key: &ObjectKey| {
            selected.is_none_or(|selected| selected.iter().any(|entry| names(entry, key)))
                && !self.results().iter().any(|result| names(result, key) && result["status"] != "SyncFailed")
        };
        let mut options = request["syncOptions"].as_array().into_iter().flatten();
        let applies_unchanged = self.is_running() && !options.any(|option| option == "ApplyOutOfSyncOnly=true");
        let is_unchanged = application.resource(&parts.deployment).is_some_and(|entry| entry["status"] == "Synced");
        if is_open(&parts.deployment) && (applies_unchanged || !is_unchanged) {
            return Some(MissingPart::Deployment);
        }
        let lacks_config_map = parts.config_maps.iter().any(|key| is_open(key) && application.is_out_of_sync(key));
        lacks_config_map.then_some(MissingPart::ConfigMap)
    }

    /// Argo CD keeps comparing new commits while a sync runs.
    fn is_of_compared_state(&self) -> bool {
        let result = &self.state["syncResult"];
        let Some(compared) = self.application.0.at("/status/sync") else { return true };
        let (revision, source) =
            if result["revisions"].is_array() { ("revisions", "sources") } else { ("revision", "source") };
        result.is_null() || result[revision] == compared[revision] && result[source] == compared["comparedTo"][source]
    }

    fn error(&self) -> Option<ToolError> {
        let scope = if self.has_applied_all() { ErrorScope::Check } else { ErrorScope::Attempt };
        let message = message_of(self.state).to_lowercase();
        if self.has_failed() {
            Some(ToolError::new("SyncFailed", ProblemState::Failed, scope))
        } else if !self.is_running() {
            None
        } else if self.state["finishedAt"].is_string() {
            // A sync stays `Running` until its next retry.
            Some(ToolError::new("SyncFailed", ProblemState::Retrying, scope))
        } else if message.contains("blocked by sync window") {
            Some(ToolError::paused("SyncWindow"))
        } else {
            message.contains("pruning confirmation").then(|| ToolError::paused("PruneConfirmation"))
        }
    }

    fn why_not_started(&self) -> Option<ToolError> {
        if self.is_running() {
            return None;
        }
        if let Some(condition) = self.application.0.condition("SyncError") {
            return Some(ToolError::new("SyncError", ProblemState::Failed, ErrorScope::latest(condition)));
        }
        if self.application.0.text("/status/sync/status") != Some("OutOfSync") {
            return None;
        }
        // A closed sync window leaves no other trace.
        let reason = if self.application.is_automated() { "OutOfSync" } else { "ManualSync" };
        (self.state.is_null() || !self.is_of_compared_state()).then(|| ToolError::paused(reason))
    }
}

/// Self-healing selects resources without their namespace.
fn names(entry: &Value, key: &ObjectKey) -> bool {
    entry["kind"] == *key.kind.kind
        && entry["name"] == key.name
        && entry["namespace"].as_str().is_none_or(|namespace| namespace == key.namespace)
}

impl ToolStatus<'_> {
    /// Whether it is an Application that has this object.
    pub fn manages(self, key: &ObjectKey) -> bool {
        self.resource(key).is_some()
    }

    /// Whether it may deploy each commit of a `branch` by itself.
    pub fn may_follow(self, branch: &str) -> bool {
        if self.sources().next().is_none() {
            // Flux names its branch or tag only in a revision, and not in that of a chart.
            let reference = self.0.text("/status/lastAttemptedRevision").and_then(|text| text.split_once("sha1:"));
            return reference.is_none_or(|(name, _)| name.trim_start_matches("refs/heads/") == format!("{branch}@"));
        }
        let mut targets = self
            .sources()
            .filter(|source| source["chart"].is_null())
            .map(|source| source["targetRevision"].as_str().unwrap_or_default().trim_start_matches("refs/heads/"));
        self.is_automated() && targets.any(|target| ["", "HEAD", branch].contains(&target))
    }

    pub fn overrides(self) -> Vec<ParameterOverride> {
        let mut overrides = Vec::new();
        for source in self.sources() {
            for parameter in source["helm"]["parameters"].as_array().into_iter().flatten() {
                if let Some((name, value)) = parameter["name"].as_str().zip(parameter["value"].as_str()) {
                    overrides.push(ParameterOverride { name: name.to_owned(), value: value.to_owned() });
                }
            }
            for image in source["kustomize"]["images"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                let value = image.split_once('=').map_or(image, |(_, new)| new).to_owned();
                overrides.push(ParameterOverride { name: "kustomize.images".to_owned(), value });
            }
        }
        overrides
    }

    /// Whether `syncResult` is left from the attempt before the running one. Argo CD writes its
    /// status with merge patches, which remove no field.
    pub(super) fn has_earlier_result(self) -> bool {
        let Some(state) = self.0.at(OPERATION) else { return false };
        let requested = &state["operation"]["sync"]["revision"];
        let is_commit = requested.as_str().is_some_and(|text| ToolRevision::new(text).commit().is_some());
        let is_other_sync = is_commit && state["retryCount"].is_null() && state["syncResult"]["revision"] != *requested;
        state["phase"] == "Running" && (is_other_sync || message_of(state).starts_with("Retrying operation"))
    }

    /// Whether a retry has taken the newest revision. The operation still names the first one.
    pub(super) fn is_refreshed(self) -> bool {
        let Some(state) = self.0.at(OPERATION) else { return false };
        state["retryCount"].is_number() && state["operation"]["retry"]["refresh"] == true
    }

    /// Whether it is out of sync only because it does not prune. Argo CD then starts no sync.
    pub(super) fn only_needs_pruning(self) -> bool {
        let mut differing =
            self.list("/status/resources").iter().filter(|entry| entry["status"] == "OutOfSync").peekable();
        self.0.text("/status/sync/status") == Some("OutOfSync")
            && differing.peek().is_some()
            && differing.all(|entry| entry["requiresPruning"] == true)
    }

    pub(super) fn is_automated(self) -> bool {
        let automated = &self.0.spec()["syncPolicy"]["automated"];
        automated.is_object() && automated["enabled"] != false
    }

    fn sources(&self) -> impl Iterator<Item = &Value> {
        self.list("/spec/sources").iter().chain(self.0.at("/spec/source"))
    }

    fn resource(&self, key: &ObjectKey) -> Option<&Value> {
        self.list("/status/resources").iter().find(|entry| names(entry, key))
    }

    fn is_out_of_sync(self, key: &ObjectKey) -> bool {
        self.resource(key).is_some_and(|entry| entry["status"] == "OutOfSync" && entry["requiresPruning"] != true)
    }
}
