//! Finds the commit that has last changed an agent, because several commits can arrive in one
//! fetch.

use crate::decision::RollbackReason;
use crate::decision::by_hand::ManualOutcome;
use crate::git::RepositoryError;
use crate::ids::{AgentKey, CommitSha};
use crate::object::Object;
use crate::reconcile::Controller;
use crate::reconcile::sources::{Source, manifest_history};
use crate::rollout::Veto;
use crate::rollout::facts::Fact;

impl Controller {
    /// The commit that has last changed the spec of the agent `live`. Its manifest was applied from
    /// the commit `tip`. `has_news`: its status may differ from the one on the status branch.
    pub(crate) async fn last_change(
        &self,
        source: &Source,
        live: &Object,
        tip: &CommitSha,
        has_news: bool,
    ) -> CommitSha {
        let agent = live.agent_key();
        match self.status.cache.last_spec(live) {
            Some((true, Some(commit))) => commit,
            // After a restart, the status branch still has the commit.
            None if !has_news => tip.clone(),
            known => {
                let found = match self.status.cache.unseen_decision(&agent) {
                    Some(ours) => Some(ours),
                    // The commit is only shown to people, so an error does not end the pass.
                    None => search(source, &agent, tip).await.ok().flatten(),
                };
                found.or(known.and_then(|(_, commit)| commit)).unwrap_or_else(|| tip.clone())
            }
        }
    }
}

/// The veto of `serin abort`, if its commit has withdrawn the version that the `facts` roll back.
pub(super) async fn abort_in_git(source: &Source, agent: &AgentKey, tip: &CommitSha, facts: &[Fact]) -> Option<Veto> {
    let rollout = facts.iter().find_map(|fact| match fact {
        Fact::RolledBack { rollout, reason: RollbackReason::Withdrawn, .. } => Some(rollout.clone()),
        _ => None,
    })?;
    // Only the reason of the rollback depends on this search, so an error does not end the pass.
    let commit = search(source, agent, tip).await.ok()??;
    let trailer = async |name| source.repository.trailer(&commit, name, "").await.ok().flatten();
    // The commit of `serin abort` names no cluster, unlike the commits of the daemon.
    let is_abort = trailer("Rollout-Outcome").await? == ManualOutcome::RolledBack.as_str()
        && trailer("Rollout-Agent").await? == agent.to_string()
        && trailer("Rollout-Cluster").await.is_none();
    is_abort.then(|| Veto { rollout, reason: RollbackReason::Aborted, url: commit.short().to_owned() })
}

async fn search(source: &Source, agent: &AgentKey, tip: &CommitSha) -> Result<Option<CommitSha>, RepositoryError> {
    Ok(manifest_history::last_change(source, agent, tip).await?.map(|change| change.commit))
}
