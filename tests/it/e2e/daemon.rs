//! Signals, and agents of another Serin.

use std::time::Duration;

use serde_json::json;

use serin_test_support::git_server::Protocol;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, Site};

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_sighup_fetches_at_once() {
    let site = Site::served_by(Protocol::Http).await;
    site.clone.push_file("pack.yaml", &pack(&site.namespace, "1.0.0"), "a pack");
    site.start().await;
    site.until("the pack is there", || async { site.get("promptpacks", "pack-1-0-0").await.is_some() }).await;
    // The poll interval is five minutes.
    let started = tokio::time::Instant::now();
    site.push_file("pack-2.yaml", &pack(&site.namespace, "2.0.0"), "another pack");
    site.until("the other pack is there", || async { site.get("promptpacks", "pack-2-0-0").await.is_some() }).await;
    assert!(started.elapsed() < Duration::from_secs(30), "{:?}", started.elapsed());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn an_agent_of_an_unknown_source_is_not_changed() {
    let site = Site::empty().await;
    site.clone.push_file("pack.yaml", &pack(&site.namespace, "1.0.0"), "a pack");
    site.start().await;
    let mut agent = Manifest::new(&["100"]).object(&site.namespace);
    agent["metadata"]["labels"] = json!({"serin.dev/source": "elsewhere"});
    site.apply("agentruntimes", &agent, "another-serin").await;
    site.until_synced().await;
    let agent = site.agent().await;
    assert!(agent.get("status").is_none(), "{agent}");
    assert!(site.get("deployments", AGENT).await.is_none());
}
