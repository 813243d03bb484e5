//! What a measurement gets from the cluster.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Credentials, FinishedConversations, SessionApi};
use serin_api::pods::LogWindow;
use serin_base::object::Object;
use serin_workload::AgentSide;

/// Reads from the cluster what the measurements of one agent need. Each error is a text for people.
#[async_trait]
pub trait MeasurementAccess: Send + Sync {
    /// A Secret in the namespace of the agent.
    async fn secret(&self, name: &str) -> Result<Arc<Object>, String>;

    /// Where the sessions of the agent are recorded.
    async fn session_api(&self) -> Result<SessionApi, String>;

    /// The pods of one version.
    async fn pods(&self, side: AgentSide) -> Result<Vec<Arc<Object>>, String>;

    /// Lines of a pod's log, each with its time. Empty if the pod is gone.
    async fn log(&self, window: LogWindow<'_>) -> Result<String, String>;

    /// The conversations that earlier attempts at this measurement have finished.
    fn finished(&self) -> &FinishedConversations;
}

/// The credentials for a server, if a template names a Secret.
pub(crate) async fn credentials(
    access: &dyn MeasurementAccess,
    secret: Option<&str>,
) -> Result<Option<Credentials>, String> {
    let Some(name) = secret else { return Ok(None) };
    Credentials::read(&*access.secret(name).await?).map(Some)
}

/// The address of a running pod. The status of an evicted pod still has its former address.
pub(super) fn pod_address(pod: &Object) -> Option<IpAddr> {
    pod.text("/status/phase").filter(|phase| *phase == "Running")?;
    pod.text("/status/podIP")?.parse().ok()
}
