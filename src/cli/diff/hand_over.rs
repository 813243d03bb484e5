//! What an agent with a `workloadRef` would do with the objects that it does not have yet.

use std::sync::Arc;

use crate::api::workload::workload_objects;
use crate::apply::SyncPlan;
use crate::apply::hand_over::{LiveWorkload, why_not_handed_over};
use crate::cli::diff::input::DiffInput;
use crate::object::{Apply, CONTROLLER_ANNOTATION, Expect, FieldManager, Kind, Object, ObjectKey, Part};
use crate::reconcile::sync::cluster_manifest;

/// Adds these objects to the `plan`, as git has them. Returns why agents would not get them.
pub(super) fn add_hand_overs(plan: &mut SyncPlan, input: &DiffInput, live: &[Arc<Object>]) -> Vec<String> {
    let desired = &input.loaded.desired;
    let find = |key: &ObjectKey| live.iter().find(|object| object.is_named_by(key));
    let mut notes = Vec::new();
    for (key, manifest) in desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
        let manifest = manifest.object();
        let wanted = workload_objects(&manifest);
        if wanted.is_empty() {
            continue;
        }
        let is_needed = |it: &&Arc<Object>| {
            let is_autoscaler = it.is_of(&Kind::HORIZONTAL_POD_AUTOSCALER) && it.namespace() == key.namespace;
            is_autoscaler || wanted.iter().any(|wanted| wanted.is_named_by(&it.key()))
        };
        let objects = Vec::from_iter(live.iter().filter(is_needed).cloned());
        let workload = LiveWorkload { agent: find(key).map(AsRef::as_ref), objects: &objects };
        let agent = cluster_manifest(manifest, live).object;
        let why = why_not_handed_over(&agent, &workload, desired, (&input.source.options.name, &input.sources()));
        notes.extend(why.map(|why| format!("{key} is not applied yet: {why}")));
        for object in wanted {
            let live = find(&object.key()).map(AsRef::as_ref);
            if live.is_none_or(|live| live.annotation(CONTROLLER_ANNOTATION).is_none()) {
                plan.applies.push(Apply {
                    object,
                    manager: FieldManager::Sync,
                    expect: Expect::of(live),
                    part: Part::Main,
                });
                plan.unchanged = plan.unchanged.saturating_sub(1);
            }
        }
    }
    notes
}
