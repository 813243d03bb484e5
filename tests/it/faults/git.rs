//! The git server rejects a push, somebody else pushes first, or the branch is force-pushed.

use crate::e2e::promotion::assert_never_fewer;
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_push_that_a_hook_rejects_is_reported_and_retried() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    site.install_hook("update", "case $1 in refs/heads/main) echo 'only on Mondays' >&2; exit 1;; esac");
    site.announce();
    site.until_rollout("the status reports it", |rollout| {
        rollout["message"].as_str().is_some_and(|message| message.contains("rejected the push to main"))
    })
    .await;
    assert_eq!(site.agent().await["spec"]["promptPackRef"]["version"], "1.0.0", "git first");
    site.remove_hook("update");
    // The next pushed commit starts another try.
    site.until_synced().await;
    site.until_decided("2.0.0").await;
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_decision_is_pushed_after_twenty_lost_races() {
    let manifest = Manifest::new(&["100"]);
    let site = Site::running(&manifest).await;
    site.clone.push_file(AGENT_FILE, &manifest.candidate("2.0.0").render(&site.namespace), "try 2.0.0");
    // Runs after the push was received, and before the branch is updated.
    site.install_hook(
        "update",
        "case $1 in refs/heads/main) ;; *) exit 0;; esac\n\
         count=$(cat rivals 2>/dev/null || echo 0)\n\
         test \"$count\" -ge 20 && exit 0\n\
         echo $((count + 1)) > rivals\n\
         unset GIT_QUARANTINE_PATH\n\
         export GIT_AUTHOR_NAME=Rival GIT_AUTHOR_EMAIL=rival@example.com GIT_COMMITTER_NAME=Rival GIT_COMMITTER_EMAIL=rival@example.com\n\
         commit=$(git commit-tree \"$(git rev-parse 'main^{tree}')\" -p main -m \"rival $count\")\n\
         git update-ref refs/heads/main \"$commit\"",
    );
    site.announce();
    site.until_decided("2.0.0").await;
    let rivals = site.server_git(&["log", "--author=Rival", "--format=%s", "main"]);
    assert_eq!(rivals.lines().count(), 20, "{rivals}");
    assert_eq!(site.decisions(), [format!("promote {}/{AGENT} to pack 2.0.0 (was 1.0.0)", site.namespace)]);
    let promoted = Manifest { version: "2.0.0".into(), ..manifest };
    assert_eq!(site.server_file(AGENT_FILE), promoted.render(&site.namespace));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_forced_push_without_the_candidate_ends_its_rollout() {
    let manifest = Manifest::new(&["50", "forever", "100"]);
    let site = Site::running(&manifest).await;
    let pods = site.watch_pods().await;
    let before = site.tip();
    site.push(&manifest.candidate("2.0.0"), "try 2.0.0");
    site.until_step(1).await;
    site.clone.git(&["reset", "--quiet", "--hard", &before]);
    site.clone.git(&["commit", "--quiet", "--allow-empty", "--message", "another history"]);
    site.clone.git(&["push", "--quiet", "--force", "origin", "HEAD:main"]);
    site.announce();
    site.until_stable("1.0.0", 4).await;
    assert!(site.decisions().is_empty(), "the branch needs no commit");
    // Stable has half of the pods, so it takes the traffic at once.
    assert_never_fewer(&pods.samples(), 2);
    // Rollouts work on the new history too.
    site.push(&Manifest::new(&["100"]).candidate("3.0.0"), "try 3.0.0");
    site.until_decided("3.0.0").await;
}
