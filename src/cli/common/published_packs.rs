//! The PromptPack versions that agents use on the config branch. Serin applies no change of them.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use crate::cli::common::loaded_source::LoadedSource;
use serin_base::ids::CommitSha;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::SourceOptions;
use serin_git::{Repository, RepositoryError};
use serin_manifest::apply::{PackInUse, PacksInUse, is_same_version};
use serin_manifest::checks::references::changed_in_use;
use serin_manifest::{Desired, Diagnostic};

/// The versions that agents use at a commit.
pub(crate) struct PublishedPacks {
    source: Source,
    tip: Arc<LoadedCommit>,
    in_use: PacksInUse,
}

/// A PromptPack, or the ConfigMap with its content, that has changed although agents use it.
pub(crate) struct ChangedPack {
    pub(crate) key: ObjectKey,
    pub(crate) version: PackInUse,
    /// The object as the agents use it.
    pub(crate) published: Arc<Object>,
}

impl PublishedPacks {
    pub(crate) async fn read(
        repository: Arc<dyn Repository>,
        commit: &CommitSha,
        options: SourceOptions,
    ) -> Result<Self, RepositoryError> {
        let tip = LoadedSource::at(repository, commit, options).await?;
        Ok(Self::new(tip.source, tip.loaded))
    }

    /// The versions that agents use at `tip`. `source` loads earlier commits.
    pub(crate) fn new(source: Source, tip: Arc<LoadedCommit>) -> Self {
        Self { in_use: in_use(&tip.desired), source, tip }
    }

    /// The errors for the versions that `now` changes, without their positions.
    pub(crate) async fn errors(&self, now: &Desired) -> Result<Vec<Diagnostic>, RepositoryError> {
        let command = self.source.options.publish_command();
        let error = |ChangedPack { key, version, .. }: ChangedPack| {
            changed_in_use(&key, &now.objects[&key], &version.title(), command.as_deref())
        };
        let (changed, in_use_now) = (self.changed_since(now).await?, in_use(now));
        let is_rolled_out = |changed: &ChangedPack| {
            let edited = now.objects[&changed.key].object();
            [&self.in_use, &in_use_now].iter().any(|packs| {
                packs.get(&changed.key).is_some() && packs.changed_by(&changed.published, &edited).is_none()
            })
        };
        Ok(changed.into_iter().filter(|changed| !is_rolled_out(changed)).map(error).collect())
    }

    /// The versions that `now` changes and the commit does not.
    pub(crate) async fn changed_since(&self, now: &Desired) -> Result<Vec<ChangedPack>, RepositoryError> {
        let mut changed = Vec::new();
        for (key, version) in self.in_use.iter() {
            let (Some(tip), Some(now)) = (object(&self.tip.desired, key), object(now, key)) else { continue };
            if is_same_version(&tip, &now) {
                continue;
            }
            let published = self.published(key, tip).await?;
            // The edit may undo an earlier one.
            if !is_same_version(&published, &now) {
                changed.push(ChangedPack { key: key.clone(), version: version.clone(), published });
            }
        }
        Ok(changed)
    }

    /// The versions that earlier commits have changed.
    pub(crate) async fn changed_before(&self) -> Result<Vec<ChangedPack>, RepositoryError> {
        let mut changed = Vec::new();
        for (key, version) in self.in_use.iter() {
            let Some(tip) = object(&self.tip.desired, key) else { continue };
            let published = self.published(key, Arc::clone(&tip)).await?;
            if !is_same_version(&published, &tip) {
                changed.push(ChangedPack { key: key.clone(), version: version.clone(), published });
            }
        }
        Ok(changed)
    }

    /// An object as it was before the first commit that changed it while agents used it. `tip` is
    /// the object now.
    async fn published(&self, key: &ObjectKey, tip: Arc<Object>) -> Result<Arc<Object>, RepositoryError> {
        let Some(file) = self.tip.desired.objects.get(key).map(|manifest| &manifest.file) else { return Ok(tip) };
        let versions = self.source.tree.earlier_versions(&self.tip.commit, slice::from_ref(file)).await?;
        let mut published = tip;
        for parent in versions.get(file).into_iter().flatten().filter_map(|version| version.parent.as_ref()) {
            let before = match self.source.load(parent).await {
                // The commit does not have the directory yet.
                Err(RepositoryError::NotFound { .. }) => break,
                before => before?,
            };
            let Some(old) = object(&before.desired, key) else { break };
            if is_same_version(&old, &published) {
                continue;
            }
            if in_use(&before.desired).changed_by(&old, &published).is_none() {
                // The version was still a draft, or its agents have rolled the edit out.
                break;
            }
            published = old;
        }
        Ok(published)
    }
}

fn object(desired: &Desired, key: &ObjectKey) -> Option<Arc<Object>> {
    desired.objects.get(key).map(|manifest| manifest.object())
}

fn in_use(desired: &Desired) -> PacksInUse {
    used_by(desired, desired)
}

/// The versions in `packs` that the agents in `agents` use.
pub(crate) fn used_by(agents: &Desired, packs: &Desired) -> PacksInUse {
    let of_kind = |desired: &Desired, kind: Kind| -> Vec<Arc<Object>> {
        let manifests = desired.objects.iter().filter(|(key, _)| key.kind == kind);
        manifests.map(|(_, manifest)| manifest.object()).collect()
    };
    let objects = [of_kind(packs, Kind::PROMPT_PACK), of_kind(agents, Kind::AGENT_RUNTIME)].concat();
    PacksInUse::among(&objects, &BTreeSet::new())
}
