//! The simulated git server.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::channel::mpsc;
use parking_lot::{Mutex, MutexGuard};

use super::history::History;
use serin_base::ids::{BranchName, TreePath};

/// The remote. Clones are the same remote.
#[derive(Clone, Debug)]
pub(super) struct SimulatedRemote {
    pub(super) address: Arc<str>,
    pub(super) shared: Arc<Mutex<ServerState>>,
}

#[derive(Debug, Default)]
pub(super) struct ServerState {
    pub(super) history: History,
    pub(super) refusal: Option<String>,
    pub(super) guarded: BTreeSet<TreePath>,
    pub(super) protected: Option<BranchName>,
    pub(super) down: bool,
    pub(super) max_changes: Option<usize>,
    pub(super) readers: Vec<mpsc::Sender<()>>,
}

impl ServerState {
    /// Notifies the streams of [`crate::Repository::changes`], and removes closed ones.
    pub(super) fn wake(&mut self) {
        self.readers.retain_mut(|reader| match reader.try_send(()) {
            Ok(()) => true,
            Err(error) => error.is_full(),
        });
    }
}

impl SimulatedRemote {
    pub(super) fn state(&self) -> MutexGuard<'_, ServerState> {
        self.shared.lock()
    }

    /// A push by a person.
    pub(super) fn push<T>(&self, change: impl FnOnce(&mut History) -> T) -> T {
        let mut state = self.state();
        let result = change(&mut state.history);
        state.wake();
        result
    }
}
