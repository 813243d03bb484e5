//! Reads what a measurement needs from the cluster: Secrets, pods, and the session-api of an agent.

use std::sync::Arc;

use async_trait::async_trait;

use crate::reconcile::agent::observe::workspace_of;
use crate::reconcile::agent::pods::pods_of;
use crate::reconcile::follow::app::tested_pods;
use serin_api::names::{SESSIONS_ACCOUNT, TRACK_LABEL, VERSION_ANNOTATION};
use serin_api::pods::LogWindow;
use serin_api::workload::RolloutMode;
use serin_base::chain::Chain;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::{one_line, shorten};
use serin_cluster::{ClusterError, ClusterReader};
use serin_measure::{FinishedConversations, MeasurementAccess, SessionApi};
use serin_workload::{AgentSide, SESSION_API_AUDIENCE, service_group};

/// The review has it in one line.
const MAX_LOG_ERROR: usize = 160;

/// The access of one agent's measurements to the cluster.
pub struct AgentAccess<'a> {
    pub cluster: &'a dyn ClusterReader,
    pub agent: &'a AgentKey,
    pub finished: &'a FinishedConversations,
}

#[async_trait]
impl MeasurementAccess for AgentAccess<'_> {
    async fn secret(&self, name: &str) -> Result<Arc<Object>, String> {
        let key = ObjectKey::new(Kind::SECRET, &self.agent.namespace, name);
        let found = match self.cluster.get(&key).await {
            Ok(Some(watched)) => Some(watched),
            // Only labelled Secrets are watched.
            Ok(None) | Err(_) => self.cluster.get_unfiltered(&key).await.map_err(text)?,
        };
        found.ok_or_else(|| format!("{key} not found"))
    }

    async fn session_api(&self) -> Result<SessionApi, String> {
        session_api(self.cluster, self.agent).await
    }

    async fn pods(&self, side: AgentSide) -> Result<Vec<Arc<Object>>, String> {
        let key = ObjectKey::agent(self.agent);
        let live = self.cluster.get(&key).await.map_err(text)?.unwrap_or_else(|| Object::bare(&key).into());
        if !RolloutMode::of(&live).runs_pods() {
            return match side {
                AgentSide::Stable => tested_pods(self.cluster, &live).await.map_err(text),
                AgentSide::Candidate => Ok(Vec::new()),
            };
        }
        let mut pods = pods_of(self.cluster, &live).await.map_err(text)?;
        let state = self.cluster.get(&ObjectKey::agent_rollout(self.agent)).await.map_err(text)?;
        let has_inherited_pods = state.as_ref().is_some_and(|state| state.at("/status/pods/inherited").is_some());
        let version = match side {
            AgentSide::Stable => "/status/active/stable",
            AgentSide::Candidate => "/status/active/candidate/digest",
        };
        let version = state.as_ref().and_then(|state| state.text(version));
        pods.retain(|pod| {
            // The canary Deployment also has pods of an earlier release, which may now be stable's.
            // A pod that does not name its version belongs to neither side.
            if has_inherited_pods && pod.label(TRACK_LABEL) == Some(AgentSide::Candidate.label()) {
                return version.is_some() && pod.annotation(VERSION_ANNOTATION) == version;
            }
            pod.label(TRACK_LABEL) == Some(side.label())
        });
        Ok(pods)
    }

    async fn log(&self, window: LogWindow<'_>) -> Result<String, String> {
        match self.cluster.log(&self.agent.namespace, window).await {
            Ok(lines) => Ok(lines),
            Err(ClusterError::NotFound { .. }) => Ok(String::new()),
            Err(ClusterError::Forbidden { .. }) => {
                Err("Serin may not get pods/log; set its Helm value `rbac.logs: true`".to_owned())
            }
            Err(error) => Err(shorten(&one_line(&text(error)), MAX_LOG_ERROR)),
        }
    }

    fn finished(&self) -> &FinishedConversations {
        self.finished
    }
}

fn text(error: ClusterError) -> String {
    Chain(&error).to_string()
}

/// The session-api that records the sessions of an agent with a rollout, and a token for it.
async fn session_api(cluster: &dyn ClusterReader, agent: &AgentKey) -> Result<SessionApi, String> {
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
