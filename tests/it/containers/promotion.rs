//! A good candidate is promoted.

use std::collections::BTreeMap;

use serde_json::json;

use super::support::faulty::{Agent, Fault};
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;
use crate::support::site::CANDIDATE;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_good_change_gets_its_share_and_is_promoted_without_a_failed_request() {
    let agent = Agent::new("[{ setWeight: 25 }, { setWeight: 50 }, { pause: {} }, { setWeight: 100 }]");
    let site = Installation::running("good", &agent).await;
    let traffic = site.steady_requests().await;

    site.push(&agent.next(&[]));
    site.until_step(2).await;
    site.until("the removed pods have ended", || async { site.list("pods").await.len() == 4 }).await;
    let sample = traffic.after(site.outside.now().await, 100).await;
    let share = sample.iter().filter(|it| it.pod.starts_with(CANDIDATE)).count() as f64 / sample.len() as f64;
    // Five standard deviations, because kube-proxy chooses at random.
    assert!((share - 0.5).abs() < 0.25, "the candidate has {share} of the requests");

    site.command("resume");
    site.until_stable("2.0.0", 4).await;
    let exchanges = traffic.finish().await;
    assert_none_failed(&exchanges);
    assert_eq!(site.decisions(), [""; 0]);
    println!("none of {} requests failed", exchanges.len());
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_promotion_under_a_quota_with_one_spare_pod_has_no_replica_set_refused_again_and_again() {
    /// A ReplicaSet doubles its back-off with each refusal. After these, it waits for five seconds.
    const MOST_REFUSALS: u64 = 10;
    let agent = Agent { faults: vec![Fault::SlowEnd(5)], ..Agent::new("[{ setWeight: 50 }, { pause: {} }]") };
    let site = Installation::running("quota", &agent).await;
    let traffic = site.steady_requests().await;
    site.push(&agent.next(&[]));
    site.until_resumable().await;
    site.limit_pods(5, 4).await;

    let resumed = site.outside.now().await;
    site.command("resume");
    let watch_refusals = site.until("a ReplicaSet is refused too often", || async {
        let mut refusals = BTreeMap::<String, u64>::new();
        for event in site.list("events").await.iter().filter(|event| event["reason"] == "FailedCreate") {
            let count = event["series"]["count"].as_u64().or(event["deprecatedCount"].as_u64()).unwrap_or(1);
            *refusals.entry(event["regarding"]["name"].to_string()).or_default() += count;
        }
        assert!(refusals.values().all(|count| *count <= MOST_REFUSALS), "refusals: {}", json!(refusals));
        false
    });
    tokio::select! {
        biased;
        () = site.until_stable("2.0.0", 4) => {}
        () = watch_refusals => {}
    }
    println!("promoted {:.0} s after the last step", site.outside.now().await - resumed);
    assert_none_failed(&traffic.finish().await);
}
