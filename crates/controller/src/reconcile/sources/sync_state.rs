//! What the last sync of a source has applied. The next sync then compares only what differs.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::reconcile::sources::LoadedCommit;
use serin_base::ids::CommitSha;

/// The state of the syncs of a source.
#[derive(Default)]
pub struct SyncState(Mutex<State>);

#[derive(Default)]
struct State {
    /// The commit of the last finished sync.
    commit: Option<CommitSha>,
    /// That commit, if everything in it was applied. `None`: the next sync compares everything.
    complete: Option<Arc<LoadedCommit>>,
    /// Counts how often [`SyncState::start_over`] was called.
    term: u64,
    /// Counts how often [`SyncState::compare_all_next`] was called.
    full_requests: u64,
}

/// A running sync.
pub struct SyncRun {
    /// The commit that was applied completely. `None`: compare everything.
    pub before: Option<Arc<LoadedCommit>>,
    term: u64,
    full_requests: u64,
}

impl SyncState {
    /// Begins a sync. If it fails, the next one compares everything.
    pub fn begin(&self) -> SyncRun {
        let mut state = self.0.lock();
        SyncRun { before: state.complete.take(), term: state.term, full_requests: state.full_requests }
    }

    /// Ends a sync. `is_complete`: everything in `loaded` was applied.
    pub fn finish(&self, run: &SyncRun, loaded: &Arc<LoadedCommit>, is_complete: bool) {
        let mut state = self.0.lock();
        if state.term != run.term {
            return;
        }
        state.commit = Some(loaded.commit.clone());
        let is_whole = is_complete && loaded.desired.allows_pruning() && state.full_requests == run.full_requests;
        state.complete = is_whole.then(|| Arc::clone(loaded));
    }

    /// Makes the next sync compare everything. Returns `false` if it would have done so anyway.
    pub fn compare_all_next(&self) -> bool {
        let mut state = self.0.lock();
        state.full_requests += 1;
        state.complete.take().is_some()
    }

    /// The commit of the last finished sync.
    pub(crate) fn commit(&self) -> Option<CommitSha> {
        self.0.lock().commit.clone()
    }

    pub(crate) fn start_over(&self) {
        let mut state = self.0.lock();
        state.term += 1;
        (state.commit, state.complete) = (None, None);
    }
}
