//! A quota stops a promotion, and a fix follows, with the files that `serin init` writes.

use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Twins};
use serin_test_support::site::AGENT;

const FIX: [(&str, &str); 2] = [("tag", "1.2.0"), ("storage", "0")];

/// The quota allows one pod of 1.1.0. The plain app has that version, and so has the candidate.
async fn with_stuck_promotion(name: &str) -> Twins {
    let twins = Twins::start(name, FIRST).await.with_generated_steps("goodbye").await;
    twins.both(|app| app.kubectl(&["create", "quota", "storage", "--hard=requests.ephemeral-storage=10Mi"]));
    for build in ["1.1.0", "1.2.0"] {
        twins.registry.push(build, build);
    }
    twins.release(&[("tag", "1.1.0"), ("storage", "10Mi")]);
    let is_promoting =
        || async { twins.site.agent().await["status"]["rollout"]["message"].to_string().contains("promoting") };
    twins.site.until("the promotion has begun", is_promoting).await;
    let names_way_out = || async { twins.serin(&["status", AGENT]).stdout.contains("deploy a fix") };
    twins.site.until("the status names the way out", names_way_out).await;
    twins
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_fix_ends_an_outage_during_a_stuck_promotion() {
    let twins = with_stuck_promotion("twin-stuck").await;
    let aborted = twins.serin(&["abort", AGENT, "--in-cluster"]);
    assert!(aborted.code != 0 && aborted.stderr.contains("deploy a fix"), "{}", aborted.stderr);

    let fix = async {
        twins.site.outside.revoke("1.1.0").await;
        twins.release(&FIX);
        let promoted = twins.serin(&["promote", AGENT, "--after-tests", "--yes"]);
        assert!(promoted.code == 0 && promoted.stderr.contains("1.2.0"), "{}", promoted.stderr);
    };
    twins.compare("outage during a stuck promotion", Limit::Detection, State::Healthy("1.2.0"), fix).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_fix_replaces_a_stuck_promotion_without_a_person() {
    let twins = with_stuck_promotion("twin-replaced").await;
    twins
        .compare("fix for a stuck promotion", Limit::Plain, State::Healthy("1.2.0"), async { twins.release(&FIX) })
        .await;
}

/// Stable has no pod, so the tests compare the release with the pod of the promotion.
#[tokio::test]
#[ignore = "needs a node"]
async fn a_bad_release_is_held_during_a_stuck_promotion() {
    let twins = with_stuck_promotion("twin-stuck-bad").await;
    let releases = async {
        twins.release(&[("prompt", "Say five days."), ("storage", "0")]);
        // Stable cannot start a control.
        let is_held = || async { twins.serin(&["status", AGENT]).stdout.contains("held for review") };
        twins.site.until("the release is held", is_held).await;
        assert_eq!(twins.serin(&["abort", AGENT, "--yes"]).code, 0);
        twins.site.until("the release is reverted", || async { !twins.values().contains("five") }).await;
        assert!(!twins.serin(&["status", AGENT]).stdout.contains("100% candidate"));
        twins.release(&FIX);
    };
    twins.compare("bad release during a stuck promotion", Limit::Zero, State::Healthy("1.2.0"), releases).await;
}

/// The pod of the promotion uses the quota, so it has to go first.
#[tokio::test]
#[ignore = "needs a node"]
async fn a_fix_that_needs_the_quota_of_the_only_pod_is_held() {
    let twins = with_stuck_promotion("twin-stuck-quota").await;
    // The plain app has no room for a rolling update.
    twins.plain.kubectl(&["delete", "quota", "storage"]);
    let fix = async {
        twins.release(&[("tag", "1.2.0"), ("storage", "5Mi")]);
        let is_held = || async { twins.serin(&["status", AGENT]).stdout.contains("held: ") };
        twins.site.until("the fix is held", is_held).await;
        twins.guarded.kubectl(&["delete", "quota", "storage"]);
    };
    twins.compare("fix that needs the same quota", Limit::Zero, State::Healthy("1.2.0"), fix).await;
}
