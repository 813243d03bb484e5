//! A release changes the Service or a selector, which Serin cannot hold back.

use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};
use crate::containers::support::outside::BROKEN_MODEL;
use serin_test_support::site::AGENT;

#[tokio::test]
#[ignore = "needs a node"]
async fn the_guarded_app_keeps_up_with_its_service() {
    let twins = Twins::start("twin-services", FIRST).await;
    let healthy = State::Healthy(FIRST);
    twins.compare("moved port", Limit::PodRace, healthy, async { twins.release(&[("port", "9000")]) }).await;

    twins.set_pace(Pace::NoRegistrationDelay).await;
    let relabel = async { twins.release(&[("component", "api")]) };
    twins.compare("new selector label", Limit::PodRace, healthy, relabel).await;

    // No version can serve, so the status must show the outage.
    twins.registry.push(BROKEN_MODEL, BROKEN_MODEL);
    let fail_and_roll_back = async {
        twins.release(&[("port", "9100"), ("tag", BROKEN_MODEL)]);
        let names_failure = || async { twins.site.agent().await["status"].to_string().contains("HTTP status 502") };
        twins.site.until("the status shows that the candidate fails", names_failure).await;
        twins.site.until("the agent is Degraded", || async { twins.status("Degraded").is_ok() }).await;
        twins.both(|app| app.helm(&["rollback", AGENT]));
    };
    twins
        .compare("bad release with a moved port, and helm rollback", Limit::PodRace, healthy, fail_and_roll_back)
        .await;

    // cryostatio/cryostat-operator#433: selectors are immutable, so an upgrade deletes the Deployment.
    twins.set_pace(Pace::Quick).await;
    let recreate = async {
        twins.both(|app| app.kubectl(&["delete", "deployment", AGENT]));
        twins.registry.push("1.1.0", "1.1.0");
        // `helm rollback` has left the other port in git.
        twins.release(&[("instance", "shop"), ("tag", "1.1.0"), ("port", "9000")]);
    };
    twins.compare("Deployment recreated with a new selector", Limit::Plain, State::Healthy("1.1.0"), recreate).await;
}
