//! Reads, notifications and events.

use std::sync::Arc;

use futures::StreamExt as _;
use serde_json::json;
use serin_base::object::{Apply, EventRecord, EventType, Expect, FieldManager, Kind, Object, ObjectKey, Part};
use serin_cluster::ClusterError;

use super::objects::{agent, config, key};
use super::{Fixture, KINDS, apply, create};

pub(super) async fn lists_are_ordered_and_of_one_namespace(fixture: &dyn Fixture) {
    for name in ["b", "c", "a"] {
        create(fixture, config(fixture, name, json!({}))).await;
    }
    let ours = |list: Vec<Arc<Object>>| -> Vec<String> {
        // Namespaces of real clusters hold a ConfigMap of their own.
        list.iter().map(|object| object.name().to_owned()).filter(|name| name.len() == 1).collect()
    };
    let list = fixture.cluster().list(&Kind::CONFIG_MAP, Some(fixture.namespace())).await.unwrap();
    assert!(list.iter().all(|object| object.text("/kind") == Some("ConfigMap") && object.at("/apiVersion").is_some()));
    assert_eq!(ours(list), ["a", "b", "c"]);
    assert!(fixture.cluster().list(&Kind::AGENT_RUNTIME, Some(fixture.namespace())).await.unwrap().is_empty());
}

pub(super) async fn what_is_watched_is_current(fixture: &dyn Fixture) {
    let (cluster, namespace) = (fixture.cluster(), fixture.namespace());
    cluster.list(&Kind::CONFIG_MAP, Some(namespace)).await.unwrap();
    assert!(cluster.is_current(&Kind::CONFIG_MAP, namespace));
}

pub(super) async fn every_write_wakes_the_readers(fixture: &dyn Fixture) {
    let mut changes = fixture.cluster().changes();
    let mut woken = async |key: &ObjectKey| {
        while let Some(changed) = changes.next().await {
            if changed == *key {
                return;
            }
        }
        panic!("the stream of changes ended");
    };
    let first = create(fixture, config(fixture, "a", json!({"x": "1"}))).await;
    woken(&first.key()).await;
    apply(fixture, FieldManager::Sync, &first, config(fixture, "a", json!({"x": "2"}))).await.unwrap();
    woken(&first.key()).await;
    fixture.edit("a-person", &first.key(), json!({"data": {"x": "3"}})).await;
    woken(&first.key()).await;
    fixture.cluster().delete(&first.key(), &first.uid().unwrap()).await.unwrap();
    woken(&first.key()).await;
}

pub(super) async fn a_kind_without_its_crd_is_not_served(fixture: &dyn Fixture) {
    for kind in KINDS {
        assert!(fixture.cluster().serves(&kind).await.unwrap(), "{kind}");
    }
    assert!(!fixture.cluster().serves(&fixture.unserved()).await.unwrap());
    let object = Object::bare(&key(fixture, fixture.unserved(), "a"));
    let write = Apply { object, manager: FieldManager::Sync, expect: Expect::Absent, part: Part::Main };
    let error = fixture.cluster().apply(&write).await.unwrap_err();
    assert_eq!(error, ClusterError::NotServed { kind: fixture.unserved() });
}

pub(super) async fn an_event_is_accepted_twice(fixture: &dyn Fixture) {
    let about = create(fixture, agent(fixture, "a")).await;
    let event = EventRecord {
        about: about.key(),
        uid: about.uid().unwrap(),
        event_type: EventType::Normal,
        reason: "RolloutStarted",
        message: "step 1: setWeight 25".to_owned(),
    };
    fixture.cluster().record(&event).await.unwrap();
    fixture.cluster().record(&event).await.unwrap();
}
