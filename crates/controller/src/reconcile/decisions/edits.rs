//! The edits of files for the decisions of one push.

use std::collections::{BTreeMap, BTreeSet};

use crate::reconcile::sources::manifest_history::recent_manifests;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::live_reader::live_object;
use crate::reconcile::{Controller, PassError};
use serin_api::prompt_pack::{PACK_NAME, PromptPack, resolve_pack};
use serin_api::version::Version;
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::state::active::Phase;
use serin_engine::state::recorded::RolloutState;
use serin_git::RepositoryError;
use serin_manifest::apply::{is_same_version, tracked_by};
use serin_manifest::decision::commit_files::{CommitFiles, RestoreTarget};
use serin_manifest::decision::content::ContentEdit;
use serin_manifest::decision::edit::find_object;
use serin_manifest::decision::lost_objects::{LostObject, NeededObject};
use serin_manifest::decision::{Blocked, Decision, Outcome, Planned, edited_agent, needs_history, plan, with_history};
use serin_revert::blame::FileText;
use serin_revert::render::{BuiltEdit, Overlay, StableVersions, WriteFailure, blocking};

/// The new contents of files.
pub(super) type FileEdits = BTreeMap<TreePath, Vec<u8>>;

/// The same for a commit. `None` deletes the file.
pub(super) type CommitEdits = BTreeMap<TreePath, Option<Vec<u8>>>;

/// The files of a commit, with the edits of the decisions so far.
pub(crate) struct EditedFiles<'a> {
    pub(super) controller: &'a Controller,
    pub(super) source: &'a Source,
    pub(super) loaded: &'a LoadedCommit,
    /// The overlay after the edits so far, if the source is built.
    pub(super) overlay: Option<Overlay>,
    /// The files that were read or edited.
    contents: FileEdits,
    /// The files of other tools that were reverted.
    pub(super) reverted: BTreeMap<TreePath, FileText>,
    /// The results of searches in the history, by namespace and title. Agents can share an object.
    lost: BTreeMap<(String, String), Vec<LostObject>>,
    /// The agents that have promoted the content of a copy.
    pub(super) promoters: BTreeMap<ObjectKey, BTreeSet<AgentKey>>,
    /// Empty until a revert in a build needs them.
    stable: StableVersions,
}

impl<'a> EditedFiles<'a> {
    pub(crate) fn new(controller: &'a Controller, source: &'a Source, loaded: &'a LoadedCommit) -> Self {
        Self {
            controller,
            source,
            loaded,
            overlay: loaded.overlay.clone(),
            contents: BTreeMap::new(),
            reverted: BTreeMap::new(),
            lost: BTreeMap::new(),
            promoters: BTreeMap::new(),
            stable: StableVersions::new(),
        }
    }

    /// Returns the edits of the files in git for `edits` of manifests. The next decision builds on
    /// them. Adds a line about other objects that change to the message of the `decision`.
    pub(super) async fn write(
        &mut self,
        edits: FileEdits,
        decision: &mut Decision,
    ) -> Result<Result<CommitEdits, Blocked>, PassError> {
        let Some(overlay) = self.overlay.clone() else {
            self.contents.extend(edits.clone());
            return Ok(Ok(edits.into_iter().map(|(path, text)| (path, Some(text))).collect()));
        };
        if self.stable.is_empty() && matches!(decision.outcome, Outcome::Reverted(_)) {
            self.stable = self.stable_versions().await?;
        }
        let edit = BuiltEdit { overlay: &overlay, commit: &self.loaded.commit, files: &edits, stable: &self.stable };
        let after = self.source.tree.write(&edit).await?;
        let others = after.as_ref().ok().and_then(|after| after.also_changed(&overlay, &edits));
        decision.step_log.extend(others.map(|others| format!("This also {others}.")));
        Ok(self.move_to(&overlay, after)?)
    }

    async fn stable_versions(&self) -> Result<StableVersions, PassError> {
        let mut versions = StableVersions::new();
        for agent in Vec::from_iter(self.loaded.desired.objects.keys().filter_map(ObjectKey::as_agent)) {
            let Some(state) = self.state_of(&agent).await? else { continue };
            versions.extend(promoted_versions(&state).last().map(|version| (agent, version)));
        }
        Ok(versions)
    }

    pub(super) async fn state_of(&self, agent: &AgentKey) -> Result<Option<RolloutState>, PassError> {
        let Some(live) = self.controller.get(&ObjectKey::agent(agent)).await? else { return Ok(None) };
        Ok(Some(RolloutState::read(&live, self.controller.get(&ObjectKey::agent_rollout(agent)).await?.as_deref())?))
    }

    /// Like `write`, but removes the patches that hide earlier values of the agent in `file`.
    pub(super) async fn reveal_base(&mut self, file: TreePath) -> Result<Result<CommitEdits, Blocked>, PassError> {
        let Some(before) = self.overlay.clone() else { return Ok(Ok(CommitEdits::new())) };
        let overlay = before.clone();
        let after = blocking(move || Ok(overlay.reveal_base(&file)?.map_or(overlay, |(it, _)| it))).await;
        Ok(self.move_to(&before, after)?)
    }

    fn move_to(
        &mut self,
        before: &Overlay,
        after: Result<Overlay, WriteFailure>,
    ) -> Result<Result<CommitEdits, Blocked>, RepositoryError> {
        match after {
            Ok(after) => {
                let after = self.overlay.insert(after);
                let written = after.edits_since(before).into_iter().map(|(path, text)| (path, Some(text)));
                Ok(Ok(written.chain(after.deleted_since(before).map(|path| (path.clone(), None))).collect()))
            }
            Err(WriteFailure::Blocked(blocked)) => Ok(Err(blocked)),
            Err(WriteFailure::Machine(why)) => {
                Err(RepositoryError::Build { address: self.source.repository.address(), why })
            }
        }
    }

    /// Plans what a decision changes in `file`, which has the manifest of its agent.
    pub(super) async fn plan(&mut self, decision: &Decision, file: &TreePath) -> Result<Planned, RepositoryError> {
        let (source, loaded) = (self.source, self.loaded);
        let text = self.read(file).await?.unwrap_or_default();
        let mut planned = plan(decision, file, text, &source.options.rules.default_namespace);
        // The rollback of another agent in this push may have restored an object that both name.
        let fetched = loaded.overlay.as_ref().and_then(|overlay| overlay.build.text(file));
        if let (Planned::Void { .. }, Some(fetched)) = (&planned, fetched) {
            planned = plan(decision, file, fetched, &source.options.rules.default_namespace);
        }
        if !needs_history(decision, &planned) {
            return Ok(planned);
        }
        Ok(with_history(decision, planned, &recent_manifests(source, &decision.agent, &loaded.commit).await?))
    }

    /// Adds the objects that a rollback returns to, if git has lost them. Returns lines about them
    /// for the commit message.
    pub(super) async fn restore_objects(
        &mut self,
        decision: &Decision,
        file: &TreePath,
        content: &[ContentEdit],
        edits: &mut FileEdits,
    ) -> Result<Result<Vec<String>, Blocked>, PassError> {
        let (agent, namespace) = (&decision.agent, &self.source.options.rules.default_namespace);
        let key = ObjectKey::agent(agent);
        let is_rollback = matches!(decision.outcome, Outcome::RolledBack(_) | Outcome::Reverted(_));
        let after = edits
            .get(file)
            .filter(|_| is_rollback)
            .and_then(|it| find_object(file, it, &decision.edited_key(), namespace).ok());
        let manifests = self.loaded.desired.objects.get(&key).zip(after);
        let needs = manifests.map(|(before, after)| {
            NeededObject::by_rollback(&before.object(), &edited_agent(after.object()), &agent.namespace)
        });
        let mut notes = Vec::new();
        for needed in NeededObject::with_content(needs.unwrap_or_default(), content) {
            let key = (agent.namespace.clone(), needed.to_string());
            if !self.lost.contains_key(&key) && self.is_kept_by_cluster(&needed).await? {
                self.lost.insert(key.clone(), self.source.lost_objects(self.loaded, file, &needed).await?);
            }
            let lost = self.lost.get(&key).cloned().unwrap_or_default();
            match self.restore(lost, edits).await? {
                Ok(is_new) => notes.extend(is_new.then(|| needed.restored())),
                Err(blocked) => return Ok(Err(blocked)),
            }
        }
        Ok(Ok(notes))
    }

    /// Adds the `lost` objects to `edits`. Returns whether no earlier rollback has restored them.
    async fn restore(
        &mut self,
        lost: Vec<LostObject>,
        edits: &mut FileEdits,
    ) -> Result<Result<bool, Blocked>, RepositoryError> {
        let paths = Vec::from_iter(lost.iter().map(|object| &object.file));
        let unedited = self.read_all(&paths).await?;
        let target = self.overlay.as_ref().map_or(RestoreTarget::Manifests, Overlay::restore_target);
        let default_namespace = &self.source.options.rules.default_namespace;
        let mut files = CommitFiles { unedited: &unedited, edits, default_namespace };
        Ok(files.restore(&lost, target))
    }

    /// Whether a part of `needed` is in the cluster only because an agent uses it. This source has
    /// then applied that part, and no longer has it. Other objects need no search in the history.
    async fn is_kept_by_cluster(&self, needed: &NeededObject) -> Result<bool, PassError> {
        let is_kept = |live: &Object| {
            let manifest = self.loaded.desired.objects.get(&live.key());
            tracked_by(live) == Some(self.source.options.name.as_str())
                && manifest.is_none_or(|manifest| !is_same_version(live, &manifest.object()))
        };
        let (namespace, reference) = match needed {
            NeededObject::Pack { namespace, reference } => (namespace, reference),
            // Serin may have no right to read a kind that git has never had.
            NeededObject::Object(key) if !self.source.options.rules.grants_kind(&key.kind) => {
                return Ok(false);
            }
            NeededObject::Object(key) => {
                return Ok(live_object(&*self.controller.cluster, key).await?.is_some_and(|live| is_kept(&live)));
            }
        };
        let versions =
            self.controller.cluster.list_where(&Kind::PROMPT_PACK, namespace, PACK_NAME, &reference.name).await?;
        let Ok(pack) = resolve_pack(&versions, namespace, reference) else { return Ok(false) };
        let content = match PromptPack::content_of(pack) {
            Some(key) => self.controller.get(&key).await?,
            None => None,
        };
        Ok(is_kept(pack) || content.is_some_and(|content| is_kept(&content)))
    }

    /// Missing files are left out.
    pub(super) async fn read_all(&mut self, paths: &[&TreePath]) -> Result<FileEdits, RepositoryError> {
        let mut files = FileEdits::new();
        for &path in paths {
            if let Some(text) = self.read(path).await? {
                files.insert(path.clone(), text.to_vec());
            }
        }
        Ok(files)
    }

    /// `None`: file not found.
    pub(super) async fn read(&mut self, path: &TreePath) -> Result<Option<&[u8]>, RepositoryError> {
        if let Some(overlay) = &self.overlay {
            return Ok(overlay.build.text(path).map(AsRef::as_ref));
        }
        if !self.contents.contains_key(path) {
            let repository = &self.source.repository;
            let blob = match self.loaded.snapshot.files.get(path) {
                Some(blob) => Some(blob.clone()),
                // The file may exist although the source ignores it.
                None => repository.blob_at(&self.loaded.commit, path).await?,
            };
            let found = repository.read(blob.as_slice(), u64::MAX).await?;
            self.contents.extend(found.into_iter().flatten().map(|text| (path.clone(), text.to_vec())));
        }
        Ok(self.contents.get(path).map(Vec::as_slice))
    }
}

/// The version that stable has proven, and the one that it is about to get.
pub(super) fn promoted_versions(state: &RolloutState) -> impl Iterator<Item = Version> {
    let passed = state.active.as_ref().filter(|rollout| matches!(rollout.phase, Phase::Promoting));
    state.last_proven().into_iter().chain(passed.and_then(|rollout| rollout.version()))
}
