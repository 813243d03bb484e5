//! CRDs of other projects: the published ones if `SERIN_TEST_CRDS` names their directory, or else
//! small ones that accept any fields.

use std::path::Path;
use std::sync::LazyLock;

use serde_json::{Value, json};

/// The text of a published file. `None`: `SERIN_TEST_CRDS` is not set.
pub fn published(file: &str) -> Option<String> {
    let directory = std::env::var_os("SERIN_TEST_CRDS").filter(|directory| !directory.is_empty())?;
    let path = Path::new(&directory).join(file);
    Some(std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())))
}

/// The CRDs of VirtualService and DestinationRule.
pub fn istio() -> &'static [Value] {
    static CRDS: LazyLock<[Value; 2]> = LazyLock::new(|| {
        let text = published("istio.yaml");
        ["VirtualService", "DestinationRule"].map(|kind| match &text {
            Some(text) => find(text, kind),
            None => open_crd(
                "networking.istio.io",
                kind,
                &format!("{}s", kind.to_lowercase()),
                &["v1", "v1beta1", "v1alpha3"],
            ),
        })
    });
    &*CRDS
}

/// The CRDs of Gateway API. Traefik waits for all of these kinds.
pub fn gateway_api() -> [Value; 7] {
    const GROUP: &str = "gateway.networking.k8s.io";
    let kinds = [
        ("GatewayClass", "gatewayclasses"),
        ("Gateway", "gateways"),
        ("HTTPRoute", "httproutes"),
        ("GRPCRoute", "grpcroutes"),
        ("TLSRoute", "tlsroutes"),
        ("ReferenceGrant", "referencegrants"),
        ("BackendTLSPolicy", "backendtlspolicies"),
    ];
    kinds.map(|(kind, plural)| match published(&format!("gateway-api/{GROUP}_{plural}.yaml")) {
        Some(text) => find(&text, kind),
        None => open_crd(GROUP, kind, plural, &["v1", "v1beta1"]),
    })
}

/// The CRD of Argo CD's Application, whose status is no subresource.
pub fn application() -> Value {
    let mut crd = open_crd("argoproj.io", "Application", "applications", &["v1alpha1"]);
    crd["spec"]["versions"][0]["subresources"] = json!({});
    crd
}

/// The CRD of a kind in a file with several. The others are large, and are not parsed.
fn find(text: &str, kind: &str) -> Value {
    let document = text.split("\n---\n").find(|document| document.contains(&format!("listKind: {kind}List\n")));
    serde_saphyr::from_str(document.unwrap_or_else(|| panic!("no CRD of {kind} found"))).expect("a CRD")
}

/// The first version is stored.
fn open_crd(group: &str, kind: &str, plural: &str, versions: &[&str]) -> Value {
    let scope = if kind == "GatewayClass" { "Cluster" } else { "Namespaced" };
    let version = |name: &&str| {
        json!({
            "name": name, "served": true, "storage": *name == versions[0], "subresources": {"status": {}},
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
        })
    };
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {
            "group": group, "scope": scope, "names": {"kind": kind, "plural": plural},
            "versions": versions.iter().map(version).collect::<Vec<_>>(),
        },
    })
}
