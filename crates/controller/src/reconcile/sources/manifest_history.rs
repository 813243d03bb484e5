//! Reads earlier versions of an agent's manifest. Several commits can arrive in one fetch, and the
//! engine sees only the last one.

use std::sync::Arc;

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::Version;
use serin_api::candidate::spec_has;
use serin_api::version::content::VersionContent;
use serin_api::workload::{deployment_of, with_pods_of, workload_objects};
use serin_base::encoding::decode;
use serin_base::ids::{AgentKey, BlobId, CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_engine::state::recorded::RolloutState;
use serin_engine::{CandidateRemoval, ClusterManifest};
use serin_git::{LastChange, RepositoryError};
use serin_manifest::decision::edit::find_object;
use serin_manifest::documents;
use serin_revert::render::FileWalk;

const CANDIDATE: &str = "/spec/rollout/candidate";

/// Whether a candidate was removed and added again.
pub(crate) enum Removal {
    Found(CandidateRemoval),
    None,
    /// The history cannot be searched to the end, for this reason.
    Unknown(String),
}

/// Finds the last commit between `since` and `loaded` in which the agent had no candidate. Finds
/// nothing if the agent has no candidate in `loaded`. If the loaded manifest has no
/// `spec.rollout.candidate`, an edit that is rolled out counts as a candidate.
pub(crate) async fn removal_since(
    source: &Source,
    agent: &AgentKey,
    since: &CommitSha,
    loaded: &LoadedCommit,
    state: &RolloutState,
) -> Result<Removal, RepositoryError> {
    let Some(current) = loaded.manifest(agent).filter(|_| *since != loaded.commit) else { return Ok(Removal::None) };
    let candidate = current.at(CANDIDATE);
    let has_candidate = |manifest: &Object| {
        let as_applied = || ClusterManifest::of(Arc::new(source.options.rules.translate(manifest.clone())), state);
        if candidate.is_some() { manifest.at(CANDIDATE).is_some() } else { as_applied().on_trial().is_some() }
    };
    let is_promoted = |manifest: &Object| {
        manifest.at("/spec").zip(candidate).is_some_and(|(spec, candidate)| spec_has(spec, candidate, &agent.namespace))
    };
    let edit = ClusterManifest::of(Arc::clone(&current), state).on_trial().filter(|_| candidate.is_none());
    if !has_candidate(&current) {
        return match edit.zip(state.last_proven()) {
            Some((edit, proven)) => removal_of_content(source, agent, since, loaded, [&proven, &edit]).await,
            None => Ok(Removal::None),
        };
    }
    let mut history = ManifestHistory::new(source, agent, &loaded.commit, |walk| walk.since(since));
    while let Some(ManifestVersion { commit, manifest }) = history.next().await? {
        // A deleted or invalid manifest says nothing about the candidate.
        if let Some(manifest) = manifest.filter(|manifest| !has_candidate(manifest)) {
            let is_reverted_promotion = is_promoted(&manifest) && !is_promoted(&current);
            return Ok(Removal::Found(CandidateRemoval { commit, is_reverted_promotion }));
        }
    }
    Ok(history.walk.gap().or(history.gap).map_or(Removal::None, Removal::Unknown))
}

/// Like [`removal_since`] for an edit of content only: finds a commit in which one of its objects
/// had the proven content.
async fn removal_of_content(
    source: &Source,
    agent: &AgentKey,
    since: &CommitSha,
    loaded: &LoadedCommit,
    [proven, edit]: [&Version; 2],
) -> Result<Removal, RepositoryError> {
    for change in edit.content_changes(proven, &agent.namespace) {
        let mut history =
            ManifestHistory::of_object(source, change.before.key(), &loaded.commit, |walk| walk.since(since));
        while let Some(ManifestVersion { commit, manifest }) = history.next().await? {
            if manifest.is_some_and(|manifest| change.before.is_in(&manifest)) {
                return Ok(Removal::Found(CandidateRemoval { commit, is_reverted_promotion: false }));
            }
        }
    }
    Ok(Removal::None)
}

/// The newest commit up to `tip` that has changed the manifest of an agent, its content or its
/// Deployment.
pub async fn last_change(
    source: &Source,
    agent: &AgentKey,
    tip: &CommitSha,
) -> Result<Option<LastChange>, RepositoryError> {
    let mut newest = last_change_of(source, ObjectKey::agent(agent), tip).await?;
    let Some((manifest, loaded)) = source.loaded().and_then(|loaded| Some((loaded.manifest(agent)?, loaded))) else {
        return Ok(newest);
    };
    let content =
        VersionContent::of(&manifest).unwrap_or_default().items.into_iter().map(|item| (item.key(), item.file));
    let with_file = |object: Object| Some((object.key(), loaded.desired.objects.get(&object.key())?.file.clone()));
    for (key, file) in content.chain(workload_objects(&manifest).into_iter().filter_map(with_file)) {
        // Most files have not changed since, and this search is short.
        let since = newest.as_ref().map(|newest| &newest.commit);
        if source.tree.last_change(tip, &file, since).await?.is_some()
            && let Some(change) = last_change_of(source, key, tip).await?
        {
            let is_older = match &newest {
                Some(newest) => source.repository.contains(&newest.commit, &change.commit).await?,
                None => false,
            };
            newest = if is_older { newest } else { Some(change) };
        }
    }
    Ok(newest)
}

/// The newest commit that has changed an object, and not only others in the same file.
async fn last_change_of(
    source: &Source,
    key: ObjectKey,
    tip: &CommitSha,
) -> Result<Option<LastChange>, RepositoryError> {
    let mut history = ManifestHistory::of_object(source, key, tip, FileWalk::recent);
    let Some(mut newest) = history.next_in_file().await? else { return Ok(None) };
    let mut parent = history.walk.from.clone();
    // A built file has no other objects, and each older version takes a build.
    while !source.tree.is_built()
        && newest.manifest.is_some()
        && history.peek_in_file().await? == newest.manifest
        && let Some(before) = history.next_in_file().await?
    {
        (newest, parent) = (before, history.walk.from.clone());
    }
    Ok(Some(LastChange::new(newest.commit, parent)))
}

/// The last valid versions of an agent's manifest, up to the commit `tip`. The state remembers the
/// older ones that the engine has seen.
pub(crate) async fn recent_manifests(
    source: &Source,
    agent: &AgentKey,
    tip: &CommitSha,
) -> Result<Vec<Object>, RepositoryError> {
    let (mut history, mut found) = (ManifestHistory::new(source, agent, tip, FileWalk::recent), Vec::new());
    while let Some(version) = history.next().await? {
        found.extend(version.manifest);
    }
    Ok(found)
}

/// Gives the last proven version the fields of its pods, of which the status branch has only a
/// digest. Returns whether they are known now.
pub async fn restore_proven_pods(
    source: &Source,
    agent: &AgentKey,
    tip: &CommitSha,
    state: &mut RolloutState,
) -> Result<bool, RepositoryError> {
    let mut history = ManifestHistory::new(source, agent, tip, |walk| walk);
    while state.lacks_proven_pods() {
        let Some(version) = history.next().await? else { return Ok(false) };
        version.manifest.iter().for_each(|manifest| state.restore_proven_pods(manifest));
    }
    Ok(true)
}

/// The versions of a manifest, newest first.
struct ManifestHistory<'a> {
    source: &'a Source,
    key: ObjectKey,
    /// The agent whose Deployment is `key`. Each version is then this agent with earlier pods.
    agent: Option<Arc<Object>>,
    walk: FileWalk<'a>,
    /// The commit of the last version, if it had the manifest. That commit may have moved it.
    child: Option<CommitSha>,
    /// Why some versions were not read.
    gap: Option<String>,
}

/// A version of the file with a manifest.
struct ManifestVersion {
    /// The commit that has written it.
    commit: CommitSha,
    /// `None`: it is missing or invalid, or the file is too large.
    manifest: Option<Object>,
}

impl<'a> ManifestHistory<'a> {
    /// `bound` says how far the walk goes.
    fn new(
        source: &'a Source,
        agent: &AgentKey,
        tip: &CommitSha,
        bound: impl Fn(FileWalk<'a>) -> FileWalk<'a>,
    ) -> Self {
        let manifest = source.loaded().and_then(|loaded| loaded.manifest(agent));
        match manifest.as_deref().and_then(deployment_of) {
            Some(deployment) => Self { agent: manifest, ..Self::of_object(source, deployment, tip, bound) },
            None => Self::of_object(source, ObjectKey::agent(agent), tip, bound),
        }
    }

    fn of_object(
        source: &'a Source,
        key: ObjectKey,
        tip: &CommitSha,
        bound: impl Fn(FileWalk<'a>) -> FileWalk<'a>,
    ) -> Self {
        let file = source.loaded().and_then(|loaded| Some(loaded.desired.objects.get(&key)?.file.clone()));
        let mut walk = bound(FileWalk::new(&source.tree, file.as_ref().unwrap_or(&source.options.root), tip));
        // An object that the loaded commit lacks has no history.
        walk.from.take_if(|_| file.is_none());
        Self { source, key, agent: None, walk, child: None, gap: None }
    }

    /// The next older version. If a person has moved the manifest, the search continues in its
    /// earlier file.
    async fn next(&mut self) -> Result<Option<ManifestVersion>, RepositoryError> {
        let (from, child) = (self.walk.from.clone(), self.child.take());
        let version = self.next_in_file().await?;
        if version.as_ref().is_none_or(|version| version.manifest.is_none())
            && let (Some(from), Some(child)) = (from, child)
            && !self.walk.is_past_end(&from).await?
        {
            match earlier_file(self.source, &self.key, &from, &child, &self.walk.file).await {
                Ok(None) => {}
                Ok(Some(earlier)) => {
                    (self.walk.file, self.walk.from) = (earlier, Some(from));
                    return self.next_in_file().await;
                }
                Err(error @ RepositoryError::TooLarge { .. }) => self.gap = Some(error.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(version)
    }

    /// The manifest of [`Self::next_in_file`], without the search for its commit.
    async fn peek_in_file(&self) -> Result<Option<Object>, RepositoryError> {
        Ok(self.walk.peek().await?.and_then(|text| find_manifest(self.source, &self.key, &self.walk.file, &text)))
    }

    /// The next older version of the same file.
    async fn next_in_file(&mut self) -> Result<Option<ManifestVersion>, RepositoryError> {
        let Some(commit) = self.next_change().await? else { return Ok(None) };
        let (tree, file) = (&self.source.tree, &self.walk.file);
        let text = match tree.blob_at(&commit, file).await? {
            Some(blob) => Some(tree.read_file(&blob).await?),
            None => None,
        };
        if text == Some(None) {
            self.gap = Some(format!("{file} is too large in commit {}", commit.short()));
        }
        let manifest = text.flatten().and_then(|text| find_manifest(self.source, &self.key, file, &text));
        let manifest = match &self.agent {
            Some(agent) => manifest.map(|deployment| with_pods_of(agent, &deployment)),
            None => manifest,
        };
        self.child = manifest.is_some().then(|| commit.clone());
        Ok(Some(ManifestVersion { commit, manifest }))
    }

    /// The next change of the file that may concern the object.
    async fn next_change(&mut self) -> Result<Option<CommitSha>, RepositoryError> {
        let agent = self.walk.since.and(self.key.as_agent());
        while let Some(LastChange { commit, .. }) = self.walk.step().await? {
            match agent.as_ref().and_then(|agent| self.source.own_commits.skip(&commit, agent)) {
                Some(earlier) => self.walk.skip_to(earlier),
                None => return Ok(Some(commit)),
            }
        }
        Ok(None)
    }
}

/// The file that had the manifest `key` at the commit `earlier`. At the commit `later`, the
/// manifest is in `later_file`.
pub(crate) async fn earlier_file(
    source: &Source,
    key: &ObjectKey,
    earlier: &CommitSha,
    later: &CommitSha,
    later_file: &TreePath,
) -> Result<Option<TreePath>, RepositoryError> {
    let snapshot = |commit| source.tree.snapshot(commit);
    let (earlier, later) = match futures::future::try_join(snapshot(earlier), snapshot(later)).await {
        Ok(snapshots) => snapshots,
        Err(RepositoryError::NotFound { .. }) => return Ok(None),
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
        if read_manifest(source, key, path, blob).await?.is_some() {
            return Ok(Some(path.clone()));
        }
    }
    Ok(None)
}

/// The manifest `key` in a version of a file. `None` if it is missing or invalid, or if the file is
/// too large.
pub async fn read_manifest(
    source: &Source,
    key: &ObjectKey,
    file: &TreePath,
    blob: &BlobId,
) -> Result<Option<Object>, RepositoryError> {
    Ok(source.tree.read_file(blob).await?.and_then(|text| find_manifest(source, key, file, &text)))
}

/// Parses the documents with the name of the object first. The file may have thousands of others.
fn find_manifest(source: &Source, key: &ObjectKey, file: &TreePath, text: &[u8]) -> Option<Object> {
    let namespace = &source.options.rules.default_namespace;
    let find = |text: &[u8]| Some(find_object(file, text, key, namespace).ok()?.object().clone());
    let decoded = decode(text).ok()?;
    let all = documents(file, &decoded).unwrap_or_default();
    let mut likely = all.iter().filter(|document| all.len() > 1 && document.text.contains(&key.name));
    likely.find_map(|document| find(document.text.as_bytes())).or_else(|| find(text))
}
