//! The commits that this process has pushed. A search in the history of a manifest skips those
//! about other agents: a thousand agents can share a file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use serin_base::ids::{AgentKey, CommitSha};

/// How many commits are remembered. Without them, a search only takes longer.
const MAX_COMMITS: usize = 10_000;

/// The commits of a source, each with its push.
#[derive(Default)]
pub(crate) struct OwnCommits(Mutex<BTreeMap<CommitSha, Arc<OwnPush>>>);

struct OwnPush {
    /// The tip before the push.
    base: CommitSha,
    agents: BTreeSet<AgentKey>,
}

impl OwnCommits {
    /// Remembers that `commits`, on top of `base`, change the manifests of these agents only.
    pub(crate) fn add(&self, base: &CommitSha, commits: &[CommitSha], agents: BTreeSet<AgentKey>) {
        let push = Arc::new(OwnPush { base: base.clone(), agents });
        let mut all = self.0.lock();
        if all.len() >= MAX_COMMITS {
            all.clear();
        }
        all.extend(commits.iter().map(|commit| (commit.clone(), Arc::clone(&push))));
    }

    /// An earlier commit with the same manifest of `agent` as `commit`, if one is known.
    pub(crate) fn skip(&self, commit: &CommitSha, agent: &AgentKey) -> Option<CommitSha> {
        self.0.lock().get(commit).filter(|push| !push.agents.contains(agent)).map(|push| push.base.clone())
    }
}
