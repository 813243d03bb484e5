//! A prompt that was edited in place, and that `serin pack publish` rolls out instead.

use crate::cli::program::serin_in;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::Site;

/// The prompts of a version in the cluster.
async fn prompts(site: &Site, version: &str) -> String {
    let map = site.get("configmaps", &format!("pack-{}", version.replace('.', "-"))).await;
    map.and_then(|map| Some(map["data"]["pack.json"].as_str()?.to_owned())).unwrap_or_default()
}

/// Why the agent is not as in git.
async fn why_not_synced(site: &Site) -> Option<String> {
    let agent = site.agent().await;
    let conditions = agent["status"]["conditions"].as_array()?;
    let synced = conditions.iter().find(|condition| condition["type"] == "Synced")?;
    assert_eq!(synced["reason"], "PromptPackEdited");
    synced["message"].as_str().map(str::to_owned)
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_prompt_that_was_edited_in_place_is_refused_and_then_published_as_a_candidate() {
    let site = Site::running(&Manifest::new(&["25", "forever", "100"])).await;
    let edited = pack(&site.namespace, "1.0.0").replace("Be brief.", "Be kind.");
    site.push_file("packs/1.0.0.yaml", &edited, "edit the prompt");
    let why = site.eventually("the edit is refused", || why_not_synced(&site)).await;
    assert!(why.contains("run `serin pack publish .`"), "{why}");
    assert!(prompts(&site, "1.0.0").await.contains("Be brief"));

    let directory = site.clone.directory().to_owned();
    let publish = move || serin_in(&directory, &["pack", "publish", ".", "--yes"]);
    let output = tokio::task::spawn_blocking(publish).await.unwrap();
    assert_eq!(output.code, 0, "{}", output.stderr);
    site.announce();
    site.until_step(1).await;
    site.until_rollout("a rollout of the new version", |rollout| rollout["candidateVersion"] == "3.1.0").await;
    assert!(prompts(&site, "3.1.0").await.contains("Be kind"));
    assert!(prompts(&site, "1.0.0").await.contains("Be brief"));
    site.until("the agent is as in git", || async { why_not_synced(&site).await.is_none() }).await;
}
