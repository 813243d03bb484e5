//! Names of objects that a watch with a label selector hides.
//!
//! Before Serin creates an object, its name must be free. The first names are read one by one,
//! because a rollout must not start if the name of its candidate was just taken. Installing a
//! thousand agents checks five thousand names, so after a few reads one list answers the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube::api::ListParams;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::discovery::Resource;
use super::list::PAGE_SIZE;
use super::request::{ApiOperation, Http, RequestTarget};
use crate::cluster::ClusterError;
use crate::object::{Kind, ObjectKey};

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
    taken: TakenNames,
}

enum TakenNames {
    NotListed,
    /// All names of hidden objects.
    Listed(BTreeSet<String>),
    /// There is more than one page. Single reads cost less.
    TooMany,
}

impl Default for KnownNames {
    fn default() -> Self {
        Self { since: Instant::now(), reads: 0, free: BTreeSet::new(), taken: TakenNames::NotListed }
    }
}

impl KnownNames {
    fn expire(&mut self) {
        if self.since.elapsed() > CACHE_TIME {
            *self = Self::default();
        }
    }

    /// `None`: unknown.
    fn is_free(&self, name: &str) -> Option<bool> {
        match &self.taken {
            TakenNames::Listed(taken) => Some(!taken.contains(name)),
            TakenNames::NotListed | TakenNames::TooMany => self.free.contains(name).then_some(true),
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
        if names.reads < MAX_READS || matches!(names.taken, TakenNames::TooMany) {
            names.reads += 1;
            return Ok(false);
        }
        let since = Instant::now();
        let params = ListParams::default().labels(selector).limit(PAGE_SIZE);
        let target = RequestTarget::collection(&key.kind, Some(&key.namespace));
        let page = http.send(&target, resource, &ApiOperation::ListNames(params)).await?.body;
        let is_complete = page["metadata"]["continue"].as_str().is_none_or(str::is_empty);
        let items = page["items"].as_array().into_iter().flatten();
        let listed = items.filter_map(|item| item["metadata"]["name"].as_str().map(str::to_owned)).collect();
        let taken = if is_complete { TakenNames::Listed(listed) } else { TakenNames::TooMany };
        *names = KnownNames { since, taken, ..KnownNames::default() };
        Ok(names.is_free(&key.name) == Some(true))
    }

    /// A read has not found the object.
    pub(super) async fn add_free(&self, key: &ObjectKey) {
        let names = self.names(key);
        let mut names = names.lock().await;
        names.expire();
        names.free.insert(key.name.clone());
    }

    /// The object exists now, whoever created it.
    pub(super) async fn add_taken(&self, key: &ObjectKey) {
        let names = self.names(key);
        let mut names = names.lock().await;
        names.free.remove(&key.name);
        if let TakenNames::Listed(taken) = &mut names.taken {
            taken.insert(key.name.clone());
        }
    }

    fn names(&self, key: &ObjectKey) -> Arc<tokio::sync::Mutex<KnownNames>> {
        let mut names = self.0.lock();
        Arc::clone(names.entry((key.kind.clone(), key.namespace.clone())).or_default())
    }
}
