//! A node whose kubelet runs pods as local processes. It needs [`super::own_network`].
//!
//! | File | Job |
//! |---|---|
//! | `pod` | the life of a pod: binding, order of the containers, status, deletion |
//! | `container` | the life of a container: restarts, preStop, SIGTERM, grace period |
//! | `probes` | startup, readiness and liveness |
//! | `environment`, `volumes` | the variables and the files that a container gets |
//! | `sandbox` | images, and the process of a container |
//!
//! There is no DNS, a Service has no address (see [`super::service_client`]), and resources are not
//! limited. A pod that needs anything else that is missing here waits, and its status says why.

mod container;
mod environment;
mod pod;
mod probes;
mod sandbox;
mod volumes;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::Api;
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use super::control_plane::{ControlPlane, User};
use super::process;
pub(crate) use sandbox::Image;

/// The name of the node.
const NAME: &str = "node";

/// The only node of a cluster. It runs the pods of all namespaces until the test ends.
pub(crate) struct Node(Arc<Host>);

/// What all pods of the node share.
struct Host {
    plane: &'static ControlPlane,
    client: kube::Client,
    /// For probes.
    http: reqwest::Client,
    images: BTreeMap<String, Image>,
    /// Has a directory for each pod, with its volumes and logs. They stay after its deletion.
    directory: PathBuf,
}

impl Node {
    /// Starts a node that has these images, by their names in pods.
    pub(crate) async fn start(plane: &'static ControlPlane, images: &[(&str, Image)]) -> Self {
        // The EndpointSlice controller ignores the pods of an unknown node.
        plane.create("/api/v1/nodes", &json!({"metadata": {"name": NAME}})).await;
        let host = Arc::new(Host {
            plane,
            client: plane.client(User::Kubelet).await,
            http: reqwest::Client::builder().pool_max_idle_per_host(0).build().unwrap(),
            images: images.iter().map(|(name, image)| ((*name).to_owned(), image.clone())).collect(),
            directory: process::scratch("node"),
        });
        tokio::spawn(run_pods(Arc::clone(&host)));
        Self(host)
    }

    /// The output of all runs of a container.
    pub(crate) fn log(&self, pod: &str, container: &str) -> String {
        std::fs::read_to_string(self.0.directory.join(pod).join(format!("{container}.log"))).unwrap_or_default()
    }

    /// Kills a running container, as if it had crashed.
    pub(crate) fn kill(&self, pod: &str, container: &str) {
        let is_sent = sandbox::signal(&self.0.directory.join(pod), container, "KILL");
        assert!(is_sent, "container {container} of pod {pod} is not running");
    }
}

/// Starts a task for each new pod, and tells it when the grace period of the pod ends.
async fn run_pods(host: Arc<Host>) {
    let events = watcher(Api::<Pod>::all(host.client.clone()), watcher::Config::default()).default_backoff();
    let mut events = pin!(events);
    let mut deadlines = BTreeMap::new();
    while let Some(event) = events.next().await {
        let (pod, grace_seconds) = match event {
            // The watcher retries after an error.
            Err(_) | Ok(watcher::Event::Init | watcher::Event::InitDone) => continue,
            Ok(watcher::Event::Apply(pod) | watcher::Event::InitApply(pod)) => {
                let seconds = pod.metadata.deletion_grace_period_seconds;
                (pod, seconds)
            }
            Ok(watcher::Event::Delete(pod)) => (pod, Some(0)),
        };
        let number = u16::try_from(deadlines.len() + 1).unwrap();
        let deadline = deadlines.entry(pod.uid()).or_insert_with(|| {
            let (deadline, receiver) = watch::channel(None);
            tokio::spawn(pod::run(Arc::clone(&host), json!(pod), number, receiver));
            deadline
        });
        if let Some(seconds) = grace_seconds {
            let new = Instant::now() + Duration::from_secs(seconds.unsigned_abs());
            deadline.send_modify(|old| *old = Some(old.map_or(new, |old: Instant| old.min(new))));
        }
    }
}

/// The items of a list. None if the field is not set.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A string. Empty if the field is not set.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A number of seconds. 0 if the field is not set.
fn seconds(value: &Value) -> Duration {
    Duration::from_secs(value.as_u64().unwrap_or(0))
}
