//! What a measurement gets from the cluster.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Credentials, FinishedConversations, MetricSource, SessionApi, connections};
use crate::api::MetricQuery;
use crate::object::Object;
use crate::rollout::input::measurement::{MeasuredQuantity, MeasuredValue, MeasurementRequest};
use crate::workload::AgentSide;

/// The surroundings of the agent that is measured. Each error is a text for people.
#[async_trait]
pub trait MeasurementAccess: Send + Sync {
    /// A Secret in the namespace of the agent.
    async fn secret(&self, name: &str) -> Result<Arc<Object>, String>;

    /// Where the sessions of the agent are recorded.
    async fn session_api(&self) -> Result<SessionApi, String>;

    /// The pods of one version.
    async fn pods(&self, side: AgentSide) -> Result<Vec<Arc<Object>>, String>;

    /// What earlier attempts at the same measurement have finished.
    fn finished(&self) -> &FinishedConversations;
}

/// The credentials for a server, if a template names a Secret.
pub(super) async fn credentials(
    access: &dyn MeasurementAccess,
    secret: Option<&str>,
) -> Result<Option<Credentials>, String> {
    let Some(name) = secret else { return Ok(None) };
    Credentials::read(&*access.secret(name).await?).map(Some)
}

/// The address of a running pod. An evicted pod keeps the one that it had.
pub(super) fn pod_address(pod: &Object) -> Option<IpAddr> {
    pod.text("/status/phase").filter(|phase| *phase == "Running")?;
    pod.text("/status/podIP")?.parse().ok()
}

/// Takes a measurement with a source that only knows values.
pub(super) async fn value_alone(
    source: &(impl MetricSource + ?Sized),
    request: &MeasurementRequest,
    access: &dyn MeasurementAccess,
) -> Result<MeasuredValue, String> {
    match &request.quantity {
        MeasuredQuantity::Metric { query: MetricQuery::ArenaEval { evaluation }, .. } => {
            source.score(request, evaluation, access.session_api().await).await
        }
        MeasuredQuantity::Metric { query, credentials: secret } => {
            source.measure(request, query, credentials(access, secret.as_deref()).await?.as_ref()).await
        }
        MeasuredQuantity::Conversations(conversations) => {
            source.measure(request, &MetricQuery::Conversation(Box::new(conversations.query.clone())), None).await
        }
        MeasuredQuantity::Connections(side) => {
            source.count_connections(&connections::addresses(&access.pods(*side).await?)).await
        }
    }
}
