//! Which source has an object, and who must keep away from it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::apply::ownership::{ObjectOwner, tracking_id};
use crate::apply::ownership::{SourceView, SourceViews};
use crate::apply::plan::plan_sync;
use crate::apply::{Prune, SyncPlan, tracked_by};
use crate::{Desired, Namespaces, Rules};
use serin_api::names::{SOURCE_LABEL, TRACKING_ANNOTATION};
use serin_base::ids::{SourceName, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};

/// A source with its settings and manifests.
struct Source {
    name: SourceName,
    adopts: Vec<SourceName>,
    rules: Rules,
    desired: Option<Desired>,
    was_tried: bool,
    is_behind: bool,
}

/// A source without manifests.
fn empty(name: &str) -> Source {
    Source {
        name: SourceName::new(name),
        adopts: Vec::new(),
        rules: Rules::default(),
        desired: Some(Desired::default()),
        was_tried: true,
        is_behind: false,
    }
}

/// A source that contains the object.
fn with_object(name: &str) -> Source {
    Source { desired: Some(Desired { invalid: imbl::OrdSet::unit(key()), ..Desired::default() }), ..empty(name) }
}

fn not_loaded(name: &str) -> Source {
    Source { desired: None, ..empty(name) }
}

fn unreadable(name: &str) -> Source {
    let desired = Desired { unreadable: [(TreePath::new("x.yaml"), "")].into(), ..Desired::default() };
    Source { desired: Some(desired), ..empty(name) }
}

impl Source {
    fn adopting(mut self, from: &str) -> Self {
        self.adopts.push(SourceName::new(from));
        self
    }

    fn not_asked(mut self) -> Self {
        self.was_tried = false;
        self
    }

    fn of_another_namespace(mut self) -> Self {
        self.rules.namespaces = Namespaces::Only(["other".to_owned()].into());
        self
    }

    fn behind(mut self) -> Self {
        self.is_behind = true;
        self
    }

    fn view(&self) -> SourceView<'_> {
        let Self { name, adopts, rules, desired, was_tried, is_behind } = self;
        let desired = desired.as_ref();
        SourceView {
            source: name,
            adopts_from: adopts,
            rules: Cow::Borrowed(rules),
            desired,
            skipped: None,
            installation: None,
            was_tried: *was_tried,
            is_behind: *is_behind,
        }
    }
}

fn views(sources: &[Source]) -> SourceViews<'_> {
    SourceViews(sources.iter().map(Source::view).collect())
}

fn key() -> ObjectKey {
    ObjectKey::new(Kind::AGENT_RUNTIME, "n", "a")
}

#[track_caller]
fn assert_owner(sources: &[Source], tracked: Option<&str>, owner: &str) {
    let views = views(sources);
    let found = match views.owner(&key(), tracked) {
        ObjectOwner::Source(name) => name.to_owned(),
        ObjectOwner::None => "nobody".to_owned(),
        ObjectOwner::Undecided(first) => format!("waits for {first}"),
    };
    assert_eq!(found, owner);
}

#[test]
fn a_new_object_belongs_to_the_first_source_that_contains_it() {
    assert_owner(&[with_object("b"), with_object("a")], None, "b");
    assert_owner(&[empty("b"), with_object("a")], None, "a");
    assert_owner(&[empty("b"), empty("a")], None, "nobody");
}

#[test]
fn a_new_object_waits_until_sources_that_come_first_were_asked() {
    assert_owner(&[not_loaded("b").not_asked(), with_object("a")], None, "waits for b");
    // Sources that cannot be reached, or that may not apply the object, delay nobody.
    assert_owner(&[not_loaded("b"), with_object("a")], None, "a");
    assert_owner(&[not_loaded("b").not_asked().of_another_namespace(), with_object("a")], None, "a");
    assert_owner(&[with_object("a"), not_loaded("b").not_asked()], None, "a");
}

#[test]
fn the_owner_keeps_an_object_whatever_the_order_of_the_settings() {
    for b in [with_object("b"), not_loaded("b"), unreadable("b")] {
        assert_owner(&[with_object("a"), b], Some("b"), "b");
    }
    // Without adoptFrom, an object does not move even when its owner no longer contains it.
    assert_owner(&[with_object("a"), empty("b")], Some("b"), "b");
    assert_owner(&[with_object("a")], Some("gone"), "gone");
}

#[test]
fn a_source_adopts_an_object_that_the_owner_no_longer_contains() {
    let adopting = || with_object("a").adopting("b");
    assert_owner(&[adopting(), empty("b")], Some("b"), "a");
    assert_owner(&[adopting()], Some("b"), "a");
    // The owner contains it, or may.
    for b in [with_object("b"), not_loaded("b"), unreadable("b")] {
        assert_owner(&[adopting(), b], Some("b"), "b");
    }
    assert_owner(&[empty("a").adopting("b"), empty("b")], Some("b"), "b");
    // After that, the order is the usual one.
    assert_owner(&[adopting(), with_object("b")], Some("a"), "a");
}

#[test]
fn of_several_sources_that_adopt_the_first_gets_the_object() {
    let second = || with_object("c").adopting("b");
    assert_owner(&[with_object("a").adopting("b"), second()], Some("b"), "a");
    assert_owner(&[empty("a").adopting("b"), second()], Some("b"), "c");
    assert_owner(&[not_loaded("a").adopting("b"), second()], Some("b"), "b");
}

#[test]
fn a_refusal_names_the_owner_and_what_to_do() {
    let sentence = |sources: &[Source], tracked: Option<&'static str>| {
        views(sources).refusal(&key(), tracked, &SourceName::new("a")).unwrap_or_default()
    };
    let adopting = || with_object("a").adopting("b");
    insta::assert_snapshot!(
        [
            sentence(&[with_object("b"), with_object("a")], None),
            sentence(&[with_object("a"), with_object("b")], Some("b")),
            sentence(&[with_object("a"), empty("b")], Some("b")),
            sentence(&[with_object("a")], Some("b")),
            sentence(&[adopting(), with_object("b")], Some("b")),
            sentence(&[with_object("c").adopting("b"), adopting()], Some("b")),
            sentence(&[not_loaded("c").adopting("b"), adopting()], Some("b")),
        ]
        .join("\n"),
        @"
    AgentRuntime n/a is also in source b, which comes first in the settings; remove it from one of them
    AgentRuntime n/a belongs to source b; remove it from one of them
    AgentRuntime n/a belongs to source b, which no longer contains it; to take it over, set adoptFrom: [b] in source a
    AgentRuntime n/a belongs to source b, which is not in the settings; to take it over, set adoptFrom: [b] in source a
    AgentRuntime n/a belongs to source b, which still contains it; source a takes it over when it is removed there
    AgentRuntime n/a moves from source b to source c, which comes first in the settings; remove it from c or a
    AgentRuntime n/a belongs to source b; another source that adopts from it is not loaded yet
    "
    );
    assert_eq!(sentence(&[with_object("a"), with_object("b")], None), "");
    assert_eq!(sentence(&[adopting()], Some("b")), "");
}

#[test]
fn an_object_that_another_source_may_contain_is_not_pruned() {
    let why = |other: Source| views(&[empty("b"), other]).prune_refusal(&key(), &SourceName::new("b"));
    for other in [
        with_object("a"),
        with_object("a").adopting("b"),
        not_loaded("a"),
        unreadable("a").adopting("b"),
        empty("a").behind(),
    ] {
        assert!(why(other).is_some());
    }
    for other in [
        empty("a"),
        empty("a").adopting("b"),
        not_loaded("a").of_another_namespace(),
        unreadable("a"),
        empty("a").of_another_namespace().behind(),
    ] {
        assert_eq!(why(other), None);
    }
}

#[test]
fn the_annotation_names_the_owner_and_a_copy_has_none() {
    let mut live = Object::bare(&key());
    assert_eq!(tracked_by(&live), None);
    live.set(&["metadata", "labels", SOURCE_LABEL], "b");
    assert_eq!(tracked_by(&live), Some("b"));
    live.set(&["metadata", "annotations", TRACKING_ANNOTATION], tracking_id(&SourceName::new("a"), &key()));
    assert_eq!(tracked_by(&live), Some("a"));
    for other in ["a:omnia.altairalabs.ai/AgentRuntime:n/original", "nonsense", ""] {
        live.set(&["metadata", "annotations", TRACKING_ANNOTATION], other);
        assert_eq!(tracked_by(&live), None);
    }
}

fn applied_by(source: &str) -> Object {
    let mut live = Object::bare(&key());
    live.set(&["metadata", "uid"], "u");
    live.set(&["metadata", "labels", SOURCE_LABEL], source);
    live.set(&["metadata", "annotations", TRACKING_ANNOTATION], tracking_id(&SourceName::new(source), &key()));
    live
}

/// The plan of `source`, whose only manifest is `desired`.
fn plan(source: &str, desired: Option<Object>, sources: &[Source], live: Option<Object>) -> SyncPlan {
    let desired: BTreeMap<_, _> = desired.into_iter().map(|object| (object.key(), object)).collect();
    let live: Vec<_> = live.into_iter().map(Arc::new).collect();
    let nothing = imbl::OrdSet::new();
    let desired = desired.iter().map(|(key, object)| (key, Arc::new(object.clone())));
    plan_sync(desired, &nothing, Prune::Allowed, &live, &[] as &[()], &SourceName::new(source), &views(sources))
}

#[test]
fn objects_of_a_removed_source_stay_until_another_source_adopts_them() {
    let manifest = || Some(Object::bare(&key()));
    let refused = plan("a", manifest(), &[with_object("a")], Some(applied_by("b")));
    assert_eq!((refused.refused.len(), refused.applies.len(), refused.deletes.len()), (1, 0, 0));
    let adopted = plan("a", manifest(), &[with_object("a").adopting("b")], Some(applied_by("b")));
    let [apply] = adopted.applies.as_slice() else { panic!("{adopted:?}") };
    assert_eq!((tracked_by(&apply.object), apply.object.label(SOURCE_LABEL)), (Some("a"), Some("a")));
    assert!(adopted.deletes.is_empty());

    let sources = [empty("a")];
    let left = views(&sources).left_behind(&[Arc::new(applied_by("b")), Arc::new(applied_by("a"))]);
    assert_eq!(left, BTreeMap::from([("b".to_owned(), [key()].into())]));
    assert!(views(&[with_object("a")]).left_behind(&[Arc::new(applied_by("b"))]).is_empty());
}

#[test]
fn an_object_whose_owner_is_undecided_is_neither_applied_nor_refused() {
    let plan = plan("a", Some(Object::bare(&key())), &[not_loaded("b").not_asked(), with_object("a")], None);
    assert_eq!(plan, SyncPlan { undecided: vec![key()], ..SyncPlan::default() });
}

#[test]
fn the_owner_deletes_an_object_only_if_no_other_source_contains_it() {
    let kept = plan("b", None, &[with_object("a"), empty("b")], Some(applied_by("b")));
    assert_eq!((kept.deletes.len(), kept.kept.len()), (0, 1));
    assert_eq!(kept.kept[0].why, "source a contains it");
    let gone = plan("b", None, &[empty("a"), empty("b")], Some(applied_by("b")));
    assert_eq!((gone.deletes.len(), gone.kept.len()), (1, 0));
    // Another source has adopted it.
    let moved = plan("b", None, &[with_object("a"), empty("b")], Some(applied_by("a")));
    assert_eq!(moved, SyncPlan::default());
}
