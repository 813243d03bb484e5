//! Finds the session-api of an agent, and a token for it.

use crate::api::names::SESSIONS_ACCOUNT;
use crate::chain::Chain;
use crate::cluster::ClusterReader;
use crate::ids::AgentKey;
use crate::measure::SessionApi;
use crate::object::{Kind, ObjectKey};
use crate::reconcile::agent::observe::workspace_of;
use crate::workload::{SESSION_API_AUDIENCE, service_group};

/// The session-api that records the sessions of an agent with a rollout.
///
/// # Errors
/// What is missing, for people.
pub(crate) async fn session_api(cluster: &dyn ClusterReader, agent: &AgentKey) -> Result<SessionApi, String> {
    let text = |error| Chain(&error).to_string();
    let live = cluster.get(&ObjectKey::agent(agent)).await.map_err(text)?.ok_or("the agent does not exist")?;
    let group = service_group(&live);
    let state = cluster.get(&ObjectKey::agent_rollout(agent)).await.map_err(text)?;
    let since = state.as_ref().and_then(|state| state.text("/status/active/startedAt")?.parse().ok());
    let since = since.ok_or("no rollout is in progress")?;
    let namespace = &agent.namespace;
    let workspace = workspace_of(cluster, namespace).await.map_err(text)?;
    let workspace = workspace.ok_or_else(|| {
        format!("Workspace for namespace {namespace:?} not found; add it to `workspaces` in the values of the chart")
    })?;
    let services = workspace.at("/status/services").and_then(|services| services.as_array()).into_iter().flatten();
    let url = services.into_iter().find(|service| service["name"] == group).and_then(|it| it["sessionURL"].as_str());
    let url = url.filter(|url| !url.is_empty());
    let url = url.ok_or_else(|| format!("Workspace {} has no session-api in group {group:?}", workspace.name()))?;
    let account = ObjectKey::new(Kind::SERVICE_ACCOUNT, namespace, SESSIONS_ACCOUNT);
    let token = cluster.token(&account, SESSION_API_AUDIENCE).await.map_err(text)?;
    Ok(SessionApi { url: url.to_owned(), token, namespace: namespace.clone(), agent: agent.name.clone(), since })
}
