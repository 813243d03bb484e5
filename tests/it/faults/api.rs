//! The API server closes watches or answers with 429 in the middle of a rollout.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::api_proxy::{ApiProxy, ProxyAction};
use serin_test_support::manifests::Manifest;
use serin_test_support::site::Site;

/// A site with a proxy between the daemon and the API server.
pub(crate) async fn proxied(manifest: &Manifest) -> (Site, ApiProxy) {
    let site = Site::empty().await;
    let proxy = ApiProxy::before(site.plane);
    site.go_through(&proxy.url());
    site.start_with(manifest).await;
    (site, proxy)
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollout_succeeds_although_its_watches_are_closed_every_few_seconds() {
    let manifest = Manifest::new(&["25", "500ms", "50", "100"]);
    let (site, proxy) = proxied(&manifest).await;
    let pods = site.watch_pods().await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    let mut cut_at = None;
    site.until("the promotion", || {
        // A watch needs two seconds to catch up.
        if cut_at.is_none_or(|at: Instant| at.elapsed() > Duration::from_secs(3)) {
            proxy.cut();
            cut_at = Some(Instant::now());
        }
        async { !site.decisions().is_empty() }
    })
    .await;
    site.until_stable("2.0.0", 4).await;
    assert_never_fewer(&pods.samples(), 4);
    assert_eq!(site.decisions().len(), 1);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn retry_after_is_respected() {
    let manifest = Manifest::new(&["50", "100"]);
    let (site, proxy) = proxied(&manifest).await;
    // The first six writes to AgentRuntimes.
    let refused: Arc<Mutex<Vec<(String, Instant)>>> = Arc::default();
    let log = Arc::clone(&refused);
    proxy.set_rule(move |call| {
        if !call.is_effect() || !call.path.contains("/agentruntimes/") {
            return ProxyAction::Pass;
        }
        let mut log = log.lock().expect("never poisoned");
        if log.len() >= 6 {
            return ProxyAction::Pass;
        }
        log.push((call.path.clone(), call.at));
        ProxyAction::SlowDown { after: 2 }
    });
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_decided("2.0.0").await;
    let refused = refused.lock().expect("never poisoned").clone();
    let waits: Vec<Duration> = refused.windows(2).map(|two| two[1].1.duration_since(two[0].1)).collect();
    // Other events must not start an earlier retry.
    println!("waits after a 429 with Retry-After 2: {waits:?}");
    assert!(waits.iter().all(|wait| *wait >= Duration::from_millis(1_900)), "{waits:?}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_candidate_is_not_promoted_while_the_watch_of_deployments_fails() {
    let manifest = Manifest::new(&["100", "3s"]);
    let (site, proxy) = proxied(&manifest).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    // Only lists and watches of Deployments fail.
    proxy.set_rule(|call| {
        let is_it = call.method == "GET" && call.path.contains("/deployments?");
        if is_it { ProxyAction::SlowDown { after: 1 } } else { ProxyAction::Pass }
    });
    proxy.cut();
    let is_said = |rollout: &serde_json::Value| {
        rollout["message"].as_str().is_some_and(|message| message.contains("the Deployment watch is failing"))
    };
    site.until_rollout("the status says what it waits for", is_said).await;
    site.until_synced().await;
    assert_eq!(site.decisions().len(), 0);
    assert!(is_said(&site.rollout().await));
    proxy.pass();
    site.until_decided("2.0.0").await;
    assert_eq!(site.count_rollouts().await, 1);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn serin_takes_and_keeps_the_lease_of_a_slow_api_server() {
    let (site, proxy) = proxied(&Manifest::new(&["100"])).await;
    let delay = ProxyAction::Delay(Duration::from_millis(2200));
    proxy.set_rule(move |call| if call.path.contains("/leases") { delay.clone() } else { ProxyAction::Pass });
    site.restart().await;
    site.until("it leads", || async { site.leads() }).await;
    let renewed = async || site.get("leases", "serin").await.unwrap()["spec"]["renewTime"].clone();
    for _ in 0..4 {
        let before = renewed().await;
        site.until("the next renewal", || async { renewed().await != before }).await;
        assert!(site.leads(), "{}", site.log());
    }
}
