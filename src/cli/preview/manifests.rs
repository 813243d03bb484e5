//! The manifests on one side of a push.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt as _;

use crate::cli::common::connect::repository_failure;
use crate::cli::common::loaded_source::LoadedSource;
use crate::cli::common::published_packs::PublishedPacks;
use crate::cli::exit::Failure;
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::prompt_pack::PromptPack;
use serin_api::version::content::{VersionContent, references_to_content};
use serin_base::ids::{AgentKey, TreePath, Uid};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_controller::reconcile::memory::reference_index::{AgentReferences, Referent};
use serin_controller::reconcile::sources::manifest_history::restore_proven_pods;
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::FileTexts;
use serin_engine::rules::conversations::inputs_of;
use serin_engine::state::recorded::RolloutState;
use serin_git::Repository;
use serin_manifest::apply::SyncPlan;
use serin_manifest::{Diagnostic, only_documents_at};

/// The manifests of a commit, of the working tree, or of a cluster.
pub(super) struct PreviewedManifests {
    source: Source,
    pub(super) loaded: Arc<LoadedCommit>,
    /// The versions of each prompt pack, with their ConfigMaps.
    packs: BTreeMap<Referent, BTreeSet<ObjectKey>>,
    /// All objects. Without them, each use would parse a manifest again.
    _parsed: Vec<Arc<Object>>,
}

impl PreviewedManifests {
    /// Reads the newest commit of a repository. Parses only files that differ from those in
    /// `known`.
    pub(super) async fn load(
        repository: Arc<dyn Repository>,
        options: &SourceOptions,
        known: Option<&Self>,
    ) -> Result<Self, Failure> {
        let fetched = match known {
            Some(known) => LoadedSource::fetch_reusing(repository, options.clone(), &known.source).await,
            None => LoadedSource::fetch(repository, options.clone()).await,
        };
        let mut fetched = fetched.map_err(repository_failure)?;
        fetched.read_history().await.map_err(repository_failure)?;
        let LoadedSource { source, loaded } = fetched;
        let parsed = loaded.desired.objects.values().map(|manifest| manifest.object()).collect();
        let mut packs: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (key, manifest) in loaded.desired.objects.iter().filter(|(key, _)| key.kind == Kind::PROMPT_PACK) {
            let pack = manifest.object();
            packs
                .entry(referent(key, &pack))
                .or_default()
                .extend([key.clone()].into_iter().chain(PromptPack::content_of(&pack)));
        }
        Ok(Self { source, loaded, packs, _parsed: parsed })
    }

    /// The manifest of an object, if it is valid.
    pub(super) fn object(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        Some(self.loaded.desired.objects.get(key)?.object())
    }

    /// What the manifest of an agent refers to.
    pub(super) fn referents(&self, agent: &AgentKey) -> BTreeSet<Referent> {
        let Some(manifest) = self.object(&ObjectKey::agent(agent)) else { return BTreeSet::new() };
        let mut referents = AgentReferences::of(&manifest, &RolloutState::default()).referents(&agent.namespace);
        let template = |name: &str| self.object(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, &agent.namespace, name));
        let inputs = inputs_of(&manifest, template, BuiltInArguments::with_any_versions(agent));
        let content = VersionContent::of_all_versions(&manifest).into_iter().map(|item| item.key());
        let named = references_to_content(&manifest).map(|reference| reference.key);
        referents.extend(inputs.into_iter().chain(content).chain(named).map(Referent::Object));
        referents
    }

    /// The files with an agent and with everything that it refers to. Without other agents, a
    /// simulation is fast.
    pub(super) fn files_of(&self, agent: &AgentKey, referents: &BTreeSet<Referent>) -> FileTexts {
        let desired = &self.loaded.desired;
        let of_packs = referents.iter().filter_map(|referent| self.packs.get(referent)).flatten();
        let named = referents.iter().filter_map(|referent| match referent {
            Referent::Object(key) => Some(key),
            Referent::Pack(..)
            | Referent::Pods(_)
            | Referent::DeletedPods(_)
            | Referent::Neighbours(_)
            | Referent::Siblings(..) => None,
        });
        let own = ObjectKey::agent(agent);
        let keys: BTreeSet<&ObjectKey> = of_packs.chain(named).chain([&own]).collect();
        let manifests = keys.iter().filter_map(|key| desired.objects.get(*key));
        let manifests = manifests.map(|manifest| (&manifest.file, manifest.line));
        // An invalid document may have one of them.
        let is_relevant = |problem: &&Diagnostic| {
            problem.is_error()
                && !desired.unbuilt.contains(&problem.file)
                && problem.object.as_ref().is_none_or(|object| keys.contains(object))
        };
        let invalid = desired.diagnostics.iter().filter(is_relevant);
        let mut lines: BTreeMap<&TreePath, BTreeSet<u32>> = BTreeMap::new();
        for (file, line) in manifests.chain(invalid.map(|problem| self.loaded.file_with(problem))) {
            lines.entry(file).or_default().insert(line);
        }
        let mut files = self.read(lines.keys().copied().collect());
        for (path, contents) in &mut files {
            if let Some(part) = only_documents_at(path, contents, &lines[path]).map(String::into_bytes) {
                *contents = part.into();
            }
        }
        files
    }

    /// The versions of prompt packs that agents use.
    pub(super) fn published_packs(&self) -> PublishedPacks {
        let repository = &self.source.repository;
        let source = Source::new(self.source.options.clone(), Arc::clone(repository));
        source.reuse_files(&self.source);
        PublishedPacks::new(source, Arc::clone(&self.loaded))
    }

    /// Why Serin does not delete the objects whose manifests were `deleted`. `None`: it does.
    pub(super) async fn prune_stop(&self, deleted: Vec<ObjectKey>) -> Result<Option<String>, Failure> {
        if deleted.is_empty() {
            return Ok(None);
        }
        let deletes = deleted.into_iter().map(|key| (key, Uid::new(""))).collect();
        let mut plan = SyncPlan { deletes, ..SyncPlan::default() };
        self.source.stop_unconfirmed_prune(&self.loaded, &mut plan).await.map_err(repository_failure)
    }

    /// Finds the pods of the last proven version of an agent in the history, if it has them.
    pub(super) async fn restore_proven_pods(&self, agent: &AgentKey, state: &mut RolloutState) -> Result<(), Failure> {
        restore_proven_pods(&self.source, agent, &self.loaded.commit, state).await.map(drop).map_err(repository_failure)
    }

    /// The manifests that had the content of the last proven version, where git has other content.
    pub(super) async fn proven_content(&self, state: &RolloutState) -> Result<Vec<(TreePath, Arc<Object>)>, Failure> {
        let content = state.last_proven().and_then(|proven| proven.content().cloned()).unwrap_or_default();
        let mut found = Vec::new();
        for item in content.items.into_iter().filter(|item| self.loaded.with_content(item).is_none()) {
            let earlier = self.source.earlier_content(&self.loaded.commit, &item).await.map_err(repository_failure)?;
            found.extend(earlier.map(|earlier| (item.file, earlier)));
        }
        Ok(found)
    }

    /// The contents of a file.
    pub(super) fn read_file(&self, path: &TreePath) -> Option<Vec<u8>> {
        self.read([path].into()).remove(path).map(|text| text.to_vec())
    }

    fn read(&self, paths: BTreeSet<&TreePath>) -> FileTexts {
        let files = &self.loaded.snapshot.files;
        let (paths, blobs): (Vec<_>, Vec<_>) =
            paths.into_iter().filter_map(|path| Some((path.clone(), files.get(path)?.clone()))).unzip();
        let limit = u64::try_from(self.source.options.rules.max_file_bytes).unwrap_or(u64::MAX);
        // The repository is on this machine, so it answers at once. A file that was deleted in the
        // meantime is missing.
        let contents = self.source.tree.read(&blobs, limit).now_or_never().and_then(Result::ok);
        let contents = contents.unwrap_or_default();
        paths.into_iter().zip(contents).filter_map(|(path, text)| Some((path, text?))).collect()
    }
}

/// How agents refer to an object.
pub(super) fn referent(key: &ObjectKey, object: &Object) -> Referent {
    if key.kind == Kind::PROMPT_PACK {
        Referent::Pack(key.namespace.clone(), object.text("/spec/packName").unwrap_or_default().to_owned())
    } else {
        Referent::Object(key.clone())
    }
}
