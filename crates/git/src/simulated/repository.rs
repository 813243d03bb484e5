//! The mirror of a simulated remote, and its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures::StreamExt;
use futures::channel::mpsc;
use futures::stream::{self, BoxStream};
use parking_lot::{Mutex, MutexGuard};

use super::history::{Commit, History, LoggedCommit};
use super::person::SimulatedPerson;
use super::remote::{ServerState, SimulatedRemote};
use crate::commit::trailer_of;
use crate::{
    Author, FileVersion, FileVersions, LastChange, NewCommit, Proposal, ProposedCommit, Publication, PublishOutcome,
    Repository, RepositoryError, Revision, SearchEnd, Snapshot,
};
use serin_base::commit::CommitInfo;
use serin_base::ids::{BlobId, BranchName, CommitSha, TreePath};

/// A call that can fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GitCall {
    /// [`Repository::fetch`].
    Fetch,
    /// [`Repository::fetch_branch`] of this branch.
    FetchBranch(BranchName),
    /// [`Repository::snapshot`] of this commit.
    Snapshot(CommitSha),
    /// [`Repository::read`].
    Read,
    /// [`Repository::contains`].
    Contains,
    /// [`Repository::publish`] to this branch.
    Publish(BranchName),
}

/// The fault of one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GitFault {
    /// The call succeeds.
    None,
    /// The call fails without an effect.
    FailBefore(RepositoryError),
    /// The call fails after it took effect, as when the answer to a push gets lost.
    FailAfter(RepositoryError),
    /// Another commit is pushed to the same branch first.
    RivalPush,
    /// A fetch returns the state of this many commits ago. Other calls succeed.
    StaleFetch(usize),
}

type Faults = Box<dyn FnMut(&GitCall) -> GitFault + Send>;

/// A mirror of a simulated remote. Clones are the same mirror.
#[derive(Clone, Debug)]
pub struct SimulatedRepository {
    remote: SimulatedRemote,
    local: Arc<LocalState>,
}

impl SimulatedRepository {
    /// An empty remote, and a mirror that follows `revision`.
    pub fn new(address: impl Into<String>, revision: Revision) -> Self {
        let remote = SimulatedRemote { address: Arc::from(address.into()), shared: Arc::default() };
        Self { remote, local: Arc::new(LocalState::new(revision)) }
    }

    /// Another mirror of the same remote.
    pub fn following(&self, revision: Revision) -> Self {
        Self { remote: self.remote.clone(), local: Arc::new(LocalState::new(revision)) }
    }

    /// A new remote that has a copy of the history of this one, and a mirror of it.
    pub fn fork(&self) -> Self {
        let fork = Self::new(&*self.remote.address, self.local.revision.clone());
        fork.remote.state().history = self.remote.state().history.clone();
        fork
    }

    /// The mirror of another source in the same process. It has its own commits, and the same
    /// faults.
    pub fn of_other_source(&self) -> Self {
        let LocalState { revision, faults, .. } = &*self.local;
        let local = LocalState { faults: Arc::clone(faults), ..LocalState::new(revision.clone()) };
        Self { remote: self.remote.clone(), local: Arc::new(local) }
    }

    /// A person who pushes to the remote.
    pub fn person(&self, name: &str) -> SimulatedPerson {
        let author = Author { name: name.to_owned(), email: format!("{}@example.com", name.replace(' ', ".")) };
        SimulatedPerson { remote: self.remote.clone(), author }
    }

    /// Calls `faults` for each call of this mirror from now on. The callback may push as a person.
    pub fn inject_faults(&self, faults: impl FnMut(&GitCall) -> GitFault + Send + 'static) {
        *self.local.faults.lock() = Some(Box::new(faults));
    }

    /// Ends the faults.
    pub fn clear_faults(&self) {
        *self.local.faults.lock() = None;
    }

    /// The remote refuses every push with this message. `None` ends it.
    pub fn refuse_pushes(&self, why: Option<&str>) {
        self.remote.state().refusal = why.map(str::to_owned);
    }

    /// The remote refuses every push that changes this file.
    pub fn refuse_changes_of(&self, path: &str) {
        self.remote.state().guarded.insert(TreePath::new(path));
    }

    /// The remote refuses every push of Serin to this branch. `None` ends it.
    pub fn protect(&self, branch: Option<&BranchName>) {
        self.remote.state().protected = branch.cloned();
    }

    /// Ends [`Self::refuse_changes_of`].
    pub fn allow_all_changes(&self) {
        self.remote.state().guarded.clear();
    }

    /// Whether calls reach the remote. Fetched commits can always be read.
    pub fn set_reachable(&self, reachable: bool) {
        self.remote.state().down = !reachable;
    }

    /// Lowers [`Repository::max_changes`], so that a test reaches that limit with few commits.
    pub fn set_max_changes(&self, max: usize) {
        self.remote.state().max_changes = Some(max);
    }

    /// The tip of a branch of the remote.
    pub fn tip(&self, branch: &BranchName) -> Option<CommitSha> {
        self.remote.state().history.tip(branch)
    }

    /// A commit and all of its ancestors, each before its parents.
    pub fn ancestors(&self, commit: &CommitSha) -> Vec<LoggedCommit> {
        let state = self.remote.state();
        let mut found = Vec::new();
        let mut listed = BTreeSet::new();
        let mut open = Vec::from_iter(state.history.commit(commit));
        while let Some(next) = open.last().cloned() {
            match next.logged.parents().find(|parent| !listed.contains(*parent)) {
                Some(parent) => open.extend(state.history.commit(parent)),
                None => {
                    open.pop();
                    listed.insert(next.logged.sha.clone());
                    found.push(next.logged.clone());
                }
            }
        }
        found.reverse();
        found
    }

    /// The first parents of a branch, newest first. Empty if the branch does not exist.
    pub fn log(&self, branch: &BranchName) -> Vec<LoggedCommit> {
        let state = self.remote.state();
        let Some(tip) = state.history.tip(branch) else { return Vec::new() };
        state.history.log(&tip).map(|commit| commit.logged.clone()).collect()
    }

    /// The files of a commit with their contents. Empty if the commit does not exist.
    pub fn files(&self, commit: &CommitSha) -> BTreeMap<TreePath, Arc<[u8]>> {
        let state = self.remote.state();
        let Some(commit) = state.history.commit(commit) else { return BTreeMap::new() };
        let contents = |blob: &BlobId| state.history.blob(blob).unwrap_or_default();
        commit.tree.iter().map(|(path, blob)| (path.clone(), contents(blob))).collect()
    }

    /// The edits that lead from the commit `before` to the commit `after`.
    pub fn edits_between(&self, before: &CommitSha, after: &CommitSha) -> BTreeMap<TreePath, Option<Vec<u8>>> {
        let (before, after) = (self.files(before), self.files(after));
        let changed = before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path));
        changed.map(|path| (path.clone(), after.get(path).map(|text| text.to_vec()))).collect()
    }

    fn call<T>(
        &self,
        call: &GitCall,
        work: impl FnOnce(&GitFault) -> Result<T, RepositoryError>,
    ) -> Result<T, RepositoryError> {
        let fault = self.fault(call);
        match &fault {
            GitFault::FailBefore(error) => return Err(error.clone()),
            GitFault::RivalPush => self.rival_pushes(call),
            GitFault::None | GitFault::FailAfter(_) | GitFault::StaleFetch(_) => {}
        }
        let result = work(&fault);
        match fault {
            GitFault::FailAfter(error) => Err(error),
            _ => result,
        }
    }

    fn fault(&self, call: &GitCall) -> GitFault {
        // Not locked while it runs, because it may use this repository.
        let faults = self.local.faults.lock().take();
        let Some(mut faults) = faults else { return GitFault::None };
        let fault = faults(call);
        self.local.faults.lock().get_or_insert(faults);
        fault
    }

    fn rival_pushes(&self, call: &GitCall) {
        // Only branches can move.
        let ((GitCall::Publish(branch) | GitCall::FetchBranch(branch), _) | (_, Revision::Branch(branch))) =
            (call, &self.local.revision)
        else {
            return;
        };
        let rival = self.person("rival");
        let count = self.log(branch).len();
        rival.write(branch, &format!("rival/{count}"), "first\n");
    }

    fn reachable(&self) -> Result<MutexGuard<'_, ServerState>, RepositoryError> {
        let state = self.remote.state();
        if state.down {
            return Err(RepositoryError::Unreachable { address: self.address(), why: "connection refused".to_owned() });
        }
        Ok(state)
    }

    fn not_found(&self, what: String) -> RepositoryError {
        RepositoryError::NotFound { what, address: self.address() }
    }

    /// A mirror knows only the commits that it has fetched.
    fn check_fetched(&self, commit: &CommitSha) -> Result<(), RepositoryError> {
        let is_fetched = self.local.fetched.lock().commits.contains(commit);
        if is_fetched { Ok(()) } else { Err(self.not_found(format!("commit {commit}"))) }
    }

    fn fetch_now(&self, fault: &GitFault) -> Result<CommitSha, RepositoryError> {
        let state = self.reachable_unless_here()?;
        let found = match &self.local.revision {
            Revision::Branch(branch) => state.history.tip(branch),
            Revision::Tag(tag) => state.history.tag(tag),
            Revision::Commit(sha) => state.history.commit(sha).map(|_| sha.clone()),
        };
        let mut fetched = self.local.fetched.lock();
        let Some(found) = found else {
            if let Revision::Branch(branch) = &self.local.revision {
                fetched.tips.remove(branch);
            }
            return Err(self.not_found(self.local.revision.to_string()));
        };
        let found = commits_behind(&state.history, found, fault);
        state.history.fetch(&found, &mut fetched.commits);
        if let Revision::Branch(branch) = &self.local.revision {
            fetched.tips.insert(branch.clone(), found.clone());
        }
        Ok(found)
    }

    /// A fetched commit can be read without the remote.
    fn reachable_unless_here(&self) -> Result<MutexGuard<'_, ServerState>, RepositoryError> {
        if let Revision::Commit(sha) = &self.local.revision
            && self.local.fetched.lock().commits.contains(sha)
        {
            return Ok(self.remote.state());
        }
        self.reachable()
    }

    fn fetch_branch_now(&self, branch: &BranchName, fault: &GitFault) -> Result<Option<CommitSha>, RepositoryError> {
        let is_config_branch = matches!(&self.local.revision, Revision::Branch(tracked) if tracked == branch);
        if is_config_branch && let Some(tip) = self.local.fetched.lock().tips.get(branch) {
            return Ok(Some(tip.clone()));
        }
        let state = self.reachable()?;
        let mut fetched = self.local.fetched.lock();
        let Some(found) = state.history.tip(branch) else {
            fetched.tips.remove(branch);
            return Ok(None);
        };
        let found = commits_behind(&state.history, found, fault);
        state.history.fetch(&found, &mut fetched.commits);
        fetched.tips.insert(branch.clone(), found.clone());
        Ok(Some(found))
    }

    fn snapshot_now(&self, commit: &CommitSha, root: &TreePath) -> Result<Snapshot, RepositoryError> {
        let state = self.remote.state();
        let known = self.local.fetched.lock().commits.contains(commit);
        let found = state.history.commit(commit).filter(|_| known);
        let found = found.ok_or_else(|| self.not_found(format!("commit {commit}")))?;
        let directory = root.as_str().trim_matches('/');
        let mut files = found.tree.clone();
        if !directory.is_empty() {
            let prefix = format!("{directory}/");
            files = files.into_iter().filter(|(path, _)| path.as_str().starts_with(&prefix)).collect();
            let had_files = |commit: Arc<Commit>| commit.tree.keys().any(|path| path.as_str().starts_with(&prefix));
            if files.is_empty() && !state.history.log(commit).any(had_files) {
                return Err(self.not_found(format!("directory \"{directory}\"")));
            }
        }
        Ok(Snapshot { commit: commit.clone(), files, skipped: BTreeMap::new() })
    }

    fn read_now(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        let state = self.remote.state();
        blobs
            .iter()
            .map(|id| match state.history.blob(id) {
                Some(contents) => Ok(u64::try_from(contents.len()).is_ok_and(|size| size <= limit).then_some(contents)),
                None => Err(RepositoryError::Mirror { address: self.address(), why: format!("blob {id} not found") }),
            })
            .collect()
    }

    fn contains_now(&self, tip: &CommitSha, commit: &CommitSha) -> bool {
        let state = self.remote.state();
        let fetched = self.local.fetched.lock();
        fetched.commits.contains(tip) && fetched.commits.contains(commit) && state.history.contains(tip, commit)
    }

    fn publish_now(&self, publication: &Publication) -> Result<PublishOutcome, RepositoryError> {
        let Publication { branch, expected_tip, commits } = publication;
        let mut state = self.reachable()?;
        let mut fetched = self.local.fetched.lock();
        let now = state.history.tip(branch);
        if let Some(sha) = expected_tip
            && state.history.commit(sha).is_none()
        {
            return Ok(PublishOutcome::RemoteMoved { found: now });
        }
        let mut ids: Vec<CommitSha> = Vec::with_capacity(commits.len());
        for new in commits {
            let below = ids.last().or(expected_tip.as_ref()).cloned();
            ids.push(state.history.add(below.as_ref(), new));
        }
        let Some(new) = ids.last().cloned() else { return Ok(PublishOutcome::Published(ids)) };
        // An earlier push of the same commits may have arrived.
        let has_arrived = now.as_ref().is_some_and(|now| state.history.contains(now, &new));
        if !has_arrived {
            if now != *expected_tip {
                if let Some(now) = &now {
                    state.history.fetch(now, &mut fetched.commits);
                }
                return Ok(PublishOutcome::RemoteMoved { found: now });
            }
            if let Some(why) = state.refusal.clone() {
                return Ok(PublishOutcome::Refused { why });
            }
            if state.protected.as_ref() == Some(branch) {
                return Ok(PublishOutcome::Refused { why: format!("{branch} is protected") });
            }
            let mut changed = publication.commits.iter().flat_map(|commit| commit.edits.keys());
            if let Some(path) = changed.find(|path| state.guarded.contains(*path)) {
                return Ok(PublishOutcome::Refused { why: format!("{path} is protected") });
            }
            state.history.move_branch(branch, &new);
            state.wake();
        }
        state.history.fetch(&new, &mut fetched.commits);
        fetched.tips.insert(branch.clone(), new);
        Ok(PublishOutcome::Published(ids))
    }
}

#[async_trait]
impl Repository for SimulatedRepository {
    fn max_changes(&self) -> usize {
        self.remote.state().max_changes.unwrap_or(crate::MAX_CHANGES)
    }

    fn address(&self) -> String {
        self.remote.address.to_string()
    }

    async fn fetch(&self) -> Result<CommitSha, RepositoryError> {
        self.call(&GitCall::Fetch, |fault| self.fetch_now(fault))
    }

    async fn fetch_branch(&self, branch: &BranchName) -> Result<Option<CommitSha>, RepositoryError> {
        self.call(&GitCall::FetchBranch(branch.clone()), |fault| self.fetch_branch_now(branch, fault))
    }

    async fn list_branches(&self, prefix: &str) -> Result<Vec<BranchName>, RepositoryError> {
        Ok(self.reachable()?.history.branches().filter(|branch| branch.as_str().starts_with(prefix)).cloned().collect())
    }

    async fn blob_at(&self, commit: &CommitSha, path: &TreePath) -> Result<Option<BlobId>, RepositoryError> {
        self.call(&GitCall::Read, |_| {
            self.check_fetched(commit)?;
            let found = self.remote.state().history.commit(commit);
            let found = found.ok_or_else(|| self.not_found(format!("commit {commit}")))?;
            Ok(found.tree.get(path).cloned())
        })
    }

    async fn snapshot(&self, commit: &CommitSha, root: &TreePath) -> Result<Snapshot, RepositoryError> {
        self.call(&GitCall::Snapshot(commit.clone()), |_| self.snapshot_now(commit, root))
    }

    async fn read(&self, blobs: &[BlobId], limit: u64) -> Result<Vec<Option<Arc<[u8]>>>, RepositoryError> {
        self.call(&GitCall::Read, |_| self.read_now(blobs, limit))
    }

    async fn earlier_versions(&self, commit: &CommitSha, paths: &[TreePath]) -> Result<FileVersions, RepositoryError> {
        self.check_fetched(commit)?;
        let state = self.remote.state();
        let versions = |path: &TreePath| {
            let mut versions: Vec<FileVersion> = Vec::new();
            for commit in state.history.log(commit) {
                let Some(blob) = commit.tree.get(path).cloned() else { break };
                let parent = commit.logged.parent.clone();
                match versions.last_mut().filter(|last| last.blob == blob) {
                    Some(last) => last.parent = parent,
                    None => versions.push(FileVersion { blob, parent }),
                }
            }
            (path.clone(), versions)
        };
        Ok(paths.iter().map(versions).collect())
    }

    async fn last_change_in(
        &self,
        commit: &CommitSha,
        paths: &[TreePath],
        end: SearchEnd,
    ) -> Result<Option<LastChange>, RepositoryError> {
        self.check_fetched(commit)?;
        Ok(self.remote.state().history.last_change(commit, paths, end))
    }

    async fn paths_changed_since(&self, commit: &CommitSha, since: &CommitSha) -> Option<Vec<TreePath>> {
        self.check_fetched(commit).ok()?;
        let mut paths = Vec::new();
        let mut commit = commit.clone();
        while commit != *since {
            let logged = self.remote.state().history.commit(&commit)?.logged.clone();
            let parent = logged.parent.filter(|_| logged.merged.is_none())?;
            paths.extend(self.edits_between(&parent, &commit).into_keys());
            commit = parent;
        }
        Some(paths)
    }

    async fn commit_info(&self, commit: &CommitSha) -> Result<Option<CommitInfo>, RepositoryError> {
        let logged = self.remote.state().history.commit(commit).map(|found| found.logged.clone());
        Ok(logged.map(|it| CommitInfo {
            subject: it.subject().to_owned(),
            commit: it.sha,
            author: it.author.name,
            at: it.at,
        }))
    }

    async fn commit_messages(&self, commit: &CommitSha) -> Result<Vec<String>, RepositoryError> {
        Ok(Vec::from_iter(self.remote.state().history.commit(commit).map(|found| found.logged.message.clone())))
    }

    async fn expand_hash(&self, prefix: &str) -> Result<Option<CommitSha>, RepositoryError> {
        Ok(self.local.fetched.lock().commits.iter().find(|commit| commit.as_str().starts_with(prefix)).cloned())
    }

    async fn trailer(
        &self,
        commit: &CommitSha,
        name: &'static str,
        author: &str,
    ) -> Result<Option<String>, RepositoryError> {
        self.call(&GitCall::Read, |_| {
            self.check_fetched(commit)?;
            let state = self.remote.state();
            let trailer = |commit: &Commit| trailer_of(&commit.logged.message, name);
            let found = state
                .history
                .log(commit)
                .find(|commit| trailer(commit).is_some() || commit.logged.author.name != author);
            Ok(found.and_then(|commit| trailer(&commit)))
        })
    }

    async fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> Result<bool, RepositoryError> {
        self.call(&GitCall::Contains, |_| Ok(self.contains_now(tip, commit)))
    }

    async fn publish(&self, publication: &Publication) -> Result<PublishOutcome, RepositoryError> {
        self.call(&GitCall::Publish(publication.branch.clone()), |_| self.publish_now(publication))
    }

    async fn read_proposal(&self, branch: &BranchName) -> Result<Option<ProposedCommit>, RepositoryError> {
        let tip =
            self.call(&GitCall::FetchBranch(branch.clone()), |_| self.fetch_branch_now(branch, &GitFault::None))?;
        let Some(found) = tip.and_then(|tip| self.remote.state().history.commit(&tip)) else { return Ok(None) };
        let LoggedCommit { sha: id, parent: base, message, author, at, .. } = found.logged.clone();
        let edits = base.as_ref().map(|base| self.edits_between(base, &id)).unwrap_or_default();
        Ok(Some(ProposedCommit { id, base, commit: NewCommit { message, author, at, edits }, is_verified: true }))
    }

    async fn propose(&self, proposal: &Proposal) -> Result<PublishOutcome, RepositoryError> {
        let Proposal { branch, expected_tip, base, commit } = proposal;
        self.call(&GitCall::Publish(branch.clone()), |_| {
            let mut state = self.reachable()?;
            Ok(match (state.history.tip(branch), state.refusal.clone()) {
                (found, _) if found != *expected_tip => PublishOutcome::RemoteMoved { found },
                (_, Some(why)) => PublishOutcome::Refused { why },
                (_, None) => {
                    let new = state.history.add(Some(base), commit);
                    state.history.move_branch(branch, &new);
                    PublishOutcome::Published(vec![new])
                }
            })
        })
    }

    async fn delete_proposal(&self, branch: &BranchName, tip: &CommitSha) -> Result<bool, RepositoryError> {
        let mut state = self.reachable()?;
        let is_at_tip = state.history.tip(branch).as_ref() == Some(tip);
        is_at_tip.then(|| state.history.delete_branch(branch));
        Ok(is_at_tip)
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        // One message is enough: the reader fetches everything.
        let (sender, receiver) = mpsc::channel(0);
        self.remote.state().readers.push(sender);
        receiver.chain(stream::pending()).boxed()
    }
}

/// The state of one mirror.
struct LocalState {
    revision: Revision,
    fetched: Mutex<Fetched>,
    faults: Arc<Mutex<Option<Faults>>>,
}

#[derive(Debug, Default)]
struct Fetched {
    commits: BTreeSet<CommitSha>,
    tips: BTreeMap<BranchName, CommitSha>,
}

impl LocalState {
    fn new(revision: Revision) -> Self {
        Self { revision, fetched: Mutex::default(), faults: Arc::default() }
    }
}

impl fmt::Debug for LocalState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalState").field("revision", &self.revision).finish_non_exhaustive()
    }
}

/// The tip that a server with an old state returns.
fn commits_behind(history: &History, tip: CommitSha, fault: &GitFault) -> CommitSha {
    let GitFault::StaleFetch(behind) = fault else { return tip };
    let oldest = history.log(&tip).take(behind.saturating_add(1)).last();
    oldest.map_or(tip, |commit| commit.logged.sha.clone())
}
