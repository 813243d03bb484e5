//! A rollback takes the traffic first, while two of four stable pods are ready and no third one can be.

use std::time::Duration;

use kube::ResourceExt as _;
use serde_json::json;

use super::support::cluster::pod_spec;
use super::support::faulty::{Agent, Fault};
use super::support::installation::Installation;
use super::support::outside::{Exchange, Traffic, assert_none_failed};
use serin_test_support::site::CANDIDATE;

/// This long after the decision, no new connection reaches the candidate.
const PROMISED_SECONDS: f64 = 3.0;

/// The candidate fails each request. Its pods end slowly, so they hold their room for a while.
const FAULTS: [Fault; 2] = [Fault::Status(502), Fault::SlowEnd(20)];

const SLOW_START: Fault = Fault::SlowStart(45);

pub(super) fn agent() -> Agent {
    let mut agent = Agent::new("[{ setWeight: 50 }, { pause: {} }]");
    agent.rollout.push("backgroundAnalysis: [{ templateName: errors }]");
    agent
}

/// Starts the agent, and takes a bad candidate to its pause, at which there are `pods` pods.
pub(super) async fn pause_bad_candidate(site: &Installation, agent: &Agent, pods: usize) {
    let metric = json!({
        "name": "errors", "interval": "1s", "count": 1, "successCondition": "result[0] < 1",
        "provider": {"web": {"url": site.outside.metric_url()}},
    });
    let analysis = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "errors"}, "spec": {"metrics": [metric]},
    });
    site.clone.write("errors.yaml", &analysis.to_string());
    site.start_with(agent).await;
    site.push(&agent.next(&FAULTS));
    site.until_step(1).await;
    site.until("each version has half of the pods", || async {
        let (stable, candidate) = site.ready_pods().await;
        [stable.len(), candidate.len()] == [pods / 2; 2] && site.list("pods").await.len() == pods
    })
    .await;
}

/// An installation whose agent is at 50 % on a node without room for another pod of it.
async fn on_full_node(name: &str) -> Installation {
    let site = Installation::prepare(name).await;
    // A resource of its own, so that the node is full only for this test.
    let resource = format!("example.com/{}", site.namespace);
    let nodes = kube::Api::<k8s_openapi::api::core::v1::Node>::all(site.client.clone());
    let mut all = nodes.list(&Default::default()).await.unwrap().into_iter();
    let node = all.find(|node| node.spec.as_ref().unwrap().taints.is_none()).expect("a node without taints");
    let room = json!({"status": {"capacity": {&resource: "5"}, "allocatable": {&resource: "5"}}});
    nodes.patch_status(&node.name_any(), &Default::default(), &kube::api::Patch::Merge(room)).await.unwrap();

    let limits = json!({&resource: "1"});
    pause_bad_candidate(&site, &Agent { limits: limits.clone(), ..agent() }, 4).await;
    site.outside.home.start_pod("other-workload", pod_spec(json!({"resources": {"limits": limits}}))).await;
    site
}

fn is_from_candidate(exchange: &Exchange) -> bool {
    exchange.pod.starts_with(CANDIDATE)
}

/// Sends 20 requests a second, and waits until the candidate has got one.
pub(super) async fn traffic_to_both(site: &Installation) -> Traffic<'_> {
    let traffic = site.outside.keep_posting(&[json!({})], Duration::from_millis(50)).await;
    site.until("the candidate gets requests", || async { traffic.after(0.0, 1).await.iter().any(is_from_candidate) })
        .await;
    traffic
}

/// Asserts that the traffic leaves at once, and that the rollback ends. `decided` is the time of the
/// decision.
pub(super) async fn assert_traffic_first(site: &Installation, traffic: Traffic<'_>, decided: f64) {
    let last_connection = |exchanges: &[Exchange]| {
        let to_candidate = exchanges.iter().filter(|it| is_from_candidate(it));
        let seconds = to_candidate.map(|it| it.sent - decided).fold(0.0, f64::max);
        assert!(seconds < PROMISED_SECONDS, "a connection reached the candidate {seconds:.1} s after the decision");
        seconds
    };
    last_connection(&traffic.after(decided + PROMISED_SECONDS, 100).await);
    site.until_stable("1.0.0", 4).await;
    let ended = site.outside.now().await - decided;
    let exchanges = traffic.finish().await;
    assert_none_failed(exchanges.iter().filter(|it| !is_from_candidate(it)));
    let last = last_connection(&exchanges);
    println!("after the decision: last connection to the candidate {last:.2} s, end {ended:.0} s");
}

/// The time of the decision is when Serin gets the failed measurement.
async fn fail_analysis(site: &Installation) {
    let traffic = traffic_to_both(site).await;
    let decided = site.outside.fail_metric().await;
    let commit_does_not_wait = async {
        site.until("Serin commits", || site.has_new_commit()).await;
        assert_eq!(site.ready_pods().await.0.len(), 2, "the commit has waited for pods of stable");
        println!("after the decision: commit {:.1} s", site.outside.now().await - decided);
        site.until_rollback().await;
    };
    tokio::join!(assert_traffic_first(site, traffic, decided), commit_does_not_wait);
}

#[tokio::test]
#[ignore = "needs a node"]
async fn traffic_and_commit_do_not_wait_for_pods_that_start_slowly() {
    let site = Installation::prepare("slow").await;
    pause_bad_candidate(&site, &agent(), 4).await;
    SLOW_START.give_to_new_pods(&site).await;
    fail_analysis(&site).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn on_a_full_node_the_candidate_gives_up_its_traffic_and_its_room() {
    fail_analysis(&on_full_node("full-node").await).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn on_a_full_node_an_abort_takes_the_traffic_and_ends() {
    let site = on_full_node("abort").await;
    let traffic = traffic_to_both(&site).await;
    site.command("abort");
    let logged = || async {
        let log = site.log();
        let time = log.lines().find(|line| line.contains("rolling back"))?.split(' ').nth(1)?;
        Some(time.parse::<jiff::Timestamp>().unwrap().as_duration().as_secs_f64())
    };
    let decided = site.eventually("Serin has fetched the abort", logged).await;
    assert_traffic_first(&site, traffic, decided).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn under_a_full_quota_the_candidate_gives_up_its_traffic_and_its_room() {
    let site = Installation::prepare("full-quota").await;
    pause_bad_candidate(&site, &agent(), 4).await;
    site.limit_pods(4, 4).await;
    fail_analysis(&site).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn without_traffic_routing_half_of_the_stable_pods_take_all_traffic() {
    let site = Installation::prepare("no-routing").await;
    let mut agent = agent();
    agent.rollout.retain(|line| !line.starts_with("trafficRouting"));
    pause_bad_candidate(&site, &agent, 8).await;
    SLOW_START.give_to_new_pods(&site).await;
    for pod in &site.ready_pods().await.0[..2] {
        site.delete("pods", pod["metadata"]["name"].as_str().unwrap()).await;
    }
    fail_analysis(&site).await;
}
