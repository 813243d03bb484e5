//! Serin's own writes that need no further pass, such as the status of an agent.
//!
//! A watch reports these writes like any other change. Serin remembers them, so that it can ignore
//! those reports.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey, Part};
use serin_engine::Write;

/// The writes that no watch has reported yet.
#[derive(Default)]
pub(crate) struct OwnWrites(Mutex<BTreeMap<ObjectKey, ExpectedChange>>);

/// A write of a status.
pub(crate) struct ExpectedChange {
    /// The object as the pass has read it.
    before: Arc<Object>,
    status: Value,
}

impl OwnWrites {
    /// Notes a `write` of the status of `before`. Call this before the write, because the watch can
    /// be faster than the answer.
    pub(super) fn expect(&self, before: Arc<Object>, write: &Write) {
        let status = match write {
            Write::Apply(apply) if apply.part == Part::Status => apply.object.at("/status").cloned(),
            Write::Patch(patch) if patch.part == Part::Status => before.at("/status").cloned().map(|mut status| {
                json_patch::merge(&mut status, &patch.patch["status"]);
                status
            }),
            Write::Apply(_) | Write::Patch(_) | Write::Delete(..) => None,
        };
        self.0.lock().extend(status.map(|status| (before.key(), ExpectedChange { before, status })));
    }

    /// Removes and returns what the next change of an object should be.
    pub(crate) fn take(&self, key: &ObjectKey) -> Option<ExpectedChange> {
        self.0.lock().remove(key)
    }

    /// Forgets the writes for an agent. Its next pass may see other objects than the last one.
    pub(super) fn forget(&self, agent: &AgentKey) {
        let mut expected = self.0.lock();
        expected.remove(&ObjectKey::agent(agent));
        expected.remove(&ObjectKey::agent_rollout(agent));
    }
}

impl ExpectedChange {
    /// Whether this write is all that has happened to `live`. One event can stand for several
    /// changes.
    pub(crate) fn explains(&self, live: &Object) -> bool {
        live.at("/status") == Some(&self.status)
            && live.spec() == self.before.spec()
            && metadata(live).eq(metadata(&self.before))
    }
}

/// The metadata that a write of the status leaves as it is.
fn metadata(object: &Object) -> impl Iterator<Item = (&String, &Value)> {
    let fields = object.at("/metadata").and_then(Value::as_object).into_iter().flatten();
    fields.filter(|(name, _)| !["resourceVersion", "managedFields"].contains(&name.as_str()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_write_does_not_explain_what_somebody_else_has_changed_with_it() {
        let before = json!({"apiVersion": "v1", "kind": "A", "metadata": {"name": "a", "resourceVersion": "1"}, "spec": {"a": 1}});
        let before = Object::from_value(before).unwrap();
        let expected = ExpectedChange { before: Arc::new(before.clone()), status: json!({"step": 2}) };
        for (other_change, is_explained) in [
            (json!({}), true),
            (json!({"spec": {"a": 2}}), false),
            (json!({"status": {"step": 1}}), false),
            (json!({"status": {"more": 1}}), false),
            (json!({"metadata": {"annotations": {"serin.dev/abort": "1"}}}), false),
            (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}), false),
        ] {
            let mut live = before.clone();
            live.merge(&json!({"metadata": {"resourceVersion": "3"}, "status": {"step": 2}}));
            live.merge(&other_change);
            assert_eq!(expected.explains(&live), is_explained, "{other_change}");
        }
    }
}
