//! The model's key is revoked. Pods with the old key stay ready, and answer with 502.

use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};
use crate::containers::support::outside::BROKEN_MODEL;
use serin_test_support::site::AGENT;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_new_key_reaches_the_guarded_app_in_time() {
    let twins = Twins::start("twin-keys", FIRST).await;
    let rotate_and_restart = async || {
        twins.rotate_secret().await;
        twins.restart().await;
    };
    twins.compare("key rotation with a restart", Limit::PodRace, State::Healthy(FIRST), rotate_and_restart()).await;

    let rotate = async {
        twins.revoke_key().await;
        twins.deploy();
    };
    twins.compare("key rotation with a checksum", Limit::Detection, State::Healthy(FIRST), rotate).await;

    twins.set_pace(Pace::NoRegistrationDelay).await;
    let paused = State::Paused { stable: FIRST, candidate: "1.1.0" };
    twins.compare("release, until its pause", Limit::Plain, paused, async { twins.release_build("1.1.0") }).await;

    // stakater/Reloader#591: a Secret changes during a long rollout, and only the candidate restarts.
    let reload = async {
        twins.rotate_secret().await;
        let marker = "STAKATER_MODEL_KEY_SECRET=2aae6c35c94fcfb415dbe95f408b9ce91ee846ed";
        twins.both(|app| app.kubectl(&["set", "env", "deployment", AGENT, marker]));
    };
    twins.compare("key rotation with Reloader during a rollout", Limit::PodRace, paused, reload).await;

    let rolled_back = State::Rejected(FIRST);
    let release = async { twins.release_build(BROKEN_MODEL) };
    twins.compare("bad release during a rollout", Limit::Zero, rolled_back, release).await;

    twins.compare("key rotation beside a rejected version", Limit::Recovery, rolled_back, rotate_and_restart()).await;
}
