//! Releases that overlap with each other, with an eviction, or with an outage.

use super::app::App;
use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};

#[tokio::test]
#[ignore = "needs a node"]
async fn a_long_rollout_does_not_harm_the_guarded_app() {
    let twins = Twins::start("twin-releases", FIRST).await;
    twins.set_pace(Pace::NoRegistrationDelay).await;

    // fluxcd/flux2#3378: a ConfigMap with a hash in its name is pruned, so old pods cannot start again.
    let paused = State::Paused { stable: FIRST, candidate: FIRST };
    let rename = async { twins.release(&[("promptName", "prompt-7c9f"), ("prompt", "Be kind.")]) };
    twins.compare("renamed ConfigMap", Limit::Plain, paused, rename).await;
    twins.check_labels_differ();
    let evict = async { twins.both(App::evict) };
    twins.compare("eviction after the ConfigMap is pruned", Limit::Plain, paused, evict).await;

    // argoproj/argo-rollouts#1372: a second release arrives during a pause, and the rollout is stuck.
    let paused = State::Paused { stable: FIRST, candidate: "1.1.0" };
    twins.compare("release during a rollout", Limit::Plain, paused, async { twins.release_build("1.1.0") }).await;

    // argoproj/argo-rollouts#1774: stable is bad, and the rollout of the fix is stuck. Here, the vendor
    // retires the models of both running builds.
    let fix = async {
        twins.site.outside.revoke(FIRST).await;
        twins.site.outside.revoke("1.1.0").await;
        twins.release_build("1.2.0");
    };
    twins.compare("fix for a broken stable version", Limit::Detection, State::Healthy("1.2.0"), fix).await;

    // argoproj/argo-rollouts#1284: each release has its own Secret. Helm prunes the one that stable
    // needs, so the evicted stable pod cannot start again.
    twins.set_pace(Pace::Quick).await;
    twins.registry.push("1.3.0", "1.3.0");
    let rename = async {
        twins.release(&[("secretName", "model-key-1-3-0"), ("tag", "1.3.0")]);
        twins.both(App::evict);
    };
    twins.compare("renamed Secret and an eviction", Limit::Detection, State::Healthy("1.3.0"), rename).await;
}
