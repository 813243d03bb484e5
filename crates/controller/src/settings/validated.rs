//! The validated settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use url::Url;

use super::options::{SourceOptions, signed};
use crate::notification::RecipientSettings;
use serin_base::ids::{BranchName, ClusterName};
use serin_base::object::{Kind, ObjectKey, short_hash};
use serin_cluster::policy::{Policies, PolicyFile};
use serin_engine::input::freeze::Freeze;
use serin_git::host::{HostSettings, RequestPolicy};
use serin_git::mirror::MirrorSettings;
use serin_git::{Access, NetworkLimits, RepoAddress, Revision, TokenIssuer};
use serin_manifest::Namespaces;
use serin_measure::{Explanations, MetadataServices};
use serin_report::transcripts::AnswersInGit;
use serin_workload::MeshUse;

/// How far a fetch may be moved from its interval, in percent either way, so that many daemons do
/// not ask the same git host in the same second.
pub(crate) const POLL_JITTER_PERCENT: u32 = 10;

/// The settings of `serin run`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The name of this cluster. It is part of the name of the status branch and of commit
    /// trailers.
    pub cluster_name: ClusterName,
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
    /// Whether requests to pods go through the API server.
    pub forwards_ports: bool,
    /// Whether commits quote why evaluations have failed.
    pub explanations: Explanations,
    /// Whether git gets the answers to failed test conversations.
    pub(crate) answers: AnswersInGit,
    /// Address of metrics, health checks and webhooks; `None`: no server.
    pub listen: Option<SocketAddr>,
    /// Address of webhooks; `None`: that of `listen`.
    pub webhook_listen: Option<SocketAddr>,
    /// Address of the web page; `None`: there is no page.
    pub(crate) ui_listen: Option<SocketAddr>,
    /// The address at which people open the web page.
    pub(crate) ui_url: Option<Url>,
    pub log: LogSettings,
    /// The policies for the objects of all sources.
    pub(crate) policies: Vec<PolicyFile>,
    /// What holds all rollouts.
    pub freeze: Option<Freeze>,
    /// Whether Istio can split the traffic of agents.
    pub mesh: MeshUse,
    /// Images for AgentRuntimes that do not set them.
    pub images: ImageSettings,
    /// How many agents are reconciled at the same time, 1 to 256.
    pub(crate) workers: usize,
    /// The Lease for leader election; `None`: this Serin always leads.
    pub lease: Option<LeaseSettings>,
    /// The Lease that names this installation, also without leader election. `None`: the cluster is
    /// simulated.
    pub(crate) installation: Option<LeaseSettings>,
    /// Who gets notifications.
    pub recipients: Vec<RecipientSettings>,
}

impl Settings {
    /// Fills in the options of each source that follow from other settings.
    pub(crate) fn completed(mut self) -> Self {
        let policies = Arc::new(Policies::read(self.policies.clone()));
        for SourceSettings { options, revision, access, .. } in &mut self.sources {
            options.branch = if let Revision::Branch(branch) = revision { Some(branch.clone()) } else { None };
            options.requires_signatures = access.allowed_signers.is_some();
            options.rules.forwards_ports = self.forwards_ports;
            options.policies = Arc::clone(&policies);
            options.status = self.status_branch.as_ref().map(|status| (status.name.clone(), signed(status.interval)));
        }
        self
    }
}

/// The Lease (`coordination.k8s.io/v1`) whose holder leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseSettings {
    pub name: String,
    /// Its namespace; `None`: that of the pod, or of the kubeconfig's context.
    pub namespace: Option<String>,
}

impl LeaseSettings {
    pub(crate) fn key(&self, default_namespace: &str) -> ObjectKey {
        ObjectKey::new(Kind::LEASE, self.namespace.as_deref().unwrap_or(default_namespace), &self.name)
    }
}

/// The cluster, and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterAccess {
    /// A simulated cluster inside this process.
    Simulated,
    /// A Kubernetes cluster.
    Kubernetes {
        /// The kubeconfig file, absolute; `None`: `KUBECONFIG`, `~/.kube/config`, or the service
        /// account of the pod.
        kubeconfig: Option<PathBuf>,
        /// The context in the kubeconfig; `None`: the current context.
        context: Option<String>,
        /// The watched namespaces. Agents in other namespaces are ignored.
        namespaces: Namespaces,
    },
}

/// A source: one repository, revision and directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSettings {
    pub repo: RepoAddress,
    /// The credentials, apart from those in the address.
    pub access: Access,
    /// The private SSH key that signs the status branch; `None`: it is not signed.
    pub status_signing_key: Option<PathBuf>,
    /// The followed revision. Only a branch can be written to.
    pub revision: Revision,
    /// Where the secret of the webhook is; `None`: there is no webhook.
    pub webhook: Option<WebhookSecret>,
    /// Its git host, and what Serin does with pull requests there.
    pub host: Option<(HostSettings, RequestPolicy)>,
    /// All other settings.
    pub options: SourceOptions,
}

/// Where the secret of a webhook is. It is read again when it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebhookSecret {
    /// In a file. Absolute.
    File(PathBuf),
    /// In an environment variable.
    Variable(String),
}

impl SourceSettings {
    /// Whether decisions can be committed. A tag or a commit can only be read.
    pub(crate) fn is_writable(&self) -> bool {
        matches!(self.revision, Revision::Branch(_))
    }

    /// Issues the tokens for git, if it has no credentials but those of a GitHub App.
    pub fn issuer(&self) -> Option<Arc<dyn TokenIssuer>> {
        self.host.as_ref().filter(|_| self.repo.receives_passwords() && !self.access.has_secret())?.0.issuer()
    }

    /// The mirror of the repository, in a directory below `dir` with the name of the repository.
    /// Each `user`, such as a cluster, has its own mirror: only one process at a time can use it.
    pub fn mirror(&self, dir: &Path, user: &str, limits: NetworkLimits) -> MirrorSettings {
        let address = self.repo.as_str();
        let name = address.rsplit(['/', ':']).next().unwrap_or_default().trim_end_matches(".git");
        let name: String = name.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-').take(40).collect();
        let id = short_hash(format!("{address}\n{user}\n{}", self.options.name).as_bytes());
        MirrorSettings {
            address: self.repo.clone(),
            revision: self.revision.clone(),
            directory: dir.join(format!("{name}-{id}")),
            access: self.access.clone(),
            limits,
        }
    }
}

/// The branch that the observed status is written to, in the repository of each source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusBranch {
    /// Its name. No source follows it.
    pub name: BranchName,
    /// How many rollouts of each agent keep their history; `None`: all.
    pub(crate) history_limit: Option<usize>,
    /// The minimum time between two commits. With ten seconds, a rollout of an hour has at most 360
    /// commits.
    pub(crate) interval: Duration,
}

/// Format and level of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// Text or JSON.
    pub(crate) format: LogFormat,
    /// What is logged.
    pub(crate) level: LogLevel,
}

/// `--log-format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogFormat {
    /// Text on a terminal, otherwise JSON.
    Auto,
    /// Lines of text.
    Text,
    /// One JSON object per line.
    Json,
}

/// `--log-level`, or `RUST_LOG`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogLevel {
    /// Failures of Serin.
    Error,
    /// Also what needs attention.
    Warn,
    /// Also each transition of a rollout.
    Info,
    /// Also each reconcile.
    Debug,
    /// Everything.
    Trace,
    /// Directives in the syntax of `RUST_LOG`, such as `serin=debug,kube=info`.
    Directives(String),
}

/// Images for AgentRuntimes that do not set them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageSettings {
    /// The image of the facade; `None`: the built-in default.
    pub facade: Option<String>,
    /// The image of the runtime by framework type, such as `promptkit` or `langchain`.
    pub frameworks: BTreeMap<String, String>,
}
