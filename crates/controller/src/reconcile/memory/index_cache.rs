//! Keeps an index of the objects of each kind and namespace up to date. The watches store objects
//! packed, so each pass would otherwise unpack all of them to find a few.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::reconcile::all_of;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::{ClusterError, ClusterReader, one_or_all};

pub(crate) trait ObjectIndex: Default {
    fn insert(&mut self, object: Arc<Object>);
    fn remove(&mut self, key: &ObjectKey);
}

/// A kind and a namespace. The empty namespace stands for all.
type IndexScope = (Kind, String);

#[derive(Default)]
pub(crate) struct IndexCache<I>(Mutex<BTreeMap<IndexScope, Arc<CachedIndex<I>>>>);

#[derive(Default)]
struct CachedIndex<I> {
    /// `None`: the last read has failed, or there was none.
    index: futures::lock::Mutex<Option<I>>,
    /// The objects that have changed since the last read began.
    changed: Mutex<BTreeSet<ObjectKey>>,
}

impl<I: ObjectIndex> IndexCache<I> {
    /// Reads the objects that have changed, and then runs a `query` on the index.
    pub(crate) async fn read<T>(
        &self,
        reader: &dyn ClusterReader,
        kind: &Kind,
        namespace: &str,
        query: impl FnOnce(&I) -> T,
    ) -> Result<T, ClusterError> {
        let cached = Arc::clone(self.0.lock().entry((kind.clone(), namespace.to_owned())).or_default());
        let mut stored = cached.index.lock().await;
        let changed = std::mem::take(&mut *cached.changed.lock());
        let (mut index, current) = match stored.take() {
            Some(index) => (index, all_of(reader, &changed).await?),
            None => (I::default(), reader.list(kind, one_or_all(namespace)).await?),
        };
        for key in &changed {
            index.remove(key);
        }
        for object in current {
            index.insert(object);
        }
        Ok(query(stored.insert(index)))
    }

    /// Whether a pass has read this kind in a namespace.
    pub(crate) fn has(&self, kind: &Kind, namespace: &str) -> bool {
        self.0.lock().contains_key(&(kind.clone(), namespace.to_owned()))
    }

    pub(crate) fn invalidate(&self, changed: &ObjectKey) {
        let all = self.0.lock();
        for namespace in [changed.namespace.clone(), String::new()] {
            if let Some(cached) = all.get(&(changed.kind.clone(), namespace)) {
                cached.changed.lock().insert(changed.clone());
            }
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
