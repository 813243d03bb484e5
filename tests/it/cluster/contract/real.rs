//! The contract on a real API server with its controllers.

use std::time::Duration;

use async_trait::async_trait;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::Request;
use serde_json::Value;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::Cluster;
use serin_cluster::api_server::{ApiServer, ApiServerOptions, Connection, WatchedKind};
use serin_manifest::Namespaces;
use tokio::time::Instant;

use crate::cluster::contract::{CASES, Fixture, KINDS};
use serin_test_support::POLL_INTERVAL;
use serin_test_support::control_plane::{ControlPlane, User};

/// How long one case may take on a machine with two cores that runs all cases at once.
const PATIENCE: Duration = Duration::from_secs(120);

struct Real {
    cluster: ApiServer,
    namespace: String,
    client: kube::Client,
    started: Instant,
}

impl Real {
    async fn new(plane: &ControlPlane) -> Self {
        let namespace = plane.namespace().await;
        let watches = KINDS.into_iter().map(WatchedKind::all).collect();
        let namespaces = Namespaces::Only(vec![namespace.clone()]);
        let settings = ApiServerOptions { namespaces, ..ApiServerOptions::watching(watches) };
        let connection = Connection::Kubeconfig { path: Some(plane.kubeconfig(User::Admin)), context: None };
        let cluster = ApiServer::connect(&connection, settings).await.expect("a kubeconfig");
        cluster.ready().await;
        Self { cluster, namespace, client: plane.client(User::Admin).await, started: Instant::now() }
    }
}

#[async_trait]
impl Fixture for Real {
    fn cluster(&self) -> &dyn Cluster {
        &self.cluster
    }

    fn namespace(&self) -> &str {
        &self.namespace
    }

    fn unserved(&self) -> Kind {
        Kind::PROVIDER
    }

    async fn edit(&self, manager: &str, key: &ObjectKey, patch: Value) {
        let path = match key.kind.group.as_ref() {
            "" => format!("/api/v1/namespaces/{}", key.namespace),
            _ => format!("/apis/{}/namespaces/{}", key.kind.api_version(), key.namespace),
        };
        let plural = format!("{}s", key.kind.kind.to_lowercase()).replace("ys", "ies");
        let path = format!("{path}/{plural}");
        let params = PatchParams { field_manager: Some(manager.into()), ..PatchParams::default() };
        let patch = Request::new(path).patch(&key.name, &params, &Patch::Merge(patch)).expect("a request");
        self.client.request::<DynamicObject>(patch).await.expect("a person may edit");
    }

    async fn wait(&self) -> bool {
        tokio::time::sleep(POLL_INTERVAL).await;
        self.started.elapsed() < PATIENCE
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_real_cluster_keeps_the_contract() {
    let plane = ControlPlane::shared();
    plane.kubelet();
    plane.install_serin_crds().await;
    let mut running = Vec::new();
    for (name, case) in CASES {
        let fixture = Real::new(plane).await;
        running.push((name, tokio::spawn(async move { case(&fixture).await })));
    }
    let mut broken = Vec::new();
    for (name, case) in running {
        if case.await.is_err() {
            broken.push(name);
        }
    }
    assert!(broken.is_empty(), "each says why above: {broken:?}");
}
