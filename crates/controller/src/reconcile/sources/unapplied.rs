//! The objects of a source that differ from git, because the API server refuses them or because
//! they belong to another source.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use serin_base::ids::AgentKey;
use serin_base::object::{Kind, ObjectKey};
use serin_manifest::Desired;
use serin_manifest::apply::{PackEdit, SkippedObject, SyncPlan};

/// The objects of one source that differ from git.
#[derive(Default)]
pub struct UnappliedObjects(Mutex<State>);

#[derive(Default)]
struct State {
    /// Objects that are not applied, with the reason.
    refused: BTreeMap<ObjectKey, String>,
    /// The objects other than agents that were invalid or refused after the last sync.
    others: BTreeSet<ObjectKey>,
    /// Agents whose PromptPack has changed in git, with the reason why the change is not applied.
    pack_edits: BTreeMap<AgentKey, String>,
    /// Objects that are not pruned because of another source or an agent, with the reason.
    kept: BTreeMap<ObjectKey, String>,
    /// Objects that the last sync was allowed to delete.
    pruned: BTreeSet<ObjectKey>,
    /// Why nothing is pruned, if the last sync would have deleted too many objects.
    prune_stop: Option<String>,
    /// Whether the last sync has left objects to other sources.
    is_contested: bool,
}

impl UnappliedObjects {
    /// Remembers which objects a sync deletes, and which it keeps or does not own. Returns the
    /// objects that are not pruned for a new reason.
    pub(crate) fn note_plan(&self, plan: &SyncPlan, desired: Option<&Desired>) -> Vec<SkippedObject> {
        let SyncPlan { refused, undecided, kept, .. } = plan;
        let mut state = self.0.lock();
        state.pruned = plan.deletes.iter().map(|(key, _)| key.clone()).collect();
        state.is_contested = !refused.is_empty() || !undecided.is_empty() || !kept.is_empty();
        let kept_now = kept.iter().map(|kept| (kept.key.clone(), kept.why.clone())).collect();
        let before = std::mem::replace(&mut state.kept, kept_now);
        let differs = |key: &ObjectKey| key.kind == Kind::AGENT_RUNTIME || plan.differs(key);
        let is_in_git = |key: &ObjectKey| desired.is_some_and(|desired| desired.objects.contains_key(key));
        state.refused.retain(|key, _| is_in_git(key) && differs(key));
        kept.iter().filter(|kept| before.get(&kept.key) != Some(&kept.why)).cloned().collect()
    }

    /// Whether a sync continues an interrupted prune, and deletes only objects that the last sync
    /// was allowed to delete.
    pub(crate) fn continues_prune(&self, plan: &SyncPlan) -> bool {
        let state = self.0.lock();
        plan.deletes.iter().all(|(key, _)| state.pruned.contains(key))
    }

    /// Sets why an object is refused. `None`: it was applied. Returns whether that is new.
    pub(crate) fn set_refusal(&self, key: &ObjectKey, why: Option<String>) -> bool {
        let mut state = self.0.lock();
        match why {
            Some(why) => state.refused.insert(key.clone(), why.clone()) != Some(why),
            None => state.refused.remove(key).is_some(),
        }
    }

    /// Sets the objects other than agents that are not applied. Returns those for which that has
    /// changed.
    pub(crate) fn set_others(&self, others: BTreeSet<ObjectKey>) -> Vec<ObjectKey> {
        let mut state = self.0.lock();
        let before = std::mem::replace(&mut state.others, others);
        before.symmetric_difference(&state.others).cloned().collect()
    }

    pub(crate) fn has_others(&self) -> bool {
        !self.0.lock().others.is_empty()
    }

    /// Sets which PromptPack versions in use have changed in git. Returns the agents for which that
    /// is new.
    pub(crate) fn set_pack_edits(&self, edits: &[PackEdit]) -> Vec<AgentKey> {
        let of_agents = edits.iter().flat_map(|edit| edit.agents.iter().map(|agent| (agent.clone(), edit.why.clone())));
        let now: BTreeMap<AgentKey, String> = of_agents.collect();
        let before = std::mem::replace(&mut self.0.lock().pack_edits, now.clone());
        let agents: BTreeSet<&AgentKey> = before.keys().chain(now.keys()).collect();
        agents.into_iter().filter(|agent| before.get(agent) != now.get(agent)).cloned().collect()
    }

    /// Why the PromptPack of an agent is not as in git.
    pub(crate) fn pack_edit(&self, agent: &AgentKey) -> Option<String> {
        self.0.lock().pack_edits.get(agent).cloned()
    }

    pub fn refusal(&self, key: &ObjectKey) -> Option<String> {
        self.0.lock().refused.get(key).cloned()
    }

    /// The objects that are not applied.
    pub(crate) fn refused(&self) -> Vec<ObjectKey> {
        self.0.lock().refused.keys().cloned().collect()
    }

    /// Whether the API server refuses another kind of object with the same name. Then the object
    /// seems to be gone from git because of a typo in `kind`.
    pub(crate) fn has_refused_namesake(&self, key: &ObjectKey) -> bool {
        let identity = |key: &ObjectKey| (key.kind.group.clone(), key.namespace.clone(), key.name.clone());
        self.0.lock().refused.keys().any(|refused| identity(refused) == identity(key))
    }

    pub(crate) fn is_kept(&self, key: &ObjectKey) -> bool {
        self.0.lock().kept.contains_key(key)
    }

    /// Sets why nothing is pruned. Returns whether that has changed.
    pub(crate) fn set_prune_stop(&self, why: Option<String>) -> bool {
        let mut state = self.0.lock();
        let is_news = state.prune_stop != why;
        state.prune_stop = why;
        is_news
    }

    pub(crate) fn prune_stop(&self) -> Option<String> {
        self.0.lock().prune_stop.clone()
    }

    pub(crate) fn is_contested(&self) -> bool {
        self.0.lock().is_contested
    }

    pub(crate) fn start_over(&self) {
        let mut state = self.0.lock();
        state.refused.clear();
        state.others.clear();
        state.pack_edits.clear();
        state.pruned.clear();
        state.prune_stop = None;
    }
}
