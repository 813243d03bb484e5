//! The rollouts of recent commits, and what the git host shows about them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::reconcile::telling::commit_page::RolloutLine;
use serin_base::ids::{AgentKey, CommitSha, RolloutId};
use serin_git::host::{CommitState, CommitStatus};

/// How many commits are remembered after all their rollouts have ended. Another rollout of a commit
/// can start later.
const MAX_ENDED: usize = 20;

/// A rollout, the commit that has started it if that is known, and where it stands.
pub(crate) type KnownRollout = (RolloutId, Option<CommitSha>, RolloutLine);

#[derive(Default)]
pub(crate) struct CommitBoard(pub(crate) Mutex<BoardState>);

#[derive(Default)]
pub(crate) struct BoardState {
    pub(crate) rows: BTreeMap<(AgentKey, RolloutId), BoardRow>,
    pub(crate) posted: BTreeMap<CommitSha, PostedCommit>,
    /// The id of the comment of each pull request.
    pub(crate) comments: BTreeMap<u64, u64>,
    /// The commits whose rows have changed, in that order.
    pub(crate) changed: Vec<CommitSha>,
    /// The commits whose rollouts have ended, oldest first.
    ended: Vec<CommitSha>,
}

pub(crate) struct BoardRow {
    pub(crate) commit: Option<CommitSha>,
    pub(crate) line: RolloutLine,
    /// Whether the status branch was searched for its commit.
    pub(crate) is_searched: bool,
    /// Whether the state of the agent waits for its delivery.
    pub(crate) is_owed: bool,
}

#[derive(Clone, Default)]
pub(crate) struct PostedCommit {
    pub(crate) status: Option<CommitStatus>,
    /// How many statuses it has got.
    pub(crate) statuses: usize,
    /// Its pull request, once the host was asked.
    pub(crate) request: Option<Option<u64>>,
    pub(crate) comment: String,
}

impl CommitBoard {
    pub(crate) fn clear(&self) {
        *self.0.lock() = BoardState::default();
    }

    /// Sets the rollouts of an agent: those with an undelivered outcome, and the one in progress.
    /// Returns whether there is something to deliver.
    pub(crate) fn update(&self, agent: &AgentKey, ended: Vec<KnownRollout>, active: Option<KnownRollout>) -> bool {
        let mut state = self.0.lock();
        let own = state.rows.range((agent.clone(), RolloutId::new(""))..).take_while(|((other, _), _)| other == agent);
        let is_gone = |id: &RolloutId| ended.iter().chain(&active).all(|(other, ..)| other != id);
        let gone = own.filter(|((_, id), row)| row.line.state == CommitState::Pending && is_gone(id));
        let gone: Vec<KnownRollout> = gone.map(|((_, id), row)| (id.clone(), None, row.line.replaced())).collect();
        // A promotion and its revert can both wait. The last one counts.
        let ended: BTreeMap<RolloutId, KnownRollout> = ended.into_iter().map(|it| (it.0.clone(), it)).collect();
        let all = ended.into_values().map(|it| (it, true)).chain(gone.into_iter().chain(active).map(|it| (it, false)));
        all.fold(false, |is_due, (rollout, is_owed)| state.set(agent, rollout, is_owed) || is_due)
    }
}

impl BoardState {
    /// Returns whether anything has changed. A rollout that has ended never returns to `Pending`.
    pub(crate) fn set(&mut self, agent: &AgentKey, (id, commit, mut line): KnownRollout, is_owed: bool) -> bool {
        let key = (agent.clone(), id);
        let before = self.rows.get(&key);
        // After a restart, only the status branch has the comparison.
        line.comparison = line.comparison.or_else(|| before?.line.comparison.clone());
        let goes_on = |row: &&BoardRow| row.line.state != CommitState::Pending && line.state == CommitState::Pending;
        let row = BoardRow {
            commit: before.and_then(|row| row.commit.clone()).or(commit),
            line: before.filter(goes_on).map_or(line.clone(), |row| row.line.clone()),
            is_searched: before.is_some_and(|row| row.is_searched),
            is_owed: is_owed || before.is_some_and(|row| row.is_owed),
        };
        if before.is_some_and(|it| (&it.commit, &it.line, it.is_owed) == (&row.commit, &row.line, row.is_owed)) {
            return false;
        }
        row.commit.iter().for_each(|commit| self.mark(commit));
        self.rows.insert(key, row);
        true
    }

    pub(crate) fn mark(&mut self, commit: &CommitSha) {
        if !self.changed.contains(commit) {
            self.changed.push(commit.clone());
        }
    }

    /// The lines of the commits that `is_meant` accepts.
    pub(crate) fn lines(&self, is_meant: impl Fn(&CommitSha) -> bool) -> Vec<RolloutLine> {
        self.rows
            .values()
            .filter(|row| row.commit.as_ref().is_some_and(&is_meant))
            .map(|row| row.line.clone())
            .collect()
    }

    /// Forgets old commits, after all rollouts of `commit` have ended.
    pub(crate) fn end(&mut self, commit: &CommitSha) {
        self.ended.retain(|other| other != commit);
        self.ended.push(commit.clone());
        if self.ended.len() <= MAX_ENDED {
            return;
        }
        let oldest = self.ended.remove(0);
        if self.changed.contains(&oldest)
            || self.lines(|it| *it == oldest).iter().any(|it| it.state == CommitState::Pending)
        {
            return;
        }
        self.rows.retain(|_, row| row.commit.as_ref() != Some(&oldest));
        self.posted.remove(&oldest);
        let requests: BTreeSet<u64> = self.posted.values().filter_map(|posted| posted.request?).collect();
        self.comments.retain(|request, _| requests.contains(request));
    }
}
