//! The team pushes to `latest`, and restarts the Deployment. The kubelet pulls that tag for each pod.

use super::app::App;
use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};
use crate::containers::support::outside::BROKEN_MODEL;

#[tokio::test]
#[ignore = "needs a node"]
async fn a_floating_tag_is_guarded() {
    let twins = Twins::start("twin-tags", "latest").await;
    let push_and_restart = async |build: &str| {
        twins.registry.push("latest", build);
        twins.restart().await;
    };

    let rolled_back = State::Rejected(FIRST);
    twins.compare("floating tag, bad push", Limit::Zero, rolled_back, push_and_restart(BROKEN_MODEL)).await;
    let evict = async { twins.both(App::evict) };
    twins.compare("floating tag, eviction after a bad push", Limit::Recovery, rolled_back, evict).await;

    twins.set_pace(Pace::Quick).await;
    let healthy = State::Healthy("1.1.0");
    twins.compare("floating tag, good push", Limit::Zero, healthy, push_and_restart("1.1.0")).await;

    twins.set_pace(Pace::Slow).await;
    twins.compare("floating tag, restart without a push", Limit::Plain, healthy, twins.restart()).await;
    assert!(twins.site.active_rollout().await.is_null());
}

#[tokio::test]
#[ignore = "needs a node"]
async fn an_image_that_a_restarted_container_pulls_does_not_become_stable() {
    let twins = Twins::start("twin-drift", "latest").await;
    twins.registry.push("latest", "1.1.0");
    let pinned = State::Pinned { stable: FIRST, plain: "1.1.0" };
    twins.compare("floating tag, crash after a push", Limit::PodRace, pinned, twins.crash()).await;
}

#[tokio::test]
#[ignore = "needs a node"]
async fn a_pinned_container_restarts_after_the_registry_has_dropped_its_digest() {
    let twins = Twins::start("twin-dropped", "latest").await;
    twins.compare("floating tag, first restart", Limit::Plain, State::Healthy(FIRST), twins.restart()).await;
    twins.registry.replace("latest", "1.1.0");
    let pinned = State::Pinned { stable: FIRST, plain: "1.1.0" };
    twins.compare("floating tag, crash after a dropped digest", Limit::PodRace, pinned, twins.crash()).await;
}
