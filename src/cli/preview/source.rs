//! The source that is previewed, and what its status branch says about the agents.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::SignedDuration;

use crate::cli::common::connect::repository_failure;
use crate::cli::common::recorded_sources::PATH;
use crate::cli::common::source::source_of;
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::preview::PreviewArgs;
use crate::cli::status::{BranchStatuses, statuses_on_branch};
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::Object;
use serin_controller::settings::resolve::load;
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, SourceOptions};
use serin_git::checkout::Checkout;
use serin_report::status::AgentStatus;

/// What is known about the agents before the push.
#[derive(Clone, Default)]
pub(super) struct KnownAgents {
    /// The last known status of each agent.
    pub(super) statuses: BTreeMap<AgentKey, AgentStatus>,
    /// How long the pauses in progress still take. Only a cluster knows that.
    pub(super) pauses: BTreeMap<AgentKey, SignedDuration>,
    /// The manifests with the content that stable keeps, each with its file.
    pub(super) proven_content: BTreeMap<AgentKey, Vec<(TreePath, Arc<Object>)>>,
    /// How old the statuses are, or why they are not known.
    pub(super) note: Option<String>,
    /// The commit of the status branch that has the statuses.
    pub(super) tip: Option<CommitSha>,
}

impl KnownAgents {
    /// Reads the status branch of a clone. `last` stays valid until the branch has new commits.
    pub(super) async fn on_branch(source: &PreviewedSource, environment: &Environment, last: Option<&Self>) -> Self {
        if let Some(last) = last.filter(|last| last.tip.is_none()) {
            // Without a branch, each attempt would fetch.
            return last.clone();
        }
        let known = last.and_then(|last| last.tip.as_ref());
        match statuses_on_branch(&source.given, environment, known).await {
            Ok(None) => last.cloned().unwrap_or_default(),
            Ok(Some(BranchStatuses { tip, statuses, written })) => {
                let note = |written| format!("the state of rollouts is {written}; to update it, run git fetch");
                Self { statuses, note: written.map(note), tip: Some(tip), ..Self::default() }
            }
            Err(failure) => {
                let why = failure.text().lines().next().unwrap_or_default();
                let note = format!("rollouts in progress and rejected candidates are not known: {why}");
                Self { note: Some(note), ..Self::default() }
            }
        }
    }
}

/// The source whose manifests are previewed, in a clone.
pub(super) struct PreviewedSource {
    /// The directory that the user has named.
    pub(super) directory: PathBuf,
    /// The top directory of the clone.
    pub(super) root: PathBuf,
    pub(super) options: SourceOptions,
    /// Whether the user has named it. Otherwise, the cluster may know another name.
    pub(super) is_named: bool,
    /// The settings that find its status branch.
    pub(super) given: GivenSettings,
}

impl PreviewedSource {
    pub(super) fn find(args: &PreviewArgs, given: &GivenSettings, environment: &Environment) -> Result<Self, Failure> {
        let directory = environment.current_dir.join(args.directory.as_deref().unwrap_or("."));
        if directory.is_file() {
            let message = format!("{} is a file\n  hint: use its directory", directory.display());
            return Err(usage(message));
        }
        let clone = Checkout::find(&directory).map_err(repository_failure)?;
        let root = clone.root().to_path_buf();
        if !clone.is_clone() {
            let message = format!("{} is not in a clone of a git repository", root.display());
            return Err(not_found(message));
        }
        let config = args.config_file();
        let of_clone = given.clone().with("sources[].repo", root.display().to_string());
        // If the user has named no directory, `given` has the path of the followed source.
        let directory = given.text(PATH).map_or(directory, |path| root.join(path));
        let path = clone.path_of(&directory).unwrap_or_default();
        let in_directory = of_clone.clone().with("sources[].path", path);
        let given = if config.is_some() { given } else { &in_directory };
        let loaded = load(config, given.clone(), environment, SettingsUse::Files).map_err(Failure::usage)?;
        let source = source_of(&loaded.settings, config, args.source.as_deref())?;
        let options = source.options.clone();
        // The settings file names the cluster.
        let status_branch = options.status.as_ref().filter(|_| config.is_some()).map(|(branch, _)| branch.to_string());
        let given = match status_branch {
            Some(branch) => of_clone.with("statusBranch.name", branch),
            None => of_clone,
        };
        Ok(Self { directory, root, options, is_named: config.is_some() || args.source.is_some(), given })
    }
}
