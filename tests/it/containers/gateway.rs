//! A real Traefik splits the traffic between running pods.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::support::cluster::{self, TOOLS_IMAGE};
use super::support::installation::Installation;
use super::support::traefik::Traefik;
use crate::e2e::cohorts::{HEADERS, Users, next_pause};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, AGENT_FILE};

/// The time between two of the steady requests.
const PAUSE: Duration = Duration::from_millis(50);

const FRAMEWORK: &str = "  framework:
    type: custom
    image: IMAGE
    standalone: { command: [python3, /app/echo_agent.py], healthPath: /, metricsPort: 8080, metricsPath: /metrics }
  promptPackRef:";

/// A route as people write it, without the defaults of the API.
const ROUTE: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: web }
spec:
  parentRefs: [{ name: edge }]
  hostnames: [web.example.com]
  rules:
    - matches: [{ path: { type: PathPrefix, value: / } }]
      filters: [{ type: ResponseHeaderModifier, responseHeaderModifier: { set: [{ name: x-team, value: shop }] } }]
      backendRefs: [{ name: assistant, port: 8080 }]
";

fn push(site: &Installation, manifest: &Manifest, gateway: &str) -> String {
    let text = manifest.render(&site.namespace).replace("type: websocket", "type: custom");
    // Without a request, a pod gets almost nothing of a busy processor, and fails its probes.
    let text = text.replacen("  runtime:\n", "  runtime:\n    resources: { requests: { cpu: 50m } }\n", 1);
    let text = text.replacen("  promptPackRef:", &FRAMEWORK.replace("IMAGE", TOOLS_IMAGE), 1);
    site.clone.push_file(
        AGENT_FILE,
        &text.replace("mode: replicaWeighted", &format!("gateway: {gateway}{HEADERS}")),
        "a change",
    )
}

/// How many patches of HTTPRoutes the API server has accepted. No other test has a route.
fn writes_of_routes() -> u64 {
    let is_write = |line: &&str| {
        let has = |labels: &[&str]| labels.iter().any(|label| line.contains(label));
        line.starts_with("apiserver_request_total{code=\"2")
            && has(&[r#"resource="httproutes""#])
            && has(&[r#"subresource="""#])
            && has(&[r#"verb="APPLY""#, r#"verb="PATCH""#])
    };
    let metrics = cluster::run("kubectl", &["get", "--raw=/metrics"], "");
    metrics.lines().filter(is_write).map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Ends the pause, and asserts that the next weight reaches the users with one write of the route.
async fn take_step(site: &Installation, users: &Users<'_>, pause: &mut String, weight: f64) {
    let before = writes_of_routes();
    site.command("resume");
    users.until_weight(weight).await;
    *pause = next_pause(site, pause).await;
    assert_eq!(writes_of_routes() - before, 1, "at {weight} %");
    assert_eq!(site.rollout().await["trafficWeightEnforced"], true);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn two_replicas_deliver_each_weight_and_no_request_fails_in_a_promotion_or_a_rollback() {
    let site = Installation::prepare("gateway").await;
    let traefik = Traefik::start(&site).await;
    for version in ["1.0.0", "2.0.0", "3.0.0"] {
        site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
    }
    let steps = ["0", "forever", "1", "forever", "10", "forever", "50", "forever"];
    let manifest = Manifest { replicas: 2, ..Manifest::new(&steps) };
    let own = "{ parentRefs: [{ name: edge }], hostnames: [chat.example.com] }";
    push(&site, &manifest, own);
    let kinds = ["*.omnia.altairalabs.ai", "ConfigMap", "HTTPRoute.gateway.networking.k8s.io"];
    site.install(|values| values["settings"]["sources"][0]["kinds"] = json!(kinds));

    // 1. The Gateway is missing.
    let names_gateway = |condition: Value| condition["message"].to_string().contains("/edge has not accepted");
    site.until("the status names the Gateway", || async {
        names_gateway(site.condition(AGENT, "TrafficRouting").await)
    })
    .await;
    traefik.add_gateway(&site, "edge").await;
    site.until_stable("1.0.0", 2).await;
    let answers = async |host: &str| traefik.client(host).send("/", &BTreeMap::new(), 1).await.remove(0);
    site.until("Traefik knows the pods", || async { answers("chat.example.com").await.status == 200 }).await;
    let client = traefik.client("chat.example.com");
    let (requests, mut socket) = (client.keep_sending_every(PAUSE), client.open_websocket());
    assert!(site.doctor("crds").iter().all(|it| it.0 == "ok"));

    // 2. A candidate passes all steps with the route of Serin.
    push(&site, &manifest.candidate("2.0.0"), own);
    let (users, mut pause) = (Users::new(&site, client), next_pause(&site, "").await);
    users.until_preview().await;
    for weight in [1.0, 10.0, 50.0] {
        take_step(&site, &users, &mut pause, weight).await;
    }
    let is_of_agent = |slice: &Value| slice["metadata"]["labels"]["kubernetes.io/service-name"] == AGENT;
    let slices = json!(Vec::from_iter(site.list("endpointslices").await.into_iter().filter(is_of_agent))).to_string();
    assert!(slices.contains("targetRef") && !slices.contains("canary"), "{slices}");
    site.command("resume");
    let waits = |rollout: &Value| rollout["message"].to_string().contains("open connections");
    site.until_rollout("the promotion waits for the WebSocket", waits).await;
    assert!(socket.is_open());
    drop(socket);
    site.until_stable("2.0.0", 2).await;
    assert_eq!(answers("chat.example.com").await.pod(), "stable 2.0.0");
    assert_eq!(requests.failures(), [""; 0]);
    drop(requests);

    // 3. The next one is rolled back, with a route of the user that is in git.
    let (manifest, of_user) =
        (Manifest { replicas: 2, ..Manifest::new(&["0", "forever", "50", "forever"]) }, "{ httpRoute: { name: web } }");
    site.clone.pull();
    site.clone.write("route.yaml", ROUTE);
    push(&site, &manifest.version("2.0.0"), of_user);
    site.until("Traefik knows the route", || async { answers("web.example.com").await.status == 200 }).await;
    let written = site.get("httproutes", "web").await.unwrap()["spec"].take();
    let client = traefik.client("web.example.com");
    let (requests, users) = (client.keep_sending_every(PAUSE), Users::new(&site, client));
    push(&site, &manifest.version("2.0.0").candidate("3.0.0"), of_user);
    pause = next_pause(&site, &pause).await;
    users.until_preview().await;
    take_step(&site, &users, &mut pause, 50.0).await;
    let answer = traefik.client("web.example.com").send_each("x-preview", &["team".to_owned()]).await.remove(0);
    assert_eq!((answer.pod(), answer.returned("x-team").as_deref()), ("canary 3.0.0", Some("shop")));
    site.clone.pull();
    push(&site, &manifest.version("2.0.0"), of_user);
    users.until_rolled_back().await;
    site.until_stable("2.0.0", 2).await;
    site.until("the Services of the tracks are deleted", || async { site.list("services").await.len() == 1 }).await;
    site.until("the route is restored", || async { site.get("httproutes", "web").await.unwrap()["spec"] == written })
        .await;
    assert_eq!((requests.failures(), site.list("httproutes").await.len()), (vec![], 1));
}
