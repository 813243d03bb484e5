//! A real Traefik in a pod, as the controller and the proxy of Gateway API.

use serde_json::json;

use super::cluster::{self, Forward};
use super::installation::Installation;
use serin_test_support::foreign_crds;
use serin_test_support::mesh::client::MeshClient;

const API_VERSION: &str = "gateway.networking.k8s.io/v1";
const POD: &str = "traefik";
const PORT: u16 = 8000;

/// A running Traefik.
pub(crate) struct Traefik(Forward);

impl Traefik {
    /// Installs the CRDs and a GatewayClass, and starts the pod.
    pub(crate) async fn start(site: &Installation) -> Self {
        let home = &site.outside.home;
        cluster::apply(&foreign_crds::gateway_api());
        cluster::run("kubectl", &["wait", "--for=condition=Established", "--timeout=4m", "crd", "--all"], "");
        let class = json!({
            "apiVersion": API_VERSION, "kind": "GatewayClass", "metadata": {"name": "traefik"},
            "spec": {"controllerName": "traefik.io/gateway-controller"},
        });
        let rights = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"name": home.namespace, "ownerReferences": [home.owner]},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "ServiceAccount", "name": POD, "namespace": home.namespace}],
        });
        cluster::apply(&[class, rights]);
        let command = [
            "traefik",
            &format!("--entryPoints.web.address=:{PORT}"),
            &format!("--providers.kubernetesGateway.namespaces={}", site.namespace),
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
        ];
        home.serve(POD, &[PORT], json!({"command": command})).await;
        Self(home.forward(POD, PORT))
    }

    /// Creates a Gateway in the namespace of the agent.
    pub(crate) async fn add_gateway(&self, site: &Installation, name: &str) {
        let allowed = json!({"namespaces": {"from": "Same"}});
        let listener = json!({"name": "web", "port": PORT, "protocol": "HTTP", "allowedRoutes": allowed});
        let gateway = json!({
            "apiVersion": API_VERSION, "kind": "Gateway", "metadata": {"name": name},
            "spec": {"gatewayClassName": "traefik", "listeners": [listener]},
        });
        site.apply("gateways", &gateway, "kubectl").await;
    }

    /// A client that asks for `host`.
    pub(crate) fn client(&self, host: &str) -> MeshClient {
        MeshClient::new(self.0.port, host.to_owned())
    }
}
