//! The mesh of the tests sends requests where the documentation of Istio says.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::Deserialize;
use serde_json::Value;

use serin_test_support::mesh::client::{Answer, MeshClient, shares};
use serin_test_support::mesh::envoy::Envoy;
use serin_test_support::mesh::istio::{Caller, EnvoyConfig, Labels, ReadyPod, RoutingObjects, translate};
use serin_test_support::mesh::pod_server::PodServer;

const EXAMPLES: &str = include_str!("../../../crates/test-support/src/mesh/istio_examples.yaml");

#[derive(Deserialize)]
struct Examples {
    services: Vec<Value>,
    pods: BTreeMap<String, Labels>,
    examples: Vec<Example>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Example {
    name: String,
    #[serde(default)]
    caller: Caller,
    objects: Vec<Value>,
    requests: Vec<ExampleRequest>,
}

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct ExampleRequest {
    to: String,
    path: String,
    headers: BTreeMap<String, String>,
    status: u16,
    pods: BTreeMap<String, f64>,
    one_pod: bool,
    received: BTreeMap<String, Option<String>>,
    returned: BTreeMap<String, Option<String>>,
}

impl Default for ExampleRequest {
    fn default() -> Self {
        Self {
            to: "reviews".into(),
            path: "/".into(),
            headers: BTreeMap::new(),
            status: 200,
            pods: BTreeMap::new(),
            one_pod: false,
            received: BTreeMap::new(),
            returned: BTreeMap::new(),
        }
    }
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn requests_go_where_the_documentation_of_istio_says() {
    let examples: Examples = serde_saphyr::from_str(EXAMPLES).expect("valid examples");
    let (mut servers, mut pods) = (Vec::new(), Vec::new());
    // All pods have the same port.
    for (i, (name, labels)) in (1..).zip(examples.pods) {
        let server = PodServer::start(name, Ipv4Addr::new(127, 0, 1, i).into());
        pods.push(ReadyPod { labels, address: server.address });
        servers.push(server);
    }
    let mut envoy = Envoy::start(&EnvoyConfig::default());
    for example in examples.examples {
        let of_kind = |kind: &str| example.objects.iter().filter(|object| object["kind"] == kind).cloned().collect();
        let objects = RoutingObjects {
            caller: example.caller.clone(),
            services: examples.services.clone(),
            virtual_services: of_kind("VirtualService"),
            destination_rules: of_kind("DestinationRule"),
        };
        envoy.apply(&translate(&objects, &pods)).await;
        for request in &example.requests {
            let client = MeshClient::new(envoy.port, format!("{}.shop.svc.cluster.local", request.to));
            check(&client, request).await.unwrap_or_else(|problem| panic!("{}: {problem} {request:#?}", example.name));
        }
    }
}

async fn check(client: &MeshClient, request: &ExampleRequest) -> Result<(), String> {
    let answers = client.send(&request.path, &request.headers, if request.pods.len() > 1 { 1000 } else { 20 }).await;
    for answer in &answers {
        let is_right = answer.status == request.status
            && request.received.iter().all(|(name, value)| answer.received(name) == *value)
            && request.returned.iter().all(|(name, value)| answer.returned(name) == *value);
        if !is_right {
            return Err(format!("{answer:#?}"));
        }
    }
    let shares = shares(&answers, Answer::pod);
    // With 1000 requests, five times the standard deviation.
    let is_close =
        |(name, share): (&&str, &f64)| request.pods.get(*name).is_some_and(|expected| (expected - share).abs() < 8.0);
    let is_right = match request.status {
        200 if request.one_pod => shares.len() == 1,
        200 => shares.len() == request.pods.len() && shares.iter().all(is_close),
        _ => !request.one_pod,
    };
    if is_right { Ok(()) } else { Err(format!("{shares:?}")) }
}
