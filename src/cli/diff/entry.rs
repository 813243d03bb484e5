//! What a sync would do with each object. Each write of the plan is tried as a dry run.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use serde::{Serialize, Serializer};

use crate::cli::diff::object_diff::ObjectDiff;
use serin_base::object::{Apply, Expect, Kind, Object, ObjectKey};
use serin_cluster::{Cluster, ClusterError};
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::reconcile::sync::apply_manifest::next_attempt;
use serin_controller::reconcile::sync::cluster_manifest;
use serin_controller::reconcile::sync::policies::PolicyReview;
use serin_manifest::Manifest;
use serin_manifest::apply::{SyncPlan, as_one_patch, has_other_config_map, remove_additions, write_of_edited_pods};

/// The number of parallel dry runs.
const PARALLEL: usize = 8;

/// How often a dry run is tried if the server is too busy.
const ATTEMPTS: usize = 4;

/// The wait between two attempts if the server sends no `Retry-After`.
const DEFAULT_WAIT: Duration = Duration::from_secs(1);

/// A person waits for the result, so a longer `Retry-After` is not obeyed.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// What a sync would do with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum SyncAction {
    Create,
    Change,
    /// Delete it, because its manifest was deleted.
    Prune,
    /// Nothing: Serin or the API server refuses the manifest.
    Refused,
    /// The dry run failed for another reason.
    Unknown,
}

impl SyncAction {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Change => "change",
            Self::Prune => "prune",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}

/// An object that a sync would change. Scripts read it with `-o json`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DiffEntry {
    pub(super) action: SyncAction,
    #[serde(serialize_with = "as_text")]
    pub(super) object: ObjectKey,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) line: Option<u32>,
    /// Why the action is `refused` or `unknown`, or what policies warn of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    /// The unified diff of its YAML.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) diff: String,
    /// What the rollout engine would do with an agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rollout: Option<String>,
    /// The object after the sync.
    #[serde(skip)]
    pub(super) after: Option<Arc<Object>>,
}

fn as_text<S: Serializer>(key: &ObjectKey, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(key)
}

impl DiffEntry {
    fn new(action: SyncAction, object: ObjectKey, located: Option<&Manifest>) -> Self {
        Self {
            action,
            object,
            file: located.map(|located| located.file.as_str().to_owned()),
            line: located.map(|located| located.line),
            reason: None,
            diff: String::new(),
            rollout: None,
            after: None,
        }
    }

    /// The file and line of the manifest.
    pub(super) fn place(&self) -> Option<String> {
        Some(format!("{}:{}", self.file.as_ref()?, self.line?))
    }
}

/// The entries in the order of a sync, and the number of unchanged objects.
pub(super) async fn entries(
    cluster: &dyn Cluster,
    loaded: &LoadedCommit,
    plan: &SyncPlan,
    live_objects: &[Arc<Object>],
) -> (Vec<DiffEntry>, usize) {
    let live: BTreeMap<ObjectKey, &Arc<Object>> = live_objects.iter().map(|object| (object.key(), object)).collect();
    let located = |key: &ObjectKey| loaded.desired.objects.get(key).map(AsRef::as_ref);
    let refused = plan.refused.iter().map(|refusal| (&refusal.key, &refusal.why));
    let refused = refused.chain(plan.pack_edits.iter().map(|edit| (&edit.key, &edit.why)));
    let mut entries: Vec<DiffEntry> = refused
        .map(|(key, why)| DiffEntry {
            reason: Some(why.clone()),
            ..DiffEntry::new(SyncAction::Refused, key.clone(), located(key))
        })
        .collect();
    let mut unchanged = plan.unchanged;
    let tries = plan.applies.iter().map(|write| {
        let before = live.get(&write.object.key()).map(|before| before.as_ref());
        async move { (write, preview_with_pods(cluster, loaded, write, before).await) }
    });
    let mut tried = stream::iter(tries).buffered(PARALLEL);
    while let Some((write, outcome)) = tried.next().await {
        let key = write.object.key();
        let located = located(&key);
        match outcome {
            Ok(after) => {
                let before = live.get(&key).map(|before| before.as_ref());
                let after = without_additions(after, located, live_objects);
                let review = PolicyReview::of(&loaded.policies, cluster, &after, before).await;
                let notes = (!review.notes.is_empty()).then(|| review.notes.join("; "));
                match entry_of_change(&key, before, after, located) {
                    _ if review.denial.is_some() => entries
                        .push(DiffEntry { reason: review.denial, ..DiffEntry::new(SyncAction::Refused, key, located) }),
                    Some(entry) => entries.push(DiffEntry { reason: notes, ..entry }),
                    // The plan has a write that would change nothing.
                    None => unchanged += 1,
                }
            }
            Err(error) => entries.push(entry_of_failure(write, &error, located)),
        }
    }
    // Agents that are not in the plan, but have fields that somebody else has added.
    let mut planned: BTreeSet<ObjectKey> = plan.applies.iter().map(|write| write.object.key()).collect();
    planned.extend(plan.terminating.iter().cloned().chain(plan.refused.iter().map(|refusal| refusal.key.clone())));
    for (key, manifest) in loaded.desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
        let Some(before) = live.get(key).filter(|_| !planned.contains(key)) else { continue };
        let after = without_additions(Arc::clone(before), Some(manifest), live_objects);
        if let Some(entry) = entry_of_change(key, Some(before), after, Some(manifest)) {
            entries.push(entry);
            unchanged = unchanged.saturating_sub(1);
        }
    }
    entries.extend(plan.releases.iter().filter_map(|release| {
        let before = live.get(&release.key)?;
        let mut after = Object::clone(before);
        after.merge(&release.patch);
        entry_of_change(&release.key, Some(before), Arc::new(after), None)
    }));
    entries.extend(plan.deletes.iter().map(|(key, _)| DiffEntry {
        diff: ObjectDiff::new(live.get(key).map(|before| before.as_ref()), None).diff(),
        ..DiffEntry::new(SyncAction::Prune, key.clone(), None)
    }));
    for entry in entries.iter_mut().filter(|entry| entry.file.is_some()) {
        (entry.file, entry.line) = loaded.place_of(&entry.object).map(|(file, line)| (file.to_string(), line)).unzip();
    }
    (entries, unchanged)
}

/// [`preview`], after the check of new pods that `serin run` makes before it rolls them out.
async fn preview_with_pods(
    cluster: &dyn Cluster,
    loaded: &LoadedCommit,
    write: &Apply,
    live: Option<&Object>,
) -> Result<Arc<Object>, ClusterError> {
    if live.is_some_and(|live| has_other_config_map(live, &write.object)) {
        // The PromptPack is created again, which no dry run can show.
        return Ok(Arc::new(write.object.clone()));
    }
    if let Some(pods) = write_of_edited_pods(write, live) {
        let stored = preview(cluster, &pods, live).await?;
        if let Some(why) = PolicyReview::of(&loaded.policies, cluster, &stored, live).await.denial {
            return Err(ClusterError::Invalid { key: write.object.key(), why });
        }
    }
    preview(cluster, write, live).await
}

/// The object as the API server would store it.
async fn preview(cluster: &dyn Cluster, write: &Apply, live: Option<&Object>) -> Result<Arc<Object>, ClusterError> {
    let mut write = Cow::Borrowed(write);
    loop {
        let answer = preview_when_ready(cluster, &write, live).await;
        match next_attempt(&write, &answer) {
            Some(next) => write = Cow::Owned(next),
            None => return answer,
        }
    }
}

/// Tries again while the API server is busy.
async fn preview_when_ready(
    cluster: &dyn Cluster,
    write: &Apply,
    live: Option<&Object>,
) -> Result<Arc<Object>, ClusterError> {
    let patch = live.and_then(|live| as_one_patch(live, write));
    let attempt = || {
        live.zip(patch.as_ref())
            .map_or_else(|| cluster.preview(write), |(live, patch)| cluster.preview_patch(live, patch))
    };
    for _ in 1..ATTEMPTS {
        match attempt().await {
            Err(ClusterError::TooManyRequests { retry_after }) => {
                tokio::time::sleep(retry_after.unwrap_or(DEFAULT_WAIT).min(MAX_WAIT)).await;
            }
            outcome => return outcome,
        }
    }
    attempt().await
}

/// Removes the fields of an agent that a sync removes: somebody else has added them, and only git
/// may set them.
fn without_additions(after: Arc<Object>, located: Option<&Manifest>, live: &[Arc<Object>]) -> Arc<Object> {
    let Some(located) = located.filter(|located| located.object().key().kind == Kind::AGENT_RUNTIME) else {
        return after;
    };
    let Some(patch) = remove_additions(&after, &cluster_manifest(located.object(), live).object) else { return after };
    let mut after = after.as_ref().clone();
    after.merge(&patch);
    Arc::new(after)
}

fn entry_of_change(
    key: &ObjectKey,
    before: Option<&Object>,
    after: Arc<Object>,
    located: Option<&Manifest>,
) -> Option<DiffEntry> {
    let diff = ObjectDiff::new(before, Some(&after));
    let action = if before.is_some() { SyncAction::Change } else { SyncAction::Create };
    (!diff.is_empty()).then(|| DiffEntry {
        diff: diff.diff(),
        after: Some(after),
        ..DiffEntry::new(action, key.clone(), located)
    })
}

fn entry_of_failure(write: &Apply, error: &ClusterError, located: Option<&Manifest>) -> DiffEntry {
    let key = write.object.key();
    let action = match error {
        ClusterError::NotServed { .. }
        | ClusterError::Exists { .. }
        | ClusterError::NotFound { .. }
        | ClusterError::Invalid { .. } => SyncAction::Refused,
        ClusterError::Conflict { .. }
        | ClusterError::Forbidden { .. }
        | ClusterError::TooManyRequests { .. }
        | ClusterError::Unavailable { .. } => SyncAction::Unknown,
    };
    let reason = match error {
        ClusterError::Invalid { why, .. } => format!("rejected by the API server: {why}"),
        ClusterError::NotFound { why, .. } if write.expect == Expect::Absent => {
            format!("cannot create it in namespace {:?}: {why}", key.namespace)
        }
        error => error.to_string(),
    };
    DiffEntry { reason: Some(reason), ..DiffEntry::new(action, key, located) }
}
