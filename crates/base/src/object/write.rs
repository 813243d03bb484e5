//! Writes to the cluster as plain data. The pure modules create them, and
//! `controller/reconcile` carries them out.

use serde_json::{Map, Value};

use crate::ids::Uid;
use crate::object::{Object, ObjectKey};

/// The field manager of a server-side apply. Each field that Serin writes belongs to exactly one
/// manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldManager {
    /// For manifests from git.
    Sync,
    /// For objects that the rollout engine creates, and for `status`.
    Rollout,
}

impl FieldManager {
    /// The name in `metadata.managedFields`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sync => "serin-sync",
            Self::Rollout => "serin-rollout",
        }
    }
}

/// A precondition of an apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The object does not exist. An object that somebody else has created is never taken over.
    /// Of several creations at the same time, one succeeds and the others change nothing.
    Absent,
    /// The object exists and has this uid.
    Uid(Uid),
}

impl Expect {
    /// Expects the object as it was read.
    pub fn of(live: Option<&Object>) -> Self {
        live.and_then(Object::uid).map_or(Self::Absent, Self::Uid)
    }
}

/// A forced server-side apply of an object or of its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Apply {
    /// The fields to apply.
    pub object: Object,
    /// The field manager.
    pub manager: FieldManager,
    /// The precondition.
    pub expect: Expect,
    /// The part to write.
    pub part: Part,
}

/// A part of an object that is written separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Everything but the status.
    Main,
    /// The status subresource.
    Status,
}

/// A JSON merge patch (RFC 7396). It can remove fields of other managers, and it fails if the
/// object has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergePatch {
    /// The object to patch.
    pub key: ObjectKey,
    /// The uid that the object must have.
    pub uid: Uid,
    /// The resource version that the object must have.
    pub resource_version: String,
    /// The part to patch.
    pub part: Part,
    pub patch: Value,
}

impl MergePatch {
    /// A patch of an object that was read from the cluster. `None` if it has no uid or resource
    /// version.
    pub fn of(live: &Object, part: Part, patch: Value) -> Option<Self> {
        let (uid, resource_version) = (live.uid()?, live.resource_version()?.to_owned());
        Some(Self { key: live.key(), uid, resource_version, part, patch })
    }
}

/// The merge patch that turns `old` into `new`.
pub fn merge_patch_between(old: &Value, new: &Value) -> Value {
    let (Value::Object(old), Value::Object(new)) = (old, new) else { return new.clone() };
    let mut patch = Map::new();
    for key in old.keys().filter(|key| !new.contains_key(*key)) {
        patch.insert(key.clone(), Value::Null);
    }
    for (key, value) in new {
        match old.get(key) {
            Some(old) if old == value => {}
            Some(old) => {
                patch.insert(key.clone(), merge_patch_between(old, value));
            }
            None => {
                patch.insert(key.clone(), value.clone());
            }
        }
    }
    Value::Object(patch)
}

/// An event about an object, as `kubectl describe` shows it (`events.k8s.io/v1`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventRecord {
    /// The object.
    pub about: ObjectKey,
    /// The uid of the object.
    pub uid: Uid,
    pub event_type: EventType,
    /// Its reason, such as `RolloutStarted`.
    pub reason: &'static str,
    pub message: String,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventType {
    Normal,
    Warning,
}
