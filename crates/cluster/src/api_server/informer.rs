//! The objects of one watch and the state of the watch.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::time::Instant;

use super::changes::ChangeFeed;
use super::freshness::Freshness;
use super::options::WatchedKind;
use super::request::REQUEST_TIMEOUT;
use super::store::{NamespacedName, Store, StoredObject};
use crate::ClusterError;
use serin_base::object::{Object, ObjectKey};

/// The state of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchState {
    /// Waits for the first list.
    Starting,
    /// The server does not serve the kind. Checked again from time to time.
    NotServed,
    /// All objects are known and changes arrive.
    Synced,
    /// Changes do not arrive any more; retrying. Reads return the last known objects, because an
    /// outage must not look like a deletion.
    Stale(ClusterError),
    /// The first list failed; retrying.
    Failing(ClusterError),
}

/// The objects of one watch.
pub(super) struct Informer {
    pub(super) watched: WatchedKind,
    /// `None` for all namespaces.
    pub(super) namespace: Option<String>,
    store: RwLock<Store>,
    state: watch::Sender<WatchState>,
    freshness: Mutex<Freshness>,
    changes: Arc<ChangeFeed>,
}

impl Informer {
    pub(super) fn new(watched: &WatchedKind, namespace: Option<String>, changes: Arc<ChangeFeed>) -> Self {
        Self {
            watched: watched.clone(),
            namespace,
            store: RwLock::new(Store::new(watched.clone())),
            state: watch::Sender::new(WatchState::Starting),
            freshness: Mutex::default(),
            changes,
        }
    }

    pub(super) fn state(&self) -> WatchState {
        self.state.borrow().clone()
    }

    /// See [`crate::ClusterReader::is_current`].
    pub(super) fn is_current(&self) -> bool {
        matches!(*self.state.borrow(), WatchState::Synced | WatchState::Stale(_))
            && self.freshness.lock().is_current(Instant::now())
    }

    /// Waits for the first list. Does not wait for a kind that is not served, or is optional and
    /// forbidden.
    pub(super) async fn ready(&self) {
        let is_ready = |state: &WatchState| match state {
            WatchState::Starting => false,
            WatchState::Failing(error) => self.watched.is_optional && matches!(error, ClusterError::Forbidden { .. }),
            WatchState::NotServed | WatchState::Synced | WatchState::Stale(_) => true,
        };
        self.state.subscribe().wait_for(is_ready).await.expect("the informer owns the sender");
    }

    /// Reads the objects. Waits for the first list, but no longer than for a request.
    pub(super) async fn read<T>(&self, read: impl FnOnce(&Store) -> T) -> Result<T, ClusterError> {
        let mut state = self.state.subscribe();
        let started = state.wait_for(|state| *state != WatchState::Starting);
        // After the timeout, the state is still `Starting`.
        let _ = tokio::time::timeout(REQUEST_TIMEOUT, started).await;
        match self.state() {
            WatchState::Synced | WatchState::Stale(_) => Ok(self.read_now(read)),
            WatchState::NotServed => Err(ClusterError::NotServed { kind: self.watched.kind.clone() }),
            WatchState::Failing(error) => Err(error),
            WatchState::Starting => {
                Err(ClusterError::Unavailable { why: format!("{} is not listed yet", self.watched.kind) })
            }
        }
    }

    /// Reads the objects that are known now, whatever the state of the watch.
    pub(super) fn read_now<T>(&self, read: impl FnOnce(&Store) -> T) -> T {
        read(&self.store.read())
    }

    /// Whether the watch proves that the object does not exist.
    pub(super) fn is_absent(&self, key: &ObjectKey) -> bool {
        self.state() == WatchState::Synced
            && self.watched.selector().is_none()
            && !self.read_now(|store| store.contains(key))
    }

    /// Changes the store and reports the changed keys.
    pub(super) fn update<C: IntoIterator<Item = ObjectKey>>(&self, update: impl FnOnce(&mut Store) -> C) {
        let changed = update(&mut self.store.write());
        for key in changed {
            self.changes.send(&key);
        }
    }

    /// Notes that a list begins.
    pub(super) fn begin_list(&self) {
        self.store.write().begin_list();
    }

    /// Packs one item of a list for [`Self::listed`].
    pub(super) fn pack(&self, object: Object) -> (NamespacedName, StoredObject) {
        self.store.write().pack(object)
    }

    /// Takes a complete list.
    pub(super) fn listed(&self, list: Vec<(NamespacedName, StoredObject)>, version: Option<u64>) {
        self.update(|store| store.replace(list, version));
        self.freshness.lock().listed();
        self.set_state(WatchState::Synced);
    }

    /// Notes that the watch continues from its last version.
    pub(super) fn resumed(&self) {
        self.freshness.lock().resumed(Instant::now());
        self.set_state(WatchState::Synced);
    }

    /// Notes that the watch has missed changes, and that a new list follows.
    pub(super) fn expired(&self) {
        self.freshness.lock().expired(Instant::now());
    }

    pub(super) fn failed(&self, error: &ClusterError) {
        self.freshness.lock().failed(error, Instant::now());
        let is_listed = matches!(self.state(), WatchState::Synced | WatchState::Stale(_));
        let state = if is_listed { WatchState::Stale } else { WatchState::Failing };
        self.set_state(state(error.clone()));
    }

    pub(super) fn not_served(&self) {
        self.update(Store::clear);
        self.set_state(WatchState::NotServed);
    }

    fn set_state(&self, state: WatchState) {
        self.state.send_if_modified(|current| {
            let is_new = *current != state;
            *current = state;
            is_new
        });
    }
}
