//! Creates the copies that pods read instead of objects from git, and deletes them when no version
//! needs them.
//!
//! The copies of a manifest are made before it is applied. If the cluster or a policy refuses one,
//! the manifest is not applied.

use std::sync::Arc;

use jiff::SignedDuration;

use crate::reconcile::follow::orphan::agent_of_stable;
use crate::reconcile::leader::Leading;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::apply_manifest::{Sending, is_transient};
use crate::reconcile::sync::live_reader::LiveReader;
use crate::reconcile::{Controller, NextTasks, PassError, Task, get_if_served};
use serin_api::inherited::{prune_protection, with_app_metadata};
use serin_api::names::{CONTENT_ANNOTATION, COPY_LABEL};
use serin_api::other_tools::is_kept;
use serin_api::version::content::{CONTENT_KINDS, ContentItem, VersionContent, original_of};
use serin_api::version::without_data;
use serin_base::ids::SourceName;
use serin_base::object::{Apply, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part};
use serin_cluster::ClusterError;
use serin_manifest::apply::tracked_by;
use serin_manifest::workload::followed::used_by_pods;

/// How long a copy stays while some agents have had no pass since the start.
pub(super) const UNUSED_RETRY: SignedDuration = SignedDuration::from_mins(1);

impl Controller {
    /// Makes the copies that the `manifest` of an agent names. Returns why one is refused.
    pub(super) async fn copy_content(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        manifest: &Object,
    ) -> Result<Option<String>, PassError> {
        let items = VersionContent::of_all_versions(manifest);
        self.copies.hold(&manifest.agent_key(), items.iter().map(ContentItem::copy_key));
        for item in &items {
            if let Some(copy) = self.intact_copy(item).await? {
                if !item.is_from_git() && !is_kept(&copy) {
                    self.protect_copy(leading, source, &copy).await?;
                }
                continue;
            }
            // Agents share copies. The passes that waited find the copy in the cache of the writer.
            let _only_writer = source.copying.lock().await;
            if self.intact_copy(item).await?.is_none()
                && let Some(why) = self.make_copy(leading, source, loaded, item).await?
            {
                return Ok(Some(why));
            }
        }
        Ok(None)
    }

    /// Annotates a copy that 0.4.0 has made. Pods can read it as it is, so a refusal stops nothing.
    async fn protect_copy(&self, leading: &Leading, source: &Source, copy: &Object) -> Result<(), PassError> {
        let Some(patch) = MergePatch::of(copy, Part::Main, prune_protection()) else { return Ok(()) };
        let writer = source.options.writer(copy.namespace());
        match self.cluster.as_writer(leading, writer.as_deref())?.patch(&patch).await {
            Err(error) if is_transient(&error) => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn intact_copy(&self, item: &ContentItem) -> Result<Option<Arc<Object>>, ClusterError> {
        Ok(get_if_served(&*self.cluster, &item.copy_key()).await?.filter(|copy| item.is_intact(copy)))
    }

    /// Whether the pods can get this content.
    pub(crate) async fn has_content(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        item: &ContentItem,
    ) -> Result<bool, PassError> {
        Ok(self.intact_copy(item).await?.is_some() || self.find_content(source, loaded, item).await?.is_some())
    }

    /// An object with this content, from the cluster or from git.
    pub(crate) async fn find_content(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        item: &ContentItem,
    ) -> Result<Option<Arc<Object>>, PassError> {
        if let Some(manifest) = loaded.with_content(item) {
            return Ok(Some(manifest));
        }
        for key in [item.copy_key(), item.key()] {
            if let Some(live) = get_if_served(&*self.cluster, &key).await?.filter(|live| item.is_in(live)) {
                return Ok(Some(live));
            }
        }
        Ok(if item.is_from_git() { source.earlier_content(&loaded.commit, item).await? } else { None })
    }

    /// Returns why the copy is refused. Content that is nowhere to be found refuses nothing: only
    /// stable can have such content, and a new version must still be able to replace it.
    async fn make_copy(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        item: &ContentItem,
    ) -> Result<Option<String>, PassError> {
        if let Some(why) = self.why_not_admitted(leading, source, loaded, item).await? {
            return Ok(Some(why));
        }
        let Some(original) = self.find_content(source, loaded, item).await? else { return Ok(None) };
        let key = item.copy_key();
        let mut object = item.copy_of(&original, &source.options.name);
        if let Some(installation) = &self.options.installation {
            installation.mark(&mut object);
        }
        let apply = Apply { object, manager: FieldManager::Rollout, expect: Expect::Absent, part: Part::Main };
        let writer = source.options.writer(&key.namespace);
        let cluster = self.cluster.as_writer(leading, writer.as_deref())?;
        let written = async {
            let changed = get_if_served(&*self.cluster, &key).await?.filter(|live| live.label(COPY_LABEL).is_some());
            if let Some(uid) = changed.and_then(|live| live.uid()) {
                cluster.delete(&key, &uid).await?;
            }
            if let Some(why) = self.policy_denial(&*cluster, source, loaded, &apply).await? {
                return Ok(Some(why.trim_start_matches(": ").to_owned()));
            }
            let mut answer = cluster.apply(&apply).await;
            if !item.is_from_git() && answer.as_ref().is_err_and(ClusterError::is_denial) {
                let object = with_app_metadata(apply.object.clone(), &original);
                answer = cluster.apply(&Apply { object, ..apply.clone() }).await;
            }
            answer.map(|_| None)
        };
        let why = match written.await {
            // The watch does not show it yet.
            Err(error) if is_transient(&error) || matches!(error, ClusterError::Exists { .. }) => {
                return Err(error.into());
            }
            answer => answer.unwrap_or_else(|error: ClusterError| Some(error.to_string())),
        };
        let why = why.map(|why| if item.is_from_git() { why } else { without_data(&original, &why) });
        Ok(why.map(|why| format!("cannot copy {}: {why}", item.key())))
    }

    /// Why the objects with this content in git are refused. A copy must not take their content
    /// past a policy, and the sync may not have tried them yet.
    async fn why_not_admitted(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        item: &ContentItem,
    ) -> Result<Option<String>, PassError> {
        let Some(original) = loaded.with_content(item) else { return Ok(None) };
        let pack = item.as_pack().and_then(|pack| Some(loaded.desired.objects.get(&pack.key())?.object()));
        for manifest in [original].into_iter().chain(pack) {
            let key = manifest.key();
            let live = get_if_served(&*self.cluster, &key).await?;
            // The spec of a PromptPack cannot change, so only a new one can be tried.
            if key.kind == Kind::PROMPT_PACK && live.is_some() {
                continue;
            }
            let plan = self.plan_one(source, loaded, manifest, live.as_slice(), &[]);
            if let Some(refused) = plan.refused.first() {
                return Ok(Some(refused.why.clone()));
            }
            if let Some(apply) = plan.applies.first()
                && self.send_manifest(leading, source, loaded, apply, Sending::DryRun).await?.is_none()
            {
                return Ok(Some(source.unapplied.refusal(&key).unwrap_or_else(|| format!("{key} is refused"))));
            }
        }
        Ok(None)
    }

    /// The keys of the copies that no agent is known to need.
    pub(super) async fn unheld_copies(&self, source: &Source) -> Result<Vec<ObjectKey>, ClusterError> {
        let (mut reader, mut found) = (LiveReader::new(&*self.cluster), Vec::new());
        for kind in CONTENT_KINDS.iter().filter(|kind| source.options.rules.grants_kind(kind)) {
            let keys = reader.keys(kind, &source.options.rules.namespaces).await?.into_iter();
            found.extend(keys.filter(|key| original_of(key).is_some() && !self.copies.is_held(key)));
        }
        Ok(found)
    }

    /// Deletes an object if it is a copy of this Serin that no version needs.
    pub(super) async fn delete_unused_copy(&self, leading: &Leading, key: &ObjectKey) -> Result<NextTasks, PassError> {
        let is_unused = || original_of(key).is_some() && !self.copies.is_held(key);
        let live = if is_unused() { self.get(key).await? } else { None };
        let maker = |live: &Arc<Object>| self.sources.get(&SourceName::new(live.label(COPY_LABEL)?)).zip(live.uid());
        let Some((source, uid)) = live.as_ref().and_then(maker) else { return Ok(NextTasks::default()) };
        let is_marked =
            live.as_ref().zip(self.options.installation.as_ref()).is_some_and(|(it, own)| own.has_marked(it));
        if !is_marked && self.has_foreign_agent(&key.namespace).await? {
            return Ok(NextTasks::default());
        }
        if self.has_unseen_users().await? || self.is_used_without_agent(key).await? {
            let later = vec![self.later(Task::Object(key.clone()), UNUSED_RETRY)];
            return Ok(NextTasks { later, ..NextTasks::default() });
        }
        let _only_writer = source.copying.lock().await;
        if is_unused() {
            let writer = source.options.writer(&key.namespace);
            self.cluster.as_writer(leading, writer.as_deref())?.delete(key, &uid).await?;
        }
        Ok(NextTasks::default())
    }

    /// Whether an agent of another installation may need a copy in this `namespace`.
    async fn has_foreign_agent(&self, namespace: &str) -> Result<bool, PassError> {
        let Some(own) = &self.options.installation else { return Ok(false) };
        let agents = self.cluster.list(&Kind::AGENT_RUNTIME, Some(namespace)).await?;
        Ok(agents.iter().any(|agent| tracked_by(agent).is_some() && !own.has_marked(agent)))
    }

    /// Whether the stable Deployment of a followed agent has outlived it, and reads this `copy`.
    async fn is_used_without_agent(&self, copy: &ObjectKey) -> Result<bool, PassError> {
        for key in self.cluster.keys(&Kind::DEPLOYMENT, Some(&copy.namespace)).await? {
            if agent_of_stable(&key).is_some_and(|agent| !self.reference_index.has(&agent))
                && self.get(&key).await?.is_some_and(|it| used_by_pods(&it).contains(copy))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether an agent that reads copies has had no pass since the start.
    async fn has_unseen_users(&self) -> Result<bool, PassError> {
        for key in self.keys(&Kind::AGENT_RUNTIME).await? {
            if key.as_agent().is_some_and(|agent| !self.reference_index.has(&agent))
                && let Some(live) = self.get(&key).await?
                && live.annotation(CONTENT_ANNOTATION).is_some()
                && self.sources.owner_of(&live).is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
