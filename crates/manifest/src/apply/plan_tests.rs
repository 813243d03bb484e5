//! What a sync applies, deletes and leaves alone.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;

use crate::Rules;
use crate::apply::ownership::{SourceView, SourceViews};
use crate::apply::plan::plan_sync;
use crate::apply::{Prune, SyncPlan};
use serin_api::field_ownership::field_set::managed_fields;
use serin_api::names::{SOURCE_LABEL, TRACKING_ANNOTATION};
use serin_base::ids::{SourceName, Uid};
use serin_base::object::{Expect, FieldManager, Kind, Object, ObjectKey, Part};

fn source() -> SourceName {
    SourceName::new("prod")
}

fn key(kind: Kind, name: &str) -> ObjectKey {
    ObjectKey::new(kind, "n", name)
}

fn manifest(kind: Kind, name: &str) -> Object {
    let mut object = Object::bare(&key(kind, name));
    object.set(&["spec", "x"], 1);
    object
}

/// The object as it is in the cluster after a sync.
fn applied(kind: Kind, name: &str) -> Object {
    applied_over(manifest(kind, name), vec![])
}

/// The object as it is in the cluster after a sync that finds it as `live`.
fn applied_over(manifest: Object, live: Vec<Object>) -> Object {
    let uid = format!("uid-{}", manifest.name());
    let mut object = plan(vec![manifest], &[], live).applies.remove(0).object;
    let managed_fields = managed_fields(&object, FieldManager::Sync, Part::Main);
    object.set(&["metadata", "managedFields"], managed_fields);
    object.set(&["metadata", "uid"], uid);
    object
}

fn plan(desired: Vec<Object>, invalid: &[ObjectKey], live: Vec<Object>) -> SyncPlan {
    plan_with(Prune::Allowed, desired, invalid, live)
}

fn plan_with(prune: Prune, desired: Vec<Object>, invalid: &[ObjectKey], live: Vec<Object>) -> SyncPlan {
    let desired: BTreeMap<_, _> = desired.into_iter().map(|object| (object.key(), object)).collect();
    let invalid: imbl::OrdSet<_> = invalid.iter().cloned().collect();
    let live: Vec<_> = live.into_iter().map(Arc::new).collect();
    let desired = desired.iter().map(|(key, object)| (key, Arc::new(object.clone())));
    let (source, rules) = (source(), Rules::default());
    let view = SourceView {
        source: &source,
        installation: None,
        adopts_from: &[],
        rules: Cow::Borrowed(&rules),
        skipped: None,
        desired: None,
        was_tried: true,
        is_behind: false,
    };
    plan_sync(desired, &invalid, prune, &live, &[] as &[()], &source, &SourceViews(vec![view]))
}

#[test]
fn a_cluster_that_is_as_git_says_sees_no_writes() {
    let plan = plan(vec![manifest(Kind::AGENT_RUNTIME, "a")], &[], vec![applied(Kind::AGENT_RUNTIME, "a")]);
    assert_eq!(plan, SyncPlan { unchanged: 1, ..SyncPlan::default() });
}

#[test]
fn a_new_object_is_applied_with_the_marks_of_its_source() {
    let plan = plan(vec![manifest(Kind::AGENT_RUNTIME, "a")], &[], vec![]);
    let [apply] = plan.applies.as_slice() else { panic!("{plan:?}") };
    assert_eq!((apply.manager, apply.part, &apply.expect), (FieldManager::Sync, Part::Main, &Expect::Absent));
    assert_eq!(apply.object.label(SOURCE_LABEL), Some("prod"));
    assert_eq!(apply.object.annotation(TRACKING_ANNOTATION), Some("prod:omnia.altairalabs.ai/AgentRuntime:n/a"));
}

#[test]
fn a_map_that_loses_its_last_field_is_removed_before_it_is_applied_empty() {
    let agent = |framework| {
        let mut agent = manifest(Kind::AGENT_RUNTIME, "a");
        agent.set(&["spec", "framework"], framework);
        agent
    };
    let (full, empty) = (agent(json!({"type": "custom"})), agent(json!({})));
    let first = applied_over(empty.clone(), vec![applied_over(full.clone(), vec![])]);
    assert_eq!(first.at("/spec/framework"), None);
    let second = applied_over(empty.clone(), vec![first]);
    assert_eq!(second.at("/spec/framework"), Some(&json!({})));
    assert_eq!(plan(vec![empty.clone()], &[], vec![second]).unchanged, 1);
    // The map is not empty if somebody else has added a field.
    let mut edited = applied_over(full, vec![]);
    edited.set(&["spec", "framework", "image"], "i");
    assert_eq!(applied_over(empty, vec![edited]).at("/spec/framework"), Some(&json!({})));
}

#[test]
fn what_is_referred_to_is_applied_first_and_deleted_last() {
    let kinds = [Kind::AGENT_RUNTIME, Kind::ROLLOUT_ANALYSIS, Kind::PROMPT_PACK, Kind::CONFIG_MAP];
    let order = [Kind::CONFIG_MAP, Kind::PROMPT_PACK, Kind::ROLLOUT_ANALYSIS, Kind::AGENT_RUNTIME];
    let new = plan(kinds.iter().map(|kind| manifest(kind.clone(), "a")).collect(), &[], vec![]);
    let applied_kinds: Vec<_> = new.applies.iter().map(|apply| apply.object.key().kind).collect();
    assert_eq!(applied_kinds, order);
    let gone = plan(vec![], &[], kinds.iter().map(|kind| applied(kind.clone(), "a")).collect());
    let deleted: Vec<_> = gone.deletes.iter().map(|(key, _)| key.kind.clone()).rev().collect();
    assert_eq!(deleted, order);
}

#[test]
fn an_object_that_is_gone_from_git_is_deleted_by_its_uid() {
    let plan = plan(vec![], &[], vec![applied(Kind::CONFIG_MAP, "a")]);
    assert_eq!(plan.deletes, [(key(Kind::CONFIG_MAP, "a"), Uid::new("uid-a"))]);
}

#[test]
fn an_object_with_another_api_version_in_git_is_not_deleted() {
    let other_version = Kind { version: "v2".into(), ..Kind::CONFIG_MAP };
    let plan =
        plan(vec![], &[key(other_version, "a")], vec![applied(Kind::CONFIG_MAP, "a"), applied(Kind::CONFIG_MAP, "b")]);
    assert_eq!(plan.deletes, [(key(Kind::CONFIG_MAP, "b"), Uid::new("uid-b"))]);
}

#[test]
fn a_suspended_prune_deletes_nothing_and_says_what_it_would() {
    let prune = Prune::Suspended;
    let plan = plan_with(prune, vec![], &[], vec![applied(Kind::CONFIG_MAP, "a")]);
    assert_eq!((plan.deletes.len(), plan.prune_suspended), (0, vec![key(Kind::CONFIG_MAP, "a")]));
}

#[test]
fn an_object_that_cannot_be_read_keeps_its_live_state() {
    let invalid = [key(Kind::CONFIG_MAP, "a")];
    let plan = plan(vec![], &invalid, vec![applied(Kind::CONFIG_MAP, "a")]);
    assert_eq!(plan, SyncPlan::default());
}

#[test]
fn a_copy_made_by_hand_is_not_pruned() {
    let mut copy = applied(Kind::CONFIG_MAP, "a");
    copy.set(&["metadata", "name"], "copy");
    let unlabelled = manifest(Kind::CONFIG_MAP, "c");
    assert_eq!(plan(vec![], &[], vec![copy, unlabelled]), SyncPlan::default());
}

#[test]
fn an_object_that_lives_without_our_label_is_adopted() {
    let mut live = manifest(Kind::AGENT_RUNTIME, "a");
    live.set(&["metadata", "uid"], "u");
    let plan = plan(vec![manifest(Kind::AGENT_RUNTIME, "a")], &[], vec![live]);
    assert_eq!(plan.applies.iter().map(|apply| &apply.expect).collect::<Vec<_>>(), [&Expect::Uid(Uid::new("u"))]);
}

#[test]
fn an_existing_config_map_is_neither_taken_over_nor_pruned() {
    let mut live = manifest(Kind::CONFIG_MAP, "aws-auth");
    live.set(&["metadata", "uid"], "u");
    let refused = plan(vec![manifest(Kind::CONFIG_MAP, "aws-auth")], &[], vec![live.clone()]);
    assert_eq!(refused.applies, []);
    assert_eq!(
        refused.refused[0].why,
        "ConfigMap n/aws-auth already exists; to take it over, set adoptKinds: [ConfigMap] in source prod"
    );
    assert_eq!(plan(vec![], &[], vec![live]), SyncPlan::default());
}

#[test]
fn an_object_that_is_being_deleted_is_left_alone() {
    let mut live = applied(Kind::CONFIG_MAP, "a");
    live.set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    let wanted = plan(vec![manifest(Kind::CONFIG_MAP, "a")], &[], vec![live.clone()]);
    assert_eq!((wanted.applies.len(), wanted.terminating), (0, vec![key(Kind::CONFIG_MAP, "a")]));
    assert_eq!(plan(vec![], &[], vec![live]), SyncPlan::default());
}

#[test]
fn nulls_are_not_applied() {
    let mut desired = manifest(Kind::AGENT_RUNTIME, "a");
    desired.set(&["spec", "toolRegistryRef"], serde_json::Value::Null);
    let plan = plan(vec![desired], &[], vec![]);
    assert_eq!(plan.applies[0].object.at("/spec"), Some(&json!({"x": 1})));
}

#[test]
fn an_object_that_was_changed_is_applied_again() {
    let mut changed = applied(Kind::CONFIG_MAP, "a");
    changed.set(&["metadata", "managedFields"], json!([]));
    let mut unmarked = applied(Kind::CONFIG_MAP, "b");
    unmarked.set(&["metadata", "annotations"], json!({}));
    let desired = vec![manifest(Kind::CONFIG_MAP, "a"), manifest(Kind::CONFIG_MAP, "b")];
    assert_eq!(plan(desired, &[], vec![changed, unmarked]).applies.len(), 2);
}

/// No rollout keeps a field.
impl crate::apply::plan::KeptFields for () {
    fn are_in(_: &Kind) -> bool {
        false
    }

    fn keep(&self, _: &mut Object, _: &Object) {}
}
