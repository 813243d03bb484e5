//! What a sync writes, and what it leaves alone.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::json;
use serin_base::ids::SourceName;
use serin_base::object::{Apply, FieldManager, Kind, Object, Part};
use serin_engine::routing::owned_fields::RoutedFields;
use serin_manifest::apply::ownership::SourceViews;
use serin_manifest::apply::plan::plan_sync;
use serin_manifest::apply::{Prune, owned_fields};

use super::objects::{agent, all_kinds, config, full_deployment, is_complete, object};
use super::{Fixture, apply_status, create, until};

const NETWORK_POLICY: Kind = Kind {
    group: Cow::Borrowed("networking.k8s.io"),
    version: Cow::Borrowed("v1"),
    kind: Cow::Borrowed("NetworkPolicy"),
};

pub(super) async fn an_object_that_is_as_applied_is_not_written_again(fixture: &dyn Fixture) {
    for object in all_kinds(fixture) {
        sync(fixture, &object).await;
        assert_eq!(planned(fixture, &object).await, None);
        if object.is_of(&Kind::DEPLOYMENT) {
            until(fixture, "the deployment is available", &object.key(), |live| is_complete(live, 2)).await;
            assert_eq!(planned(fixture, &object).await, None, "after its controller has written to it");
        }
    }
}

pub(super) async fn an_object_that_somebody_has_changed_is_written_again(fixture: &dyn Fixture) {
    let mut deny_all = object(fixture, NETWORK_POLICY, "a", json!({"spec": {"podSelector": {}, "ingress": []}}));
    deny_all.set(&["spec", "policyTypes"], json!(["Ingress"]));
    let mut agent = agent(fixture, "a");
    agent.set(&["spec", "memory"], json!({"not": {"in": "the schema"}}));
    let edits = [
        (config(fixture, "a", json!({"x": "1", "y": "2"})), json!({"data": {"x": "2"}})),
        (config(fixture, "b", json!({"x": "1", "y": "2"})), json!({"data": {"x": null}})),
        (config(fixture, "c", json!({"x": "1"})), json!({"metadata": {"labels": {"serin.dev/source": null}}})),
        (full_deployment(fixture, "a"), json!({"spec": {"replicas": 5}})),
        (full_deployment(fixture, "b"), json!({"spec": {"template": {"spec": {"nodeSelector": null}}}})),
        (agent.clone(), json!({"spec": {"rollout": {"steps": [{"setWeight": 50}]}}})),
        (renamed(&agent, "b"), json!({"spec": {"providers": []}})),
        (renamed(&agent, "c"), json!({"spec": {"memory": {"not": {"in": "git"}}}})),
        (renamed(&agent, "d"), json!({"spec": {"memory": {"not": null}}})),
        (deny_all, json!({"spec": {"ingress": [{}]}})),
    ];
    for (object, patch) in edits {
        let first = sync(fixture, &object).await;
        fixture.edit("a-person", &first.key(), patch.clone()).await;
        while planned(fixture, &object).await.is_none() {
            assert!(fixture.wait().await, "{}: {patch} is not noticed", object.key());
        }
        let healed = sync(fixture, &object).await;
        assert_eq!(healed.at("/spec"), first.at("/spec"), "{}: {patch}", object.key());
        assert_eq!(healed.at("/data"), first.at("/data"), "{}: {patch}", object.key());
        assert_eq!(planned(fixture, &object).await, None, "{}: {patch}", object.key());
    }
}

pub(super) async fn fields_of_others_are_left_alone(fixture: &dyn Fixture) {
    let object = agent(fixture, "a");
    let first = sync(fixture, &object).await;
    let patch = json!({"metadata": {"labels": {"theirs": "1"}}, "spec": {"runtime": {"extraEnv": [{"name": "X"}]}}});
    fixture.edit("a-person", &first.key(), patch).await;
    until(fixture, "the edit is seen", &first.key(), |live| live.label("theirs").is_some()).await;
    assert_eq!(planned(fixture, &object).await, None);
}

pub(super) async fn the_owned_fields_of_a_status_are_those_that_were_applied(fixture: &dyn Fixture) {
    let owner = create(fixture, agent(fixture, "a")).await;
    let mut status = Object::bare(&owner.key());
    let condition = json!({
        "type": "Ready", "status": "True", "reason": "RuntimeReady", "message": "", "observedGeneration": 1,
        "lastTransitionTime": "2026-01-01T00:00:00Z"
    });
    status.set(
        &["status"],
        json!({
            "phase": "Running", "replicas": {"desired": 3, "ready": 0, "available": 0}, "conditions": [condition],
            "rollout": {"active": false, "message": "", "currentWeight": 0, "startedAt": "2026-01-01T00:00:00Z"},
        }),
    );
    let live = apply_status(fixture, &owner, status.clone()).await.unwrap();
    assert_eq!(owned_fields(&live, FieldManager::Rollout, Part::Status), status);
}

/// What a sync would apply to make the live object as `object` in git.
pub(super) async fn planned(fixture: &dyn Fixture, object: &Object) -> Option<Apply> {
    let key = object.key();
    let live = fixture.cluster().get(&key).await.unwrap();
    let desired = [(&key, Arc::new(object.clone()))];
    let (source, source_views) = (SourceName::new("main"), SourceViews::default());
    let plan = plan_sync(
        desired,
        &imbl::OrdSet::new(),
        Prune::Allowed,
        live.as_slice(),
        &[] as &[RoutedFields],
        &source,
        &source_views,
    );
    plan.applies.into_iter().next()
}

/// Makes the live object as `object` in git.
pub(super) async fn sync(fixture: &dyn Fixture, object: &Object) -> Arc<Object> {
    let apply = planned(fixture, object).await.expect("it differs");
    fixture.cluster().apply(&apply).await.unwrap_or_else(|error| panic!("{}: {error}", object.key()))
}

pub(super) fn renamed(object: &Object, name: &str) -> Object {
    let mut object = object.clone();
    object.set(&["metadata", "name"], name);
    object
}
