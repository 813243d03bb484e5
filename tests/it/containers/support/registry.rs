//! Debian's `docker-registry` in a pod, with images of `image/twin_agent.py`.

use serde_json::json;

use super::cluster::{Namespace, pod_spec};
use serin_test_support::process;

const POD: &str = "registry";

/// It listens on the node's loopback interface, where containerd pulls without TLS.
pub(crate) struct Registry {
    home: Namespace,
    address: String,
}

impl Registry {
    pub(crate) async fn start() -> Self {
        let home = Namespace::create(POD).await;
        let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
        home.edit("namespaces", &home.namespace, &json!({"metadata": {"labels": labels}})).await;
        let port = process::free_port();
        let address = format!("127.0.0.1:{port}");
        let socket = json!({"host": "127.0.0.1", "port": port});
        let mut spec = pod_spec(json!({
            "command": ["docker-registry", "serve", "/app/registry.yaml"],
            "env": [{"name": "REGISTRY_HTTP_ADDR", "value": address}],
            "startupProbe": {"tcpSocket": socket, "periodSeconds": 1, "failureThreshold": 240},
        }));
        spec["hostNetwork"] = true.into();
        home.start_pod(POD, spec).await;
        Self { home, address }
    }

    /// The name of the images, without a tag.
    pub(crate) fn repository(&self) -> String {
        format!("{}/assistant", self.address)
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
