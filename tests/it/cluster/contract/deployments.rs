//! The status of Deployments.

use super::objects::{condition, deployment, is_complete};
use super::{Fixture, PODS_ANNOTATION, apply, create, until};
use serin_base::object::FieldManager;

pub(super) async fn a_deployment_becomes_available(fixture: &dyn Fixture) {
    let first = create(fixture, deployment(fixture, "a", 3, "one")).await;
    assert_eq!(first.integer("/status/availableReplicas"), None, "the status comes later");
    let live = until(fixture, "three pods are available", &first.key(), |live| is_complete(live, 3)).await;
    assert_eq!(live.integer("/status/observedGeneration"), Some(live.generation()));
    assert_eq!(live.integer("/status/readyReplicas"), Some(3));
    assert_eq!(live.integer("/status/unavailableReplicas"), None);
    assert_eq!(condition(&live, "Available"), Some(("True", "MinimumReplicasAvailable")));
    assert_eq!(condition(&live, "Progressing"), Some(("True", "NewReplicaSetAvailable")));
    assert!(live.at("/metadata/annotations").is_some(), "its controller writes an annotation");
}

pub(super) async fn a_rolling_update_keeps_its_capacity(fixture: &dyn Fixture) {
    let first = create(fixture, deployment(fixture, "a", 4, "one")).await;
    until(fixture, "four pods are available", &first.key(), |live| is_complete(live, 4)).await;
    let mut second = deployment(fixture, "a", 4, "two");
    second.set(&["spec", "template", "metadata", "annotations", PODS_ANNOTATION], "ready-after: 1s");
    apply(fixture, FieldManager::Sync, &first, second).await.unwrap();
    let live = until(fixture, "four pods of the second version are available", &first.key(), |live| {
        let available = live.integer("/status/availableReplicas").unwrap_or(0);
        assert!(available >= 3, "25 % of 4 may be unavailable, {available} are available");
        // Not so `replicas`: it sums up what two ReplicaSets said at different moments, and a pod
        // counts in both for a while.
        live.integer("/status/observedGeneration") == Some(2) && is_complete(live, 4)
    })
    .await;
    assert_eq!(live.generation(), 2);
}

pub(super) async fn pods_that_are_never_ready_exceed_the_progress_deadline(fixture: &dyn Fixture) {
    let mut object = deployment(fixture, "a", 2, "one");
    object.set(&["spec", "progressDeadlineSeconds"], 2);
    object.set(&["spec", "template", "metadata", "annotations", PODS_ANNOTATION], "never-ready");
    let first = create(fixture, object).await;
    // On a busy machine, the deadline can pass before the ReplicaSet reports its pods.
    let live = until(fixture, "two pods have exceeded the deadline", &first.key(), |live| {
        live.integer("/status/replicas") == Some(2)
            && condition(live, "Progressing") == Some(("False", "ProgressDeadlineExceeded"))
    })
    .await;
    assert_eq!(condition(&live, "Available"), Some(("False", "MinimumReplicasUnavailable")));
    assert_eq!(live.integer("/status/unavailableReplicas"), Some(2));
    assert_eq!(live.integer("/status/updatedReplicas"), Some(2));
    assert_eq!(live.integer("/status/availableReplicas"), None);
}

pub(super) async fn a_deployment_scaled_to_nothing_is_complete(fixture: &dyn Fixture) {
    let first = create(fixture, deployment(fixture, "a", 2, "one")).await;
    until(fixture, "two pods are available", &first.key(), |live| is_complete(live, 2)).await;
    apply(fixture, FieldManager::Sync, &first, deployment(fixture, "a", 0, "one")).await.unwrap();
    let live = until(fixture, "no pods are left", &first.key(), |live| {
        live.integer("/status/observedGeneration") == Some(2) && live.integer("/status/replicas").is_none()
    })
    .await;
    assert_eq!(condition(&live, "Progressing"), Some(("True", "NewReplicaSetAvailable")));
}
