//! For `serin wait --in-cluster`: reads the live release, and finds the one that is awaited.

use std::sync::Arc;

use tokio::time::Instant;

use super::awaited::AwaitedCommits;
use super::named_commit::{NamedCommit, reports_commits};
use super::other_files::FileReach;
use super::tool_sync::{ArrivalReader, CommitArrival};
use crate::cli::common::connect::{cluster_failure, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use serin_api::conditions::ConditionType;
use serin_api::workload::{TESTED_KINDS, checks_release, followed_deployment};
use serin_base::ids::BranchName;
use serin_base::object::{Object, ObjectKey};
use serin_controller::reconcile::follow::live::release_id;
use serin_engine::input::deployed::ReleaseId;
use serin_engine::status::details::{REPORTING_TIME, with_details};
use serin_report::release_result::{AwaitedRelease, ReleaseWait, has_only_unconfirmed_commit, recent_commits};
use serin_report::wait::ChangeResult;

/// Finds the release that `--commit` stands for, and its result.
pub(super) struct VerdictPoller<'a> {
    agent: &'a SwitchedAgent,
    wait: ReleaseWait,
    /// `None`: the wait has found its release.
    commit: Option<&'a NamedCommit>,
    /// See [`NamedCommit::last_change`]. Only the agent has the `revertPaths`.
    change: Option<String>,
    /// See [`NamedCommit::later_commits`].
    later: Option<(AwaitedCommits, FileReach)>,
    /// The branch that Serin follows.
    branch: Option<BranchName>,
    /// See [`ArrivalReader::was_behind`].
    was_behind: bool,
    /// The note if the release of the commit is unknown.
    unknown: Option<String>,
    /// The note if it is unknown whether Serin has the manifests of the commit.
    unchecked: Option<String>,
    /// Until then, a verdict can be from before a change that does not show in the release.
    trusts_at: Instant,
}

impl<'a> VerdictPoller<'a> {
    pub(super) fn new(agent: &'a SwitchedAgent, awaited: AwaitedRelease, commit: Option<&'a NamedCommit>) -> Self {
        Self {
            agent,
            wait: ReleaseWait::new(awaited),
            commit,
            change: None,
            later: None,
            branch: None,
            was_behind: false,
            unknown: None,
            unchecked: None,
            trusts_at: Instant::now(),
        }
    }

    /// What the result may lack.
    pub(super) fn note(self) -> Option<String> {
        self.unknown.or(self.unchecked)
    }

    pub(super) fn trusts_status(&self) -> bool {
        Instant::now() >= self.trusts_at
    }

    pub(super) fn distrust_status(&mut self) {
        self.trusts_at = Instant::now() + REPORTING_TIME.unsigned_abs();
    }

    /// Whether Serin lacks a change of its manifests in the `commit`. Its verdict would be that on
    /// the earlier ones.
    pub(super) async fn awaits_fetch(&mut self, commit: &NamedCommit, live: &Object, selection: &Selection) -> bool {
        let serin = read_states(self.agent, selection).await;
        let Some(source) = serin.source_of(live) else {
            if commit.changes_manifests() {
                self.unchecked =
                    Some(format!("cannot check whether Serin has applied the manifests of commit {:.7}", commit.hash));
            }
            return false;
        };
        self.branch.clone_from(&source.branch);
        let fetched = source.commit.as_ref().filter(|_| source.branch.is_some());
        let is_behind = fetched.is_some_and(|fetched| commit.changes_manifests_since(fetched.as_str()));
        if is_behind || commit.changes_manifests() {
            self.distrust_status();
        }
        is_behind
    }

    pub(super) async fn result(&mut self, seen: &mut LiveRelease) -> Result<ChangeResult, Failure> {
        let (Some(commit), Some(live)) = (self.commit, seen.agent.as_deref()) else {
            return Ok(self.wait.result(seen.release.as_ref(), seen.agent.as_deref()));
        };
        if self.change.is_none() {
            let change = commit.last_change(live)?;
            self.later = commit.later_commits(&change)?;
            self.wait = ReleaseWait::new(AwaitedRelease::Commit(change.clone()));
            self.change = Some(change);
        }
        let change = self.change.clone().unwrap_or_default();
        let result = self.wait.result(seen.release.as_ref(), Some(live));
        let is_newest = recent_commits(live).first().is_some_and(|newest| newest.commit.as_str() == change);
        // A later retry replaces the verdict on the change.
        let retry = if is_newest && result.is_failure() { commit.has_applied_retry(&change, live) } else { None };
        if retry == Some(false) {
            return Ok(ChangeResult::Pending("waiting for Serin to fetch the retry".to_owned()));
        }
        self.unknown = None;
        let arrival = if self.wait.is_commit_unknown(live) {
            self.arrival_of_unlisted(commit, live, &seen.workload).await
        } else if change != commit.hash {
            self.arrival_of_later(commit, &change, seen, &result).await
        } else {
            CommitArrival::Unknown
        };
        match arrival {
            CommitArrival::Listed(listed) => {
                self.wait = ReleaseWait::new(AwaitedRelease::Commit(listed.to_string()));
                self.commit = None;
                Ok(self.wait.result(seen.release.as_ref(), seen.agent.as_deref()))
            }
            CommitArrival::Behind(behind) => {
                self.was_behind = true;
                Ok(behind)
            }
            CommitArrival::Unknown if retry.is_none() => Ok(result),
            CommitArrival::Unknown | CommitArrival::Live => {
                // The tool has the commit, so a release that is read now has it too.
                if let Ok(now) = read(self.agent).await
                    && let Some(release) = now.release.clone()
                {
                    *seen = now;
                    self.wait.switch_to(release);
                    self.commit = None;
                }
                Ok(ChangeResult::Pending("waiting for the verdict on the live release".to_owned()))
            }
        }
    }

    /// For a `commit` that the status lacks. Without the history, it may not change `revertPaths`.
    async fn arrival_of_unlisted(
        &mut self,
        commit: &NamedCommit,
        live: &Object,
        workload: &ObjectKey,
    ) -> CommitArrival {
        // A commit that changes no pod gets its check only once Serin has fetched it.
        let awaits_check = checks_release(live) && commit.has_history();
        if awaits_check || !commit.is_named_by_tool(self.agent, workload).await {
            return CommitArrival::Unknown;
        }
        if checks_release(live) {
            print_note(&format!(
                "note: Serin does not list commit {:.7} yet; if it changes no pod, the verdict may be from before it",
                commit.hash
            ));
            self.distrust_status();
        }
        CommitArrival::Live
    }

    /// For a `commit` after the last `change` of `revertPaths`, which has the result `earlier`.
    async fn arrival_of_later(
        &mut self,
        commit: &NamedCommit,
        change: &str,
        seen: &LiveRelease,
        earlier: &ChangeResult,
    ) -> CommitArrival {
        let Some(live) = seen.agent.as_deref() else { return CommitArrival::Unknown };
        if has_only_unconfirmed_commit(live) && !reports_commits(self.agent, &seen.workload).await {
            self.unknown = Some(format!(
                "nothing confirms that commit {change:.7} is deployed, so this is the verdict on the live release"
            ));
            return CommitArrival::Live;
        }
        let Some((awaited, reach)) = &self.later else { return CommitArrival::Unknown };
        let reader = ArrivalReader {
            cluster: &self.agent.server,
            awaited,
            branch: self.branch.as_ref(),
            reach: *reach,
            was_behind: self.was_behind,
        };
        let read = with_cluster_timeout(async { Ok(reader.read(live, earlier).await) }).await;
        let mut arrival =
            read.unwrap_or_else(|failure| CommitArrival::Behind(ChangeResult::Pending(failure.text().to_owned())));
        if matches!(arrival, CommitArrival::Unknown) && commit.is_named_by_tool(self.agent, &seen.workload).await {
            arrival = CommitArrival::Live;
        }
        match arrival {
            // It may have changed only a sibling.
            CommitArrival::Live if checks_release(live) => self.distrust_status(),
            CommitArrival::Unknown => {
                self.unknown = Some(format!(
                    "it is unknown whether your tool has deployed commit {:.7}, so this verdict may be from before it",
                    commit.hash
                ));
            }
            CommitArrival::Live | CommitArrival::Listed(_) | CommitArrival::Behind(_) => {}
        }
        arrival
    }
}

/// Without the permission to read them, they are empty.
pub(super) async fn read_states(agent: &SwitchedAgent, selection: &Selection) -> SerinStates {
    with_cluster_timeout(async { Ok(SerinStates::read(&agent.server, selection).await) }).await.unwrap_or_default()
}

pub(super) struct LiveRelease {
    pub(super) workload: ObjectKey,
    /// `None`: Deployment not found.
    pub(super) release: Option<ReleaseId>,
    pub(super) agent: Option<Arc<Object>>,
}

pub(super) async fn read(agent: &SwitchedAgent) -> Result<LiveRelease, Failure> {
    let mut live = agent.get(&ObjectKey::agent(&agent.key)).await?;
    // Most pipelines may not read the AgentRollout, so it is read only if the CRD prunes the
    // details.
    if let Some(live) = &mut live
        && live.condition(&ConditionType::Released.to_string()).is_some()
        && live.at("/status/details").is_none()
    {
        let recorded = agent.get(&ObjectKey::agent_rollout(&agent.key)).await?;
        *live = Arc::new(with_details(live, recorded.as_deref()).into_owned());
    }
    let workload = match live.as_deref().and_then(followed_deployment) {
        Some(workload) => workload,
        None => guess_workload(agent).await,
    };
    let release =
        with_cluster_timeout(async { release_id(&agent.server, &workload).await.map_err(cluster_failure) }).await?;
    Ok(LiveRelease { workload, release, agent: live })
}

/// The workload of an agent that does not exist yet.
async fn guess_workload(agent: &SwitchedAgent) -> ObjectKey {
    let [deployment, stateful_set] =
        TESTED_KINDS.map(|kind| ObjectKey::new(kind, &agent.key.namespace, &agent.key.name));
    let exists = async |key| matches!(agent.get(key).await, Ok(Some(_)));
    if !exists(&deployment).await && exists(&stateful_set).await { stateful_set } else { deployment }
}
