//! The subresource `pods/portforward`.

use async_trait::async_trait;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, Portforwarder};

use super::ApiServer;
use serin_base::chain::Chain;
use serin_base::object::ObjectKey;
use serin_io::forwarding::{PodConnection, PortForwarder};

#[async_trait]
impl PortForwarder for ApiServer {
    async fn forward(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, String> {
        let pods = Api::<Pod>::namespaced(self.http.client.clone(), &pod.namespace);
        let mut task = ForwardingTask(pods.portforward(&pod.name, &[port]).await.map_err(describe)?);
        let data = task.0.take_stream(port).expect("this port was requested");
        let error = task.0.take_error(port).expect("this port was requested");
        let error = Box::pin(async move {
            let _task = task;
            error.await
        });
        Ok(PodConnection { data, error })
    }
}

/// Without an abort, kube's task would wait for an unresponsive server to close the connection.
struct ForwardingTask(Portforwarder);

impl Drop for ForwardingTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn describe(error: kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message,
        other => Chain(&other).to_string(),
    }
}
