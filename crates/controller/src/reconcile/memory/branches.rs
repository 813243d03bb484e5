//! What each status branch contains, and when it is written next.
//!
//! This is a cache: after a restart the branches are read again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::reconcile::memory::start_of_wait;
use crate::reconcile::sources::Source;
use serin_api::duration::after;
use serin_base::ids::{AgentKey, CommitSha, SourceName, TreePath};
use serin_report::status_branch::{
    ContentDigest, SOURCES, agent_directory, changed_among, changed_files, source_path, status_path,
};

/// How often the records of other clusters are read. It takes a request for each cluster.
const RIVALS_INTERVAL: SignedDuration = SignedDuration::from_hours(1);

/// How long the first commit after a start waits for agents without a confirmed status.
const FIRST_PASS_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// How often it checks whether all agents have one.
const FIRST_PASS_POLL: SignedDuration = SignedDuration::from_secs(1);

/// The status branches of all sources. If several sources share a branch, one of them writes it.
pub(crate) struct StatusBranches {
    /// For each source, the source that writes its status branch.
    writers: BTreeMap<SourceName, SourceName>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Counts how often [`StatusBranches::start_over`] was called.
    term: u64,
    /// By writer.
    branches: BTreeMap<SourceName, Branch>,
}

#[derive(Default)]
struct Branch {
    /// When the first commit began to wait for the statuses of agents.
    waiting_since: Option<Timestamp>,
    /// Whether the first commit is still waiting. If so, the next check is already queued.
    is_waiting: bool,
    /// Whether all agents had a pass. From then on, statuses of unknown agents are deleted.
    knows_all_agents: bool,
    /// The newest commit that was fetched. `Some(None)`: the branch does not exist.
    fetched: Option<Option<CommitSha>>,
    /// The commit with these `files`.
    tip: Option<CommitSha>,
    files: BTreeMap<TreePath, ContentDigest>,
    /// Whether only changed agents and `left` have to be compared with `files`.
    is_current: bool,
    /// The statuses of agents that were deleted or have moved to another source.
    left: BTreeSet<TreePath>,
    /// The statuses of agents that do not exist yet, because their manifests are not applied.
    missing: BTreeSet<AgentKey>,
    written_at: Option<Timestamp>,
    /// When the records of the other clusters were read last.
    rivals_found_at: Option<Timestamp>,
    /// Whether the last write has failed. Then a retry is queued already.
    has_failed: bool,
    /// Whether a release has failed since the last write.
    is_urgent: bool,
}

impl Branch {
    fn interval(&self, usual: SignedDuration) -> SignedDuration {
        if self.is_urgent { usual.min(URGENT_INTERVAL) } else { usual }
    }
}

/// The shortest time between two commits, even if many releases fail together.
const URGENT_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// A pass that writes a status branch. After [`StatusBranches::start_over`] it has no effect here.
pub(crate) struct StatusPass {
    writer: SourceName,
    term: u64,
}

/// Which files have to be compared with the branch.
pub(crate) enum ComparedFiles {
    /// All files.
    Everything { left: BTreeSet<TreePath> },
    /// The files of changed agents, and the statuses of agents that left.
    Changes { left: BTreeSet<TreePath> },
}

impl StatusBranches {
    /// Chooses the writer of each branch: the first source that follows a branch, because its
    /// credentials allow a push.
    pub(crate) fn new(sources: &[Arc<Source>]) -> Self {
        let writer = |source: &Arc<Source>| {
            let shares = |other: &&Arc<Source>| other.shares_status_with(source);
            let can_push = |other: &&Arc<Source>| shares(other) && other.options.branch.is_some();
            sources.iter().find(can_push).or_else(|| sources.iter().find(shares)).unwrap_or(source).options.name.clone()
        };
        let writers = sources.iter().map(|source| (source.options.name.clone(), writer(source))).collect();
        Self { writers, state: Mutex::default() }
    }

    /// The source that writes the status branch of `source`.
    pub(crate) fn writer_of<'a>(&'a self, source: &'a SourceName) -> &'a SourceName {
        self.writers.get(source).unwrap_or(source)
    }

    /// The sources whose status branch `writer` writes.
    pub(crate) fn written_by(&self, writer: &SourceName) -> BTreeSet<SourceName> {
        self.writers.iter().filter(|(_, other)| *other == writer).map(|(source, _)| source.clone()).collect()
    }

    /// The sources that write a status branch.
    pub(crate) fn writers(&self) -> BTreeSet<SourceName> {
        self.writers.values().cloned().collect()
    }

    /// Who writes the status branch of a source next, and when. `None`: the source has none, or a
    /// retry is queued already.
    pub(crate) fn next_write(&self, source: &Source, now: Timestamp) -> Option<(SourceName, Timestamp)> {
        let (_, interval) = source.options.status.as_ref()?;
        let writer = self.writer_of(&source.options.name);
        let state = self.state.lock();
        let branch = state.branches.get(writer);
        if branch.is_some_and(|branch| branch.has_failed) {
            return None;
        }
        let last = branch.and_then(|branch| branch.written_at);
        let interval = branch.map_or(*interval, |branch| branch.interval(*interval));
        let at = last.and_then(|last| last.min(now).saturating_add(interval).ok()).unwrap_or(now);
        Some((writer.clone(), at))
    }

    /// Shortens the wait for the next write, because a pipeline waits for a failure.
    pub(crate) fn hurry(&self, source: &SourceName) {
        if let Some(branch) = self.state.lock().branches.get_mut(self.writer_of(source)) {
            branch.is_urgent = true;
        }
    }

    /// Removes the status of an agent that was deleted, or does not belong to `source` any more.
    pub(crate) fn agent_left(&self, source: &SourceName, agent: &AgentKey) {
        if let Some(branch) = self.state.lock().branches.get_mut(self.writer_of(source)) {
            branch.left.insert(status_path(agent));
        }
    }

    /// Forgets all branches, because another leader may have written to them.
    pub(crate) fn start_over(&self) {
        let mut state = self.state.lock();
        state.term += 1;
        state.branches.clear();
    }

    pub(crate) fn begin(&self, writer: &SourceName) -> StatusPass {
        StatusPass { writer: writer.clone(), term: self.state.lock().term }
    }

    /// When the branch may be written next. `None`: now, and this write has all urgent news so far.
    pub(crate) fn too_early(&self, pass: &StatusPass, interval: SignedDuration, now: Timestamp) -> Option<Timestamp> {
        self.with(pass, |branch| {
            // If the clock was set back, the time of the last commit can be in the future.
            let last = branch.written_at.filter(|last| *last <= now);
            let due =
                last.and_then(|last| last.saturating_add(branch.interval(interval)).ok()).filter(|due| *due > now);
            branch.is_urgent &= due.is_some();
            due
        })?
    }

    pub(crate) fn knows_all_agents(&self, pass: &StatusPass) -> bool {
        self.with(pass, |branch| branch.knows_all_agents) == Some(true)
    }

    /// Notes that all agents had a pass. Now the next commit finds the statuses of deleted agents.
    pub(crate) fn found_all_agents(&self, pass: &StatusPass) {
        self.with(pass, |branch| {
            branch.knows_all_agents = true;
            // So that the branch is read again, and all files are compared.
            branch.tip = None;
        });
    }

    /// When to check again, so that the first commit after a start has a confirmed status of each
    /// agent. `None`: all have one, or the time is over.
    pub(crate) fn wait_for_agents(
        &self,
        pass: &StatusPass,
        are_confirmed: impl FnOnce() -> bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let is_first = self.with(pass, |branch| branch.written_at.is_none())?;
        let are_confirmed = !is_first || are_confirmed();
        let wait = |branch: &mut Branch| {
            if branch.knows_all_agents && are_confirmed {
                return None;
            }
            let since = start_of_wait(&mut branch.waiting_since, now);
            let until = since.saturating_add(FIRST_PASS_TIMEOUT).unwrap_or(now);
            (until > now).then(|| after(now, FIRST_PASS_POLL).min(until))
        };
        let next_check = self.with(pass, wait).flatten();
        self.with(pass, |branch| branch.is_waiting = next_check.is_some());
        next_check
    }

    /// Whether the first commit to the status branch of `source` is still waiting for agents.
    pub(crate) fn is_waiting(&self, source: &SourceName) -> bool {
        self.state.lock().branches.get(self.writer_of(source)).is_some_and(|branch| branch.is_waiting)
    }

    /// Stores the tip of the branch. `None`: it does not exist.
    pub(crate) fn fetched(&self, pass: &StatusPass, tip: Option<&CommitSha>) {
        self.with(pass, |branch| branch.fetched = Some(tip.cloned()));
    }

    /// The newest known commit with the status of an agent. `Some(None)`: no commit has it. `None`:
    /// the branch was not fetched yet.
    pub(crate) fn commit_with(&self, pass: &StatusPass, agent: &AgentKey) -> Option<Option<CommitSha>> {
        let find = |branch: &mut Branch| {
            if branch.left.contains(&status_path(agent)) { Some(None) } else { branch.fetched.clone() }
        };
        self.with(pass, find).flatten()
    }

    /// Whether the branch is known to be at `tip`.
    pub(crate) fn is_at(&self, pass: &StatusPass, tip: &CommitSha) -> bool {
        self.with(pass, |branch| branch.tip.as_ref() == Some(tip)) == Some(true)
    }

    /// Stores what the branch contains at `tip`. `None`: it does not exist.
    pub(crate) fn read(&self, pass: &StatusPass, tip: Option<&CommitSha>, contents: &BTreeMap<TreePath, Vec<u8>>) {
        let files = digests(contents);
        self.with(pass, |branch| {
            branch.tip = tip.cloned();
            branch.is_current = false;
            branch.files = files;
        });
    }

    /// Sets which agents have a status although they do not exist. The statuses of others that had
    /// one are removed.
    pub(crate) fn set_missing<'a>(&self, pass: &StatusPass, agents: impl Iterator<Item = &'a AgentKey>) {
        let missing: BTreeSet<AgentKey> = agents.cloned().collect();
        self.with(pass, |branch| {
            let before = std::mem::replace(&mut branch.missing, missing);
            branch.left.extend(before.difference(&branch.missing).map(status_path));
        });
    }

    /// The agents that have a status although they do not exist.
    pub(crate) fn missing(&self, pass: &StatusPass) -> BTreeSet<AgentKey> {
        self.with(pass, |branch| branch.missing.clone()).unwrap_or_default()
    }

    /// Whether the branch shows agents that do not exist.
    pub(crate) fn has_missing(&self, source: &SourceName) -> bool {
        let state = self.state.lock();
        state.branches.get(self.writer_of(source)).is_some_and(|branch| !branch.missing.is_empty())
    }

    /// Begins a commit. If it fails, the next one compares everything. `None`: `start_over` was
    /// called since the pass began.
    pub(crate) fn begin_commit(&self, pass: &StatusPass) -> Option<ComparedFiles> {
        self.with(pass, |branch| {
            let left = std::mem::take(&mut branch.left);
            if std::mem::take(&mut branch.is_current) {
                ComparedFiles::Changes { left }
            } else {
                ComparedFiles::Everything { left }
            }
        })
    }

    /// The changes that bring `new` to the branch.
    pub(crate) fn edits(
        &self,
        pass: &StatusPass,
        extent: &ComparedFiles,
        new: &BTreeMap<TreePath, Vec<u8>>,
    ) -> BTreeMap<TreePath, Option<Vec<u8>>> {
        let edits = self.with(pass, |branch| {
            let edits = match extent {
                ComparedFiles::Everything { .. } if branch.knows_all_agents => changed_files(&branch.files, new),
                // An agent without a status may not have had its first pass yet.
                ComparedFiles::Everything { left } | ComparedFiles::Changes { left } => {
                    changed_among(&branch.files, new, left)
                }
            };
            branch.is_current = edits.is_empty();
            edits
        });
        edits.unwrap_or_default()
    }

    /// The paths of the source records on the branch that belong to none of `sources`. Their
    /// sources were removed or renamed.
    pub(crate) fn other_records(&self, pass: &StatusPass, sources: &BTreeSet<SourceName>) -> Vec<TreePath> {
        let others = |branch: &mut Branch| {
            let after = branch.files.range(TreePath::new(SOURCES)..).map(|(path, _)| path);
            let all = after.take_while(|path| path.as_str().starts_with(SOURCES));
            all.filter(|path| sources.iter().all(|source| source_path(source) != **path)).cloned().collect()
        };
        self.with(pass, others).unwrap_or_default()
    }

    /// Stores a commit: the `new` files of these agents, without the deleted ones.
    pub(crate) fn committed(
        &self,
        pass: &StatusPass,
        tip: Option<&CommitSha>,
        agents: &[AgentKey],
        new: &BTreeMap<TreePath, Vec<u8>>,
        gone: &[TreePath],
    ) {
        let new = digests(new);
        self.with(pass, |branch| {
            branch.tip = tip.cloned();
            branch.fetched = Some(tip.cloned());
            for path in gone {
                branch.files.remove(path);
            }
            // The histories of earlier rollouts never change again, so they are not cached.
            agents.iter().for_each(|agent| remove_below(&agent_directory(agent), &mut branch.files));
            branch.files.extend(new);
            branch.is_current = true;
        });
    }

    pub(crate) fn succeeded(&self, pass: &StatusPass, now: Timestamp) {
        self.with(pass, |branch| (branch.written_at, branch.has_failed) = (Some(now), false));
    }

    /// Whether it is time to read the records of the other clusters.
    pub(crate) fn must_find_rivals(&self, pass: &StatusPass, now: Timestamp) -> bool {
        let is_due = |last: Timestamp| now.duration_since(last).abs() >= RIVALS_INTERVAL;
        self.with(pass, |branch| branch.rivals_found_at.is_none_or(is_due)) == Some(true)
    }

    pub(crate) fn found_rivals(&self, pass: &StatusPass, now: Timestamp) {
        self.with(pass, |branch| branch.rivals_found_at = Some(now));
    }

    pub(crate) fn failed(&self, pass: &StatusPass) {
        // `written_at` stays. Otherwise an early retry would seem to succeed, and reset the delay.
        self.with(pass, |branch| branch.has_failed = true);
    }

    /// `None`: [`Self::start_over`] was called since the pass began.
    fn with<T>(&self, pass: &StatusPass, work: impl FnOnce(&mut Branch) -> T) -> Option<T> {
        let mut state = self.state.lock();
        if state.term != pass.term {
            return None;
        }
        Some(work(state.branches.entry(pass.writer.clone()).or_default()))
    }
}

fn digests(contents: &BTreeMap<TreePath, Vec<u8>>) -> BTreeMap<TreePath, ContentDigest> {
    contents.iter().map(|(path, contents)| (path.clone(), ContentDigest::of(contents))).collect()
}

fn remove_below(directory: &TreePath, files: &mut BTreeMap<TreePath, ContentDigest>) {
    let below = files.range(directory.clone()..).map(|(path, _)| path.clone());
    let below: Vec<TreePath> = below.take_while(|path| path.as_str().starts_with(directory.as_str())).collect();
    for path in below {
        files.remove(&path);
    }
}
