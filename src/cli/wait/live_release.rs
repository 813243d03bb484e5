//! What `serin wait --in-cluster` reads from the cluster.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::cli::common::connect::{cluster_failure, with_cluster_timeout};
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::Failure;
use serin_api::conditions::ConditionType;
use serin_api::deploy_tool::{ErrorScope, ProblemState, ToolError, ToolRevision, ToolStatus};
use serin_api::duration::after;
use serin_api::siblings::template_digest;
use serin_api::workload::{TESTED_KINDS, followed_deployment};
use serin_base::ids::CommitSha;
use serin_base::object::{Object, ObjectKey};
use serin_controller::reconcile::follow::live::{applier_of, release_id};
use serin_controller::reconcile::follow::synced::SyncReader;
use serin_engine::input::deployed::ReleaseId;
use serin_engine::status::details::{StatusDetails, with_details};
use serin_report::commit_lookup::{Descendants, SyncProgress};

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

/// A readable sibling that has changed since the status of the `live` agent.
pub(super) async fn unobserved_sibling(agent: &SwitchedAgent, live: &Object) -> Option<String> {
    for (sibling, digest) in StatusDetails::read(live).release?.siblings {
        let (kind, name) = sibling.split_once('/')?;
        let kind = TESTED_KINDS.into_iter().find(|known| known.kind == kind)?;
        if let Ok(found) = agent.get(&ObjectKey::new(kind, live.namespace(), name)).await
            && found.is_none_or(|workload| template_digest(&workload) != digest)
        {
            return Some(sibling);
        }
    }
    None
}

/// Times the retries of a tool. No agent records them for a commit outside of `revertPaths`.
pub struct RetryTimer<'a> {
    /// When the command first saw an error. It is kept between polls.
    pub first_error: &'a mut Option<Timestamp>,
    pub deadline: SignedDuration,
    pub now: Timestamp,
}

impl RetryTimer<'_> {
    /// Whether the tool has given up, or has had an `error` until the deadline.
    fn has_failed(self, error: &ToolError) -> bool {
        if error.state == ProblemState::Paused {
            *self.first_error = None;
            return false;
        }
        let first_seen = *self.first_error.get_or_insert(self.now);
        let since = match error.scope {
            ErrorScope::Latest { since: Some(reported) } => reported.min(first_seen),
            ErrorScope::Latest { since: None } | ErrorScope::Attempt | ErrorScope::Check => first_seen,
        };
        error.state.fails_commit() || self.now >= after(since, self.deadline)
    }
}

/// How far the tool of a `workload` has come with the reference commit of the `reader`.
pub async fn tool_progress(
    reader: &SyncReader<'_>,
    workload: &ObjectKey,
    later: &Descendants,
    timer: RetryTimer<'_>,
) -> SyncProgress {
    let behind = |message: String| SyncProgress::Behind { message, release: None };
    let Ok(sync) = reader.read(workload).await else { return behind("cannot read your tool; trying again".to_owned()) };
    let Some(sync) = sync else { return SyncProgress::Unknown };
    let Some(synced) = sync.commit.clone() else { return SyncProgress::Unknown };
    let (tool, commit) = (&sync.tool, reader.reference.short());
    let waiting = format!("waiting for your tool to deploy commit {commit}");
    let has_failed = match &sync.error {
        Some(error) => reader.has_error_of_reference(&sync).await && timer.has_failed(error),
        None => false,
    };
    match &sync.error {
        _ if sync.is_complete && later.has(Some(&synced)) => SyncProgress::Synced { commit: synced, release: None },
        None if sync.follows_branch => behind(waiting),
        None => behind(format!("{waiting}: {tool} does not sync the branch by itself")),
        Some(error) if has_failed => SyncProgress::Failed(format!(
            "{tool} has failed to deploy commit {commit} ({}); `kubectl describe` shows its error",
            error.reason
        )),
        Some(error) => behind(format!("{waiting}: {tool} reports {}", error.reason)),
    }
}

/// The same without the history. Then only the very `commit` counts.
pub(super) async fn named_by_tool(
    agent: &SwitchedAgent,
    workload: &ObjectKey,
    commit: &CommitSha,
) -> Option<SyncProgress> {
    let release = applier_of(&agent.server, &*agent.get(workload).await.ok()??, &[]).await?;
    let applied = ToolStatus(&release).applied();
    let named = applied.iter().filter_map(ToolRevision::commit).find(|it| it.as_str().starts_with(commit.as_str()))?;
    Some(SyncProgress::Synced { commit: named, release: None })
}
