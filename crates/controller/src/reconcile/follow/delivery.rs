//! Reads what `follow/delivery` needs from git and from the cluster.

use super::history::{MAX_COMMITS, RevertPaths};
use super::live::verdict_pods;
use serin_api::deploy_tool::{DeployTool, ProblemState, ToolRevision, ToolStatus};
use serin_api::names::REVISION_ANNOTATION;
use serin_api::pods::has_ended;
use serin_base::ids::{BranchName, CommitSha};
use serin_base::object::Object;
use serin_cluster::ClusterReader;
use serin_engine::follow::assess::FollowInput;
use serin_engine::follow::delivery::{correction, partial};
use serin_engine::state::delivery::{ChangeState, TrackedChange};
use serin_git::RepositoryError;

pub(super) struct DeliveryReader<'a> {
    pub(super) cluster: &'a dyn ClusterReader,
    pub(super) paths: &'a RevertPaths<'a>,
    pub(super) branch: Option<&'a BranchName>,
    pub(super) deployment: Option<&'a Object>,
    pub(super) release: Option<&'a Object>,
}

impl DeliveryReader<'_> {
    /// Fills in `seen.delivery`. Replaces a partial release with the recorded version.
    pub(super) async fn read(&self, seen: &mut FollowInput<'_>) -> Result<(), RepositoryError> {
        seen.delivery.log = self.log(seen).await?;
        let annotation = self.deployment.and_then(|deployment| deployment.annotation(REVISION_ANNOTATION));
        if let Some(revision) = annotation.map(ToolRevision::new).filter(|revision| revision.commit().is_some()) {
            seen.delivery.named = revision.commit();
            seen.delivery.is_named_fetched = self.paths.commit_of(&revision).await?.is_some();
        }
        // A hook that waits for the verdict shows that the tool has applied the version.
        if let Some(partial) = self.deployment.and_then(|deployment| partial::of(seen, deployment))
            && !self.has_waiting_hook(seen).await
            && let Some(recorded) = seen.recorded_agent()
        {
            seen.joined = Ok(recorded);
            seen.delivery.partial = Some(partial);
            // Argo CD does not compare hooks, so it can be in sync already.
            seen.tool.applied = None;
        }
        seen.delivery.is_corrected = correction::may_wait(seen) && if_comparable(self.is_corrected(seen).await)?;
        Ok(())
    }

    async fn log(&self, seen: &FollowInput<'_>) -> Result<Vec<TrackedChange>, RepositoryError> {
        let Some(pushed) = &seen.pushed else { return Ok(Vec::new()) };
        let mut log = seen.before.change_log();
        if log.first().is_some_and(|newest| newest.commit == *pushed) {
            return Ok(log);
        }
        // A force push or other `revertPaths` can remove commits.
        while let Some(newest) = log.first()
            && !self.paths.is_in(Some(pushed), &newest.commit).await?
        {
            log.remove(0);
        }
        let Some(known) = log.first() else {
            return Ok(vec![TrackedChange { commit: pushed.clone(), state: ChangeState::Pushed }]);
        };
        let problem = seen.before.delivery.problem.as_ref().filter(|problem| problem.state == ProblemState::Failed);
        let failed = problem.and_then(|problem| problem.commit.as_ref());
        let mut changes = self.paths.recent_changes(Some(&known.commit)).await?;
        self.paths.order_by_arrival(&mut changes, &[seen.tool.applied.as_ref(), seen.tool.attempted.as_ref()]).await?;
        for new in changes.into_iter().rev() {
            for earlier in log.iter_mut().filter(|earlier| earlier.state == ChangeState::Pushed) {
                // The edits of a file that cannot be parsed are unknown.
                if failed == Some(&earlier.commit)
                    || if_comparable(self.overwrites(&new.commit, &earlier.commit).await)?
                {
                    earlier.state = ChangeState::Overwritten { by: new.commit.clone() };
                }
            }
            let state = if new.merged.is_empty() { ChangeState::Pushed } else { ChangeState::Merged };
            log.insert(0, TrackedChange { commit: new.commit, state });
            log.truncate(MAX_COMMITS);
        }
        Ok(log)
    }

    async fn overwrites(&self, later: &CommitSha, earlier: &CommitSha) -> Result<bool, RepositoryError> {
        let Some(parent) = self.paths.parent_of(earlier).await? else { return Ok(false) };
        // A commit on another branch lacks the earlier one, and has not changed its values.
        if !self.paths.is_in(Some(later), earlier).await? {
            return Ok(false);
        }
        Ok(self.paths.changes(earlier, later).await?.replaces(&self.paths.changes(&parent, earlier).await?))
    }

    /// Whether the tool would replace the candidate if it did not wait for the verdict.
    async fn is_corrected(&self, seen: &FollowInput<'_>) -> Result<bool, RepositoryError> {
        if seen.tool.activity.as_ref().is_some_and(|activity| activity.has_newer_release) {
            return Ok(true);
        }
        let Some(release) = self.release else {
            // The tool may run in another cluster.
            let tool = self.deployment.and_then(DeployTool::of);
            let is_controller = matches!(tool, Some(DeployTool::ArgoCd(_) | DeployTool::Flux(_)));
            return Ok(is_controller && self.edits_candidate(seen).await? && self.has_waiting_hook(seen).await);
        };
        let follows_branch = self.branch.is_some_and(|branch| ToolStatus(release).may_follow(branch.as_str()));
        Ok(follows_branch && self.edits_candidate(seen).await?)
    }

    /// Whether git has changed a value of the candidate again. If the candidate was behind the
    /// branch when it appeared, the tool may follow a tag, and nothing counts as a correction.
    async fn edits_candidate(&self, seen: &FollowInput<'_>) -> Result<bool, RepositoryError> {
        let Some(version) = &seen.before.version else { return Ok(false) };
        let Some(appeared_at) = version.appeared_at.as_ref().filter(|_| version.appeared_at == version.commit) else {
            return Ok(false);
        };
        let later = self.paths.changes(appeared_at, self.paths.tip).await?.edits();
        for commit in &version.commits {
            let Some(parent) = self.paths.parent_of(commit).await? else { continue };
            let edits = self.paths.changes(&parent, commit).await?.edits();
            if edits.iter().any(|edit| later.iter().any(|later| later.place == edit.place)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_waiting_hook(&self, seen: &FollowInput<'_>) -> bool {
        let pods = verdict_pods(self.cluster, &seen.manifest.agent_key()).await;
        pods.iter().any(|pod| !has_ended(pod) && !pod.is_terminating())
    }
}

/// A repository that is too large to compare, or a lost commit, must not hold the rollout.
fn if_comparable(result: Result<bool, RepositoryError>) -> Result<bool, RepositoryError> {
    match result {
        Err(RepositoryError::TooLarge { .. } | RepositoryError::NotFound { .. }) => Ok(false),
        result => result,
    }
}
