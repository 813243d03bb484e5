//! A source: a directory of a repository at a revision, with what the tasks keep about it.
//!
//! `status.rs` reports the manifests that are not applied. `all.rs` decides with whose rights Serin
//! writes an object.

pub(super) mod all;
pub(crate) mod commit_board;
mod content_history;
mod file_loader;
mod files;
mod history;
pub(crate) mod host;
mod loaded;
pub mod manifest_history;
pub(crate) mod outbox;
mod overlay;
mod own_commits;
mod object_history;
mod remote;
pub(crate) mod request_book;
mod status;
pub(crate) mod status_files;
pub(crate) mod sync_state;
pub(crate) mod unapplied;

use std::path::Path;
use std::sync::Arc;

use content_history::LostContent;
use files::Files;
use host::SourceHost;
use jiff::Timestamp;
use overlay::OverlayViews;
use own_commits::OwnCommits;
use parking_lot::Mutex;
use remote::RemoteState;
use tokio::sync::watch;

use crate::reconcile::sources::outbox::Outbox;
use crate::reconcile::sources::status_files::OtherBranches;
use crate::reconcile::sources::sync_state::SyncState;
use crate::reconcile::sources::unapplied::UnappliedObjects;
use crate::settings::SourceOptions;
use serin_base::ids::{AgentKey, ClusterName, CommitSha};
use serin_base::object::ObjectKey;
use serin_engine::DecisionProgress;
use serin_engine::input::freeze::Freeze;
use serin_git::{RepoAddress, Repository, RepositoryError};
use serin_manifest::apply::{CONFIRM_PRUNE, SkippedObject, SyncPlan, stop_large_prune};
use serin_manifest::decision::Decision;
use serin_report::DecidedDirectory;
use serin_revert::render::ManifestTree;

pub(crate) use files::FetchGuard;
pub use loaded::LoadedCommit;
pub(crate) use status::MAX_NAMED;

/// A source and its state. Each part has a lock of its own, and holds it for one call at most.
pub struct Source {
    pub options: SourceOptions,
    pub repository: Arc<dyn Repository>,
    pub tree: ManifestTree,
    overlay_views: OverlayViews,
    pub(crate) other_branches: OtherBranches,
    files: Files,
    pub remote: RemoteState,
    pub sync_state: SyncState,
    pub unapplied: UnappliedObjects,
    pub(crate) outbox: Outbox,
    pub(crate) host: Option<SourceHost>,
    /// The freeze at the last call of `has_new_freeze`.
    known_freeze: Mutex<Option<Freeze>>,
    /// The other clusters that decide about the same manifests.
    pub(crate) rivals: Mutex<Vec<ClusterName>>,
    /// The problems that the status branch was told about.
    pub(crate) known_problems: Mutex<Vec<String>>,
    pub(crate) own_commits: OwnCommits,
    /// Locked while a copy of content is made or deleted.
    pub(crate) copying: tokio::sync::Mutex<()>,
    lost_content: LostContent,
    summary: watch::Sender<Option<String>>,
}

impl Source {
    /// A source that was not fetched yet.
    pub fn new(options: SourceOptions, repository: Arc<dyn Repository>) -> Self {
        Self {
            tree: ManifestTree::new(Arc::clone(&repository), &options.root, &options.rules),
            overlay_views: OverlayViews::default(),
            other_branches: OtherBranches::default(),
            options,
            repository,
            remote: RemoteState::default(),
            files: Files::default(),
            sync_state: SyncState::default(),
            unapplied: UnappliedObjects::default(),
            outbox: Outbox::default(),
            host: None,
            known_freeze: Mutex::default(),
            rivals: Mutex::default(),
            known_problems: Mutex::default(),
            own_commits: OwnCommits::default(),
            copying: tokio::sync::Mutex::default(),
            lost_content: LostContent::default(),
            summary: watch::Sender::new(None),
        }
    }

    /// Starts with the files of another source, so that it only parses those that differ.
    pub fn reuse_files(&self, other: &Self) {
        self.files.reuse(&other.files);
        self.tree.reuse(&other.tree);
    }

    /// Forgets the loaded commit and all decisions, because another leader may have changed the
    /// branch. A sync of an old commit would revert what people have pushed since.
    pub(crate) fn start_over(&self) {
        // In this order, a sync that begins in between has no effect.
        self.remote.start_over();
        self.files.start_over();
        self.sync_state.start_over();
        self.unapplied.start_over();
        self.outbox.clear();
        if let Some(host) = &self.host {
            host.book.clear();
            host.board.clear();
        }
    }

    /// The commit that was loaded last.
    pub fn loaded(&self) -> Option<Arc<LoadedCommit>> {
        self.files.loaded()
    }

    /// Loads the manifests of a commit. Reads only files that have changed since the last one.
    pub async fn load(&self, commit: &CommitSha) -> Result<Arc<LoadedCommit>, RepositoryError> {
        let guard = self.begin_fetch().await;
        self.load_fetched(&guard, commit).await
    }

    /// Waits until no other pass fetches this source.
    pub async fn begin_fetch(&self) -> FetchGuard<'_> {
        self.files.begin_fetch().await
    }

    /// Loads a commit that was fetched under `guard`. If [`Self::start_over`] was called since, the
    /// commit is returned but not stored.
    pub async fn load_fetched(
        &self,
        guard: &FetchGuard<'_>,
        commit: &CommitSha,
    ) -> Result<Arc<LoadedCommit>, RepositoryError> {
        let loaded = self.files.load(guard, commit, &self.tree, &self.options).await;
        loaded.inspect_err(|error| self.remote.load_failed(commit, error))
    }

    /// Refuses a `tip` that is older than the `applied` commit, if commits must be signed. An old
    /// commit keeps its valid signature, so a reset to it needs no key.
    pub(crate) async fn refuse_reset(&self, applied: &CommitSha, tip: &CommitSha) -> Result<(), RepositoryError> {
        let is_guarded = self.options.requires_signatures && self.options.branch.is_some();
        if !is_guarded || !self.repository.contains(applied, tip).await? {
            return Ok(());
        }
        let (from, to) = (applied.short(), tip.short());
        let why = format!("the branch was reset from {from} to the older commit {to}; push a new signed commit");
        let error = RepositoryError::Unsigned { why };
        self.remote.load_failed(tip, &error);
        Err(error)
    }

    /// Reads the history of unreadable files, so that other objects can be pruned. Returns
    /// whether there were any to read.
    pub async fn read_history(&self) -> Result<bool, RepositoryError> {
        self.files.read_history(&self.tree).await
    }

    /// Takes the deletions out of a plan that would delete too many objects, unless a trailer of
    /// the commit confirms them. Returns the reason if it does so.
    pub async fn stop_unconfirmed_prune(
        &self,
        loaded: &LoadedCommit,
        plan: &mut SyncPlan,
    ) -> Result<Option<String>, RepositoryError> {
        let confirmed = self.repository.trailer(&loaded.commit, CONFIRM_PRUNE, &self.options.author.name).await?;
        Ok(stop_large_prune(plan, &loaded.desired, self.options.max_prune_percent, confirmed.as_deref()))
    }

    /// Whether a commit was loaded, or could not be fetched or loaded. Until then, other sources
    /// wait before they take over or delete objects.
    pub fn was_tried(&self) -> bool {
        self.loaded().is_some() || self.remote.error().is_some()
    }

    /// The loaded commit, and what is wrong, for people. `None` before the first fetch.
    pub fn summary(&self) -> watch::Receiver<Option<String>> {
        self.summary.subscribe()
    }

    /// `other` is a problem that only the controller knows.
    pub(crate) fn update_summary(&self, other: Option<String>) {
        let loaded = self.loaded();
        let unreadable = || {
            let why = loaded.as_ref()?.unreadable()?;
            Some(format!("nothing is deleted while a file cannot be read: {why}"))
        };
        let problem = self.remote.error().or_else(|| self.unapplied.prune_stop()).or_else(unreadable).or(other);
        let commit = loaded.as_ref().map(|loaded| format!("at {}", loaded.commit.short()));
        let parts: Vec<String> = commit.into_iter().chain(problem).collect();
        let summary = (!parts.is_empty()).then(|| parts.join("; "));
        self.summary.send_if_modified(|known| {
            let is_new = *known != summary;
            *known = summary;
            is_new
        });
    }

    /// Fetches the revision that the source follows.
    pub async fn fetch(&self, now: Timestamp) -> Result<CommitSha, RepositoryError> {
        self.remote.fetch(&self.options.name, &*self.repository, now).await
    }

    /// Whether a sync has finished since the start.
    pub fn has_synced(&self) -> bool {
        self.sync_state.commit().is_some()
    }

    /// Whether the loaded commit was not synced yet. The pass that loaded it may have failed before
    /// it queued the sync.
    pub(crate) fn awaits_sync(&self) -> bool {
        self.loaded().is_some_and(|loaded| self.sync_state.commit().as_ref() != Some(&loaded.commit))
    }

    /// Remembers which objects a sync deletes, and which it leaves to other sources. Returns the
    /// objects that are not pruned for a new reason.
    pub(crate) fn note_plan(&self, plan: &SyncPlan) -> Vec<SkippedObject> {
        self.unapplied.note_plan(plan, self.loaded().as_ref().map(|loaded| &loaded.desired))
    }

    /// Whether the live object has to be pruned, if it belongs to this source.
    pub(crate) fn prunes(&self, key: &ObjectKey) -> bool {
        let Some(loaded) = self.loaded() else { return false };
        let desired = &loaded.desired;
        let is_in_git = desired.objects.contains_key(key) || desired.invalid.contains(key);
        let is_suspended = !desired.allows_pruning() || self.unapplied.prune_stop().is_some();
        !is_in_git && !is_suspended && !self.unapplied.is_kept(key) && !self.unapplied.has_refused_namesake(key)
    }

    /// Why an agent of this source has no manifest, but was not deleted. `None`: it was, or the
    /// source is not loaded yet.
    pub(crate) fn why_absent(&self, agent: &AgentKey) -> Option<String> {
        self.remote.load_error().or_else(|| {
            let loaded = self.loaded().filter(|loaded| !loaded.contains(&ObjectKey::agent(agent)))?;
            let unreadable = loaded.unreadable();
            let unreadable =
                unreadable.map(|why| format!("manifest not found, but it may be in a file that cannot be read: {why}"));
            unreadable.or_else(|| self.unapplied.prune_stop())
        })
    }

    /// Whether another source follows the same branch of the same repository.
    pub(crate) fn is_sibling_of(&self, other: &Self) -> bool {
        self.options.name != other.options.name
            && self.options.branch.is_some()
            && self.options.branch == other.options.branch
            && self.is_of_repository_of(other)
    }

    /// Whether both follow the same repository, even if its address is written in two ways.
    fn is_of_repository_of(&self, other: &Self) -> bool {
        let (one, another) = (self.repository.address(), other.repository.address());
        let parsed = |address: &str| RepoAddress::parse(address, Path::new("/")).ok();
        one == another
            || parsed(&one).zip(parsed(&another)).is_some_and(|(one, another)| one.is_same_repository(&another))
    }

    /// Whether both write their status to the same branch.
    pub(crate) fn shares_status_with(&self, other: &Self) -> bool {
        let branch = |source: &Self| source.options.status.as_ref().map(|(branch, _)| branch.clone());
        branch(self) == branch(other) && self.is_of_repository_of(other)
    }

    /// Whether `.serin/freeze` has changed since the last call.
    pub(crate) fn has_new_freeze(&self, loaded: &LoadedCommit) -> bool {
        let before = std::mem::replace(&mut *self.known_freeze.lock(), loaded.freeze.clone());
        before != loaded.freeze
    }

    /// Adds a decision for the commit `tip` to the outbox. Returns whether a push has to be queued.
    #[must_use]
    pub(crate) fn add_decision(&self, decision: &Decision, tip: &CommitSha) -> bool {
        self.decided_directory().is_some() && self.outbox.add(decision, tip)
    }

    /// The state of the last decision about an agent.
    pub(crate) fn decision_progress(&self, agent: &AgentKey) -> DecisionProgress {
        match &self.options {
            SourceOptions { rules, .. } if !rules.decides => DecisionProgress::Elsewhere,
            SourceOptions { branch: None, .. } => DecisionProgress::ReadOnly,
            SourceOptions { .. } => self.queued_progress(agent),
        }
    }

    /// The directory whose rollouts this cluster decides. `None`: it decides about none.
    pub(crate) fn decided_directory(&self) -> Option<DecidedDirectory> {
        let branch = self.options.branch.clone().filter(|_| self.options.rules.decides)?;
        let Self { options: SourceOptions { root, requires_signatures, .. }, .. } = self;
        Some(DecidedDirectory { branch, path: root.clone(), requires_signatures: *requires_signatures })
    }
}
