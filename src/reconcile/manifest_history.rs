//! Reads earlier versions of an agent's manifest. Several commits can arrive in one fetch, and the
//! engine sees only the last one.

use std::slice::from_ref;
use std::sync::Arc;

use serde_json::Value;

use crate::api::candidate::spec_has;
use crate::decision::edit::find_object;
use crate::decision::equals_without_defaults;
use crate::git::RepositoryError;
use crate::ids::{AgentKey, BlobId, CommitSha, TreePath};
use crate::manifest::MANIFEST_EXTENSIONS;
use crate::object::{Object, ObjectKey};
use crate::reconcile::source::{LoadedCommit, Source};
use crate::rollout::{CandidateRemoval, ClusterManifest, RolloutState};

/// Larger files have so many agents that it takes too long to parse them for each one.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// How many changes of a file are searched for one of the agent.
const MAX_CHANGES: usize = 20;

const CANDIDATE: &str = "/spec/rollout/candidate";

/// The last commit between `since` and `loaded` in which the agent had no candidate. `None` also if
/// it has none in `loaded`. If the loaded manifest has no `spec.rollout.candidate`, an edit that is
/// rolled out counts as a candidate.
pub(super) async fn removal_since(
    source: &Source,
    agent: &AgentKey,
    since: &CommitSha,
    loaded: &LoadedCommit,
    state: &RolloutState,
) -> Result<Option<CandidateRemoval>, RepositoryError> {
    let Some(current) = loaded.manifest(agent).filter(|_| *since != loaded.commit) else { return Ok(None) };
    let candidate = current.at(CANDIDATE);
    let has_candidate = |manifest: &Arc<Object>| match candidate {
        Some(_) => manifest.at(CANDIDATE).is_some(),
        None => ClusterManifest::new(Arc::clone(manifest), state).object.at(CANDIDATE).is_some(),
    };
    let is_promoted = |manifest: &Object| {
        manifest.at("/spec").zip(candidate).is_some_and(|(spec, candidate)| spec_has(spec, candidate, &agent.namespace))
    };
    if !has_candidate(&current) {
        return Ok(None);
    }
    let mut history = ManifestHistory::new(source, agent, &loaded.commit);
    while let Some(ManifestVersion { commit, manifest }) = history.next().await? {
        if source.repository.contains(since, &commit).await? {
            break;
        }
        // A deleted or invalid manifest says nothing about the candidate.
        if let Some(manifest) = manifest.map(Arc::new).filter(|manifest| !has_candidate(manifest)) {
            let is_reverted_promotion = is_promoted(&manifest) && !is_promoted(&current);
            return Ok(Some(CandidateRemoval { commit, is_reverted_promotion }));
        }
    }
    Ok(None)
}

/// Whether the manifest of an agent has had a candidate before. The engine may not have seen it, if
/// a person has replaced it at once.
pub(super) async fn was_candidate(
    source: &Source,
    agent: &AgentKey,
    tip: &CommitSha,
    candidate: &Value,
) -> Result<bool, RepositoryError> {
    let mut history = ManifestHistory::new(source, agent, tip);
    while let Some(version) = history.next().await? {
        let found = version.manifest.as_ref().and_then(|manifest| manifest.at(CANDIDATE));
        if found.is_some_and(|found| equals_without_defaults(found, candidate)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The versions of an agent's manifest, newest first.
pub(super) struct ManifestHistory<'a> {
    source: &'a Source,
    agent: ObjectKey,
    /// The file that is being searched.
    file: Option<TreePath>,
    /// The next version is the one in this commit.
    from: Option<CommitSha>,
    /// The child of `from`, if `file` has the manifest there. That commit may have moved it.
    child: Option<CommitSha>,
    /// How many changes may still be read.
    left: usize,
}

/// A version of the file with an agent's manifest.
pub(super) struct ManifestVersion {
    /// The commit that has written it.
    pub(super) commit: CommitSha,
    /// `None`: it is missing or invalid, or the file is too large.
    pub(super) manifest: Option<Object>,
}

impl<'a> ManifestHistory<'a> {
    pub(super) fn new(source: &'a Source, agent: &AgentKey, tip: &CommitSha) -> Self {
        let agent = ObjectKey::agent(agent);
        let file = source.loaded().and_then(|loaded| Some(loaded.desired.objects.get(&agent)?.file.clone()));
        Self { source, agent, file, from: Some(tip.clone()), child: None, left: MAX_CHANGES }
    }

    /// The next older version. If a person has moved the manifest, the search continues in its
    /// earlier file.
    async fn next(&mut self) -> Result<Option<ManifestVersion>, RepositoryError> {
        let (from, child) = (self.from.clone(), self.child.take());
        let version = self.next_in_file().await?;
        if version.as_ref().is_none_or(|version| version.manifest.is_none())
            && let (Some(from), Some(child), Some(file)) = (from, child, &self.file)
            && let Some(earlier) = earlier_file(self.source, &self.agent, &from, &child, file).await?
        {
            (self.file, self.from) = (Some(earlier), Some(from));
            return self.next_in_file().await;
        }
        Ok(version)
    }

    /// The next older version of the same file.
    pub(super) async fn next_in_file(&mut self) -> Result<Option<ManifestVersion>, RepositoryError> {
        let (Some(file), Some(from)) = (&self.file, self.from.take().filter(|_| self.left > 0)) else {
            return Ok(None);
        };
        let repository = &self.source.repository;
        let Some(change) = repository.last_change(&from, file).await? else { return Ok(None) };
        let manifest = match repository.blob_at(&change.commit, file).await? {
            Some(blob) => read_manifest(self.source, &self.agent, file, &blob, MAX_FILE_BYTES).await?,
            None => None,
        };
        self.child = manifest.is_some().then(|| change.commit.clone());
        (self.from, self.left) = (change.parent, self.left - 1);
        Ok(Some(ManifestVersion { commit: change.commit, manifest }))
    }
}

/// The file that had the manifest `key` at the commit `earlier`. At the commit `later`, the
/// manifest is in `later_file`.
pub(super) async fn earlier_file(
    source: &Source,
    key: &ObjectKey,
    earlier: &CommitSha,
    later: &CommitSha,
    later_file: &TreePath,
) -> Result<Option<TreePath>, RepositoryError> {
    let snapshot = |commit| source.repository.snapshot_of(commit, &source.options.root, MANIFEST_EXTENSIONS);
    let (earlier, later) = match futures::future::try_join(snapshot(earlier), snapshot(later)).await {
        Ok(snapshots) => snapshots,
        Err(RepositoryError::NotFound { .. } | RepositoryError::TooLarge { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    // Another file that is still the same does not have the manifest.
    let may_have_it =
        |(path, blob): &(&TreePath, &BlobId)| *path == later_file || later.files.get(*path) != Some(*blob);
    let mut files: Vec<_> = earlier.files.iter().filter(may_have_it).collect();
    // A renamed directory can have thousands of files. A file with the same contents comes first.
    let contents = later.files.get(later_file);
    files.sort_by_key(|(_, blob)| Some(*blob) != contents);
    for (path, blob) in files {
        if read_manifest(source, key, path, blob, max_bytes(source)).await?.is_some() {
            return Ok(Some(path.clone()));
        }
    }
    Ok(None)
}

/// The size limit of a manifest.
pub(super) fn max_bytes(source: &Source) -> u64 {
    u64::try_from(source.options.rules.max_file_bytes).unwrap_or(u64::MAX)
}

/// The manifest `key` in a version of a file. `None` if it is missing or invalid, or if the file is
/// larger than `limit` bytes.
pub(super) async fn read_manifest(
    source: &Source,
    key: &ObjectKey,
    file: &TreePath,
    blob: &BlobId,
    limit: u64,
) -> Result<Option<Object>, RepositoryError> {
    let text = source.repository.read(from_ref(blob), limit).await?.into_iter().flatten().next();
    let namespace = &source.options.rules.default_namespace;
    Ok(text.and_then(|text| Some(find_object(file, &text, key, namespace).ok()?.object().clone())))
}
