//! How the API server answers an apply, a patch and an update.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::store::{self, ClusterState, Writer};
use super::{Verb, apply, defaults};
use crate::ClusterError;
use serin_base::object::{Apply, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part, SERVER_METADATA};

/// The field manager of deletions and patches by Serin.
pub(super) const SERIN: &str = "serin-rollout";

impl ClusterState {
    pub(super) fn check_served(&self, kind: &Kind) -> Result<(), ClusterError> {
        if self.not_served.contains(kind) {
            return Err(ClusterError::NotServed { kind: kind.clone() });
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, write: &Apply, verb: Verb, now: Timestamp) -> Result<Arc<Object>, ClusterError> {
        let key = write.object.key();
        if key.kind == Kind::POD && write.part == Part::Status {
            let why = "the object does not exist".to_owned();
            return super::controllers::set_gate(self, &write.object, now).ok_or(ClusterError::NotFound { key, why });
        }
        let (object, entries) = self.merge(write, now)?;
        let (object, effect) = self.commit(&key, object, entries, Writer::Serin, now)?;
        self.log_write(now, write.manager.as_str(), verb, &key, effect);
        Ok(object)
    }

    /// The result of an apply, before admission.
    pub(super) fn merge(
        &self,
        write: &Apply,
        now: Timestamp,
    ) -> Result<(Object, Vec<apply::ManagerEntry>), ClusterError> {
        let key = write.object.key();
        self.check_served(&key.kind)?;
        let live = self.objects.get(&key);
        let uid_of = |live: Option<&store::Stored>| live.and_then(|live| live.object.uid());
        match (&write.expect, live) {
            (Expect::Absent, Some(_)) => return Err(ClusterError::Exists { key }),
            (Expect::Absent, None) if write.part == Part::Status => {
                return Err(ClusterError::NotFound { why: "the object does not exist".to_owned(), key });
            }
            (Expect::Uid(uid), live) if uid_of(live).as_ref() != Some(uid) => {
                let found = uid_of(live).map_or("no object".to_owned(), |uid| uid.to_string());
                return Err(ClusterError::Conflict { key, why: format!("expected uid {uid}, found {found}") });
            }
            (Expect::Absent, None) | (Expect::Uid(_), _) => {}
        }
        if write.part == Part::Status && !store::has_status(&key.kind) {
            return Err(ClusterError::NotFound { why: format!("{} has no status", key.kind), key });
        }
        Ok(self.merge_as(write.manager.as_str(), &write.object, write.part, now))
    }

    /// Like [`Self::merge`], for any field manager and without preconditions.
    pub(super) fn merge_as(
        &self,
        manager: &str,
        applied: &Object,
        part: Part,
        now: Timestamp,
    ) -> (Object, Vec<apply::ManagerEntry>) {
        let key = applied.key();
        let bare;
        let (live, managers) = match self.objects.get(&key) {
            Some(stored) => (stored.object.as_ref(), stored.managers.as_slice()),
            None => {
                bare = Object::bare(&key);
                (&bare, &[][..])
            }
        };
        let (mut object, entries) = apply::merge_apply(live, managers, applied, manager, part, now);
        if part == Part::Main {
            defaults::fill_in(&mut object, &key.kind);
        }
        (object, entries)
    }

    pub(super) fn patch(&mut self, write: &MergePatch, now: Timestamp) -> Result<Arc<Object>, ClusterError> {
        let key = &write.key;
        self.check_served(&key.kind)?;
        let Some(live) = self.current(key) else {
            return Err(ClusterError::NotFound { key: key.clone(), why: "the object does not exist".to_owned() });
        };
        let conflict = |why: String| ClusterError::Conflict { key: key.clone(), why };
        if live.uid().as_ref() != Some(&write.uid) {
            return Err(conflict(format!("expected uid {}", write.uid)));
        }
        if live.resource_version() != Some(&write.resource_version) {
            let found = live.resource_version().unwrap_or_default();
            return Err(conflict(format!("expected resource version {}, found {found}", write.resource_version)));
        }
        self.update(FieldManager::Rollout.as_str(), key, write.part, now, Writer::Serin, |object| {
            object.merge(&write.patch);
        })
    }

    /// Changes one part of an object. The fields that only the server sets stay as they are.
    pub(super) fn update(
        &mut self,
        manager: &str,
        key: &ObjectKey,
        part: Part,
        now: Timestamp,
        writer: Writer,
        change: impl FnOnce(&mut Object),
    ) -> Result<Arc<Object>, ClusterError> {
        self.check_served(&key.kind)?;
        let Some(stored) = self.objects.get(key).cloned() else {
            return Err(ClusterError::NotFound { key: key.clone(), why: "the object does not exist".to_owned() });
        };
        let live = stored.object.as_ref();
        let mut changed = live.clone();
        change(&mut changed);
        let managers = apply::entries_in(&changed, live, stored.managers, now);
        let (mut object, status) = match part {
            Part::Main if store::has_status(&key.kind) => (changed, live.fields().get("status")),
            Part::Main => (changed.clone(), changed.fields().get("status")),
            Part::Status => (live.clone(), changed.fields().get("status")),
        };
        match status {
            Some(status) => object.set(&["status"], status.clone()),
            None => drop(object.fields_mut().remove("status")),
        }
        let bare = Object::bare(key);
        for name in ["name", "namespace"].into_iter().chain(SERVER_METADATA) {
            match live.at("/metadata").and_then(|metadata| metadata.get(name)) {
                Some(value) => object.set(&["metadata", name], value.clone()),
                None => {
                    if let Some(Value::Object(metadata)) = object.fields_mut().get_mut("metadata") {
                        metadata.remove(name);
                    }
                }
            }
        }
        for name in ["apiVersion", "kind"] {
            object.set(&[name], bare.fields()[name].clone());
        }
        apply::drop_empty(&mut object);
        defaults::fill_in(&mut object, &key.kind);
        let entries = apply::entries_after_update(live, &object, &managers, manager, part, now);
        let (object, effect) = self.commit(key, object, entries, writer, now)?;
        let verb = if writer == Writer::Serin { Verb::Patch } else { Verb::Update };
        self.log_write(now, manager, verb, key, effect);
        Ok(object)
    }
}
