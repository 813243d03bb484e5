//! Connections to pods through the API server. The cluster opens them, and measurements use them.

use async_trait::async_trait;
use futures::future::BoxFuture;
use tokio::io::DuplexStream;

use serin_base::object::ObjectKey;

/// Opens connections to pods.
#[async_trait]
pub trait PortForwarder: Send + Sync {
    async fn forward(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, String>;
}

pub struct PodConnection {
    pub data: DuplexStream,
    /// Completes with the error of the pod's side, or with `None` if the connection to the API
    /// server breaks. Dropping it ends the forwarding.
    pub error: BoxFuture<'static, Option<String>>,
}
