//! Which agents need which copies of content.
//!
//! After a start every agent has a pass, so nothing is stored.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use serin_base::ids::AgentKey;
use serin_base::object::ObjectKey;

#[derive(Default)]
pub(crate) struct CopyUsers(Mutex<Tables>);

#[derive(Default)]
struct Tables {
    by_agent: BTreeMap<AgentKey, BTreeSet<ObjectKey>>,
    /// The number of agents for each copy.
    counts: BTreeMap<ObjectKey, usize>,
}

impl CopyUsers {
    /// Notes that an agent needs these copies too.
    pub(crate) fn hold(&self, agent: &AgentKey, copies: impl IntoIterator<Item = ObjectKey>) {
        let Tables { by_agent, counts } = &mut *self.0.lock();
        for copy in copies {
            if by_agent.entry(agent.clone()).or_default().insert(copy.clone()) {
                *counts.entry(copy).or_default() += 1;
            }
        }
    }

    /// Notes that an agent needs no other copies than these. Returns those that nobody needs now.
    pub(crate) fn release(&self, agent: &AgentKey, needed: &BTreeSet<ObjectKey>) -> Vec<ObjectKey> {
        let Tables { by_agent, counts } = &mut *self.0.lock();
        let held = by_agent.remove(agent).unwrap_or_default();
        let (kept, mut released): (BTreeSet<_>, BTreeSet<_>) = held.into_iter().partition(|it| needed.contains(it));
        by_agent.extend((!kept.is_empty()).then(|| (agent.clone(), kept)));
        released.retain(|copy| {
            let left = counts.remove(copy).unwrap_or(1) - 1;
            counts.extend((left > 0).then(|| (copy.clone(), left)));
            left == 0
        });
        released.into_iter().collect()
    }

    pub(crate) fn is_held(&self, copy: &ObjectKey) -> bool {
        self.0.lock().counts.contains_key(copy)
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = Tables::default();
    }
}
