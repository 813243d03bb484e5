//! Finds the objects whose owners are all gone, without a look at all others.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use serin_base::object::{Object, ObjectKey};

/// Who owns which objects.
#[derive(Clone, Default)]
pub(super) struct Ownership {
    /// How many objects have each uid. During a restore, two can have the same.
    live: BTreeMap<String, usize>,
    /// The objects that name a uid as an owner.
    dependents: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// The objects that may have lost their last owner.
    suspects: BTreeSet<ObjectKey>,
}

/// The uid of an object, and those of its owners.
fn uids_of(object: Option<&Object>) -> (Option<&str>, Vec<&str>) {
    let owners = object.and_then(|it| it.at("/metadata/ownerReferences")?.as_array()).into_iter().flatten();
    (object.and_then(|it| it.text("/metadata/uid")), owners.map(|it| it["uid"].as_str().unwrap_or_default()).collect())
}

impl Ownership {
    /// Notes a change of an object. `None`: it does not exist.
    pub(super) fn replace(&mut self, key: &ObjectKey, before: Option<&Object>, after: Option<&Object>) {
        let (before, after) = (uids_of(before), uids_of(after));
        if before == after {
            return;
        }
        if let Some(uid) = before.0 {
            match self.live.get_mut(uid) {
                Some(count @ 2..) => *count -= 1,
                Some(_) | None => drop(self.live.remove(uid)),
            }
            self.suspects.extend(self.dependents.get(uid).into_iter().flatten().cloned());
        }
        for owner in before.1 {
            if self.dependents.get_mut(owner).is_some_and(|keys| keys.remove(key) && keys.is_empty()) {
                self.dependents.remove(owner);
            }
        }
        after.0.into_iter().for_each(|uid| *self.live.entry(uid.to_owned()).or_default() += 1);
        for owner in after.1 {
            self.dependents.entry(owner.to_owned()).or_default().insert(key.clone());
            self.suspects.insert(key.clone());
        }
    }

    /// The objects that have lost all owners since the last call.
    pub(super) fn take_orphans<'a>(&mut self, find: impl Fn(&ObjectKey) -> Option<&'a Object>) -> Vec<ObjectKey> {
        let is_orphan = |key: &ObjectKey| {
            let (_, owners) = uids_of(find(key));
            !owners.is_empty() && owners.iter().all(|owner| !self.live.contains_key(*owner))
        };
        mem::take(&mut self.suspects).into_iter().filter(is_orphan).collect()
    }
}
