//! Finds the last commit that has changed some paths, whatever the order of a merge's parents.
//!
//! A commit is a change if the paths differ from each of its parents. Otherwise the search goes on
//! with all parents that have the same files. `git log` follows only one of them, and so misses a
//! commit and its revert after a pull.

use std::collections::{HashSet, VecDeque};
use std::hash::Hash;

use serin_base::ids::CommitSha;

/// How many commits [`SearchEnd::Recent`] reads.
pub(super) const MAX_RECENT: usize = if cfg!(test) { 50 } else { 1_000 };

/// How far back a search goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchEnd {
    /// About a thousand commits, for a change that was fetched just now.
    Recent,
    /// Up to this commit. An older change can also be found.
    Since(CommitSha),
    FirstCommit,
}

impl SearchEnd {
    pub(super) fn since(&self) -> Option<&CommitSha> {
        match self {
            Self::Since(commit) => Some(commit),
            Self::Recent | Self::FirstCommit => None,
        }
    }
}

/// The commits of a repository, as one search sees them.
pub(super) trait CommitGraph {
    type Id: Clone + Ord + Hash;
    type Error;

    /// `None`: a shallow repository lacks them.
    fn parents(&mut self, commit: &Self::Id) -> Result<Option<Vec<Self::Id>>, Self::Error>;

    /// Whether the searched paths differ between a commit and one of its parents.
    fn differs(&mut self, commit: &Self::Id, parent: &Self::Id) -> Result<bool, Self::Error>;

    /// Whether the end of the search contains this commit.
    fn is_past_end(&mut self, commit: &Self::Id) -> bool;

    fn is_ancestor(&mut self, commit: &Self::Id, of: &Self::Id) -> bool;
}

pub(super) struct FoundChange<Id> {
    pub(super) commit: Id,
    pub(super) parents: Vec<Id>,
}

pub(super) fn last_change<G: CommitGraph>(
    graph: &mut G,
    tip: G::Id,
    end: &SearchEnd,
) -> Result<Option<FoundChange<G::Id>>, G::Error> {
    let limit = if *end == SearchEnd::Recent { MAX_RECENT } else { usize::MAX };
    let mut open = VecDeque::from([tip]);
    let mut seen = HashSet::new();
    let mut found = Vec::new();
    while seen.len() < limit
        && let Some(commit) = open.pop_front()
    {
        if !seen.insert(commit.clone()) || graph.is_past_end(&commit) {
            continue;
        }
        let Some(parents) = graph.parents(&commit)? else { continue };
        let known = open.len();
        for parent in &parents {
            if !graph.differs(&commit, parent)? {
                open.push_back(parent.clone());
            }
        }
        if open.len() == known {
            found.push(FoundChange { commit, parents });
        }
    }
    // Several branches can lead to the same files. The result must not depend on their order.
    found.sort_by(|one, other| one.commit.cmp(&other.commit));
    let newer = |best: FoundChange<G::Id>, other: FoundChange<G::Id>| {
        if graph.is_ancestor(&best.commit, &other.commit) { other } else { best }
    };
    Ok(found.into_iter().reduce(newer))
}
