//! The objects of one watch, in the newest version known from the watch or from the answer to a
//! write.
//!
//! The two arrive in any order. Resource versions are ordered within a kind, so an older version
//! never replaces a newer one. An object that does not exist counts as deleted at the version up to
//! which the watch is complete.
//!
//! Versions go back when etcd is restored. So a list replaces all that was known before it began.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use serde_json::json;

use super::options::WatchedKind;
use crate::{stands_for, with_text};
use serin_base::ids::Uid;
use serin_base::object::{Object, ObjectKey};
use serin_base::packed::{ObjectPacker, PackedObject};

/// Objects of one kind.
#[derive(Debug)]
pub(super) struct Store {
    watched: WatchedKind,
    objects: BTreeMap<NamespacedName, StoredObject>,
    packer: ObjectPacker,
    index: BTreeSet<IndexKey>,
    /// The version up to which the watch is complete.
    watch_version: Option<u64>,
    /// Objects that Serin deleted, until the watch reports the deletion.
    deleted: HashSet<Uid>,
}

/// Namespace and name.
pub(super) type NamespacedName = (String, String);

/// The number of an indexed field, one of its texts, and the object that has it.
type IndexKey = (usize, String, NamespacedName);

/// An object, packed to save memory.
#[derive(Debug)]
pub(super) struct StoredObject {
    version: Option<u64>,
    /// Whether it is from before the current list.
    is_old: bool,
    object: PackedObject,
}

impl StoredObject {
    /// Whether it has this version or a later one.
    fn has(&self, version: Option<u64>) -> bool {
        if self.is_old { version.is_some() && version == self.version } else { !is_after(version, self.version) }
    }
}

impl Store {
    pub(super) fn new(watched: WatchedKind) -> Self {
        Self {
            watched,
            objects: BTreeMap::new(),
            packer: ObjectPacker::default(),
            index: BTreeSet::new(),
            watch_version: None,
            deleted: HashSet::new(),
        }
    }

    pub(super) fn get(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        self.objects.get(&(key.namespace.clone(), key.name.clone())).map(|entry| entry.object.unpack())
    }

    pub(super) fn contains(&self, key: &ObjectKey) -> bool {
        self.objects.contains_key(&(key.namespace.clone(), key.name.clone()))
    }

    /// The objects of one namespace, or of all, sorted by key.
    pub(super) fn list(&self, namespace: Option<&str>) -> Vec<Arc<Object>> {
        self.range(namespace).map(|(_, entry)| entry.object.unpack()).collect()
    }

    /// The keys of the objects that [`Self::list`] returns.
    pub(super) fn keys(&self, namespace: Option<&str>) -> Vec<ObjectKey> {
        self.range(namespace).map(|(name, _)| self.key(name)).collect()
    }

    /// See [`crate::ClusterReader::list_where`].
    pub(super) fn list_where(&self, namespace: Option<&str>, field: &str, text: &str) -> Vec<Arc<Object>> {
        let Some(number) = self.watched.indexes.iter().position(|indexed| *indexed == field) else {
            return with_text(self.list(namespace), field, text);
        };
        let onwards = self.index.range((number, text.to_owned(), NamespacedName::default())..);
        let names =
            onwards.take_while(|(of, found, _)| *of == number && stands_for(text, found)).map(|(.., name)| name);
        let names: BTreeSet<_> = names.filter(|(of, _)| namespace.is_none_or(|namespace| of == namespace)).collect();
        let entries = names.into_iter().filter_map(|name| self.objects.get(name));
        entries.map(|entry| entry.object.unpack()).collect()
    }

    /// Notes that a list begins. It is newer than all that is known, whatever its versions are.
    pub(super) fn begin_list(&mut self) {
        self.watch_version = None;
        self.deleted.clear();
        self.objects.values_mut().for_each(|entry| entry.is_old = true);
    }

    /// Packs one item of a list, so that a long list is never in memory as a whole.
    pub(super) fn pack(&mut self, object: Object) -> (NamespacedName, StoredObject) {
        (name_of(&object), self.pack_one(&self.trimmed(object)))
    }

    /// Replaces the objects by a complete list. Returns the changed keys.
    pub(super) fn replace(
        &mut self,
        list: Vec<(NamespacedName, StoredObject)>,
        version: Option<u64>,
    ) -> Vec<ObjectKey> {
        self.watch_version = version;
        let mut changed = Vec::new();
        let mut listed = HashSet::new();
        let mut deleted = std::mem::take(&mut self.deleted);
        let mut still_listed = HashSet::new();
        for (name, entry) in list {
            listed.insert(name.clone());
            // The list may be older than our deletion.
            let uid = if deleted.is_empty() { None } else { entry.object.unpack().uid() };
            match uid.and_then(|uid| deleted.take(&uid)) {
                Some(uid) => drop(still_listed.insert(uid)),
                None => changed.extend(self.put(name, entry)),
            }
        }
        self.deleted = still_listed;
        // The list may also be older than an object that we created.
        let is_gone = |(name, entry): &(&NamespacedName, &StoredObject)| {
            !listed.contains(*name) && (entry.is_old || !is_after(entry.version, version))
        };
        let gone: Vec<NamespacedName> = self.objects.iter().filter(is_gone).map(|(name, _)| name.clone()).collect();
        changed.extend(gone.iter().filter_map(|name| self.remove(name)));
        self.objects.values_mut().for_each(|entry| entry.is_old = false);
        // Inserts in sorted order leave each node of a B-tree half empty, and `collect` fills them.
        self.objects = std::mem::take(&mut self.objects).into_iter().collect();
        self.index = std::mem::take(&mut self.index).into_iter().collect();
        changed
    }

    /// Takes an added or modified object from the watch. Returns its key if it is new.
    pub(super) fn watched(&mut self, object: Object) -> Option<ObjectKey> {
        self.advance(resource_version(&object));
        if self.is_deleted(&object) {
            return None;
        }
        self.put_object(&self.trimmed(object))
    }

    /// Takes a deleted object from the watch. It has the version of the deletion.
    pub(super) fn watched_deletion(&mut self, object: &Object) -> Option<ObjectKey> {
        let (name, version, uid) = (name_of(object), resource_version(object), object.uid());
        self.advance(version);
        if let Some(uid) = &uid {
            self.deleted.remove(uid);
        }
        let entry = self.objects.get(&name)?;
        let is_same = !is_after(entry.version, version) || entry.object.unpack().uid() == uid;
        if is_same { self.remove(&name) } else { None }
    }

    /// Notes that the watch is complete up to `version`.
    pub(super) fn advance(&mut self, version: Option<u64>) {
        self.watch_version = self.watch_version.max(version);
    }

    /// Takes the answer to a write.
    pub(super) fn written(&mut self, object: &Arc<Object>) -> Option<ObjectKey> {
        if self.is_deleted(object) {
            return None;
        }
        let (name, version) = (name_of(object), resource_version(object));
        if self.objects.get(&name).map_or_else(|| !is_after(version, self.watch_version), |entry| entry.has(version)) {
            return None;
        }
        if self.watched.selects(object) { self.put_object(object) } else { self.remove(&name) }
    }

    /// Takes our deletion of the object `uid`.
    pub(super) fn deleted(&mut self, key: &ObjectKey, uid: &Uid) -> Option<ObjectKey> {
        let name = (key.namespace.clone(), key.name.clone());
        if self.objects.get(&name)?.object.unpack().uid().as_ref() != Some(uid) {
            return None;
        }
        self.deleted.insert(uid.clone());
        self.remove(&name)
    }

    /// Removes all objects. Returns their keys.
    pub(super) fn clear(&mut self) -> Vec<ObjectKey> {
        let keys = self.keys(None);
        *self = Self::new(self.watched.clone());
        keys
    }

    fn range<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = (&'a NamespacedName, &'a StoredObject)> {
        let from = (namespace.unwrap_or_default().to_owned(), String::new());
        self.objects.range(from..).take_while(move |((of, _), _)| namespace.is_none_or(|namespace| of == namespace))
    }

    fn key(&self, (namespace, name): &NamespacedName) -> ObjectKey {
        ObjectKey::new(self.watched.kind.clone(), namespace, name)
    }

    fn is_deleted(&self, object: &Object) -> bool {
        object.uid().is_some_and(|uid| self.deleted.contains(&uid))
    }

    /// Whether the store has an object in this version or a later one.
    fn has(&self, name: &NamespacedName, version: Option<u64>) -> bool {
        self.objects.get(name).is_some_and(|entry| entry.has(version))
    }

    fn trimmed(&self, mut object: Object) -> Arc<Object> {
        if self.watched.is_read_only {
            let managers = object.texts("/metadata/managedFields/*/manager").map(|name| json!({"manager": name}));
            let managers = Vec::from_iter(managers);
            object.set(&["metadata", "managedFields"], managers);
        }
        Arc::new(object)
    }

    fn pack_one(&mut self, object: &Arc<Object>) -> StoredObject {
        StoredObject { version: resource_version(object), is_old: false, object: self.packer.pack(object) }
    }

    fn put_object(&mut self, object: &Arc<Object>) -> Option<ObjectKey> {
        let name = name_of(object);
        if self.has(&name, resource_version(object)) {
            return None;
        }
        let entry = self.pack_one(object);
        self.put(name, entry)
    }

    fn put(&mut self, name: NamespacedName, entry: StoredObject) -> Option<ObjectKey> {
        if self.has(&name, entry.version) {
            return None;
        }
        self.remove(&name);
        self.index.extend(self.index_keys(&name, &entry));
        let key = self.key(&name);
        self.objects.insert(name, entry);
        Some(key)
    }

    fn remove(&mut self, name: &NamespacedName) -> Option<ObjectKey> {
        let entry = self.objects.remove(name)?;
        for index_key in self.index_keys(name, &entry) {
            self.index.remove(&index_key);
        }
        Some(self.key(name))
    }

    fn index_keys(&self, name: &NamespacedName, entry: &StoredObject) -> Vec<IndexKey> {
        let Some(object) = self.watched.indexes.first().map(|_| entry.object.unpack()) else { return Vec::new() };
        let of_field = |(number, field): (usize, &&'static str)| {
            object.texts(field).map(move |text| (number, text.to_owned(), name.clone()))
        };
        self.watched.indexes.iter().enumerate().flat_map(of_field).collect()
    }
}

pub(super) fn resource_version(object: &Object) -> Option<u64> {
    object.resource_version()?.parse().ok()
}

/// Whether `version` is after `other`. A version that is not a number counts as new, because a
/// repeated change is harmless and a lost one is not.
fn is_after(version: Option<u64>, other: Option<u64>) -> bool {
    match (version, other) {
        (Some(version), Some(other)) => version > other,
        _ => true,
    }
}

fn name_of(object: &Object) -> NamespacedName {
    (object.namespace().to_owned(), object.name().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::Kind;

    fn object(name: &str, uid: &str, version: u64) -> Object {
        let value = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"namespace": "shop", "name": name, "uid": uid, "resourceVersion": version.to_string()},
        });
        Object::from_value(value).expect("an object")
    }

    fn key(name: &str) -> ObjectKey {
        ObjectKey::new(Kind::CONFIG_MAP, "shop", name)
    }

    fn listed(objects: Vec<Object>, version: u64) -> Store {
        let mut store = Store::new(WatchedKind::all(Kind::CONFIG_MAP).indexed_by("/data/pack"));
        replace(&mut store, objects, version);
        store
    }

    fn replace(store: &mut Store, objects: Vec<Object>, version: u64) -> Vec<ObjectKey> {
        let listed = objects.into_iter().map(|object| store.pack(object)).collect();
        store.replace(listed, Some(version))
    }

    fn version_of(store: &Store, name: &str) -> Option<u64> {
        store.get(&key(name)).and_then(|object| resource_version(&object))
    }

    #[test]
    fn an_event_older_than_our_write_is_ignored() {
        let mut store = listed(vec![object("a", "1", 5)], 10);
        assert_eq!(store.written(&Arc::new(object("a", "1", 20))), Some(key("a")));
        assert_eq!(store.watched(object("a", "1", 15)), None);
        assert_eq!(store.watched(object("a", "1", 20)), None, "our own write is no news");
        assert_eq!(version_of(&store, "a"), Some(20));
        assert_eq!(store.watched(object("a", "1", 21)), Some(key("a")));
    }

    #[test]
    fn an_answer_that_comes_after_the_deletion_does_not_bring_the_object_back() {
        let mut store = listed(vec![object("a", "1", 5)], 10);
        assert_eq!(store.watched_deletion(&object("a", "1", 30)), Some(key("a")));
        assert_eq!(store.written(&Arc::new(object("a", "1", 20))), None);
        assert_eq!(version_of(&store, "a"), None);
        assert_eq!(store.written(&Arc::new(object("a", "2", 31))), Some(key("a")), "a new object is news");
    }

    #[test]
    fn older_events_do_not_bring_back_an_object_that_we_deleted() {
        let mut store = listed(vec![object("a", "1", 5)], 10);
        assert_eq!(store.deleted(&key("a"), &Uid::new("1")), Some(key("a")));
        assert_eq!(store.watched(object("a", "1", 12)), None);
        assert!(replace(&mut store, vec![object("a", "1", 12)], 13).is_empty(), "a list taken before");
        assert_eq!(version_of(&store, "a"), None);
        assert_eq!(store.watched_deletion(&object("a", "1", 14)), None);
        assert!(store.deleted.is_empty());
    }

    #[test]
    fn the_deletion_of_an_earlier_object_leaves_the_later_one() {
        let mut store = listed(vec![object("a", "1", 5)], 10);
        store.written(&Arc::new(object("a", "2", 20)));
        assert_eq!(store.watched_deletion(&object("a", "1", 15)), None);
        assert_eq!(version_of(&store, "a"), Some(20));
    }

    #[test]
    fn a_list_removes_what_it_lacks_but_not_what_was_written_after_it() {
        let mut store = listed(vec![object("a", "1", 5), object("b", "2", 6)], 10);
        store.written(&Arc::new(object("c", "3", 25)));
        assert_eq!(replace(&mut store, vec![object("a", "1", 5)], 20), [key("b")]);
        assert_eq!((version_of(&store, "b"), version_of(&store, "c")), (None, Some(25)));
    }

    #[test]
    fn a_namespace_is_listed_without_its_neighbours() {
        let mut store = listed(vec![object("a", "1", 5), object("b", "2", 6)], 10);
        for (i, namespace) in ["sho", "shop-2", "a"].into_iter().enumerate() {
            let mut other = object("a", "9", 11 + i as u64);
            other.set(&["metadata", "namespace"], namespace);
            store.watched(other);
        }
        assert_eq!(store.keys(Some("shop")), [key("a"), key("b")]);
        assert_eq!(
            store.list(Some("shop")).iter().map(|object| object.key()).collect::<Vec<_>>(),
            [key("a"), key("b")]
        );
        assert_eq!(store.keys(None).len(), 5);
        assert!(store.keys(Some("none")).is_empty());
    }

    #[test]
    fn the_index_follows_the_objects() {
        let of_pack = |name: &str, version: u64, pack: &str| {
            let mut object = object(name, name, version);
            object.set(&["data", "pack"], pack);
            object
        };
        let found = |store: &Store, pack: &str| -> Vec<String> {
            store.list_where(Some("shop"), "/data/pack", pack).iter().map(|object| object.name().to_owned()).collect()
        };
        let mut store = listed(vec![of_pack("a", 1, "one"), of_pack("b", 2, "one"), object("c", "3", 3)], 10);
        assert_eq!((found(&store, "one"), found(&store, "two")), (vec!["a".to_owned(), "b".to_owned()], vec![]));
        store.watched(of_pack("a", 11, "two"));
        assert_eq!((found(&store, "one"), found(&store, "two")), (vec!["b".to_owned()], vec!["a".to_owned()]));
        store.watched_deletion(&of_pack("b", 12, "one"));
        assert!(found(&store, "one").is_empty());
        store.clear();
        assert!(found(&store, "two").is_empty());
        assert!(store.list_where(Some("elsewhere"), "/data/pack", "two").is_empty());
    }

    #[test]
    fn an_object_without_the_watched_label_is_not_stored() {
        let labelled = |name: &str, version: u64, value: &str| {
            let mut object = object(name, name, version);
            object.set(&["metadata", "labels", "app"], value);
            Arc::new(object)
        };
        let mut store = Store::new(WatchedKind::labelled(Kind::CONFIG_MAP, ("app", "ours")));
        replace(&mut store, vec![], 10);
        assert_eq!(store.written(&labelled("a", 11, "ours")), Some(key("a")));
        assert_eq!(store.written(&labelled("b", 12, "theirs")), None);
        assert_eq!(store.written(&labelled("a", 13, "theirs")), Some(key("a")));
        assert!(store.list(None).is_empty());
    }
}
