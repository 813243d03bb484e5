//! Writes to the workloads and the AgentRollout of an agent that the API server refuses, and when
//! to retry them. Also the status fields that another version of a CRD does not have.
//!
//! The engine does not write a refused object until the next retry, and scales down a candidate
//! that it cannot delete. After a restart each write is tried again, so nothing is stored.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::Value;

use crate::reconcile::sync::REFUSED_RETRY;
use serin_api::duration::after;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey};
use serin_base::text::has_same_words;
use serin_engine::WriteRefusal;

/// A kind of write. The API server may allow one and refuse the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WriteKind {
    Apply,
    Delete,
}

/// One write to one object.
pub(super) type RefusableWrite = (ObjectKey, WriteKind);

/// The refused writes of all agents.
#[derive(Default)]
pub(super) struct RefusedWrites {
    by_agent: Mutex<BTreeMap<AgentKey, BTreeMap<RefusableWrite, RefusedWrite>>>,
    unknown_fields: Mutex<BTreeSet<String>>,
}

struct RefusedWrite {
    why: String,
    retry_at: Timestamp,
}

impl RefusedWrites {
    /// Adds a refused write. Returns whether the refusal or its reason is new.
    pub(super) fn add(&self, agent: &AgentKey, write: RefusableWrite, why: &str, now: Timestamp) -> bool {
        let mut all = self.by_agent.lock();
        let refused = all.entry(agent.clone()).or_default();
        let same = refused.remove(&write).map(|before| before.why).filter(|before| has_same_words(before, why));
        let is_new = same.is_none();
        let why = same.unwrap_or_else(|| why.to_owned());
        refused.insert(write, RefusedWrite { why, retry_at: after(now, REFUSED_RETRY) });
        is_new
    }

    /// The reason of the first refused write of an agent.
    pub(super) fn first(&self, agent: &AgentKey) -> Option<String> {
        Some(self.by_agent.lock().get(agent)?.values().next()?.why.clone())
    }

    /// Removes a write that the server has accepted. Returns whether it was refused before.
    pub(super) fn remove(&self, agent: &AgentKey, write: &RefusableWrite) -> bool {
        self.by_agent.lock().get_mut(agent).is_some_and(|refused| refused.remove(write).is_some())
    }

    /// Whether the server refused this write last time.
    pub(super) fn contains(&self, agent: &AgentKey, write: &RefusableWrite) -> bool {
        self.by_agent.lock().get(agent).is_some_and(|refused| refused.contains_key(write))
    }

    /// The time of the next retry for an agent. Removes entries that were due and not retried,
    /// because the engine does not need them any more.
    pub(super) fn next_retry(&self, agent: &AgentKey, now: Timestamp) -> Option<Timestamp> {
        let mut all = self.by_agent.lock();
        let refused = all.get_mut(agent)?;
        refused.retain(|_, refusal| refusal.retry_at > now);
        let next = refused.values().map(|refusal| refusal.retry_at).min()?;
        Some(next.min(after(now, REFUSED_RETRY)))
    }

    /// The objects of an agent for which the server refuses this kind of write.
    pub(super) fn of_agent(
        &self,
        agent: &AgentKey,
        kind: WriteKind,
        now: Timestamp,
    ) -> BTreeMap<ObjectKey, WriteRefusal> {
        // If the clock was set back, `retry_at` can be too far away.
        let is_due = |at: Timestamp| at <= now || at > after(now, REFUSED_RETRY);
        let refused =
            |refusal: &RefusedWrite| WriteRefusal { why: refusal.why.clone(), is_due: is_due(refusal.retry_at) };
        let all = self.by_agent.lock();
        let of_agent = all.get(agent).into_iter().flatten().filter(|((_, other), _)| *other == kind);
        of_agent.map(|((key, _), refusal)| (key.clone(), refused(refusal))).collect()
    }

    /// Removes a deleted agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        self.by_agent.lock().remove(agent);
    }

    pub(super) fn clear(&self) {
        self.by_agent.lock().clear();
        self.unknown_fields.lock().clear();
    }

    /// Remembers the fields of AgentRuntimes that the installed CRD does not have, from the reason
    /// of a refusal. Returns whether one of them is new.
    pub(super) fn add_unknown_fields(&self, why: &str) -> bool {
        let named = why.match_indices(": field not declared in schema");
        let fields = named.filter_map(|(end, _)| why[..end].rsplit(char::is_whitespace).next()?.strip_prefix('.'));
        self.add_fields(fields.map(str::to_owned))
    }

    /// Remembers the fields of `status.rollout` that the API server has accepted and not stored, as
    /// it does with an earlier CRD of Serin. Returns whether one of them is new.
    pub(super) fn add_dropped_fields(&self, applied: &Object, stored: &Object) -> bool {
        let [applied, stored] = [applied, stored].map(|agent| agent.at("/status/rollout").and_then(Value::as_object));
        let Some((applied, stored)) = applied.zip(stored) else { return false };
        let dropped = applied.keys().filter(|field| !stored.contains_key(*field));
        self.add_fields(dropped.map(|field| format!("status.rollout.{field}")))
    }

    fn add_fields(&self, fields: impl Iterator<Item = String>) -> bool {
        let mut known = self.unknown_fields.lock();
        let count = known.len();
        known.extend(fields);
        known.len() > count
    }

    /// The fields of AgentRuntimes that the installed CRD does not have, such as
    /// `status.rollout.analysis`.
    pub(super) fn unknown_fields(&self) -> BTreeSet<String> {
        self.unknown_fields.lock().clone()
    }
}
