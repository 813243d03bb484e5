//! Names of objects that a watch with a label selector hides.
//!
//! Before Serin creates an object, its name must be free. The first names are read one by one,
//! because a rollout must not start if the name of its candidate was just taken. Installing a
//! thousand agents checks five thousand names, so after a few reads one list answers the rest.
//!
//! That list comes from the cache of the API server. For a list from etcd, the server would decode
//! all objects of the kind, also those of Serin. An outdated answer does no harm, because the
//! creation fails if the name is taken.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube::api::ListParams;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::discovery::Resource;
use super::list::list;
use super::request::{ApiOperation, Http};
use crate::ClusterError;
use serin_base::object::{Kind, Object, ObjectKey};

/// How long the results of reads and lists stay valid.
const CACHE_TIME: Duration = Duration::from_secs(5);

/// How many names are read within [`CACHE_TIME`] before all names are listed.
const MAX_READS: u32 = 2;

/// What is known about names, by kind and namespace.
#[derive(Default)]
pub(super) struct HiddenNames(Mutex<BTreeMap<(Kind, String), SharedNames>>);

type SharedNames = Arc<tokio::sync::Mutex<KnownNames>>;

struct KnownNames {
    since: Instant,
    reads: u32,
    /// Names that a read did not find.
    free: BTreeSet<String>,
    /// All names of hidden objects, if they were listed.
    taken: Option<BTreeSet<String>>,
    /// Recent creations, which the cache of the server may not have yet.
    created: BTreeMap<String, Instant>,
}

impl Default for KnownNames {
    fn default() -> Self {
        Self { since: Instant::now(), reads: 0, free: BTreeSet::new(), taken: None, created: BTreeMap::new() }
    }
}

impl KnownNames {
    fn expire(&mut self) {
        if self.since.elapsed() > CACHE_TIME {
            self.created.retain(|_, at| at.elapsed() <= CACHE_TIME);
            *self = Self { created: std::mem::take(&mut self.created), ..Self::default() };
        }
    }

    /// `None`: unknown.
    fn is_free(&self, name: &str) -> Option<bool> {
        match &self.taken {
            _ if self.created.contains_key(name) => Some(false),
            Some(taken) => Some(!taken.contains(name)),
            None => self.free.contains(name).then_some(true),
        }
    }
}

impl HiddenNames {
    /// Whether the name of `key` is known to be free of objects that match `selector`. If not, the
    /// caller reads the object, and calls [`Self::add_free`] if it does not exist.
    pub(super) async fn is_free(
        &self,
        http: &Http,
        resource: &Resource,
        selector: &str,
        key: &ObjectKey,
    ) -> Result<bool, ClusterError> {
        let names = self.names(key);
        // Locked during the request, so that concurrent callers share it.
        let mut names = names.lock().await;
        names.expire();
        if let Some(is_free) = names.is_free(&key.name) {
            return Ok(is_free);
        }
        if names.reads < MAX_READS {
            names.reads += 1;
            return Ok(false);
        }
        let (since, mut taken) = (Instant::now(), BTreeSet::new());
        let params = ListParams::default().labels(selector).match_any();
        let take = |object: Object| _ = taken.insert(object.name().to_owned());
        list(http, resource, Some(&key.namespace), ApiOperation::ListNames, params, take).await?;
        (names.since, names.taken) = (since, Some(taken));
        Ok(names.is_free(&key.name) == Some(true))
    }

    /// A read has not found the object.
    pub(super) async fn add_free(&self, key: &ObjectKey) {
        let names = self.names(key);
        let mut names = names.lock().await;
        names.expire();
        names.created.remove(&key.name);
        names.free.insert(key.name.clone());
    }

    /// The object exists now, whoever created it.
    pub(super) async fn add_taken(&self, key: &ObjectKey) {
        self.names(key).lock().await.created.insert(key.name.clone(), Instant::now());
    }

    fn names(&self, key: &ObjectKey) -> Arc<tokio::sync::Mutex<KnownNames>> {
        let mut names = self.0.lock();
        Arc::clone(names.entry((key.kind.clone(), key.namespace.clone())).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_created_name_is_taken_although_a_later_list_lacks_it() {
        let (hidden, key) = (HiddenNames::default(), ObjectKey::new(Kind::SERVICE, "shop", "bot"));
        hidden.add_taken(&key).await;
        let names = hidden.names(&key);
        let mut names = names.lock().await;
        names.taken = Some(BTreeSet::new());
        assert_eq!(["bot", "other"].map(|name| names.is_free(name)), [Some(false), Some(true)]);
    }
}
