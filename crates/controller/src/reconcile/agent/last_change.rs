//! Finds the commit that has last changed an agent, because several commits can arrive in one
//! fetch.

use crate::reconcile::Controller;
use crate::reconcile::sources::{Source, manifest_history};
use serin_api::version::Edit;
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::object::Object;
use serin_engine::Veto;
use serin_engine::engine::Evaluation;
use serin_engine::facts::Fact;
use serin_engine::input::deployed::VersionOrigin;
use serin_engine::input::world::World;
use serin_engine::state::candidates::ReleaseCommit;
use serin_git::{RepositoryError, trailer_of};
use serin_manifest::decision::RollbackReason;
use serin_manifest::decision::by_hand::ManualOutcome;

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

    /// The commit behind an edit that an `evaluation` has left without one. It only names the
    /// version, so an error does not end the pass.
    pub(super) async fn commit_of_edit(
        &self,
        source: &Source,
        world: &World,
        evaluation: &Evaluation,
    ) -> Option<ReleaseCommit> {
        let state = &evaluation.report.state;
        let has_started = evaluation.facts.iter().any(|fact| matches!(fact, Fact::Started { replaces: None, .. }));
        let commit = match world.version_origin {
            VersionOrigin::Cluster(_) => {
                let record = state.followed.as_ref()?;
                record.digest().filter(|digest| state.lacks_commit_of(digest))?;
                let commit = state.deployed_commit()?;
                // Something else has then made this version from the release of that commit.
                if record.replaced.iter().any(|release| release.passed_steps > 0 && release.commits.contains(commit)) {
                    return None;
                }
                // A tool can deploy a commit before Serin has fetched it. Serin tries only once.
                let is_new = has_started || world.state.deployed_commit() != Some(commit);
                is_new.then(|| commit.clone())?
            }
            VersionOrigin::Git => {
                Edit::of(&world.agent).filter(|edit| has_started && !edit.waits)?;
                search(source, &world.agent.agent_key(), world.origin.synced()?).await.ok()??
            }
        };
        let message = source.repository.commit_messages(&commit).await.ok()?.into_iter().next()?;
        // An edit that has waited starts with Serin's decision about the rollout before it.
        let is_decision = trailer_of(&message, "Rollout-Cluster").is_some();
        if is_decision && matches!(world.version_origin, VersionOrigin::Git) {
            return None;
        }
        let earlier = state.deployed_commits().len().saturating_sub(1);
        Some(ReleaseCommit { earlier, ..ReleaseCommit::new(commit, message.lines().next()?) })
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
        // The revert of a followed Deployment leaves an earlier abort as the agent's last change.
        && trailer("Rollout-Id").await.is_none_or(|id| id == rollout.as_str())
        && trailer("Rollout-Cluster").await.is_none();
    is_abort.then(|| Veto { rollout, reason: RollbackReason::Aborted, url: commit.short().to_owned() })
}

async fn search(source: &Source, agent: &AgentKey, tip: &CommitSha) -> Result<Option<CommitSha>, RepositoryError> {
    Ok(manifest_history::last_change(source, agent, tip).await?.map(|change| change.commit))
}
