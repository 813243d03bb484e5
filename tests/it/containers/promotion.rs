//! A good candidate is promoted.

use std::pin::pin;

use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::apps::v1::Deployment;
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};
use serin_api::names::VERSION_ANNOTATION;

use super::support::faulty::{Agent, Fault};
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;
use serin_test_support::site::{AGENT, CANDIDATE};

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

    let api = kube::Api::<Deployment>::namespaced(site.client.clone(), &site.namespace);
    let only_stable = watcher::Config::default().fields(&format!("metadata.name={AGENT}"));
    let mut changes = pin!(watcher(api, only_stable).default_backoff().applied_objects());
    changes.try_next().await.unwrap();

    let resumed = site.outside.now().await;
    site.command("resume");
    // A watch sees each number, however short its time.
    let mut asked = Vec::new();
    let record = changes.for_each(|stable| {
        let stable = stable.ok().map(|stable| json!(stable)).filter(|stable| version(stable) == new);
        asked.extend(stable.and_then(|stable| stable["spec"]["replicas"].as_u64()));
        async {}
    });
    tokio::select! {
        () = record => panic!("the watch has ended"),
        () = site.until_stable("2.0.0", 4) => {}
    }
    asked.dedup();
    // A ReplicaSet that asks for all at once is refused, and backs off for up to 17 minutes.
    assert!(asked.contains(&2) && asked.contains(&3), "stable has asked for {asked:?} pods");
    println!("promoted {:.0} s after the last step, with {asked:?} pods", site.outside.now().await - resumed);
    assert_none_failed(&traffic.finish().await);
}
