//! Debian's `docker-registry` in a pod, with images of `image/twin_agent.py`.

use serde_json::json;

use super::cluster::{Namespace, pod_spec};
use serin_test_support::process;

const POD: &str = "registry";

/// It listens on the node's loopback interface, where containerd pulls without TLS.
pub(crate) struct Registry {
    home: Namespace,
    port: u16,
}

impl Registry {
    pub(crate) async fn start() -> Self {
        let home = Namespace::create(POD).await;
        let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
        home.edit("namespaces", &home.namespace, &json!({"metadata": {"labels": labels}})).await;
        let registry = Self { home, port: process::free_port() };
        registry.resume().await;
        registry
    }

    /// The registry loses its images.
    pub(crate) fn stop(&self) {
        self.home.kubectl(&["delete", "pod", POD, "--grace-period=1"]);
    }

    pub(crate) async fn resume(&self) {
        let address = format!("127.0.0.1:{}", self.port);
        let socket = json!({"host": "127.0.0.1", "port": self.port});
        let mut spec = pod_spec(json!({
            "command": ["docker-registry", "serve", "/app/registry.yaml"],
            "env": [{"name": "REGISTRY_HTTP_ADDR", "value": address}],
            "startupProbe": {"tcpSocket": socket, "periodSeconds": 1, "failureThreshold": 240},
        }));
        spec["hostNetwork"] = true.into();
        self.home.start_pod(POD, spec).await;
    }

    /// The name of the images, without a tag.
    pub(crate) fn repository(&self) -> String {
        format!("127.0.0.1:{}/assistant", self.port)
    }

    /// Pushes an image whose agent asks for the model `build`.
    pub(crate) fn push(&self, tag: &str, build: &str) {
        self.home.kubectl(&["exec", POD, "--", "python3", "/app/push_image.py", tag, build]);
    }

    /// Like [`Self::push`], but the registry drops the image that had this tag.
    pub(crate) fn replace(&self, tag: &str, build: &str) {
        self.home.kubectl(&["exec", POD, "--", "python3", "/app/push_image.py", tag, build, "--delete-previous"]);
    }
}
