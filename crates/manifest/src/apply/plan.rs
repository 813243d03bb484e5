//! What the sync of a source has to apply and to delete.
//!
//! Invariant: an object whose manifest is invalid keeps its live state. A source deletes only what
//! it applied, and takes over only the kinds that its settings allow.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdSet;
use serde_json::json;

use super::installation::Installation;
use crate::apply::added_fields::without_omitted_fields;
use crate::apply::difference::{Difference, add_hash, difference};
use crate::apply::earlier_managers::with_earlier_fields;
use crate::apply::managed_fields::{remove_emptied_maps, without_patched_lists};
use crate::apply::ownership::{ObjectOwner, SourceViews, tracked_by, tracking_id};
use crate::apply::packs_in_use::PackEdit;
use crate::apply::protected_fields::has_changed_values;
use serin_api::names::{
    APPLIED_ANNOTATION, APPLIED_BY_ANNOTATION, INSTALLATION_ANNOTATION, ON_DELETE_ANNOTATION, SOURCE_LABEL,
    TAKEN_OVER_ANNOTATION, TRACKING_ANNOTATION,
};
use serin_api::other_tools::is_kept;
use serin_base::ids::{SourceName, Uid};
use serin_base::object::{
    Apply, CONTROLLER_ANNOTATION, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part,
};

const UNMARKED: &str = "it may belong to another installation; if not, delete it with kubectl";

/// Whether a sync deletes objects that are gone from git.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prune {
    /// It deletes them.
    Allowed,
    /// It only lists them.
    Suspended,
}

/// An object that differs from git, and that a sync leaves unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedObject {
    /// The object.
    pub key: ObjectKey,
    /// The reason, for people.
    pub why: String,
}

/// The writes of a sync, in order, and the objects that it leaves alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct SyncPlan {
    /// Objects to apply. Those that others refer to come first, AgentRuntimes last.
    pub applies: Vec<Apply>,
    /// Objects to delete, in the opposite order.
    pub deletes: Vec<(ObjectKey, Uid)>,
    /// The patches after which objects belong to no source. Their manifests were deleted, and they
    /// stay.
    pub releases: Vec<MergePatch>,
    /// Objects that are not applied, because they belong to somebody else or cannot be read.
    pub refused: Vec<SkippedObject>,
    /// Changes of PromptPack versions that agents use. They are not applied.
    pub pack_edits: Vec<PackEdit>,
    /// New objects that may belong to another source, which is not loaded yet.
    pub undecided: Vec<ObjectKey>,
    /// Objects that are not deleted, because another source may contain them, or agents use them.
    pub kept: Vec<SkippedObject>,
    /// Objects that are not deleted, because pruning is suspended or would delete too many.
    pub prune_suspended: Vec<ObjectKey>,
    /// Objects that are being deleted. They are applied again when they are gone.
    pub terminating: Vec<ObjectKey>,
    /// Number of objects that are already as in git.
    pub unchanged: usize,
}

impl SyncPlan {
    /// Joins plans of different objects.
    pub fn joined(plans: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for plan in plans {
            let Self {
                applies,
                deletes,
                releases,
                refused,
                pack_edits,
                undecided,
                kept,
                prune_suspended,
                terminating,
                unchanged,
            } = plan;
            all.applies.extend(applies);
            all.deletes.extend(deletes);
            all.releases.extend(releases);
            all.refused.extend(refused);
            all.pack_edits.extend(pack_edits);
            all.undecided.extend(undecided);
            all.kept.extend(kept);
            all.prune_suspended.extend(prune_suspended);
            all.terminating.extend(terminating);
            all.unchanged += unchanged;
        }
        all.sort();
        all
    }

    /// Whether an object that is in git differs from it.
    pub fn differs(&self, key: &ObjectKey) -> bool {
        self.applies.iter().any(|apply| apply.object.is_named_by(key))
            || self.refused.iter().any(|refused| refused.key == *key)
            || self.pack_edits.iter().any(|edit| edit.key == *key)
            || self.undecided.contains(key)
            || self.terminating.contains(key)
    }

    fn sort(&mut self) {
        self.applies.sort_by_cached_key(|apply| {
            let key = apply.object.key();
            (rank(&key.kind), key)
        });
        self.deletes.sort_by(|(a, _), (b, _)| rank(&b.kind).cmp(&rank(&a.kind)).then_with(|| b.cmp(a)));
    }
}

/// Fields of objects in git that the rollouts of one agent set.
pub trait KeptFields {
    /// Whether objects of this kind can have such fields.
    fn are_in(kind: &Kind) -> bool;

    /// Copies their values from the live object to its manifest.
    fn keep(&self, manifest: &mut Object, live: &Object);
}

/// Plans the sync of `source`.
///
/// `desired` are valid objects of the source, and `invalid` all objects with an invalid manifest.
/// `live` are the live objects with the keys of `desired`, and those that may have to be deleted.
/// `rollouts` are the fields that rollouts may have set.
pub fn plan_sync<'a>(
    desired: impl IntoIterator<Item = (&'a ObjectKey, Arc<Object>)>,
    invalid: &OrdSet<ObjectKey>,
    prune: Prune,
    live: &[Arc<Object>],
    rollouts: &[impl KeptFields],
    source: &SourceName,
    sources: &SourceViews<'_>,
) -> SyncPlan {
    let live: BTreeMap<ObjectKey, &Arc<Object>> = live.iter().map(|object| (object.key(), object)).collect();
    let desired: BTreeMap<&ObjectKey, Arc<Object>> = desired.into_iter().collect();
    let installation = sources.installation_of(source);
    let mut plan = SyncPlan::default();
    for (key, object) in desired.iter().filter(|(key, _)| !invalid.contains(**key)) {
        let live = live.get(key).map(|live| live.as_ref());
        // The agent applies the objects of its `workloadRef`, also while its manifest is invalid.
        if object.annotation(APPLIED_BY_ANNOTATION).or_else(|| live?.annotation(CONTROLLER_ANNOTATION)).is_some() {
            plan.unchanged += 1;
            continue;
        }
        if live.is_some_and(Object::is_terminating) {
            plan.terminating.push((*key).clone());
            continue;
        }
        let tracked = live.and_then(tracked_by);
        if let ObjectOwner::Undecided(_) = sources.owner(key, tracked) {
            plan.undecided.push((*key).clone());
            continue;
        }
        let is_foreign = live.is_some() && tracked.is_none();
        let adoption_refusal = || sources.adoption_refusal(key, source).filter(|_| is_foreign);
        let of_installation = live.and_then(|live| sources.installation_refusal(live, source));
        let refusal = of_installation.or_else(|| sources.refusal(key, tracked, source)).or_else(adoption_refusal);
        if let Some(why) = refusal {
            plan.refused.push(SkippedObject { key: (*key).clone(), why });
            continue;
        }
        let written = as_applied(object, live, key, source, installation);
        let with_split = live.and_then(|live| with_fields_of_rollouts(&written, live, rollouts));
        let is_unchanged = |live: &Object| match &with_split {
            Some(route) => is_applied(&without_patched_lists(route, live), live),
            None => is_applied(&written, live),
        };
        if live.is_some_and(is_unchanged) {
            plan.unchanged += 1;
            continue;
        }
        let expect = Expect::of(live);
        plan.applies.push(Apply {
            object: with_split.unwrap_or(written),
            manager: FieldManager::Sync,
            expect,
            part: Part::Main,
        });
    }
    for (key, object) in &live {
        let is_in_git = desired.contains_key(key) || invalid.contains(key);
        if is_in_git || object.is_terminating() || !is_of_source(object, key, source) {
            continue;
        }
        if installation.is_some_and(|own| own.rival_of(object).is_some()) {
            continue;
        }
        let Some(uid) = object.uid() else { continue };
        let is_unmarked = installation.is_some_and(|own| !own.has_marked(object));
        let may_be_foreign = is_unmarked.then(|| UNMARKED.to_owned());
        match (sources.prune_refusal(key, source).or(may_be_foreign), prune) {
            (Some(why), _) => plan.kept.push(SkippedObject { key: key.clone(), why }),
            (None, Prune::Allowed) if is_kept(object) || sources.skips(key, source) => {
                plan.releases.extend(release(object));
            }
            (None, Prune::Allowed) => plan.deletes.push((key.clone(), uid)),
            (None, Prune::Suspended) => plan.prune_suspended.push(key.clone()),
        }
    }
    plan.sort();
    plan
}

/// `manifest` with the values that rollouts have set in `live`. `None`: they have set none. It
/// keeps its hash, so that a step is no reason to apply it again.
fn with_fields_of_rollouts<F: KeptFields>(manifest: &Object, live: &Object, rollouts: &[F]) -> Option<Object> {
    let mut kept = (!rollouts.is_empty() && F::are_in(&manifest.kind())).then(|| manifest.clone())?;
    rollouts.iter().for_each(|rollout| rollout.keep(&mut kept, live));
    (kept != *manifest).then_some(kept)
}

/// Whether `live` is as `desired`, as far as the installed CRD has its fields.
fn is_applied(desired: &Object, live: &Object) -> bool {
    let without_omitted = without_omitted_fields(desired, live);
    let desired = without_omitted.as_ref().unwrap_or(desired);
    difference(desired, Some(live), FieldManager::Sync) == Difference::None && !has_changed_values(live, desired)
}

/// Whether `source` applied this very object, and may delete it. A copy under another name has the
/// same label, but its annotation names the original.
pub fn is_of_source(live: &Object, key: &ObjectKey, source: &SourceName) -> bool {
    live.label(SOURCE_LABEL) == Some(source.as_str())
        && live.annotation(TRACKING_ANNOTATION) == Some(tracking_id(source, key).as_str())
}

/// The patch after which a live object belongs to no source.
pub(super) fn release(live: &Object) -> Option<MergePatch> {
    let annotations =
        [INSTALLATION_ANNOTATION, TRACKING_ANNOTATION, APPLIED_ANNOTATION, ON_DELETE_ANNOTATION, TAKEN_OVER_ANNOTATION];
    let annotations: BTreeMap<&str, ()> = annotations.into_iter().map(|name| (name, ())).collect();
    let patch = json!({"metadata": {"labels": {SOURCE_LABEL: null}, "annotations": annotations}});
    MergePatch::of(live, Part::Main, patch)
}

/// The place of a kind in the order of applies.
fn rank(kind: &Kind) -> u8 {
    if *kind == Kind::AGENT_RUNTIME {
        3
    } else if *kind == Kind::ROLLOUT_ANALYSIS {
        2
    } else {
        u8::from(*kind == Kind::PROMPT_PACK)
    }
}

/// The object as it is applied: without nulls, and with the label and the annotations of Serin.
fn as_applied(
    object: &Object,
    live: Option<&Object>,
    key: &ObjectKey,
    source: &SourceName,
    installation: Option<&Installation>,
) -> Object {
    let mut object = object.clone();
    object.remove_nulls();
    if let Some(live) = live {
        let follows = key.kind == Kind::AGENT_RUNTIME && object.at("/spec/workloadRef/follow").is_some();
        remove_emptied_maps(&mut object, with_earlier_fields(live).as_ref().unwrap_or(live), FieldManager::Sync);

        // Without `follow`, even for a moment, Serin would adopt the other tool's Deployment.
        if follows && object.at("/spec/workloadRef/follow").is_none() {
            object.set(&["spec", "workloadRef", "follow", "revertPaths"], json!([]));
        }
    }
    object.set(&["metadata", "labels", SOURCE_LABEL], source.as_str());
    object.set(&["metadata", "annotations", TRACKING_ANNOTATION], tracking_id(source, key));
    match (installation, live.and_then(|live| live.annotation(INSTALLATION_ANNOTATION))) {
        (Some(installation), _) => installation.mark(&mut object),
        (None, Some(marked)) => object.set(&["metadata", "annotations", INSTALLATION_ANNOTATION], marked),
        (None, None) => {}
    }
    add_hash(&mut object);
    object
}
