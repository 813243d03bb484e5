//! A release breaks stable, with the steps that `serin init` writes. The model plays the database.

use super::app::App;
use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Twins};
use crate::cli::program::serin_in;
use serin_test_support::site::AGENT;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_release_that_breaks_stable_causes_no_outage() {
    let twins = Twins::start("twin-migrations", FIRST).await.with_generated_steps("hello").await;
    for build in ["1.1.0", "1.2.0"] {
        twins.registry.push(build, build);
    }

    let migrate = async {
        twins.site.outside.revoke(FIRST).await;
        twins.release(&[("tag", "1.1.0"), ("prompt", "Say five days."), ("account", "assistant")]);
    };
    twins.compare("migration and a failed test", Limit::Detection, State::StandingIn("1.1.0"), migrate).await;
    assert!(twins.values().contains("five"));
    assert_eq!(twins.serin(&["wait", AGENT, "--in-cluster", "--timeout=1m"]).code, 1);
    let promote = async { assert_eq!(twins.serin(&["promote", AGENT, "--yes"]).code, 0) };
    twins.compare("promotion of the failed candidate", Limit::Zero, State::Healthy("1.1.0"), promote).await;
    assert_eq!(serin_in(twins.site.clone.directory(), &["wait", "--commit=HEAD~", "--timeout=1m"]).code, 0);

    let migrate = async {
        twins.site.outside.revoke("1.1.0 hello").await;
        twins.release(&[("tag", "1.2.0"), ("prompt", "Say 5 days.")]);
    };
    twins.compare("migration that breaks one case", Limit::Detection, State::Healthy("1.2.0"), migrate).await;

    let rename = async {
        twins.release(&[("account", "renamed")]);
        twins.both(App::evict);
    };
    twins.compare("renamed ServiceAccount and an eviction", Limit::Detection, State::Healthy("1.2.0"), rename).await;
}
