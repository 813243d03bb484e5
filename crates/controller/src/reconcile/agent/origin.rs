//! Reads what git says about one agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::reconcile::memory::reference_index::AgentReferences;
use crate::reconcile::sources::manifest_history::{Removal, removal_since};
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::{Controller, PassError};
use serin_api::PromptPackRef;
use serin_api::prompt_pack::{PromptPack, resolve_pack};
use serin_api::version::content::VersionContent;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::input::world::World;
use serin_engine::state::recorded::RolloutState;
use serin_engine::{AgentOrigin, ClusterManifest, GitView, ManifestStatus};

/// The fields of a [`World`] that come from git.
pub(super) struct Origin {
    pub(super) origin: AgentOrigin,
    pub(super) history_gap: Option<String>,
}

impl Controller {
    /// Where the spec of the agent comes from. `is_synced`: its `manifest` was applied.
    pub(super) async fn origin(
        &self,
        agent: &AgentKey,
        live: &Object,
        source: Option<&(Arc<Source>, Arc<LoadedCommit>)>,
        manifest: Option<ClusterManifest>,
        is_synced: bool,
        state: &RolloutState,
    ) -> Result<Origin, PassError> {
        let Some((source, loaded)) = source else {
            // Its source is not loaded yet, or has just deleted the manifest. In both cases the
            // agent is not managed by hand.
            let owner = self.sources.owner_of(live).or_else(|| self.sources.possible_owner_of(live));
            let origin = owner.map_or(AgentOrigin::ByHand, |source| {
                AgentOrigin::Git(GitView {
                    synced: None,
                    ancestors: BTreeSet::new(),
                    removals: BTreeMap::new(),
                    manifest: None,
                    edit: None,
                    manifest_status: source.why_absent(agent).map_or(ManifestStatus::Unread, ManifestStatus::Invalid),
                    decision: source.decision_progress(agent),
                })
            });
            return Ok(Origin { origin, history_gap: None });
        };
        let synced = is_synced.then(|| loaded.commit.clone());
        let (mut ancestors, mut removals) = (BTreeSet::new(), BTreeMap::new());
        for commit in state.commits() {
            if source.repository.contains(&loaded.commit, commit).await? {
                ancestors.insert(commit.clone());
            }
        }
        let mut history_gap = None;
        for (rollout, since) in state.searches_for_removal(&ancestors) {
            match removal_since(source, agent, since, loaded, state).await? {
                Removal::Found(removal) => {
                    ancestors.insert(removal.commit.clone());
                    removals.insert(rollout.clone(), removal);
                }
                Removal::Unknown(why) if state.rollout() == Some(rollout) => history_gap = Some(why),
                // A rejected candidate stays rejected.
                Removal::Unknown(_) | Removal::None => {}
            }
        }
        let (manifest, edit) = manifest.map(|manifest| (manifest.object, manifest.edit)).unzip();
        let origin = AgentOrigin::Git(GitView {
            synced,
            ancestors,
            removals,
            manifest,
            edit: edit.flatten(),
            manifest_status: match loaded.why_invalid(&ObjectKey::agent(agent)).or_else(|| source.remote.load_error()) {
                Some(why) => ManifestStatus::Invalid(why),
                None if is_synced => {
                    let edits = self.sources.iter().find_map(|source| source.unapplied.pack_edit(agent));
                    edits.map_or(ManifestStatus::Valid, ManifestStatus::PackEdited)
                }
                None => match source.unapplied.refusal(&ObjectKey::agent(agent)) {
                    Some(why) => ManifestStatus::Refused(why),
                    None => ManifestStatus::Valid,
                },
            },
            decision: source.decision_progress(agent),
        });
        Ok(Origin { origin, history_gap })
    }
}

/// An agent does not run as git says if the manifest of an object that it uses is not applied.
pub(super) fn note_unapplied_reference(source: &Source, world: &mut World) {
    let Some(loaded) = source.loaded().filter(|_| source.unapplied.has_others()) else { return };
    // The edit of a pack is refused for the agents that mount it, and not for those with a copy.
    let copied = VersionContent::of_all_versions(&world.agent)
        .into_iter()
        .filter_map(|it| Some([it.as_pack()?.key(), it.key()]));
    let copied: BTreeSet<ObjectKey> = copied.flatten().collect();
    let why = used_objects(source, &loaded, world).iter().find_map(|key| match copied.contains(key) {
        true => loaded.why_invalid(key),
        false => source.why_unapplied(&loaded, key),
    });
    if let (Some(why), AgentOrigin::Git(GitView { manifest_status: status @ ManifestStatus::Valid, .. })) =
        (why, &mut world.origin)
    {
        *status = ManifestStatus::Refused(why);
    }
}

/// The objects that the pods and the routes of an agent use, or would use if they were applied.
fn used_objects(source: &Source, loaded: &LoadedCommit, world: &World) -> Vec<ObjectKey> {
    let (agent, namespace) = (&world.agent, world.agent.namespace());
    let AgentReferences { providers, tool_registries, routes, .. } =
        AgentReferences::of(agent, &RolloutState::default());
    let refused = source.unapplied.refused().into_iter().filter(|key| key.kind == Kind::PROMPT_PACK);
    let refused = refused.filter_map(|key| Some(loaded.desired.objects.get(&key)?.object()));
    let packs: Vec<Arc<Object>> = world.references.packs.iter().cloned().chain(refused).collect();
    let references = ["/spec/promptPackRef", "/spec/rollout/candidate/promptPackRef"].into_iter();
    let references = references.filter_map(|field| PromptPackRef::read(agent.at(field)?));
    let used = references.filter_map(|reference| resolve_pack(&packs, namespace, &reference).ok());
    let with_content = used.flat_map(|pack| PromptPack::content_of(pack).into_iter().chain([pack.key()]));
    let copied = VersionContent::of_all_versions(agent).into_iter().map(|item| item.key());
    with_content.chain(providers).chain(tool_registries).chain(routes).chain(copied).collect()
}
