//! Loads the manifests of a source for a command, as the controller does.

use std::sync::Arc;

use serin_base::ids::CommitSha;
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::SourceOptions;
use serin_git::{Repository, RepositoryError};

/// The manifests of one commit, and the source that can read their files and their history.
pub(crate) struct LoadedSource {
    pub(crate) source: Source,
    pub(crate) loaded: Arc<LoadedCommit>,
}

impl LoadedSource {
    /// Loads a commit that the repository has.
    pub(crate) async fn at(
        repository: Arc<dyn Repository>,
        commit: &CommitSha,
        options: SourceOptions,
    ) -> Result<Self, RepositoryError> {
        Self::load(Source::new(options, repository), commit).await
    }

    /// Fetches and loads the newest commit, or the working tree of a checkout.
    pub(crate) async fn fetch(
        repository: Arc<dyn Repository>,
        options: SourceOptions,
    ) -> Result<Self, RepositoryError> {
        let commit = repository.fetch().await?;
        Self::at(repository, &commit, options).await
    }

    /// Like [`Self::fetch`], but parses only the files that differ from those of `known`.
    pub(crate) async fn fetch_reusing(
        repository: Arc<dyn Repository>,
        options: SourceOptions,
        known: &Source,
    ) -> Result<Self, RepositoryError> {
        let commit = repository.fetch().await?;
        let source = Source::new(options, repository);
        source.reuse_files(known);
        Self::load(source, &commit).await
    }

    async fn load(source: Source, commit: &CommitSha) -> Result<Self, RepositoryError> {
        let loaded = source.load(commit).await?;
        Ok(Self { source, loaded })
    }

    /// Finds out which objects the unreadable files may have, so that the others can be pruned.
    pub(crate) async fn read_history(&mut self) -> Result<(), RepositoryError> {
        if self.source.read_history().await?
            && let Some(loaded) = self.source.loaded()
        {
            self.loaded = loaded;
        }
        Ok(())
    }
}
