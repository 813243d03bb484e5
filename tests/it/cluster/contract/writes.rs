//! Applies, patches and deletions.

use serde_json::{Value, json};
use serin_base::ids::Uid;
use serin_base::object::{Apply, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part};
use serin_cluster::ClusterError;
use serin_manifest::apply::take_ownership;

use super::objects::{agent, config, container, deployment, full_deployment, key};
use super::{Fixture, apply, apply_status, create, until, until_gone};

pub(super) async fn an_apply_adds_fields_and_keeps_those_of_others(fixture: &dyn Fixture) {
    let first = create(fixture, config(fixture, "a", json!({"x": "1"}))).await;
    fixture.edit("a-person", &first.key(), json!({"data": {"theirs": "2"}, "metadata": {"labels": {"l": "3"}}})).await;
    let live = apply(fixture, FieldManager::Rollout, &first, config(fixture, "a", json!({"y": "4"}))).await.unwrap();
    assert_eq!(live.at("/data"), Some(&json!({"x": "1", "theirs": "2", "y": "4"})));
    assert_eq!(live.label("l"), Some("3"));
    assert_eq!(live.uid(), first.uid());
}

pub(super) async fn an_apply_removes_what_its_manager_no_longer_names(fixture: &dyn Fixture) {
    let mut object = config(fixture, "a", json!({"x": "1", "y": "2"}));
    object.set(&["metadata", "labels"], json!({"ours": "1"}));
    let first = create(fixture, object).await;
    fixture.edit("a-person", &first.key(), json!({"metadata": {"labels": {"theirs": "1"}}})).await;
    let live = apply(fixture, FieldManager::Sync, &first, config(fixture, "a", json!({"x": "1"}))).await.unwrap();
    assert_eq!(live.at("/data"), Some(&json!({"x": "1"})));
    assert_eq!(live.at("/metadata/labels"), Some(&json!({"theirs": "1"})));
    let live = apply(fixture, FieldManager::Sync, &first, Object::bare(&first.key())).await.unwrap();
    assert_eq!(live.at("/data"), None);
}

pub(super) async fn an_apply_takes_a_field_from_who_had_another_value(fixture: &dyn Fixture) {
    let first = create(fixture, config(fixture, "a", json!({"x": "1"}))).await;
    apply(fixture, FieldManager::Rollout, &first, config(fixture, "a", json!({"x": "2"}))).await.unwrap();
    // It is no longer sync's, so that sync cannot take it away by not naming it.
    let live = apply(fixture, FieldManager::Sync, &first, Object::bare(&first.key())).await.unwrap();
    assert_eq!(live.at("/data"), Some(&json!({"x": "2"})));
}

pub(super) async fn a_field_of_two_managers_stays_until_both_let_go(fixture: &dyn Fixture) {
    let first = create(fixture, config(fixture, "a", json!({"x": "1"}))).await;
    apply(fixture, FieldManager::Rollout, &first, config(fixture, "a", json!({"x": "1"}))).await.unwrap();
    let live = apply(fixture, FieldManager::Sync, &first, Object::bare(&first.key())).await.unwrap();
    assert_eq!(live.at("/data"), Some(&json!({"x": "1"})));
    let live = apply(fixture, FieldManager::Rollout, &first, Object::bare(&first.key())).await.unwrap();
    assert_eq!(live.at("/data"), None);
}

pub(super) async fn an_item_of_a_list_is_removed_by_its_key(fixture: &dyn Fixture) {
    let mut object = deployment(fixture, "a", 0, "one");
    let with_env = |env: Value| {
        let mut object = object.clone();
        container(&mut object)["env"] = env;
        object
    };
    let first = create(fixture, with_env(json!([{"name": "X", "value": "1"}, {"name": "Y", "value": "2"}]))).await;
    let live =
        apply(fixture, FieldManager::Sync, &first, with_env(json!([{"name": "Y", "value": "3"}]))).await.unwrap();
    assert_eq!(live.at("/spec/template/spec/containers/0/env"), Some(&json!([{"name": "Y", "value": "3"}])));
    container(&mut object)["ports"] =
        json!([{"name": "facade", "containerPort": 8080}, {"name": "metrics", "containerPort": 8081}]);
    let live = apply(fixture, FieldManager::Sync, &first, object).await.unwrap();
    assert_eq!(live.at("/spec/template/spec/containers/0/env"), None);
    assert_eq!(
        live.at("/spec/template/spec/containers/0/ports"),
        Some(&json!([
            {"name": "facade", "containerPort": 8080, "protocol": "TCP"},
            {"name": "metrics", "containerPort": 8081, "protocol": "TCP"}
        ]))
    );
}

pub(super) async fn fields_that_a_manager_takes_over_are_removed_by_its_next_apply(fixture: &dyn Fixture) {
    let object = deployment(fixture, "a", 0, "one");
    let first = create(fixture, object.clone()).await;
    fixture.edit("a-person", &first.key(), json!({"spec": {"template": {"spec": {"hostname": "h"}}}})).await;
    let has_name = |live: &Object| live.at("/spec/template/spec/hostname").is_some();
    let (live, patched) = loop {
        let live = until(fixture, "the edit is seen", &first.key(), has_name).await;
        let patch = take_ownership(&live, FieldManager::Sync).expect("a field of somebody else");
        match fixture.cluster().patch(&MergePatch::of(&live, Part::Main, patch).unwrap()).await {
            // The Deployment controller has changed it in the meantime.
            Err(ClusterError::Conflict { .. }) => assert!(fixture.wait().await, "the object changes all the time"),
            patched => break (live, patched.unwrap()),
        }
    };
    assert_eq!(patched.at("/spec"), live.at("/spec"));
    assert_eq!(take_ownership(&patched, FieldManager::Sync), None);
    let live = apply(fixture, FieldManager::Sync, &first, object).await.unwrap();
    assert_eq!(live.at("/spec/template"), first.at("/spec/template"));
}

pub(super) async fn an_apply_that_changes_nothing_leaves_the_version(fixture: &dyn Fixture) {
    for object in [agent(fixture, "a"), full_deployment(fixture, "a"), config(fixture, "a", json!({"x": "1"}))] {
        let first = create(fixture, object.clone()).await;
        let again = apply(fixture, FieldManager::Sync, &first, object).await.unwrap();
        let version = |object: &Object| object.resource_version().map(str::to_owned);
        if first.key().kind == Kind::DEPLOYMENT {
            // Its controller may have written in between; that the spec stands still is all that
            // can be said.
            assert_eq!(again.generation(), first.generation());
        } else {
            assert_eq!(version(&again), version(&first), "{first:?}");
        }
    }
}

pub(super) async fn a_preview_shows_what_an_apply_would_do_and_changes_nothing(fixture: &dyn Fixture) {
    let write =
        |object: Object, expect: Expect| Apply { object, manager: FieldManager::Sync, expect, part: Part::Main };
    let wanted = write(deployment(fixture, "a", 2, "one"), Expect::Absent);
    let foreseen = fixture.cluster().preview(&wanted).await.unwrap();
    // With the server's defaults.
    assert_eq!(foreseen.text("/spec/strategy/type"), Some("RollingUpdate"));
    assert_eq!(fixture.cluster().list(&Kind::DEPLOYMENT, Some(fixture.namespace())).await.unwrap(), []);
    let first = create(fixture, wanted.object).await;
    assert_eq!(foreseen.at("/spec"), first.at("/spec"));

    let first_map = create(fixture, config(fixture, "b", json!({"x": "1", "y": "2"}))).await;
    let change = write(config(fixture, "b", json!({"y": "3", "z": "4"})), Expect::Uid(first_map.uid().unwrap()));
    let foreseen = fixture.cluster().preview(&change).await.unwrap();
    assert_eq!(foreseen.at("/data"), Some(&json!({"y": "3", "z": "4"})));
    assert_eq!(foreseen.uid(), first_map.uid());
    // An apply of what is there returns what is stored: it has not changed.
    let still = apply(fixture, FieldManager::Sync, &first_map, config(fixture, "b", json!({"x": "1", "y": "2"}))).await;
    assert_eq!(still.unwrap().resource_version(), first_map.resource_version());
}

pub(super) async fn a_preview_is_refused_as_the_apply_would_be(fixture: &dyn Fixture) {
    let first = create(fixture, config(fixture, "a", json!({"x": "1"}))).await;
    let preview = async |object: Object, expect: Expect| {
        let write = Apply { object, manager: FieldManager::Sync, expect, part: Part::Main };
        fixture.cluster().preview(&write).await
    };
    fixture.edit("a-person", &first.key(), json!({"data": {"x": "2"}})).await;
    let taken = preview(config(fixture, "a", json!({"x": "3"})), Expect::Absent).await;
    assert!(matches!(taken, Err(ClusterError::Exists { .. })), "{taken:?}");
    let taken = preview(config(fixture, "a", json!({"another": "3"})), Expect::Absent).await;
    assert!(matches!(taken, Err(ClusterError::Exists { .. })), "{taken:?}");
    let other = preview(config(fixture, "a", json!({"x": "3"})), Expect::Uid(Uid::new("another"))).await;
    assert!(matches!(other, Err(ClusterError::Conflict { .. })), "{other:?}");
    let gone = preview(config(fixture, "b", json!({"x": "3"})), Expect::Uid(Uid::new("another"))).await;
    assert!(matches!(gone, Err(ClusterError::Conflict { .. })), "{gone:?}");
    let unserved = Object::bare(&ObjectKey::new(fixture.unserved(), fixture.namespace(), "a"));
    let refused = preview(unserved, Expect::Absent).await;
    assert!(matches!(refused, Err(ClusterError::NotServed { .. })), "{refused:?}");
}

pub(super) async fn an_apply_that_expects_nothing_never_takes_over(fixture: &dyn Fixture) {
    let object = config(fixture, "a", json!({"x": "1"}));
    create(fixture, object.clone()).await;
    let write = Apply { object, manager: FieldManager::Rollout, expect: Expect::Absent, part: Part::Main };
    let error = fixture.cluster().apply(&write).await.unwrap_err();
    assert!(matches!(error, ClusterError::Exists { .. }), "{error:?}");
}

pub(super) async fn of_two_creations_at_once_one_is_refused_and_changes_nothing(fixture: &dyn Fixture) {
    for round in 0..10 {
        let creation = |x: &str| {
            let object = config(fixture, &format!("a-{round}"), json!({ "x": x }));
            Apply { object, manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main }
        };
        let (one, other) = (creation("one"), creation("other"));
        let (one, other) = futures::join!(fixture.cluster().apply(&one), fixture.cluster().apply(&other));
        let (made, refused) = match (one, other) {
            (Ok(made), Err(refused)) | (Err(refused), Ok(made)) => (made, refused),
            both => panic!("{both:?}"),
        };
        assert!(matches!(refused, ClusterError::Exists { .. }), "{refused:?}");
        let live = fixture.cluster().get_unfiltered(&made.key()).await.unwrap().unwrap();
        assert_eq!(live.at("/data"), made.at("/data"));
        assert_eq!(live.text("/metadata/resourceVersion"), made.text("/metadata/resourceVersion"));
    }
}

pub(super) async fn an_apply_that_expects_a_uid_meets_no_other_object(fixture: &dyn Fixture) {
    let object = config(fixture, "a", json!({"x": "1"}));
    let uid = Uid::new("9d1b8a4c-0000-4000-8000-000000000000");
    let write = Apply { object, manager: FieldManager::Sync, expect: Expect::Uid(uid), part: Part::Main };
    let error = fixture.cluster().apply(&write).await.unwrap_err();
    assert!(matches!(error, ClusterError::Conflict { .. }), "without any: {error:?}");
    create(fixture, write.object.clone()).await;
    let error = fixture.cluster().apply(&write).await.unwrap_err();
    assert!(matches!(error, ClusterError::Conflict { .. }), "with another: {error:?}");
}

pub(super) async fn the_status_and_the_rest_are_written_separately(fixture: &dyn Fixture) {
    let mut object = agent(fixture, "a");
    object.set(&["status"], json!({"phase": "Failed"}));
    let first = create(fixture, object.clone()).await;
    assert_eq!(first.at("/status/phase"), None);
    let mut status = Object::bare(&first.key());
    status.set(&["status"], json!({"phase": "Running"}));
    let mut with_spec = status.clone();
    with_spec.set(&["spec"], json!({"runtime": {"replicas": 9}}));
    let live = apply_status(fixture, &first, with_spec).await.unwrap();
    assert_eq!(live.text("/status/phase"), Some("Running"));
    assert_eq!(live.at("/spec"), first.at("/spec"));
    assert_eq!(live.generation(), first.generation());
    let live = apply(fixture, FieldManager::Sync, &first, object).await.unwrap();
    assert_eq!(live.text("/status/phase"), Some("Running"));
    let again = apply_status(fixture, &first, status).await.unwrap();
    assert_eq!(again.resource_version(), live.resource_version());
}

pub(super) async fn the_generation_counts_changes_of_the_spec(fixture: &dyn Fixture) {
    let mut object = agent(fixture, "a");
    let first = create(fixture, object.clone()).await;
    assert_eq!(first.generation(), 1);
    object.set(&["metadata", "annotations", "note"], "x");
    let noted = apply(fixture, FieldManager::Sync, &first, object.clone()).await.unwrap();
    assert_eq!(noted.generation(), 1);
    object.set(&["spec", "runtime", "replicas"], 5);
    let edited = apply(fixture, FieldManager::Sync, &first, object).await.unwrap();
    assert_eq!(edited.generation(), 2);
}

pub(super) async fn a_status_needs_its_object(fixture: &dyn Fixture) {
    let mut status = Object::bare(&key(fixture, Kind::AGENT_RUNTIME, "nobody"));
    status.set(&["status"], json!({"phase": "Running"}));
    let expect = Expect::Uid(Uid::new("9d1b8a4c-0000-4000-8000-000000000000"));
    let write = Apply { object: status, manager: FieldManager::Rollout, expect, part: Part::Status };
    let error = fixture.cluster().apply(&write).await.unwrap_err();
    assert!(matches!(error, ClusterError::NotFound { .. } | ClusterError::Conflict { .. }), "{error:?}");
}

pub(super) async fn a_merge_patch_is_refused_when_the_object_has_changed(fixture: &dyn Fixture) {
    let first = create(fixture, agent(fixture, "a")).await;
    let change = json!({"spec": {"runtime": {"replicas": 7}, "rollout": null}});
    let patch = |object: &Object| MergePatch::of(object, Part::Main, change.clone()).unwrap();
    fixture.edit("a-person", &first.key(), json!({"metadata": {"labels": {"l": "1"}}})).await;
    let error = fixture.cluster().patch(&patch(&first)).await.unwrap_err();
    assert!(matches!(error, ClusterError::Conflict { .. }), "{error:?}");
    let fresh = until(fixture, "the label is seen", &first.key(), |live| live.label("l") == Some("1")).await;
    let live = fixture.cluster().patch(&patch(&fresh)).await.unwrap();
    assert_eq!((live.integer("/spec/runtime/replicas"), live.at("/spec/rollout")), (Some(7), None));
    assert_eq!(live.at("/spec/promptPackRef"), first.at("/spec/promptPackRef"));
}

pub(super) async fn a_merge_patch_of_the_status_removes_what_others_wrote_there_and_changes_nothing_else(
    fixture: &dyn Fixture,
) {
    let first = create(fixture, agent(fixture, "a")).await;
    let mut status = Object::bare(&first.key());
    status.set(&["status"], json!({"phase": "Running", "rollout": {"message": "x"}}));
    let live = apply_status(fixture, &first, status).await.unwrap();
    let patch = json!({"status": {"phase": "Pending", "rollout": null}, "spec": {"runtime": {"replicas": 9}}});
    let patch = MergePatch::of(&live, Part::Status, patch).unwrap();
    let patched = fixture.cluster().patch(&patch).await.unwrap();
    assert_eq!(patched.at("/status"), Some(&json!({"phase": "Pending"})));
    assert_eq!((patched.at("/spec"), patched.generation()), (first.at("/spec"), first.generation()));
    let error = fixture.cluster().patch(&patch).await.unwrap_err();
    assert!(matches!(error, ClusterError::Conflict { .. }), "{error:?}");
}

pub(super) async fn a_delete_by_another_uid_does_nothing(fixture: &dyn Fixture) {
    let first = create(fixture, config(fixture, "a", json!({}))).await;
    let other = Uid::new("9d1b8a4c-0000-4000-8000-000000000000");
    fixture.cluster().delete(&first.key(), &other).await.unwrap();
    assert!(fixture.cluster().get(&first.key()).await.unwrap().is_some());
    fixture.cluster().delete(&first.key(), &first.uid().unwrap()).await.unwrap();
    until_gone(fixture, &first.key()).await;
    fixture.cluster().delete(&first.key(), &first.uid().unwrap()).await.unwrap();
}

pub(super) async fn dependants_go_with_their_owner(fixture: &dyn Fixture) {
    // A built-in kind: a garbage collector takes half a minute to learn of a new custom one.
    let owner = create(fixture, config(fixture, "a", json!({}))).await;
    let mut dependants = Vec::new();
    for mut object in [config(fixture, "b", json!({})), deployment(fixture, "c", 1, "one")] {
        object.set(
            &["metadata", "ownerReferences"],
            json!([{
                "apiVersion": "v1", "kind": "ConfigMap", "name": "a",
                "uid": owner.uid().unwrap().as_str(), "controller": true, "blockOwnerDeletion": true
            }]),
        );
        dependants.push(create(fixture, object).await);
    }
    let stranger = create(fixture, config(fixture, "d", json!({}))).await;
    assert!(dependants.iter().all(|object| object.is_controlled_by(&owner.uid().unwrap())));
    fixture.cluster().delete(&owner.key(), &owner.uid().unwrap()).await.unwrap();
    until_gone(fixture, &owner.key()).await;
    for object in dependants {
        until_gone(fixture, &object.key()).await;
    }
    assert!(fixture.cluster().get(&stranger.key()).await.unwrap().is_some());
}
