//! The disk of the mirrors is full in the middle of a rollout.

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::{Manifest, config_map};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};
use serin_test_support::small_disk::SmallDisk;

/// A site with a full disk in the middle of a rollout.
async fn with_full_disk(disk: SmallDisk, manifest: &Manifest) -> Site {
    let site = Site::empty().await;
    site.keep_mirrors_on(disk);
    site.start_with(manifest).await;
    site.pods_are("assistant-canary-", Behaviour::NeverReady).await;
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until("the candidate's pods wait", || async { site.replicas("assistant-canary").await.is_some() }).await;
    site.fill_disk();
    site
}

/// Waits until the status reports the full disk.
async fn until_the_promotion_waits(site: &Site, disk: SmallDisk) {
    site.pods_are("assistant-canary-", Behaviour::Ready).await;
    let rollout = site
        .until_rollout("the status says what is full", |rollout| {
            rollout["message"].as_str().is_some_and(|message| message.contains(disk.words()))
        })
        .await;
    let message = rollout["message"].as_str().unwrap();
    assert!(message.contains("the promotion is not in git yet: cannot create a commit for "), "{message}");
    assert!(message.contains("/mirror/"), "it names the directory: {message}");
    assert_eq!(site.replicas("assistant-canary").await, Some((4, 4)), "the rollout continues without git");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_full_disk_is_reported_and_the_rollout_continues_when_there_is_space() {
    let disk = SmallDisk::FileSystem;
    let manifest = Manifest::new(&["50", "100"]);
    let site = with_full_disk(disk, &manifest).await;
    let pods = site.watch_pods().await;
    until_the_promotion_waits(&site, disk).await;
    // A new commit cannot be fetched either.
    let map = config_map(&site.namespace, "late", "value");
    site.clone.pull();
    site.push_file("late.yaml", &map, "something else");
    let says = |log: &str| {
        let mut lines = log.lines();
        lines.any(|line| line.contains("cannot fetch") && line.contains("/mirror/") && line.contains(disk.words()))
    };
    site.until("the log says what is full", || async { says(&site.log()) }).await;
    assert!(site.decisions().is_empty() && site.get("configmaps", "late").await.is_none());
    // A damaged mirror is not deleted while there is no space for a new one.
    let mirror = site.mirror_on_disk();
    std::fs::remove_file(mirror.join("HEAD")).unwrap();
    site.announce();
    site.until("the log says what a new mirror lacks", || async {
        site.log().contains("No space left on device (os error 28)")
    })
    .await;
    assert!(std::fs::read_dir(mirror.join("objects")).unwrap().count() > 2, "nothing was deleted");

    site.make_room_on_disk();
    site.until_decided("2.0.0").await;
    site.until("the push is applied", || async { site.get("configmaps", "late").await.is_some() }).await;
    let promoted = Manifest { version: "2.0.0".into(), ..manifest };
    assert_eq!(site.server_file(AGENT_FILE), promoted.render(&site.namespace));
    assert_never_fewer(&pods.samples(), 4);
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_rollback_replaces_a_promotion_that_waits_for_disk_space() {
    let disk = SmallDisk::Quota;
    let manifest = Manifest { progress_deadline: "10s", ..Manifest::new(&["50", "100"]) };
    let site = with_full_disk(disk, &manifest).await;
    until_the_promotion_waits(&site, disk).await;
    // The promotion was not pushed, so it can be taken back.
    site.pods_are("assistant-canary-", Behaviour::Crash).await;
    site.until("all traffic is with stable", || async {
        site.replicas("assistant-canary").await.is_none_or(|(wanted, _)| wanted == 0)
            && site.replicas(AGENT).await == Some((4, 4))
    })
    .await;
    assert!(site.decisions().is_empty());

    site.make_room_on_disk();
    site.until_decisions(1).await;
    assert_eq!(site.decisions(), [format!("roll back {}/{AGENT} from pack 2.0.0", site.namespace)]);
    site.until_stable("1.0.0", 4).await;
    let file = site.server_file(AGENT_FILE);
    let file = file.replace("    omnia.altairalabs.ai/last-rolled-back-version: 2.0.0\n", "");
    assert_eq!(file, manifest.render(&site.namespace));
}
