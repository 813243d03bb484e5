//! The manifests of a source at any commit of a clone, and what a commit has changed in them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serin_api::names::APPLIED_BY_ANNOTATION;
use serin_api::version::content::VersionContent;
use serin_api::workload::{followed_deployment, revert_paths};
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_controller::reconcile::follow::history::RevertPaths;
use serin_controller::reconcile::sources::manifest_history::read_manifest;
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::SourceOptions;
use serin_engine::input::freeze::FREEZE_FILE;
use serin_git::{Repository, RepositoryError};
use serin_manifest::load::load_file;
use serin_manifest::{Desired, Diagnostic, POLICY_FILE, assemble};
use serin_report::applied::SourceRecord;
use serin_report::commit_result::CommittedChange;

/// How many commits stay loaded.
const MAX_LOADED: usize = 16;

pub(super) struct ManifestReader {
    source: Source,
    loaded: BTreeMap<CommitSha, Arc<LoadedCommit>>,
}

impl ManifestReader {
    /// Opens the source with all kinds allowed and without policies, because only the daemon knows
    /// the real ones. So this also reads manifests that the daemon would refuse.
    pub(super) fn new(repository: Arc<dyn Repository>, record: &SourceRecord) -> Self {
        let mut options = SourceOptions::unrestricted("default", record.path.as_str());
        options.rules = record.rules(options.rules);
        Self { source: Source::new(options, repository), loaded: BTreeMap::new() }
    }

    async fn load(&mut self, commit: &CommitSha) -> Result<Arc<LoadedCommit>, RepositoryError> {
        if let Some(loaded) = self.loaded.get(commit) {
            return Ok(Arc::clone(loaded));
        }
        if self.loaded.len() >= MAX_LOADED {
            self.loaded.clear();
        }
        let loaded = self.source.load(commit).await?;
        self.loaded.insert(commit.clone(), Arc::clone(&loaded));
        Ok(loaded)
    }

    /// An agent as it is after Serin has removed the patches that hide earlier values of the base.
    /// `None`: the commit has no such patches.
    pub(super) async fn revealed(
        &mut self,
        commit: &CommitSha,
        key: &ObjectKey,
    ) -> Result<Option<Object>, RepositoryError> {
        let loaded = self.load(commit).await?;
        let built = loaded.overlay.as_ref().zip(loaded.desired.objects.get(key));
        let revealed = built.and_then(|(overlay, manifest)| overlay.reveal_base(&manifest.file).ok()?);
        let has_content = built.is_some_and(|(_, manifest)| VersionContent::of(&manifest.object()).is_some());
        Ok(revealed.map(|(overlay, mut agent)| {
            agent.set(&["metadata", "namespace"], key.namespace.as_str());
            if has_content {
                let rules = &self.source.options.rules;
                let load = |(path, text): (_, &Arc<[u8]>)| load_file(path, text, rules);
                let with_content = assemble(overlay.build.texts().map(load)).objects.get(key).map(|it| it.object());
                agent = with_content.map_or(agent, Arc::unwrap_or_clone);
            }
            agent
        }))
    }

    /// The manifest of an object, valid or not.
    pub(super) async fn manifest(
        &mut self,
        commit: &CommitSha,
        key: &ObjectKey,
    ) -> Result<Option<Object>, RepositoryError> {
        if let Some(revealed) = self.revealed(commit, key).await? {
            return Ok(Some(revealed));
        }
        let loaded = self.load(commit).await?;
        if let Some(valid) = loaded.desired.objects.get(key) {
            return Ok(Some(Object::clone(&valid.object())));
        }
        let file = loaded
            .desired
            .diagnostics
            .iter()
            .find(|it| it.object.as_ref() == Some(key))
            .map(|it| loaded.file_with(it).0);
        let Some((file, blob)) = file.and_then(|file| loaded.snapshot.files.get_key_value(file)) else {
            return Ok(None);
        };
        read_manifest(&self.source, key, file, blob).await
    }

    pub(super) async fn agents(&mut self, commit: &CommitSha) -> Result<Vec<AgentKey>, RepositoryError> {
        let loaded = self.load(commit).await?;
        Ok(loaded.desired.objects.keys().chain(&loaded.desired.invalid).filter_map(ObjectKey::as_agent).collect())
    }

    /// The agents that follow a workload of another tool, valid or not, with their `revertPaths`.
    pub(super) async fn followed_agents(
        &mut self,
        commit: &CommitSha,
    ) -> Result<BTreeMap<AgentKey, Vec<TreePath>>, RepositoryError> {
        let mut found = BTreeMap::new();
        for agent in self.agents(commit).await? {
            if let Some(manifest) = self.manifest(commit, &ObjectKey::agent(&agent)).await?
                && followed_deployment(&manifest).is_some()
            {
                found.insert(agent, revert_paths(&manifest));
            }
        }
        Ok(found)
    }

    /// The last commit that has changed the `revertPaths`, if they differ from the `parent`.
    pub(super) async fn last_change(
        &mut self,
        paths: &[TreePath],
        parent: &CommitSha,
        commit: &CommitSha,
    ) -> Result<Option<CommitSha>, RepositoryError> {
        let loaded = self.load(commit).await?;
        let paths = RevertPaths::new(&self.source, &loaded, paths.to_vec());
        let Some(last) = paths.last_change(commit, Some(parent)).await? else { return Ok(None) };
        let differs = paths.changes(parent, commit).await?.files.is_none_or(|files| !files.is_empty());
        Ok(differs.then_some(last.commit))
    }

    /// The files and directories that only Serin reads at a `commit`.
    pub(super) async fn own_paths(
        &mut self,
        commit: &CommitSha,
        followed: &BTreeMap<AgentKey, Vec<TreePath>>,
    ) -> Result<Vec<TreePath>, RepositoryError> {
        let root = self.source.options.root.clone();
        let has_app = root.as_str().is_empty() || followed.values().flatten().any(|path| path.overlaps(&root));
        let mut paths = vec![TreePath::new(FREEZE_FILE), TreePath::new(POLICY_FILE)];
        if !has_app {
            paths.push(root);
            return Ok(paths);
        }
        let loaded = self.load(commit).await?;
        let invalid =
            loaded.desired.diagnostics.iter().filter(|it| it.is_error() && !it.is_foreign()).map(|it| &it.file);
        paths.extend(loaded.desired.objects.values().map(|manifest| &manifest.file).chain(invalid).cloned());
        Ok(paths)
    }

    /// Warnings about the skipped objects that differ from the `parent`.
    pub(super) async fn skipped_changes(
        &mut self,
        parent: &CommitSha,
        commit: &CommitSha,
    ) -> Result<Vec<String>, RepositoryError> {
        Ok(self.load(commit).await?.skipped_changes(&*self.load(parent).await?))
    }

    /// The objects that differ from the `parent`, and the changed files that cannot be read.
    pub(super) async fn changes(
        &mut self,
        parent: Option<&CommitSha>,
        commit: &CommitSha,
    ) -> Result<(Vec<CommittedChange>, Vec<Diagnostic>), RepositoryError> {
        let before = match parent {
            Some(parent) => Some(self.load(parent).await?),
            None => None,
        };
        let after = self.load(commit).await?;
        if let Some(failure) = after.overlay.as_ref().and_then(|overlay| overlay.build.failure.clone()) {
            return Ok((Vec::new(), vec![failure]));
        }
        let is_changed = |file: &TreePath| {
            before.as_ref().and_then(|it| it.snapshot.files.get(file)) != after.snapshot.files.get(file)
        };
        let is_broken =
            |it: &&Diagnostic| it.is_error() && it.object.is_none() && !it.is_foreign() && is_changed(&it.file);
        let broken: Vec<Diagnostic> = after.desired.diagnostics.iter().filter(is_broken).cloned().collect();
        let mut keys = BTreeSet::new();
        for loaded in before.iter().chain([&after]) {
            let desired = &loaded.desired;
            let valid = desired.objects.iter().map(|(key, manifest)| (key, &manifest.file));
            let invalid =
                desired.diagnostics.iter().filter_map(|it| Some((it.object.as_ref()?, loaded.file_with(it).0)));
            let is_read = |file: &TreePath| is_changed(file) && broken.iter().all(|it| it.file != *file);
            keys.extend(valid.chain(invalid).filter(|(_, file)| is_read(file)).map(|(key, _)| key.clone()));
        }
        if let Some(before) = &before {
            // An edit of content changes agents in other files.
            keys.extend(after.desired.changes_since(&before.desired).0.into_iter().map(|(key, _)| key.clone()));
        }
        if let Some(overlay) = &after.overlay {
            let hiding = after.desired.objects.iter().filter(|(_, manifest)| overlay.has_patches(&manifest.file));
            keys.extend(hiding.map(|(key, _)| key.clone()));
        }
        let agent_of = |key: &ObjectKey| before.iter().chain([&after]).find_map(|it| applying_agent(&it.desired, key));
        let owners = BTreeMap::from_iter(keys.iter().filter_map(|key| Some((key.clone(), agent_of(key)?))));
        keys.extend(owners.values().cloned());
        let (mut changes, mut with_changed_object) = (Vec::new(), BTreeSet::new());
        // Agents are last, because the result of the objects that they apply is theirs.
        let (agents, others): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| owners.values().any(|it| it == key));
        for key in others.into_iter().chain(agents) {
            let before = match parent {
                Some(parent) => self.manifest(parent, &key).await?,
                None => None,
            };
            let after = self.manifest(commit, &key).await?;
            match owners.get(&key) {
                _ if before == after && !with_changed_object.contains(&key) => {}
                Some(agent) => drop(with_changed_object.insert(agent)),
                None => changes.push(CommittedChange { key, before, after }),
            }
        }
        Ok((changes, broken))
    }
}

/// The agent that applies an object because of its `workloadRef`. The `workloadRef` of an invalid
/// agent is unknown, so that agent is assumed to apply the Deployment with its name.
fn applying_agent(desired: &Desired, key: &ObjectKey) -> Option<ObjectKey> {
    let agent = |name: &str| ObjectKey::new(Kind::AGENT_RUNTIME, &key.namespace, name);
    let marked = desired.objects.get(key).and_then(|it| it.object().annotation(APPLIED_BY_ANNOTATION).map(agent));
    marked.or_else(|| Some(agent(&key.name)).filter(|it| key.kind == Kind::DEPLOYMENT && desired.invalid.contains(it)))
}
