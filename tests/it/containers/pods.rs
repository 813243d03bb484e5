//! Pods of a candidate that fail, before or after they were ready.

use kube::api::EvictParams;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::support::faulty::{Agent, Fault};
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;

/// Rolls out a candidate with a fault under steady requests. Asserts that it is rolled back and
/// never promoted, and returns the message of the commit.
async fn rollback_of(site: &Installation, agent: &Agent, fault: Fault) -> String {
    let (traffic, pushed) = (site.steady_requests().await, site.outside.now().await);
    site.push(&agent.next(&[fault]));
    site.until("Serin commits", || async {
        assert_eq!(site.agent().await["spec"]["promptPackRef"]["version"], "1.0.0", "the candidate is promoted");
        site.has_new_commit().await
    })
    .await;
    let message = site.until_rollback().await;
    println!("rolled back {:.0} s after the push: {message}", site.outside.now().await - pushed);
    assert!(message.contains("pod unhealthy"), "{message}");
    site.until_stable("1.0.0", 4).await;
    assert_none_failed(&traffic.after(site.outside.now().await, 20).await);
    message
}

async fn with_short_probes(name: &str, agent: &Agent) -> Installation {
    let site = Installation::running(name, agent).await;
    site.outside.shorten_probes(&site);
    site
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_candidate_that_hangs_again_and_again_is_rolled_back_and_the_commit_names_the_liveness_probe() {
    let steps = "[{ setWeight: 25 }, { pause: { duration: 30s } }]";
    let agent = Agent { progress_deadline: "40s", ..Agent::new(steps) };
    let message = rollback_of(&with_short_probes("hangs", &agent).await, &agent, Fault::HangAfter(8)).await;
    assert!(message.contains("liveness probe") && message.contains("restart"), "{message}");
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_candidate_that_keeps_losing_its_readiness_is_rolled_back() {
    // Its probes fail for too short a time to restart it.
    let steps = "[{ setWeight: 25 }, { pause: { duration: 30s } }]";
    let agent = Agent { progress_deadline: "30s", ..Agent::new(steps) };
    rollback_of(&with_short_probes("flaps", &agent).await, &agent, Fault::Flap(4)).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_candidate_that_each_request_kills_is_rolled_back_and_the_commit_names_the_lack_of_memory() {
    let agent = Agent { progress_deadline: "40s", ..Agent::new("[{ setWeight: 25 }, { pause: {} }]") };
    let message = rollback_of(&Installation::running("oom", &agent).await, &agent, Fault::OomPerRequest).await;
    assert!(message.contains("OOMKilled"), "{message}");
}

#[tokio::test]
#[ignore = "needs a node"]
async fn one_restart_and_one_eviction_reject_no_candidate() {
    // The last pause is longer than the deadline, so a rollback would come before the promotion.
    let steps = "[{ setWeight: 25 }, { pause: {} }, { pause: { duration: 45s } }]";
    let agent = Agent { progress_deadline: "40s", ..Agent::new(steps) };
    let site = Installation::running("restart", &agent).await;
    let traffic = site.steady_requests().await;
    site.push(&agent.next(&[]));
    site.until_step(1).await;
    let until_candidate = async |what: &str, holds: &dyn Fn(&Value) -> bool| {
        site.eventually(what, || async { site.ready_pods().await.1.into_iter().find(holds) }).await
    };
    let pod = until_candidate("the candidate is ready", &|_| true).await;
    let name = pod["metadata"]["name"].as_str().unwrap();

    let crashed = site.outside.now().await;
    site.outside.send_to(&format!("{}:8080", pod["status"]["podIP"].as_str().unwrap()), "/crash", &json!({})).await;
    until_candidate("it has restarted", &|pod| pod["status"]["containerStatuses"][0]["restartCount"] == 1).await;
    let recovered = site.outside.now().await;

    let pods = kube::Api::<k8s_openapi::api::core::v1::Pod>::namespaced(site.client.clone(), &site.namespace);
    pods.evict(name, &EvictParams::default()).await.unwrap();
    until_candidate("it is replaced", &|pod| pod["metadata"]["name"] != name).await;

    site.until_resumable().await;
    site.command("resume");
    site.until_stable("2.0.0", 4).await;
    assert_eq!(site.decisions(), [""; 0]);
    // A request can be in flight when the container crashes.
    assert_none_failed(traffic.finish().await.iter().filter(|it| !(crashed - 1.0..recovered).contains(&it.sent)));
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_failed_pull_is_in_the_status_within_15_seconds() {
    let agent = Agent::new("[{ setWeight: 25 }, { pause: {} }]");
    let site = Installation::running("image", &agent).await;
    let traffic = site.steady_requests().await;

    // Nothing listens on this port of the node.
    site.push(&Agent { image: "localhost:1/absent:1", ..agent.next(&[]) });
    let is_about_pull = |status: &Value| status.to_string().contains("pull");
    site.until("the kubelet reports the pull", || async { site.list("pods").await.iter().any(is_about_pull) }).await;
    let reported = Instant::now();
    site.until("the status reports it", || async { is_about_pull(&site.agent().await["status"]) }).await;
    let seconds = reported.elapsed().as_secs_f64();
    println!("in the status {seconds:.1} s after the kubelet reported it");
    assert!(seconds <= 15.0, "after {seconds:.1} s");
    assert_none_failed(&traffic.finish().await);
}
