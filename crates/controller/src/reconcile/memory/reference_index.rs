//! Which agents refer to which objects, so that a change of an object wakes only the agents that
//! use it.
//!
//! Each pass over an agent updates its references. After a start every agent has a pass, so nothing
//! is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use serin_api::prompt_pack::PACKS_OF_AGENT;
use serin_api::siblings::SharedPart;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::{adopts_objects, workload_objects};
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::ROUTERS;
use serin_engine::state::recorded::RolloutState;

/// Something that an agent refers to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Referent {
    /// All versions of a prompt pack: namespace and `spec.packName`.
    Pack(String, String),
    /// One object: another agent, a Provider, a credential, a ToolRegistry, a RolloutAnalysis, the
    /// ConfigMap of a pack.
    Object(ObjectKey),
    /// The pods of an agent.
    Pods(AgentKey),
    /// The end of any pod of an agent in this namespace, which frees room in its quota.
    DeletedPods(String),
    /// The NetworkPolicies and Ingresses of a namespace, and its Services that ignore readiness.
    /// The empty namespace stands for the Sidecars in all namespaces.
    Neighbours(String),
    /// The workloads in a namespace that have this part.
    Siblings(String, SharedPart),
}

/// The references of all agents.
#[derive(Default)]
pub(crate) struct ReferenceIndex(Mutex<Tables>);

#[derive(Default)]
struct Tables {
    by_agent: BTreeMap<AgentKey, BTreeSet<Arc<Referent>>>,
    /// Most referents have one agent. A set for each would take several times the memory.
    by_referent: BTreeSet<(Arc<Referent>, AgentKey)>,
}

impl Tables {
    fn agents_of(&self, referent: Referent) -> impl Iterator<Item = &AgentKey> {
        let first = (Arc::new(referent), AgentKey::new("", ""));
        self.by_referent.range(&first..).take_while(move |(other, _)| *other == first.0).map(|(_, agent)| agent)
    }
}

impl ReferenceIndex {
    /// Replaces the references of an agent. Returns whether any is new. Earlier changes of a new
    /// reference's target have not woken the agent.
    pub(crate) fn replace(&self, agent: &AgentKey, referents: BTreeSet<Referent>) -> bool {
        let mut tables = self.0.lock();
        let before = tables.by_agent.remove(agent).unwrap_or_default();
        let shared = |referent: Referent| before.get(&referent).cloned().unwrap_or_else(|| Arc::new(referent));
        let referents: BTreeSet<Arc<Referent>> = referents.into_iter().map(shared).collect();
        for old in before.difference(&referents) {
            tables.by_referent.remove(&(Arc::clone(old), agent.clone()));
        }
        let mut has_new = false;
        for new in referents.difference(&before) {
            has_new = true;
            tables.by_referent.insert((Arc::clone(new), agent.clone()));
        }
        if !referents.is_empty() {
            tables.by_agent.insert(agent.clone(), referents);
        }
        has_new
    }

    /// Adds references of an agent, until the next [`Self::replace`].
    pub(crate) fn add(&self, agent: &AgentKey, referents: impl Iterator<Item = Referent>) {
        for new in referents.map(Arc::new) {
            let mut tables = self.0.lock();
            tables.by_referent.insert((Arc::clone(&new), agent.clone()));
            tables.by_agent.entry(agent.clone()).or_default().insert(new);
        }
    }

    /// Removes a deleted agent.
    pub(crate) fn remove(&self, agent: &AgentKey) {
        let _has_new = self.replace(agent, BTreeSet::new());
    }

    /// Forgets all agents, until their next pass.
    pub(crate) fn clear(&self) {
        *self.0.lock() = Tables::default();
    }

    /// Filters `agents` for the agents that refer to one of `objects`, or that had no pass yet.
    pub(crate) fn possible_users(&self, agents: Vec<AgentKey>, objects: &[&ObjectKey]) -> Vec<AgentKey> {
        let tables = self.0.lock();
        let users = objects.iter().flat_map(|object| tables.agents_of(Referent::Object((*object).clone())));
        let users: BTreeSet<&AgentKey> = users.collect();
        agents.into_iter().filter(|agent| users.contains(agent) || !tables.by_agent.contains_key(agent)).collect()
    }

    /// Whether a pass over the agent has begun.
    pub(crate) fn has(&self, agent: &AgentKey) -> bool {
        self.0.lock().by_agent.contains_key(agent)
    }

    /// The agents for which a pass has begun.
    pub(crate) fn agents(&self) -> Vec<AgentKey> {
        self.0.lock().by_agent.keys().cloned().collect()
    }

    /// The agents that refer to an object.
    pub(crate) fn to_object(&self, object: &ObjectKey) -> BTreeSet<AgentKey> {
        self.to(&Referent::Object(object.clone()))
    }

    /// The agents that refer to a pack by its name.
    pub(crate) fn to_pack(&self, namespace: &str, name: &str) -> BTreeSet<AgentKey> {
        self.to(&Referent::Pack(namespace.to_owned(), name.to_owned()))
    }

    pub(crate) fn to(&self, referent: &Referent) -> BTreeSet<AgentKey> {
        self.0.lock().agents_of(referent.clone()).cloned().collect()
    }
}

/// The objects that an AgentRuntime names.
#[derive(Debug, Default)]
pub struct AgentReferences {
    /// `spec.packName` of packs in the agent's namespace.
    pub(crate) packs: BTreeSet<String>,
    pub(crate) providers: BTreeSet<ObjectKey>,
    pub(crate) tool_registries: BTreeSet<ObjectKey>,
    pub(crate) analyses: BTreeSet<ObjectKey>,
    /// Other agents that this one calls.
    pub(crate) peers: BTreeSet<ObjectKey>,
    /// Routes of the user, and the objects that belong to them.
    pub(crate) routes: BTreeSet<ObjectKey>,
    /// The copies that its pods read instead of objects from git.
    pub(crate) copies: BTreeSet<ObjectKey>,
    /// The objects of its `workloadRef`.
    pub(crate) workload: BTreeSet<ObjectKey>,
}

impl AgentReferences {
    /// Reads the references of an AgentRuntime: in its spec, in its candidate, and in the recorded
    /// state of its rollouts.
    pub fn of(agent: &Object, state: &RolloutState) -> Self {
        let namespace = agent.namespace();
        let key = |kind: Kind, reference: &Value| {
            let text = |field| reference.get(field).and_then(Value::as_str).filter(|text| !text.is_empty());
            Some(ObjectKey::new(kind, text("namespace").unwrap_or(namespace), text("name")?))
        };
        let providers = ["/spec/providers", "/spec/rollout/candidate/providerRefs"];
        let providers = providers.iter().filter_map(|list| agent.at(list)?.as_array()).flatten();
        let providers = providers.filter_map(|item| item.get("providerRef"));
        let registries = ["/spec/toolRegistryRef", "/spec/rollout/candidate/toolRegistryRef"];
        let registries = registries.iter().filter_map(|field| agent.at(field));
        let steps = agent.at("/spec/rollout/steps").and_then(Value::as_array).into_iter().flatten();
        let background = agent.at("/spec/rollout/backgroundAnalysis").and_then(Value::as_array).into_iter().flatten();
        let analyses = steps.map(|step| &step["analysis"]).chain(background);
        let templates = analyses.filter_map(|analysis| analysis["templateName"].as_str());
        let copies: BTreeSet<ObjectKey> =
            VersionContent::of_all_versions(agent).iter().map(ContentItem::copy_key).collect();
        let copies_of = |kind: Kind| copies.iter().filter(move |copy| copy.kind == kind).cloned();
        Self {
            routes: ROUTERS.iter().flat_map(|router| router.references(agent, state)).collect(),
            analyses: templates.map(|name| ObjectKey::new(Kind::ROLLOUT_ANALYSIS, namespace, name)).collect(),
            packs: PACKS_OF_AGENT.iter().filter_map(|field| agent.text(field)).map(str::to_owned).collect(),
            providers: providers
                .filter_map(|reference| key(Kind::PROVIDER, reference))
                .chain(copies_of(Kind::PROVIDER))
                .collect(),
            tool_registries: registries
                .filter_map(|reference| key(Kind::TOOL_REGISTRY, reference))
                .chain(copies_of(Kind::TOOL_REGISTRY))
                .collect(),
            peers: serin_workload::peers(agent).map(|peer| ObjectKey::agent(&peer)).collect(),
            copies,
            workload: workload_keys(agent).into_iter().collect(),
        }
    }

    /// All of them, for an agent in `namespace`.
    pub fn referents(&self, namespace: &str) -> BTreeSet<Referent> {
        let packs = self.packs.iter().map(|name| Referent::Pack(namespace.to_owned(), name.clone()));
        let objects = self.providers.iter().chain(&self.tool_registries).chain(&self.analyses);
        let objects = objects.chain(&self.peers).chain(&self.routes).chain(&self.copies).chain(&self.workload);
        packs.chain(objects.cloned().map(Referent::Object)).collect()
    }
}

/// The keys of [`workload_objects`]. While the agent is being deleted, also the keys of the
/// ConfigMaps that its pods read.
pub(crate) fn workload_keys(agent: &Object) -> Vec<ObjectKey> {
    let content = if adopts_objects(agent) && agent.is_terminating() { VersionContent::of(agent) } else { None };
    let config_maps = content.unwrap_or_default().items.into_iter().map(|item| item.key());
    workload_objects(agent).iter().map(Object::key).chain(config_maps).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(name: &str) -> AgentKey {
        AgentKey::new("shop", name)
    }

    fn pack(name: &str) -> Referent {
        Referent::Pack("shop".to_owned(), name.to_owned())
    }

    #[test]
    fn the_index_finds_the_agents_that_refer_to_an_object_now() {
        let index = ReferenceIndex::default();
        let provider = ObjectKey::new(Kind::PROVIDER, "models", "big");
        assert!(index.replace(&agent("a"), [pack("one"), Referent::Object(provider.clone())].into()));
        assert!(index.replace(&agent("b"), [pack("one")].into()));
        assert!(!index.replace(&agent("b"), [pack("one")].into()), "nothing is new");
        assert_eq!(index.to_pack("shop", "one"), [agent("a"), agent("b")].into());
        assert_eq!(index.to_object(&provider), [agent("a")].into());
        let all = vec![agent("a"), agent("b"), agent("new")];
        assert_eq!(index.possible_users(all, &[&provider]), [agent("a"), agent("new")]);
        index.replace(&agent("a"), [pack("two")].into());
        assert_eq!(index.to_pack("shop", "one"), [agent("b")].into());
        assert_eq!(index.to_pack("shop", "two"), [agent("a")].into());
        index.remove(&agent("a"));
        index.remove(&agent("b"));
        let tables = index.0.lock();
        assert!(tables.by_agent.is_empty() && tables.by_referent.is_empty());
    }
}
