//! What an agent with a `workloadRef` would do with the objects that it does not have yet.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::cli::diff::entry::{DiffEntry, SyncAction};
use crate::cli::diff::input::DiffInput;
use crate::cli::diff::outlook::{ClusterAfterSync, world_after_sync};
use serin_api::names::{MANAGED_BY_LABEL, RESTARTED_AT_ANNOTATION, TRACK_LABEL};
use serin_api::workload::{AUTOSCALER_KINDS, workload_objects};
use serin_base::object::fields::{Lists, changes, dotted};
use serin_base::object::{Apply, CONTROLLER_ANNOTATION, Kind, Object, ObjectKey};
use serin_base::text::some_of;
use serin_cluster::{Cluster, ClusterReader};
use serin_controller::reconcile::PassError;
use serin_controller::reconcile::sync::cluster_manifest;
use serin_engine::Write;
use serin_engine::engine::evaluate;
use serin_engine::input::world::World;
use serin_engine::writes::adoption;
use serin_manifest::apply::hand_over::{LiveWorkload, is_mark_of_other_tool, why_not_handed_over};
use serin_manifest::apply::{SyncPlan, tracked_by};

/// The adoptions that a sync would start.
#[derive(Default)]
pub(super) struct HandOvers {
    /// The agents whose Deployment runs already.
    agents: Vec<ObjectKey>,
    /// Why agents would not get their objects.
    pub(super) notes: Vec<String>,
}

impl HandOvers {
    /// Adds the engine's first writes of these objects to the `plan`.
    pub(super) async fn plan(
        cluster: &dyn Cluster,
        plan: &mut SyncPlan,
        input: &DiffInput,
        live: &[Arc<Object>],
        now: Timestamp,
    ) -> Result<Self, PassError> {
        let (desired, source, mut found) = (&input.loaded.desired, &input.source.options.name, Self::default());
        let after = ClusterAfterSync::new(cluster, live, &input.loaded, source);
        let find = |key: &ObjectKey| live.iter().find(|object| object.is_named_by(key));
        for (key, manifest) in desired.objects.iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
            let mut parts = Vec::from_iter(workload_objects(&manifest.object()).iter().map(Object::key));
            if parts.is_empty() {
                continue;
            }
            let mut objects = Vec::from_iter(parts.iter().filter_map(find).cloned());
            for kind in AUTOSCALER_KINDS {
                // The kind may be missing, or not readable for this user.
                objects.extend(after.list(&kind, Some(&key.namespace)).await.unwrap_or_default());
            }
            let workload = LiveWorkload { agent: find(key).map(AsRef::as_ref), objects: &objects };
            let mut agent = Arc::unwrap_or_clone(cluster_manifest(manifest.object(), live).object);
            let why = why_not_handed_over(&agent, &workload, desired, (source, &input.sources()));
            found.notes.extend(why.map(|why| format!("{key} is not applied yet: {why}")));

            parts.retain(|part| find(part).is_none_or(|live| live.annotation(CONTROLLER_ANNOTATION).is_none()));
            if parts.is_empty() {
                continue;
            }
            agent.set(
                &["metadata", "uid"],
                workload.agent.and_then(|it| it.text("/metadata/uid")).unwrap_or("uid-of-the-agent"),
            );
            let mut writes = first_applies(world_after_sync(&after, &Arc::new(agent), input, now).await?, now);
            writes.retain(|write| parts.contains(&write.object.key()));
            plan.unchanged = plan.unchanged.saturating_sub(writes.len());
            plan.applies.extend(writes);
            found
                .agents
                .extend(parts.iter().any(|it| it.kind == Kind::DEPLOYMENT && find(it).is_some()).then(|| key.clone()));
        }
        Ok(found)
    }

    /// Says for each adopted agent whether more changes than the marks of ownership.
    pub(super) async fn explain(&self, cluster: &dyn Cluster, entries: &mut [DiffEntry], live: &[Arc<Object>]) {
        // The comparison usually comes before the installation.
        for kind in [Kind::AGENT_RUNTIME, Kind::ROLLOUT_ANALYSIS] {
            if !self.agents.is_empty() && cluster.serves(&kind).await == Ok(false) {
                for entry in entries.iter_mut().filter(|entry| entry.object.kind == kind) {
                    (entry.action, entry.reason) =
                        (SyncAction::Create, Some("Serin's Helm chart will install its CRD".to_owned()));
                }
            }
        }
        for agent in &self.agents {
            let beside = entries.iter().filter(|entry| entry.object.namespace == agent.namespace);
            let effect = match &Vec::from_iter(beside.filter_map(|entry| drift(entry, live)))[..] {
                [] => "git matches what runs, so only Serin's own fields change".to_owned(),
                all => format!("git differs from what runs, and this takes effect without a test: {}", all.join("; ")),
            };
            for entry in entries.iter_mut().filter(|entry| entry.object == *agent) {
                entry.rollout = Some(format!("adopts the Deployment with one rolling update; {effect}"));
            }
        }
    }
}

/// What the engine applies after it has taken the objects over.
fn first_applies(mut world: World, now: Timestamp) -> Vec<Apply> {
    for action in adoption::plan(&world).unwrap_or_default().writes() {
        let Write::Patch(write) = &action.write else { continue };
        world
            .live
            .iter_mut()
            .filter(|it| it.is_named_by(&write.key))
            .for_each(|it| Arc::make_mut(it).merge(&write.patch));
    }
    let plan = evaluate(&world, now).plan;
    plan.writes()
        .iter()
        .filter_map(|it| if let Write::Apply(apply) = &it.write { Some(Apply::clone(apply)) } else { None })
        .collect()
}

/// How an object that Serin does not own yet would change, besides the fields that Serin needs.
fn drift(entry: &DiffEntry, live: &[Arc<Object>]) -> Option<String> {
    let name = format!("{} {}", entry.object.kind.kind, entry.object.name);
    let Some(before) = live.iter().find(|it| it.is_named_by(&entry.object)) else {
        return (entry.object.kind.group != Kind::AGENT_RUNTIME.group).then(|| format!("{name} (new)"));
    };
    let Some(after) = &entry.after else { return Some(format!("{name} ({})", entry.action.as_str())) };
    let [old, new] = [before, after].map(|object| without_marks(object));
    let is_copy = |field: &str, value: &Value| {
        let names = old.pointer(field).and_then(Value::as_str).zip(value.as_str());
        field.ends_with("/name") && names.is_some_and(|(old, new)| new.starts_with(&format!("{old}-serin-")))
    };
    let mut fields = changes("", &old, &new, Lists::ByItem);
    fields.retain(|field, value| !is_copy(field, value));
    (tracked_by(before).is_none() && !fields.is_empty())
        .then(|| format!("{name} ({})", some_of(fields.keys().map(|it| dotted(it)))))
}

fn without_marks(object: &Object) -> Value {
    let is_mark = |name: &str| {
        ["serin.dev/", "kubectl.kubernetes.io/last-applied", RESTARTED_AT_ANNOTATION, TRACK_LABEL, MANAGED_BY_LABEL.0]
            .iter()
            .any(|it| name.starts_with(it))
            || is_mark_of_other_tool(name)
    };
    let mut value = object.clone().into_value();
    for place in ["/metadata", "/spec/template/metadata"] {
        let Some(metadata) = value.pointer_mut(place) else { continue };
        let others = |map: &str| {
            Value::from_iter(
                metadata[map].as_object().cloned().into_iter().flatten().filter(|(name, _)| !is_mark(name)),
            )
        };
        *metadata = Value::from_iter(["labels", "annotations"].map(|map| (map, others(map))));
    }
    value.pointer_mut("/spec/scaleTargetRef").into_iter().for_each(|target| *target = target["name"].take());
    value
}
