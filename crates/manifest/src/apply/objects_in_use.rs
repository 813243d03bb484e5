//! Keeps the objects that the pods of live agents read, although git no longer has them.
//!
//! The live spec has the last good version until a rollout has ended. So a generated ConfigMap with
//! the hash of its old content, or a renamed Provider, stays as long as stable needs it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::apply::plan::{SkippedObject, SyncPlan, release};
use serin_api::names::EDIT_ANNOTATION;
use serin_api::references::{FIELDS, ReadBy, read_by_pods};
use serin_api::version::content::VersionContent;
use serin_api::workload::adopts_objects;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};

/// The agents that need each object, themselves or through a Provider or a ToolRegistry.
pub struct ObjectsInUse(BTreeMap<ObjectKey, BTreeSet<AgentKey>>);

impl ObjectsInUse {
    /// Whether pods can need an object of this kind.
    pub fn may_have(kind: &Kind) -> bool {
        FIELDS.iter().any(|field| field.target == *kind && field.reader == ReadBy::Pods)
    }

    /// Finds the objects in use among `objects`. An optional object counts only for an agent that
    /// `is_changing`. For any other agent, deleting an optional object is an intended change.
    pub fn among(objects: &[Arc<Object>], is_changing: impl Fn(&Object) -> bool) -> Self {
        let by_key: BTreeMap<ObjectKey, &Arc<Object>> = objects.iter().map(|object| (object.key(), object)).collect();
        let mut found: BTreeMap<ObjectKey, BTreeSet<AgentKey>> = BTreeMap::new();
        for agent in objects.iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME)) {
            for named in read_by_pods(agent, agent.namespace()).filter(|it| !it.is_optional || is_changing(agent)) {
                let indirect = by_key.get(&named.key).into_iter().flat_map(|it| read_by_pods(it, it.namespace()));
                for key in indirect.map(|reference| reference.key).chain([named.key]) {
                    found.entry(key).or_default().insert(agent.agent_key());
                }
            }
            // The copy of a Provider can name a Secret that the Provider in git no longer names.
            for copy in VersionContent::of_all_versions(agent).iter().filter_map(|item| by_key.get(&item.copy_key())) {
                for named in read_by_pods(copy, copy.namespace()) {
                    found.entry(named.key).or_default().insert(agent.agent_key());
                }
            }
        }
        Self(found)
    }

    /// Why an object cannot be deleted. `None`: it can.
    pub fn why_kept(&self, key: &ObjectKey) -> Option<String> {
        let agents: Vec<String> = self.0.get(key)?.iter().map(ToString::to_string).collect();
        Some(format!("it is in use by {}", agents.join(", ")))
    }
}

/// The objects that the pods of a deleted agent still read, because its Deployment outlives it.
pub fn outliving(agent: &Object) -> impl Iterator<Item = ObjectKey> {
    read_by_pods(agent, agent.namespace()).map(|it| it.key).filter(|_| adopts_objects(agent))
}

/// Releases the [`outliving`] objects that a plan would delete together with their agent.
pub fn release_with_agents(plan: &mut SyncPlan, live: &[Arc<Object>]) {
    let live = BTreeMap::from_iter(live.iter().map(|object| (object.key(), object)));
    let needed = BTreeSet::from_iter(plan.deletes.iter().filter_map(|it| live.get(&it.0)).flat_map(|it| outliving(it)));
    let released = plan.deletes.extract_if(.., |(key, _)| needed.contains(key));
    plan.releases.extend(released.filter_map(|(key, _)| release(live.get(&key)?)));
}

/// Moves the deletions of objects that the `staying` live objects need to `kept`.
pub(super) fn keep_objects_in_use(plan: &mut SyncPlan, staying: &[Arc<Object>]) {
    let applied: BTreeSet<ObjectKey> = plan.applies.iter().map(|apply| apply.object.key()).collect();
    let is_changing = |agent: &Object| applied.contains(&agent.key()) || agent.annotation(EDIT_ANNOTATION).is_some();
    let (in_use, kept) = (ObjectsInUse::among(staying, is_changing), &mut plan.kept);
    plan.deletes.retain(|(key, _)| {
        let why = in_use.why_kept(key);
        kept.extend(why.clone().map(|why| SkippedObject { key: key.clone(), why }));
        why.is_none()
    });
}
