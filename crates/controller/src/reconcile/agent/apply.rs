//! The first step of a pass: applies the manifest of an agent, with the versions that it may run.

use std::sync::Arc;

use jiff::Timestamp;

use crate::reconcile::follow::live::release_id;
use crate::reconcile::leader::Leading;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::REFUSED_RETRY;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use serin_api::switches::is_suspended;
use serin_api::workload::followed_deployment;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey};
use serin_engine::input::deployed::{DeployUpdate, ReleaseId};
use serin_engine::input::git::GitReach;
use serin_engine::state::recorded::RolloutState;
use serin_engine::stored::recorded_state;
use serin_engine::{ClusterManifest, is_contested};

/// What a pass has read before its first write.
pub(super) struct AgentPass<'a> {
    pub(super) agent: &'a AgentKey,
    pub(super) live: Option<Arc<Object>>,
    /// See `ToolObjects::release`.
    pub(super) release: Option<ReleaseId>,
    /// The state in its AgentRollout.
    pub(super) recorded: Option<RolloutState>,
    /// The state from the status branch, if the AgentRollout has none.
    pub(super) remembered: RolloutState,
    /// The source that has the agent, and its commit.
    pub(super) managing: Option<(Arc<Source>, Arc<LoadedCommit>)>,
    /// Whether Serin knows enough about that source to confirm a status.
    pub(super) knows_source: bool,
    /// Whether the git server of each source is reachable.
    pub(super) reaches: Vec<(&'a Arc<Source>, GitReach)>,
}

impl AgentPass<'_> {
    pub(super) fn source(&self) -> Option<&Arc<Source>> {
        self.managing.as_ref().map(|(source, _)| source)
    }

    pub(super) fn state(&self) -> &RolloutState {
        self.recorded.as_ref().unwrap_or(&self.remembered)
    }

    /// Why the manifest is not applied, as of now.
    pub(super) fn refusal(&self) -> Option<String> {
        self.source()?.unapplied.refusal(&ObjectKey::agent(self.agent))
    }
}

/// The result of the first step.
#[derive(Default)]
pub(super) struct AppliedAgent {
    /// The state that has decided which version stable keeps.
    pub(super) state: RolloutState,
    /// The manifest as the cluster gets it. `None`: git has no valid one.
    pub(super) manifest: Option<ClusterManifest>,
    /// The live agent with that manifest. `None`: it was not applied.
    pub(super) synced: Option<Arc<Object>>,
    /// The next try, if it was not.
    pub(super) retry: Option<(Task, Timestamp)>,
    pub(super) deploy_update: DeployUpdate,
    pub(super) next: NextTasks,
}

impl AppliedAgent {
    pub(super) fn object(&self) -> Option<&Object> {
        self.manifest.as_ref().map(|manifest| &*manifest.object)
    }
}

impl Controller {
    /// Reads an agent, its state and its source. `None`: that source has to be loaded first.
    pub(super) async fn begin_pass<'a>(&'a self, agent: &'a AgentKey) -> Result<Option<AgentPass<'a>>, PassError> {
        // Read before the manifest, so that the fetch is not newer than the commit of this pass.
        let now = self.clock.now();
        let reaches = Vec::from_iter(self.sources.iter().map(|source| (source, source.remote.take_reach(agent, now))));
        let live = self.get(&ObjectKey::agent(agent)).await?;
        let agent_rollout = self.get(&ObjectKey::agent_rollout(agent)).await?;
        let recorded = match &live {
            Some(live) => recorded_state(live, agent_rollout.as_deref())?,
            None => None,
        };
        if recorded.is_none() && live.as_ref().is_some_and(|live| self.awaits_source(live)) {
            return Ok(None);
        }
        let managing = self.sources.managing(agent, live.as_deref());
        // Only a sync finds out which of the objects that the agent uses are not applied.
        let knows_source = match &managing {
            Some((source, loaded)) => source.has_synced() || !loaded.has_manifest(agent),
            None => {
                let owner = live.as_ref().and_then(|live| self.sources.owner_of(live));
                owner.is_none_or(|owner| owner.loaded().is_some())
            }
        };
        let mut remembered = RolloutState::default();
        if let Some((source, loaded)) = &managing
            && recorded.is_none()
        {
            remembered = self.remembered_state(agent, source).await?;
            self.forget_unusable_versions(source, loaded, agent, &mut remembered).await?;
        }
        let release = match live.as_deref().and_then(followed_deployment) {
            Some(deployment) => release_id(&*self.cluster, &deployment).await?,
            None => None,
        };
        Ok(Some(AgentPass { agent, live, release, recorded, remembered, managing, knows_source, reaches }))
    }

    /// Applies the manifest, unless it is refused, or the agent is suspended or contested.
    pub(super) async fn apply_agent(&self, leading: &Leading, pass: &AgentPass<'_>) -> Result<AppliedAgent, PassError> {
        let live = pass.live.as_ref();
        let mut state = pass.state().clone();
        if let Some(live) = live {
            self.hold_copies(pass.agent, live, &state);
        }
        let in_git = pass.managing.as_ref().and_then(|(_, loaded)| loaded.manifest(pass.agent));
        let (Some((source, loaded)), Some(in_git)) = (&pass.managing, in_git) else {
            return Ok(AppliedAgent { state, ..AppliedAgent::default() });
        };
        state.leave_in_place_with(&in_git);
        let mut followed = self.follow(source, loaded, in_git, pass.live.as_deref(), &state).await?;
        if let Some(live) = live {
            self.assume_content(&mut state, &followed.manifest, live).await?;
        }
        // The spec keeps the proven version. A new one becomes the candidate, in an annotation.
        let manifest = ClusterManifest::of(followed.manifest, &state);
        let is_left_alone = live.is_some_and(|live| is_suspended(live) || is_contested(live, self.clock.now()));
        let mut synced = None;
        if let Some(why) = &followed.refusal {
            source.refuse(&ObjectKey::agent(pass.agent), why);
        } else if !is_left_alone {
            synced = self.sync_agent(leading, source, loaded, &manifest.object, pass.live.clone()).await?;
        }
        if is_left_alone {
            followed.update = DeployUpdate::Nothing;
        }
        // Watches do not report a new namespace or a new role, so a refused manifest is retried.
        let retry = synced.is_none().then(|| self.later(Task::Agent(pass.agent.clone()), REFUSED_RETRY));
        Ok(AppliedAgent {
            state,
            manifest: Some(manifest),
            synced,
            retry,
            deploy_update: followed.update,
            next: followed.next,
        })
    }
}
