//! An app is evicted, rolled back and rebuilt. Then it leaves Serin.

use serde_json::json;

use super::app::App;
use super::comparison::Limit;
use super::state::State;
use super::twins::{FIRST, Pace, Twins};
use crate::containers::support::cluster;
use serin_test_support::site::AGENT;

#[tokio::test]
#[ignore = "needs a node"]
async fn the_guarded_app_is_rolled_back_rebuilt_and_leaves_like_the_plain_one() {
    let mut twins = Twins::start("twin-lifecycle", FIRST).await;
    twins.compare("eviction", Limit::PodRace, State::Healthy(FIRST), async { twins.both(App::evict) }).await;

    // The marker of the restart outlives the rollback. It must not hide that the version is proven.
    twins.set_pace(Pace::Quick).await;
    let release = async {
        twins.release_build("1.1.0");
        twins.restart().await;
    };
    twins.compare("release and restart", Limit::Plain, State::Healthy("1.1.0"), release).await;
    twins.set_pace(Pace::Slow).await;
    let roll_back = async {
        twins.site.outside.revoke("1.1.0").await;
        twins.both(|app| app.helm(&["rollback", AGENT]));
    };
    twins.compare("helm rollback", Limit::PodRace, State::Healthy(FIRST), roll_back).await;

    // Serin must notice the new namespace, and apply the agent again.
    make_roles_cluster_wide(&twins).await;
    let rebuild = async {
        twins.both(|app| app.kubectl(&["delete", "namespace", &app.namespace, "--timeout=4m"]));
        twins.release(&[("tag", FIRST)]);
    };
    twins.compare("rebuilt namespace", Limit::Detection, State::Healthy(FIRST), rebuild).await;

    twins.guarded.replicas = 1;
    twins.compare("leaving in the wrong order", Limit::Zero, State::Unguarded(FIRST), leave(&twins)).await;
}

/// As in a default installation, whose permissions do not end with the namespace.
async fn make_roles_cluster_wide(twins: &Twins) {
    let home = &twins.site.outside.home;
    let roles = twins.site.list("roles").await;
    let rules = Vec::from_iter(roles.iter().flat_map(|role| role["rules"].as_array().unwrap()));
    let metadata = json!({"name": home.namespace, "ownerReferences": [home.owner]});
    let version = "rbac.authorization.k8s.io/v1";
    let role = json!({"apiVersion": version, "kind": "ClusterRole", "metadata": metadata, "rules": rules});
    let binding = json!({
        "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": home.namespace},
        "subjects": [{"kind": "ServiceAccount", "name": "serin", "namespace": home.namespace}],
    });
    cluster::apply(&[role, binding]);
}

/// Removes the agent before the Deployment has pods again, as in fluxcd/flagger#1562.
async fn leave(twins: &Twins) {
    let site = &twins.site;
    site.clone.pull();
    site.clone.git(&["rm", &twins.agent_file()]);
    site.clone.commit("remove the agent\n\nConfirm-Prune: 2");
    site.clone.push();
    let asks_for_pods = || async { site.agent().await["status"].to_string().contains("set its replicas above 0") };
    site.until("the status asks for the team's pods", asks_for_pods).await;
    twins.deploy();
    for plural in ["agentruntimes", "agentrollouts", "rolloutanalyses", "deployments", "services", "configmaps"] {
        let has_no_more = || async { site.list(plural).await.len() == twins.plain_namespace.list(plural).await.len() };
        site.until(&format!("both namespaces have the same {plural}"), has_no_more).await;
    }
}
