//! A good candidate is promoted.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde_json::Value;
use serin::api::names::VERSION_ANNOTATION;

use super::support::faulty::{Agent, Fault};
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;
use crate::support::site::{AGENT, CANDIDATE};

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
async fn a_promotion_under_a_quota_with_one_spare_pod_asks_for_one_pod_after_the_other() {
    let agent = Agent { faults: vec![Fault::SlowEnd(5)], ..Agent::new("[{ setWeight: 50 }, { pause: {} }]") };
    let site = Installation::running("quota", &agent).await;
    let traffic = site.steady_requests().await;
    site.push(&agent.next(&[]));
    site.until_resumable().await;
    site.limit_pods(5, 4).await;
    let version = |deployment: &Value| deployment["metadata"]["annotations"][VERSION_ANNOTATION].clone();
    let new = version(&site.get("deployments", CANDIDATE).await.unwrap());

    let resumed = site.outside.now().await;
    site.command("resume");
    let asked = Mutex::new(BTreeSet::new());
    site.until("the candidate is deleted", || async {
        let stable = site.get("deployments", AGENT).await.filter(|stable| version(stable) == new);
        asked.lock().unwrap().extend(stable.and_then(|stable| stable["spec"]["replicas"].as_u64()));
        site.get("deployments", CANDIDATE).await.is_none()
    })
    .await;
    site.until_stable("2.0.0", 4).await;
    // A ReplicaSet that asks for all at once is refused, and backs off for up to 17 minutes.
    let asked = asked.into_inner().unwrap();
    assert!(asked.contains(&2) && asked.contains(&3), "stable has asked for {asked:?} pods");
    println!("promoted {:.0} s after the last step", site.outside.now().await - resumed);
    assert_none_failed(&traffic.finish().await);
}
