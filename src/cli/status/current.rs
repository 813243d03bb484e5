//! The status of one agent, for other commands.

use std::collections::BTreeMap;

use crate::cli::common::connect::{cluster_failure, connect, connection, repository_failure, with_cluster_timeout};
use crate::cli::common::daemons::SerinStates;
use crate::cli::common::selection::Selection;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::status::status_branch::StatusBranchReader;
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::object::ObjectKey;
use serin_cluster::ClusterReader as _;
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::RolloutState;
use serin_io::clock::{Clock, SystemClock};
use serin_report::SourceStatus;
use serin_report::status::AgentStatus;
use serin_report::view::AgentView;

/// An agent in the cluster.
pub(crate) struct AgentInCluster {
    pub(crate) status: AgentStatus,
    /// The source that it comes from. `None`: unknown, for example without the right to read it.
    pub(crate) source: Option<SourceStatus>,
}

/// Reads an agent from the cluster.
///
/// # Errors
/// If the cluster cannot be reached, or does not have the agent.
pub(crate) async fn live_agent(
    agent: &AgentKey,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<AgentInCluster, Failure> {
    with_cluster_timeout(async {
        let server = connect(&connection(given, environment)).await?;
        let live = server.get(&ObjectKey::agent(agent)).await.map_err(cluster_failure)?;
        let state = server.get(&ObjectKey::agent_rollout(agent)).await.map_err(cluster_failure)?;
        let live = live.ok_or_else(|| not_found(agent))?;
        RolloutState::read(&live, state.as_deref()).map_err(Failure::unavailable)?;
        let serin = SerinStates::read(&server, &Selection::parse(None, Some(&agent.namespace))?).await;
        let status = AgentView::of_cluster(&live, &state.into_iter().collect::<Vec<_>>(), SystemClock.now()).status;
        Ok(AgentInCluster { status, source: serin.source_of(&live).cloned() })
    })
    .await
}

/// The status branch, as a clone knows it.
pub(crate) struct BranchStatuses {
    pub(crate) tip: CommitSha,
    pub(crate) statuses: BTreeMap<AgentKey, AgentStatus>,
    /// When it was written, for people.
    pub(crate) written: Option<String>,
}

/// Reads the status of all agents from the status branch. `None`: the branch is still at `known`.
pub(crate) async fn statuses_on_branch(
    given: &GivenSettings,
    environment: &Environment,
    known: Option<&CommitSha>,
) -> Result<Option<BranchStatuses>, Failure> {
    let mut branch = StatusBranchReader::find(given, environment).await?;
    if known == Some(branch.tip()) {
        return Ok(None);
    }
    branch.read().await.map_err(repository_failure)?;
    let written = branch.last_commit(SystemClock.now()).await;
    Ok(Some(BranchStatuses { tip: branch.tip().clone(), written, statuses: branch.into_statuses() }))
}

/// Reads the status of an agent from the status branch. `given` names a clone.
///
/// # Errors
/// If the branch cannot be read, or does not have the agent.
pub(crate) async fn status_on_branch(
    agent: &AgentKey,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<AgentStatus, Failure> {
    let branch = StatusBranchReader::open(given, environment).await?;
    branch.status(agent)?.cloned().ok_or_else(|| not_found(agent))
}

/// The status of the agent that a `selection` names, and when the branch was written.
pub(crate) async fn selected_on_branch(
    selection: &Selection,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<(AgentStatus, Option<String>), Failure> {
    let branch = StatusBranchReader::open(given, environment).await?;
    let agent = branch.find_agent(selection)?.expect("the selection names an agent");
    let status = branch.status(agent)?.cloned().ok_or_else(|| not_found(agent))?;
    Ok((status, branch.last_commit(SystemClock.now()).await))
}

fn not_found(agent: &AgentKey) -> Failure {
    Failure::message(ExitStatus::NotFound, format!("agent \"{agent}\" not found"))
}
