//! The settings without `sources[].preset` and `sources[].helm`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use url::Url;

use crate::git::mirror::MirrorSettings;
use crate::git::{Access, Author, NetworkLimits, RepoAddress, Revision};
use crate::git_host::{HostSettings, RequestPolicy};
use crate::ids::{ClusterName, SourceName, TenantAccount, TreePath};
use crate::manifest::Rules;
use crate::measure::{Explanations, FailedAnswers, MetadataServices};
use crate::notification::RecipientSettings;
use crate::policy::PolicyFile;
use crate::rollout::input::freeze::Freeze;
use crate::settings::options::signed;
use crate::settings::{
    ClusterAccess, Environment, GivenSettings, ImageSettings, LeaseSettings, LogSettings, SettingProblems, SettingsUse,
    SourceOptions, StatusBranch, WebhookSecret, print, resolve, validated,
};
use crate::workload::MeshUse;

/// The settings of `serin run`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The name of this cluster. It is part of the name of the status branch and of commit
    /// trailers.
    pub cluster_name: ClusterName,
    /// The cluster, and how to connect to it.
    pub cluster: ClusterAccess,
    /// The sources; at least one. Names are unique.
    pub sources: Vec<SourceSettings>,
    /// The directory for the bare mirrors of the repositories. Absolute.
    pub mirror_dir: PathBuf,
    /// Time limits for git servers.
    pub git_limits: NetworkLimits,
    /// The status branch; `None`: no status is written to git.
    pub status_branch: Option<StatusBranch>,
    /// Whether analyses may use metadata services.
    pub metadata_services: MetadataServices,
    /// Whether commits quote why evaluations have failed.
    pub explanations: Explanations,
    /// Whether the history has the answers to failed test conversations.
    pub answers: FailedAnswers,
    /// Address of metrics, health checks and webhooks; `None`: no server.
    pub listen: Option<SocketAddr>,
    /// Address of webhooks; `None`: that of `listen`.
    pub webhook_listen: Option<SocketAddr>,
    /// Address of the web page; `None`: there is no page.
    pub ui_listen: Option<SocketAddr>,
    /// The address at which people open the web page.
    pub ui_url: Option<Url>,
    /// Format and level of the log.
    pub log: LogSettings,
    /// The policies for the objects of all sources.
    pub policies: Vec<PolicyFile>,
    /// What holds all rollouts.
    pub freeze: Option<Freeze>,
    /// Whether Istio can split the traffic of agents.
    pub mesh: MeshUse,
    /// Images for AgentRuntimes that do not set them.
    pub images: ImageSettings,
    /// How many agents are reconciled at the same time, 1 to 256.
    pub workers: usize,
    /// The Lease for leader election; `None`: this Serin always leads.
    pub lease: Option<LeaseSettings>,
    /// Who gets notifications.
    pub recipients: Vec<RecipientSettings>,
}

impl Settings {
    fn of(settings: &validated::Settings) -> Self {
        convert!(settings into Self {
            cluster_name, cluster, mirror_dir, git_limits, status_branch, metadata_services, explanations, answers,
            listen, webhook_listen, ui_listen, ui_url, log, policies, freeze, mesh, images, workers, lease, recipients;
            sources: settings.sources.iter().map(SourceSettings::of).collect()
        })
    }

    pub(super) fn to_successor(&self) -> validated::Settings {
        let settings = convert!(self into validated::Settings {
            cluster_name, cluster, mirror_dir, git_limits, status_branch, metadata_services, explanations, answers,
            listen, webhook_listen, ui_listen, ui_url, log, policies, freeze, mesh, images, workers, lease, recipients;
            forwards_ports: false, sources: self.sources.iter().map(SourceSettings::to_successor).collect()
        });
        settings.completed()
    }
}

/// A source: one repository, revision and directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSettings {
    /// The name of the source. Objects that are applied from it have it as a label.
    pub name: SourceName,
    /// The repository.
    pub repo: RepoAddress,
    /// The credentials, apart from those in the address.
    pub access: Access,
    /// The followed revision. Only a branch can be written to.
    pub revision: Revision,
    /// The directory with the manifests; empty: the whole repository.
    pub path: TreePath,
    /// What may be applied, and how.
    pub rules: Rules,
    /// The ServiceAccount that writes the objects of the source; `None`: Serin itself.
    pub tenant: Option<TenantAccount>,
    /// The share of its objects that a commit may delete without a confirmation.
    pub max_prune_percent: u8,
    /// How often to fetch, give or take
    /// [`POLL_JITTER_PERCENT`](crate::settings::POLL_JITTER_PERCENT).
    pub poll_interval: Duration,
    /// The author of commits.
    pub author: Author,
    /// Whether decisions are noted in annotations of the manifests.
    pub annotates_outcomes: bool,
    /// Where the secret of the webhook is; `None`: there is no webhook.
    pub webhook: Option<WebhookSecret>,
    /// Sources whose objects this source takes over when they no longer contain them. They may be
    /// removed from the settings.
    pub adopt_from: Vec<SourceName>,
    /// Its git host, and what Serin does with pull requests there.
    pub host: Option<(HostSettings, RequestPolicy)>,
    /// The beginning of the subject of each commit.
    pub commit_prefix: Option<String>,
}

impl SourceSettings {
    /// Whether decisions can be committed. A tag or a commit can only be read.
    pub fn is_writable(&self) -> bool {
        self.to_successor().is_writable()
    }

    /// The mirror of the repository, in a directory below `dir`. Each `user` has its own mirror.
    pub fn mirror(&self, dir: &Path, user: &str, limits: NetworkLimits) -> MirrorSettings {
        self.to_successor().mirror(dir, user, limits)
    }

    fn of(source: &validated::SourceSettings) -> Self {
        let validated::SourceSettings { repo, access, revision, webhook, host, options, .. } = source.clone();
        convert!(options into Self {
            name, tenant, max_prune_percent, author, annotates_outcomes, adopt_from, commit_prefix;
            path: options.root, rules: Rules::of(&options.rules), poll_interval: options.poll_interval.unsigned_abs(),
            repo, access, revision, webhook, host
        })
    }

    fn to_successor(&self) -> validated::SourceSettings {
        let options = convert!(self into SourceOptions {
            tenant, max_prune_percent, author, annotates_outcomes, adopt_from, commit_prefix;
            rules: self.rules.to_successor(), poll_interval: signed(self.poll_interval),
            ..SourceOptions::unrestricted(self.name.as_str(), self.path.as_str())
        });
        convert!(self into validated::SourceSettings { repo, access, revision, webhook, host; status_signing_key: None, options })
    }
}

/// Settings, and what `--print-config` shows about them.
#[derive(Clone, Debug)]
pub struct LoadedSettings {
    /// The settings.
    pub settings: Settings,
    /// What is allowed but probably a mistake.
    pub warnings: Vec<String>,
    values: Vec<print::EffectiveValue>,
}

/// Loads the settings from flags, environment variables and the settings file `config`.
///
/// # Errors
/// All problems at once.
pub fn load(
    config: Option<&str>,
    given: GivenSettings,
    environment: &Environment,
    usage: SettingsUse,
) -> Result<LoadedSettings, SettingProblems> {
    let loaded = resolve::load(config, given, environment, usage)?;
    Ok(convert!(loaded into LoadedSettings { warnings, values; settings: Settings::of(&loaded.settings) }))
}

/// Renders the settings as a file that means the same when it is given as `--config`.
pub fn render_config(loaded: &LoadedSettings) -> String {
    print::render_config(&loaded.values, &loaded.warnings)
}
