//! Releases in quick succession and a kill switch, with the steps that `serin init` writes.

use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Twins};
use serin_test_support::site::AGENT;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_busy_team_keeps_its_good_commits_and_its_kill_switch() {
    let twins = Twins::start("twin-busy", FIRST).await.with_generated_steps("goodbye").await;
    twins.registry.push("1.1.0", "1.1.0");

    let releases = async {
        twins.release(&[("tag", "1.1.0"), ("tool", "refund")]);
        let passed = twins.values();
        let has_traffic =
            || async { twins.site.agent().await["status"]["rollout"]["currentWeight"].as_u64() > Some(0) };
        twins.site.until("the release has passed its test", has_traffic).await;
        twins.release(&[("prompt", "Say five days.")]);
        twins.site.until("the prompt is reverted", || async { !twins.values().contains("five") }).await;
        assert_eq!(twins.values(), passed);

        // As in the runbook, the command follows the deployment at once.
        twins.deploy();
        let promoted = twins.serin(&["promote", AGENT, "--after-tests", "--yes"]);
        assert_eq!(promoted.code, 0, "{}", promoted.stderr);
    };
    twins.compare("bad prompt after an unpromoted release", Limit::Plain, State::Healthy("1.1.0"), releases).await;

    // Each use of the tool counts as a failure. The tests do not show it, so the whole pause runs.
    let switch = async {
        twins.site.outside.revoke("refund hello").await;
        twins.release(&[("tool", "none")]);
    };
    twins.compare("kill switch in a mounted ConfigMap", Limit::Rollout, State::Healthy("1.1.0"), switch).await;
}
