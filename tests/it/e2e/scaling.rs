//! An autoscaler and a rollout change the number of pods at the same time. The autoscaler is the one
//! of Kubernetes. It has no metrics here, so it only keeps the number within its limits.

use serde_json::Value;

use serin_test_support::control_plane::{AuditMark, User};
use serin_test_support::manifests::Manifest;
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

/// The limit for the writes to one Deployment when its number of pods changes.
const MAX_WRITES: usize = 4;

/// Pushes the manifest with an autoscaler that has these limits.
fn push_scaled(site: &Site, manifest: &Manifest, limits: (u32, u32)) {
    let (min, max) = limits;
    let autoscaling = format!("autoscaling: {{ enabled: true, minReplicas: {min}, maxReplicas: {max} }}");
    let text = manifest.render(&site.namespace).replace("replicas: 4", &autoscaling);
    site.push_file(AGENT_FILE, &text, &format!("{min} to {max} pods"));
}

/// Waits until both Deployments have this many available pods.
async fn until_split(site: &Site, stable: u64, candidate: u64) {
    site.until("the pods are split", || async {
        site.replicas(AGENT).await == Some((stable, stable))
            && site.replicas(CANDIDATE).await == Some((candidate, candidate))
    })
    .await;
}

/// How often Serin has written the Deployment since `mark`.
fn writes(site: &Site, mark: AuditMark, deployment: &str) -> usize {
    let requests = site.requests_since(mark).into_iter();
    requests.filter(|it| it.is_write() && it.resource() == "deployments" && it.name() == deployment).count()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn the_split_follows_the_autoscaler_and_nobody_fights_over_replicas() {
    let manifest = Manifest::new(&["50", "forever"]);
    let site = Site::running(&manifest).await;
    push_scaled(&site, &manifest.candidate("2.0.0"), (2, 20));
    until_split(&site, 2, 2).await;

    for (limits, pods) in [((8, 20), 4), ((2, 6), 3)] {
        let mark = site.plane.audit_mark();
        push_scaled(&site, &manifest.candidate("2.0.0"), limits);
        until_split(&site, pods, pods).await;
        for deployment in [AGENT, CANDIDATE] {
            let count = writes(&site, mark, deployment);
            assert!((1..=MAX_WRITES).contains(&count), "{count} writes to {deployment}");
        }
    }

    // The autoscaler looks again and again, and neither of them changes anything.
    let mark = site.plane.audit_mark();
    site.until("the autoscaler has looked three times", || async {
        let requests = site.plane.audit_since(mark).into_iter();
        let looks = requests.filter(|request| {
            request.user() == User::Controllers.name()
                && request.namespace() == site.namespace
                && request.resource() == "agentrollouts/scale"
        });
        looks.count() >= 3
    })
    .await;
    assert_eq!([AGENT, CANDIDATE].map(|deployment| writes(&site, mark, deployment)), [0, 0]);
    for deployment in [AGENT, CANDIDATE] {
        let live = site.get("deployments", deployment).await.expect("a Deployment");
        let managers = live["metadata"]["managedFields"].as_array().expect("managers").iter();
        let owners = managers.filter(|manager| manager.pointer("/fieldsV1/f:spec/f:replicas").is_some());
        assert_eq!(owners.map(|owner| &owner["manager"]).collect::<Vec<_>>(), ["serin-rollout"]);
    }

    site.push(&manifest, "without autoscaler and candidate");
    site.until_stable("1.0.0", 4).await;
    site.until("the autoscaler is deleted", || async { site.get("horizontalpodautoscalers", AGENT).await.is_none() })
        .await;
    let scale = site.get("agentrollouts", AGENT).await.expect("the state");
    assert_eq!(scale.pointer("/spec/replicas"), None::<&Value>);
    assert!(site.get("poddisruptionbudgets", AGENT).await.is_some());
}
