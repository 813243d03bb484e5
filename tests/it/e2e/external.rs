//! Serin sets the weights in Istio objects of the user. The API server has the CRDs of Istio, but
//! there are no proxies.

use serde_json::{Value, json};

use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// Takes the place of the mode in the manifest.
const ROUTING: &str = "external
      istio:
        virtualService: { name: website, routes: [chat] }
        destinationRule: { name: assistant }";

/// The Istio objects in git. `timeout` is a field that only the user sets.
fn routes(site: &Site, timeout: &str) -> String {
    let route = "      route:
        - { destination: { host: assistant, subset: stable }, weight: 100 }
        - { destination: { host: assistant, subset: canary }, weight: 0 }\n";
    format!(
        "apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{ name: website, namespace: {0} }}
spec:
  hosts: [example.com]
  gateways: [edge]
  http:
    - name: chat
      match: [{{ uri: {{ prefix: /chat }} }}]
      timeout: {timeout}
{route}    - name: rest
{route}---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {{ name: assistant, namespace: {0} }}
spec:
  host: assistant
  subsets:
    - {{ name: stable, labels: {{ omnia.altairalabs.ai/track: stable }} }}
    - {{ name: canary, labels: {{ omnia.altairalabs.ai/track: canary }} }}
",
        site.namespace
    )
}

/// The candidate's share in both routes of the VirtualService.
async fn shares(site: &Site) -> [Option<u64>; 2] {
    let live = site.get("virtualservices", "website").await.unwrap_or_default();
    [0, 1].map(|route| live.pointer(&format!("/spec/http/{route}/route/1/weight")).and_then(Value::as_u64))
}

/// A site whose agent and Istio objects are in git.
async fn start(manifest: &Manifest) -> Site {
    let site = Site::in_mesh().await;
    site.clone.write("routes.yaml", &routes(&site, "5s"));
    for version in ["1.0.0", "2.0.0"] {
        site.clone.write(&format!("{version}.yaml"), &serin_test_support::manifests::pack(&site.namespace, version));
    }
    site.clone.push_file(AGENT_FILE, &manifest.render(&site.namespace), "an agent on version 1.0.0");
    site.start_with_settings(&format!(
        "kubernetes: {{namespaces: [{0}]}}\nsources:\n- name: config\n  repo: {1}\n  kinds: ['*.omnia.altairalabs.ai', ConfigMap, \
         '*.networking.istio.io']\n  defaultNamespace: {0}\n",
        site.namespace,
        site.repo(),
    ))
    .await;
    site.until_stable("1.0.0", 4).await;
    site
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_weights_of_a_virtual_service_in_git_belong_to_the_rollout() {
    let manifest = Manifest { routing: ROUTING, ..Manifest::new(&["10", "forever", "100"]) };
    let site = start(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_resumable().await;
    assert_eq!(shares(&site).await, [Some(10), Some(0)]);
    let status = site.rollout().await;
    assert_eq!((&status["trafficRoutingMode"], &status["trafficWeightEnforced"]), (&json!("external"), &json!(true)));

    // The other fields follow git, and the weight stays.
    let mark = site.plane.audit_mark();
    site.push_file("routes.yaml", &routes(&site, "9s"), "a longer timeout");
    site.until("the timeout is applied", || async {
        site.get("virtualservices", "website").await.expect("exists")["spec"]["http"][0]["timeout"] == "9s"
    })
    .await;
    site.push_file(
        "other.yaml",
        &serin_test_support::manifests::config_map(&site.namespace, "other", "x"),
        "another file",
    );
    site.until("the next commit is applied", || async { site.get("configmaps", "other").await.is_some() }).await;
    assert_eq!(shares(&site).await, [Some(10), Some(0)]);
    let writes = site.requests_since(mark);
    let writes = writes.iter().filter(|request| request.resource() == "virtualservices" && request.is_write()).count();
    assert_eq!(writes, 1, "the sync and the rollout do not undo each other's changes");

    // Somebody deletes the agent during the rollout.
    site.delete("agentruntimes", AGENT).await;
    site.until("the traffic is on stable", || async { shares(&site).await == [Some(0), Some(0)] }).await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_missing_right_for_istio_is_reported_and_the_rollout_waits_for_it() {
    let manifest = Manifest { routing: ROUTING, ..Manifest::new(&["10", "forever", "100"]) };
    let site = start(&manifest).await;
    site.take_write_rights(&["networking.istio.io/virtualservices"]).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let missing =
        format!("not allowed to patch VirtualService.networking.istio.io in namespace \"{}\"", site.namespace);
    site.until("the condition names the right", || async {
        let condition = site.condition(AGENT, "TrafficRouting").await;
        condition["message"].as_str().is_some_and(|message| message.contains(&missing))
    })
    .await;
    assert_eq!(shares(&site).await, [Some(0), Some(0)]);
    site.give_rights_back().await;
    site.until_resumable().await;
    assert_eq!(shares(&site).await, [Some(10), Some(0)]);
}
