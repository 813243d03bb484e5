//! The content of an agent's versions, as far as a pass has to find it out or to remember it.

use std::collections::BTreeSet;

use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::{Controller, PassError, Task};
use serin_api::Version;
use serin_api::prompt_pack::{PACK_NAME, PromptPack, resolve_pack};
use serin_api::version::content::{ContentItem, VersionContent};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::state::active::ActiveRollout;
use serin_engine::state::recorded::RolloutState;

impl Controller {
    /// Gives the last proven version its content, if the `manifest` is the first to include any.
    /// Git can have an edit of the pack that was refused until now, and that needs a rollout.
    pub(super) async fn assume_content(
        &self,
        state: &mut RolloutState,
        manifest: &Object,
        live: &Object,
    ) -> Result<(), PassError> {
        let Some(in_git) = VersionContent::of(manifest) else { return Ok(()) };
        let Some(proven) = state.last_proven().filter(|proven| proven.content().is_none()) else { return Ok(()) };
        // An earlier pass may have ended before it recorded the state.
        let content = match VersionContent::of(live) {
            Some(content) => content,
            None => VersionContent::new(self.live_pack(&proven, live.namespace(), &in_git).await?),
        };
        state.set_proven_content(content);
        Ok(())
    }

    /// The files that the pods of a version mount now, if its pack is in git.
    async fn live_pack(
        &self,
        of: &Version,
        namespace: &str,
        in_git: &VersionContent,
    ) -> Result<Option<ContentItem>, PassError> {
        let reference = of.pack_ref();
        let packs = self.cluster.list_where(&Kind::PROMPT_PACK, namespace, PACK_NAME, &reference.name).await?;
        let Some((pack, item)) = resolve_pack(&packs, namespace, &reference).ok().zip(in_git.of_pack(&reference))
        else {
            return Ok(None);
        };
        let Some(key) = PromptPack::content_of(pack) else { return Ok(None) };
        Ok(self.get(&key).await?.map(|files| ContentItem::of_pack(pack, &files, &item.file)))
    }

    /// Forgets the content from the status branch that git never had. Stable then gets the content
    /// that git has now.
    pub(super) async fn forget_lost_content(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        state: &mut RolloutState,
    ) -> Result<(), PassError> {
        let Some(content) = state.last_proven().and_then(|proven| proven.content().cloned()) else { return Ok(()) };
        let mut found = VersionContent::default();
        for item in content.items {
            if self.has_content(source, loaded, &item).await? {
                found.add(item);
            }
        }
        state.set_proven_content(found);
        Ok(())
    }

    /// Holds the copies that the pods of an agent may read, in its first pass since the start.
    pub(super) fn hold_copies(&self, agent: &AgentKey, live: &Object, state: &RolloutState) {
        if !self.reference_index.has(agent) {
            let versions =
                state.earlier_versions().into_iter().chain(state.active.as_ref().and_then(ActiveRollout::version));
            let items = versions.filter_map(|version| version.content().cloned()).flat_map(|content| content.items);
            self.copies.hold(agent, items.chain(VersionContent::of_all_versions(live)).map(|item| item.copy_key()));
        }
    }

    /// Releases the copies that none of these AgentRuntimes names, and no `proven` version needs
    /// for a revert or `kubectl rollout undo`. Returns the tasks that delete them.
    pub(super) fn release_copies<'a>(
        &self,
        agent: &AgentKey,
        naming: impl IntoIterator<Item = &'a Object>,
        proven: &[Version],
    ) -> Vec<Task> {
        let earlier = proven.iter().filter_map(Version::content).flat_map(|content| content.items.clone());
        let items = naming.into_iter().flat_map(VersionContent::of_all_versions).chain(earlier);
        let needed: BTreeSet<ObjectKey> = items.map(|item| item.copy_key()).collect();
        self.copies.release(agent, &needed).into_iter().map(Task::Object).collect()
    }
}
