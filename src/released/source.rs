//! A source: a directory of a repository at a revision.

use std::sync::Arc;

use jiff::SignedDuration;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::git::{Author, Repository, RepositoryError};
use crate::ids::{BranchName, CommitSha, SourceName, TenantAccount, TreePath};
use crate::manifest::{Rules, Schemas};
use crate::policy::Policies;
use crate::reconcile::sources;
use crate::settings::{self, Settings, SourceSettings};

pub use crate::reconcile::sources::LoadedCommit;

/// The settings of a source.
#[derive(Clone, Debug)]
pub struct SourceOptions {
    /// Its name.
    pub name: SourceName,
    /// The directory with the manifests. Empty: the whole repository.
    pub root: TreePath,
    /// The config branch. `None`: the source follows a tag or a commit, so Serin cannot push.
    pub branch: Option<BranchName>,
    /// The author of Serin's commits.
    pub author: Author,
    /// Whether decisions are noted in annotations of the manifests.
    pub annotates_outcomes: bool,
    /// Whether only signed commits are applied.
    pub requires_signatures: bool,
    /// Which objects may be applied.
    pub rules: Rules,
    /// The policies of the settings.
    pub policies: Arc<Policies>,
    /// The ServiceAccount that writes its objects. `None`: Serin itself.
    pub tenant: Option<TenantAccount>,
    /// The sources whose objects this one takes over when they were deleted there.
    pub adopt_from: Vec<SourceName>,
    /// The share of its objects that a sync may delete without a confirmation.
    pub max_prune_percent: u8,
    /// How often the branch is fetched.
    pub poll_interval: SignedDuration,
    /// The status branch, and the shortest time between two commits on it.
    pub status: Option<(BranchName, SignedDuration)>,
}

impl SourceOptions {
    /// Takes the options of a source from the settings.
    pub fn new(source: &SourceSettings, settings: &Settings) -> Self {
        Self::of(&Settings { sources: vec![source.clone()], ..settings.clone() }.to_successor().sources[0].options)
    }

    pub(super) fn of(options: &settings::SourceOptions) -> Self {
        convert!(options into Self {
            name, root, branch, author, annotates_outcomes, requires_signatures, policies, tenant, adopt_from,
            max_prune_percent, poll_interval, status;
            rules: Rules::of(&options.rules)
        })
    }

    pub(super) fn to_successor(&self) -> settings::SourceOptions {
        convert!(self into settings::SourceOptions {
            name, root, branch, author, annotates_outcomes, requires_signatures, policies, tenant, adopt_from,
            max_prune_percent, poll_interval, status;
            rules: self.rules.to_successor(), ..settings::SourceOptions::unrestricted("", "")
        })
    }
}

/// A source and its state.
pub struct Source {
    /// Its settings.
    pub options: SourceOptions,
    /// Its repository.
    pub repository: Arc<dyn Repository>,
    /// The successor, and the `options` that it was made for.
    successor: Mutex<(Arc<sources::Source>, settings::SourceOptions)>,
}

impl Source {
    /// A source that was not fetched yet.
    pub fn new(options: SourceOptions, repository: Arc<dyn Repository>, _schemas: Arc<Schemas>) -> Self {
        Self::of(Arc::new(sources::Source::new(options.to_successor(), repository)))
    }

    /// The commit that was loaded last.
    pub fn loaded(&self) -> Option<Arc<LoadedCommit>> {
        self.successor.lock().0.loaded()
    }

    /// Loads the manifests of a commit. Reads only files that have changed since the last one.
    ///
    /// # Errors
    /// If the commit cannot be read.
    pub async fn load(&self, commit: &CommitSha) -> Result<Arc<LoadedCommit>, RepositoryError> {
        self.to_successor().load(commit).await
    }

    /// Reads the history of unreadable files, so that other objects can be pruned. Returns
    /// whether there were any to read.
    ///
    /// # Errors
    /// If they cannot be read.
    pub async fn read_history(&self) -> Result<bool, RepositoryError> {
        self.to_successor().read_history().await
    }

    /// The loaded commit, and what is wrong, for people. `None` before the first fetch.
    pub fn summary(&self) -> watch::Receiver<Option<String>> {
        self.to_successor().summary()
    }

    pub(super) fn of(successor: Arc<sources::Source>) -> Self {
        let (options, repository) = (SourceOptions::of(&successor.options), Arc::clone(&successor.repository));
        Self { successor: Mutex::new((successor, options.to_successor())), options, repository }
    }

    /// A program can change the public fields. The source then starts again with their new values.
    pub(super) fn to_successor(&self) -> Arc<sources::Source> {
        let (mut guard, options) = (self.successor.lock(), self.options.to_successor());
        let (source, known) = &mut *guard;
        if *known != options || !Arc::ptr_eq(&source.repository, &self.repository) {
            known.clone_from(&options);
            *source = Arc::new(sources::Source::new(options, Arc::clone(&self.repository)));
        }
        Arc::clone(source)
    }
}
