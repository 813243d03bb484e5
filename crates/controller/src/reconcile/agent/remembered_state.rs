//! What the status branch remembers of an agent whose state is lost, for example with its cluster.
//!
//! An agent that is deleted and created again has no status on the branch any more, so it starts
//! without a state.

use std::slice::from_ref;
use std::sync::Arc;

use crate::reconcile::sources::manifest_history::{earlier_file, read_manifest};
use crate::reconcile::sources::status_files::read_status;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::{Controller, PassError};
use serin_api::workload::{VersionSource, deployment_of, with_pods_of};
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::rules::remembered;
use serin_engine::state::recorded::RolloutState;
use serin_git::RepositoryError;
use serin_report::AgentStatus;

impl Controller {
    /// Whether the source of an agent is not loaded. Then an agent without a state must record
    /// nothing, because the status branch may have its state.
    pub(super) fn awaits_source(&self, live: &Object) -> bool {
        let owner = self.sources.owner_of(live).filter(|_| !live.is_terminating());
        owner.is_some_and(|source| source.loaded().is_none() && source.options.status.is_some())
    }

    /// The status that the status branch has for an agent.
    pub(crate) async fn remembered_status(
        &self,
        agent: &AgentKey,
        source: &Arc<Source>,
    ) -> Result<Option<AgentStatus>, PassError> {
        // Each source has a mirror of its own, and only that of the writer has the branch.
        let writer = self.sources.get(self.status.branches.writer_of(&source.options.name)).unwrap_or(source);
        match self.status_commit(writer, agent).await? {
            Some(commit) => read_status(writer, &commit, agent).await,
            None => Ok(None),
        }
    }

    /// The state that the status branch has for an agent.
    pub(crate) async fn remembered_state(
        &self,
        agent: &AgentKey,
        source: &Arc<Source>,
    ) -> Result<RolloutState, PassError> {
        let state = self.remembered_status(agent, source).await?.and_then(|status| status.state).unwrap_or_default();
        // Only a status of the build c76c927 has a last result. It moves no rollout forward.
        Ok(RolloutState {
            last_result: state.last_result.clone(),
            followed: None,
            ..state.without_cluster().unwrap_or_default()
        })
    }

    /// Forgets the proven versions from the status branch that are forged, or whose PromptPack was
    /// deleted, and content that is lost.
    pub(super) async fn forget_unusable_versions(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        agent: &AgentKey,
        state: &mut RolloutState,
    ) -> Result<(), PassError> {
        let key = ObjectKey::agent(agent);
        let manifest = loaded.desired.objects.get(&key);
        if let Some(manifest) = manifest.map(|manifest| manifest.object())
            && VersionSource::of(&manifest) == VersionSource::Cluster
        {
            return self.recover_stable(&manifest, state).await;
        }
        let Some(manifest) = manifest.filter(|manifest| remembered::are_needed(state, &manifest.object())) else {
            return Ok(());
        };
        let live = self.cluster.list(&Kind::PROMPT_PACK, Some(&agent.namespace)).await?;
        remembered::forget_deleted(state, &manifest.object(), &loaded.desired, &live);
        self.forget_lost_content(source, loaded, state).await?;
        let mut earlier: Vec<Object> = Vec::new();
        // With a `workloadRef`, the Deployment has the versions.
        let now = manifest.object();
        let key = deployment_of(&now).unwrap_or(key);
        let mut next = loaded.desired.objects.get(&key).map(|it| (loaded.commit.clone(), it.file.clone()));
        while let Some((commit, file)) = next.take() {
            let mut versions = source.tree.earlier_versions(&commit, from_ref(&file)).await?;
            let versions = versions.remove(&file).unwrap_or_default();
            // The newest first. One at a time, because a file can be large and have many versions.
            for version in &versions {
                let Some(manifest) = read_manifest(source, &key, &file, &version.blob).await? else { continue };
                let manifest = if key.kind == Kind::DEPLOYMENT { with_pods_of(&now, &manifest) } else { manifest };
                state.restore_proven_pods(&manifest);
                earlier.push(manifest);
                if remembered::were_all_in_git(state, &earlier) {
                    return Ok(());
                }
            }
            if let Some(parent) = versions.into_iter().next_back().and_then(|oldest| oldest.parent) {
                let file = match earlier_file(source, &key, &parent, &commit, &file).await {
                    Err(RepositoryError::TooLarge { .. }) => None,
                    file => file?,
                };
                next = file.map(|file| (parent, file));
            }
        }
        remembered::forget_forged(state, &earlier);
        Ok(())
    }

    /// The newest commit with the status of an agent, on the status branch that `writer` writes.
    async fn status_commit(&self, writer: &Source, agent: &AgentKey) -> Result<Option<CommitSha>, PassError> {
        let Some((branch, _)) = &writer.options.status else { return Ok(None) };
        let pass = self.status.branches.begin(&writer.options.name);
        if let Some(known) = self.status.branches.commit_with(&pass, agent) {
            return Ok(known);
        }
        // Many agents of a new cluster ask at the same time, and one of them fetches.
        let _guard = writer.begin_fetch().await;
        if let Some(known) = self.status.branches.commit_with(&pass, agent) {
            return Ok(known);
        }
        let tip = writer.repository.fetch_branch(branch).await?;
        self.status.branches.fetched(&pass, tip.as_ref());
        Ok(tip)
    }
}
