//! The manifests to compare: from a clone, a directory or a remote repository.

use std::borrow::Cow;
use std::sync::Arc;

use crate::cli::check::behind_note;
use crate::cli::common::connect::{CommandMirror, command_mirror, repository_failure};
use crate::cli::common::live_objects::LiveObjects;
use crate::cli::common::loaded_source::LoadedSource;
use crate::cli::common::source::source_of;
use crate::cli::diff::DiffArgs;
use crate::cli::exit::{Failure, usage};
use crate::cli::output::print_note;
use serin_base::ids::{BranchName, CommitSha, SourceName};
use serin_base::object::ObjectKey;
use serin_controller::reconcile::sources::{LoadedCommit, Source};
use serin_controller::settings::resolve::load;
use serin_controller::settings::validated::{Settings, SourceSettings};
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_git::checkout::Checkout;
use serin_git::{Repository, RepositoryError, Revision};
use serin_manifest::apply::ownership::{SourceView, SourceViews};
use serin_manifest::apply::{SyncPlan, stop_large_prune};

/// Where the name of the source comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceNamedBy {
    SettingsFile,
    Flag,
    /// Nobody has named it.
    Default,
}

pub(crate) struct DiffInput {
    pub(crate) settings: Settings,
    /// The source that the manifests belong to.
    pub(crate) source: SourceSettings,
    named_by: SourceNamedBy,
    pub(crate) loaded: Arc<LoadedCommit>,
    /// Where the manifests are, for people.
    pub(super) place: String,
    reader: Source,
    /// Keeps a temporary mirror until the end of the command.
    _mirror: Option<CommandMirror>,
}

impl DiffInput {
    pub(crate) async fn read(
        args: DiffArgs,
        mut given: GivenSettings,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let DiffArgs { directory, revision, source: source_name, config, output: _ } = args;
        if directory.is_some() && given.first_flag(|key| key == "sources[].repo").is_some() {
            return Err(usage("PATH cannot be used with --repo"));
        }
        if let Some(file) = directory.as_deref().filter(|path| environment.current_dir.join(path).is_file()) {
            return Err(usage(format!("{file} is a file\n  hint: use the path of its directory")));
        }
        let config = config.filter(|config| !config.is_empty());
        let checkout = if directory.is_none() && (config.is_some() || given.text("sources[].repo").is_some()) {
            None
        } else {
            let directory = environment.current_dir.join(directory.as_deref().unwrap_or("."));
            let checkout = Checkout::find(&directory).map_err(repository_failure)?;
            // A variable may name the repository of the daemon.
            given = given.without(|key| key == "sources[].repo");
            if config.is_none() {
                given = given.with("sources[].repo", checkout.root().display().to_string());
                if given.text("sources[].path").is_none() {
                    given = given.with("sources[].path", checkout.path_of(&directory).unwrap_or_default());
                }
            }
            Some(checkout)
        };
        let settings_use = if checkout.is_some() { SettingsUse::Files } else { SettingsUse::Repository };
        let settings = load(config.as_deref(), given, environment, settings_use).map_err(Failure::usage)?.settings;
        let named_by = match (&config, &source_name) {
            (Some(_), _) => SourceNamedBy::SettingsFile,
            (None, Some(_)) => SourceNamedBy::Flag,
            (None, None) => SourceNamedBy::Default,
        };
        let source = source_of(&settings, config.as_deref(), source_name.as_deref())?;
        let input = match checkout {
            Some(checkout) => Self::from_checkout(settings, source, checkout, revision.as_deref()).await,
            None => Self::from_remote(settings, source, revision.as_deref()).await,
        };
        Ok(Self { named_by, ..input? })
    }

    /// Without a name, takes that of the source that owns the live objects.
    pub(crate) fn find_source_name(&mut self, live: &LiveObjects) {
        if let (SourceNamedBy::Default, Some(owner)) = (self.named_by, live.owner(&self.loaded.desired)) {
            self.source.options.name = SourceName::new(owner);
        }
    }

    /// Why an object of the source `owner` is refused. `None`: the settings file says why.
    pub(super) fn why_foreign(&self, key: &ObjectKey, owner: &str) -> Option<String> {
        let why = || {
            format!("{key} belongs to source {owner}; to compare the manifests of that source, set --source {owner}")
        };
        (self.named_by != SourceNamedBy::SettingsFile).then(why)
    }

    async fn from_checkout(
        settings: Settings,
        source: SourceSettings,
        checkout: Checkout,
        revision: Option<&str>,
    ) -> Result<Self, Failure> {
        let checkout = match revision {
            Some(revision) => checkout.at(revision).map_err(repository_failure)?,
            None if checkout.has_working_tree() => checkout,
            None => return Err(usage("--revision is required in a bare repository")),
        };
        let at = match (revision, checkout.head()) {
            (Some(revision), Some(commit)) if !commit.as_str().starts_with(revision) => {
                format!("{revision} ({})", commit.short())
            }
            (Some(_), Some(commit)) => commit.short().to_owned(),
            _ => "the working tree".to_owned(),
        };
        let place = format!("{at} of {}", checkout.address());
        behind_note(&checkout, &source.options).iter().for_each(|note| print_note(note));
        let repository: Arc<dyn Repository> = Arc::new(checkout);
        let commit = repository.fetch().await.map_err(repository_failure)?;
        Self::load(settings, source, repository, &commit, place, None).await
    }

    async fn from_remote(
        settings: Settings,
        mut source: SourceSettings,
        revision: Option<&str>,
    ) -> Result<Self, Failure> {
        if let Some(revision) = revision {
            source.revision = commit_or_branch(revision);
        }
        let mut fetched = fetch(&settings, &source).await;
        if let (Err(RepositoryError::NotFound { .. }), Some(revision)) = (&fetched, revision) {
            source.revision = Revision::Tag(revision.to_owned());
            fetched = fetch(&settings, &source).await;
            if let Err(RepositoryError::NotFound { what, .. }) = &mut fetched {
                *what = format!("branch, tag or commit {revision:?}");
            }
        }
        let (mirror, commit) = fetched.map_err(repository_failure)?;
        let place = format!("{} of {}", commit.short(), mirror.mirror.address());
        let repository: Arc<dyn Repository> = mirror.mirror.clone();
        Self::load(settings, source, repository, &commit, place, Some(mirror)).await
    }

    async fn load(
        settings: Settings,
        source: SourceSettings,
        repository: Arc<dyn Repository>,
        commit: &CommitSha,
        place: String,
        mirror: Option<CommandMirror>,
    ) -> Result<Self, Failure> {
        let mut read =
            LoadedSource::at(repository, commit, source.options.clone()).await.map_err(repository_failure)?;
        // The mirror of a remote is shallow, and the whole history may be large.
        if mirror.is_none() && !read.loaded.desired.allows_pruning() {
            // Without the history, the diff shows that nothing is pruned.
            _ = read.read_history().await;
        }
        let place = match source.options.root.as_str() {
            "" => place,
            directory => format!("{directory} in {place}"),
        };
        Ok(Self {
            settings,
            source,
            named_by: SourceNamedBy::Default,
            loaded: read.loaded,
            place,
            reader: read.source,
            _mirror: mirror,
        })
    }

    /// The sources that may own an object. Only the manifests of this source were read.
    pub(super) fn sources(&self) -> SourceViews<'_> {
        SourceViews(vec![SourceView {
            source: &self.source.options.name,
            installation: None,
            adopts_from: &self.source.options.adopt_from,
            rules: Cow::Borrowed(&self.source.options.rules),
            desired: Some(&self.loaded.desired),
            skipped: Some(&self.loaded.skipped),
            was_tried: true,
            is_behind: false,
        }])
    }

    /// The names of the other sources in the settings.
    pub(super) fn other_sources(&self) -> Vec<&str> {
        let names = self.settings.sources.iter().map(|source| source.options.name.as_str());
        // Without a settings file, the only source may have another name there.
        names.filter(|name| *name != self.source.options.name.as_str() && self.settings.sources.len() > 1).collect()
    }

    /// Why the daemon would not prune the objects of a plan. `None`: it would.
    pub(super) async fn prune_stop(&self, mut plan: SyncPlan) -> Option<String> {
        match self.reader.stop_unconfirmed_prune(&self.loaded, &mut plan).await {
            Ok(why) => why,
            // An unreadable commit message confirms nothing.
            Err(_) => stop_large_prune(&mut plan, &self.loaded.desired, self.source.options.max_prune_percent, None),
        }
    }

    /// Whether `commit` is an ancestor of the commit that is compared.
    pub(super) async fn contains(&self, commit: &CommitSha) -> bool {
        self.reader.repository.contains(&self.loaded.commit, commit).await.unwrap_or(false)
    }
}

async fn fetch(settings: &Settings, source: &SourceSettings) -> Result<(CommandMirror, CommitSha), RepositoryError> {
    let mirror = command_mirror(source, settings)?;
    let commit = mirror.mirror.fetch().await?;
    Ok((mirror, commit))
}

fn commit_or_branch(revision: &str) -> Revision {
    let is_commit = revision.len() == 40 && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_commit {
        Revision::Commit(CommitSha::new(revision.to_ascii_lowercase()))
    } else {
        Revision::Branch(BranchName::new(revision))
    }
}
