//! Builds the daemon from the settings, and runs it together with the HTTP server.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use url::Url;

use crate::reconcile::agent::observe::WORKSPACE_NAMESPACE;
use crate::reconcile::agent::pods::AGENT_OF_POD;
use crate::reconcile::daemon::urgent::ACTIVE_PHASE;
use crate::reconcile::daemon::{Daemon, StopReason};
use crate::reconcile::leader::{Elector, HolderIdentity, Leadership};
use crate::reconcile::sources::Source;
use crate::reconcile::sources::host::SourceHost;
use crate::reconcile::sync::live_reader::PARTLY_WATCHED;
use crate::reconcile::telling::Recipient;
use crate::reconcile::{Controller, ControllerOptions};
use crate::settings::validated::{ClusterAccess, Settings, SourceSettings};
use crate::telemetry::{Metrics, event};
use crate::ui::page_routes;
use crate::ui::read::PageReader;
use crate::web::{BindError, Health, HookTarget, HookedSource, Hooks, Server, monitoring_routes, webhook_routes};
use serin_api::names;
use serin_api::prompt_pack::{PACK_CONTENT, PACK_NAME, PACKS_OF_AGENT};
use serin_api::switches::SUSPEND_FIELD;
use serin_api::workload::{AGENT_OF_PART, SCALED_NAME, SCALING_KINDS, WORKLOAD_KINDS};
use serin_base::ids::SourceName;
use serin_base::object::Kind;
use serin_cluster::Cluster;
use serin_cluster::api_server::{ApiServer, ApiServerOptions, ConnectError, Connection, RequestObserver, WatchedKind};
use serin_cluster::simulated::SimulatedCluster;
use serin_engine::{ROUTERS, RouterKind};
use serin_git::RepositoryError;
use serin_git::host::allowance::Allowance;
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_io::clock::Clock;
use serin_manifest::Namespaces;
use serin_manifest::apply::Installation;
use serin_measure::source::MetricSource;
use serin_workload::WorkloadSettings;

/// Why the daemon does not start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The API server cannot be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The mirror of a source cannot be opened, or its repository cannot be pushed to.
    #[error("cannot use source {source_name}")]
    Mirror {
        source_name: SourceName,
        /// Why.
        #[source]
        source: RepositoryError,
    },
    /// The HTTP server cannot listen.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// The daemon with everything that runs beside it.
pub struct DaemonProcess {
    pub daemon: Arc<Daemon>,
    /// Readiness of the process.
    pub(crate) health: Health,
    metrics: Metrics,
    cluster: AnyCluster,
    server: Option<Server>,
    webhook_server: Option<Server>,
    /// The server of the web page, what it reads, and its public address.
    page: Option<(Server, PageReader, Option<Url>)>,
    workers: usize,
    hooks: Arc<Hooks>,
}

enum AnyCluster {
    Simulated(Arc<SimulatedCluster>),
    ApiServer(Arc<ApiServer>),
}

impl AnyCluster {
    async fn connect(settings: &Settings, metrics: &Metrics, clock: &Arc<dyn Clock>) -> Result<Self, ConnectError> {
        let ClusterAccess::Kubernetes { kubeconfig, context, namespaces } = &settings.cluster else {
            return Ok(Self::Simulated(Arc::new(SimulatedCluster::new(Arc::clone(clock)))));
        };
        let connection = Connection::of(kubeconfig.as_ref(), context.as_ref());
        let options = ApiServerOptions {
            namespaces: namespaces.clone(),
            observer: Some(count_requests(metrics.clone())),
            ..ApiServerOptions::watching(watched())
        };
        Ok(Self::ApiServer(Arc::new(ApiServer::connect(&connection, options).await?)))
    }

    fn shared(&self) -> Arc<dyn Cluster> {
        match self {
            Self::Simulated(cluster) => Arc::clone(cluster) as Arc<dyn Cluster>,
            Self::ApiServer(cluster) => Arc::clone(cluster) as Arc<dyn Cluster>,
        }
    }
}

impl DaemonProcess {
    /// Connects to the cluster, opens the mirrors and binds the port. Nothing runs until
    /// [`Self::run`].
    pub async fn open(
        settings: &Settings,
        metric_source: Arc<dyn MetricSource>,
        metrics: Metrics,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ServeError> {
        let server = bind(settings.listen).await?;
        let webhook_server = bind(settings.webhook_listen).await?;
        let page_server = bind(settings.ui_listen).await?;
        let cluster = AnyCluster::connect(settings, &metrics, &clock).await?;
        let (mut sources, mut allowances) = (Vec::new(), BTreeMap::new());
        for source in &settings.sources {
            let mirror = open_mirror(source, mirror_settings(source, settings))?;
            let mut new = Source::new(source.options.clone(), Arc::new(mirror));
            new.host = source.host.as_ref().map(|(host, policy)| {
                let allowance = allowances.entry(&host.url).or_insert_with(|| Arc::new(Allowance::new(host.program)));
                let branch = new.decided_directory().map(|directory| directory.branch);
                SourceHost::new(host.program.names[0], host.client_for(branch), *policy, Arc::clone(allowance))
            });
            sources.push(Arc::new(new));
        }
        let installation = match (&cluster, &settings.installation) {
            (AnyCluster::ApiServer(server), Some(lease)) => {
                Some(Installation { lease: lease.key(server.default_namespace()) })
            }
            (AnyCluster::ApiServer(_) | AnyCluster::Simulated(_), _) => None,
        };
        let options = ControllerOptions {
            installation,
            answers: settings.answers,
            cluster_name: settings.cluster_name.clone(),
            namespaces: match &settings.cluster {
                ClusterAccess::Kubernetes { namespaces, .. } => namespaces.clone(),
                ClusterAccess::Simulated => Namespaces::Any,
            },
            workload: Arc::new(workload_settings(settings)),
            freeze: settings.freeze.clone(),
            history_limit: settings.status_branch.as_ref().and_then(|status| status.history_limit),
        };
        let mut controller =
            Controller::new(options, cluster.shared(), metric_source, clock.clone(), sources, metrics.clone());
        controller.telling.recipients = settings.recipients.iter().map(Recipient::new).collect();
        controller.telling.page_url.clone_from(&settings.ui_url);
        let health = Health::new();
        let leadership = match (&cluster, &settings.lease) {
            (AnyCluster::ApiServer(server), Some(lease)) => Leadership::Elected(Box::new(Elector::new(
                cluster.shared(),
                lease.key(server.default_namespace()),
                HolderIdentity::stored_in(&settings.mirror_dir),
                Arc::clone(&clock),
                metrics.clone(),
                health.check("lease", "the first read of the Lease"),
            ))),
            (AnyCluster::ApiServer(_) | AnyCluster::Simulated(_), _) => Leadership::Alone,
        };
        let daemon = Daemon::new(controller, cluster.shared(), Arc::clone(&clock), metrics.clone(), leadership);
        let page = page_server.map(|server| (server, daemon.page_reader(settings), settings.ui_url.clone()));
        let target = Arc::clone(&daemon) as Arc<dyn HookTarget>;
        let hooks = Hooks::new(hooked_sources(settings), target, clock, metrics.clone());
        event::daemon::started(&settings.cluster_name, settings.sources.len());
        Ok(Self { daemon, health, metrics, cluster, server, webhook_server, page, workers: settings.workers, hooks })
    }

    /// The simulated cluster, if the settings ask for it.
    pub fn simulated_cluster(&self) -> Option<&Arc<SimulatedCluster>> {
        match &self.cluster {
            AnyCluster::Simulated(cluster) => Some(cluster),
            AnyCluster::ApiServer(_) => None,
        }
    }

    /// The address of the web page, if the settings ask for it.
    pub fn page_address(&self) -> Option<SocketAddr> {
        self.page.as_ref().map(|(server, ..)| server.address())
    }

    /// Runs until `stop` completes, then waits for the running passes.
    pub async fn run(self, stop: impl Future<Output = StopReason>) -> StopReason {
        let Self { daemon, health, metrics, cluster, server, webhook_server, page, workers, hooks } = self;
        let (tell_end, end) = watch::channel(false);
        let mut beside = JoinSet::new();
        let lists = health.check("cluster", "the first lists of all kinds");
        for source in daemon.controller().sources.iter() {
            let check = health.check(format!("source {}", source.options.name), "the first fetch");
            let (mut summary, mut end) = (source.summary(), end.clone());
            beside.spawn(async move {
                loop {
                    if let Some(summary) = summary.borrow_and_update().clone() {
                        check.ready(summary);
                    }
                    tokio::select! {
                        Ok(()) = summary.changed() => {}
                        _ = end.changed() => break,
                    }
                }
            });
        }
        let (mut monitoring, webhooks) = (monitoring_routes(metrics, health.clone()), webhook_routes(hooks));
        if webhook_server.is_none() {
            monitoring = monitoring.merge(webhooks.clone());
        }
        let page = page.map(|(server, reader, url)| (Some(server), page_routes(reader, url.as_ref())));
        for (server, routes) in [(server, monitoring), (webhook_server, webhooks)].into_iter().chain(page) {
            let Some(server) = server else { continue };
            let mut end = end.clone();
            beside.spawn(server.serve(routes, async move {
                // Fails if the sender is dropped, which is the end too.
                let _ = end.wait_for(|is_over| *is_over).await;
            }));
        }
        let reason = match cluster {
            AnyCluster::Simulated(simulated) => {
                lists.ready("simulated cluster");
                beside.spawn(simulated.run_in_real_time());
                daemon.run(workers, stop).await
            }
            AnyCluster::ApiServer(server) => {
                // Before the first lists are complete, existing objects would seem to be deleted.
                let mut stop = std::pin::pin!(stop);
                let stopped = tokio::select! {
                    () = server.ready() => None,
                    reason = stop.as_mut() => Some(reason),
                };
                match stopped {
                    Some(reason) => reason,
                    None => {
                        lists.ready("all kinds are listed");
                        daemon.run(workers, stop).await
                    }
                }
            }
        };
        health.stop();
        let _ = tell_end.send(true);
        let drain = async { while beside.join_next().await.is_some() {} };
        // The simulated cluster never ends by itself, and HTTP clients may keep connections open.
        let _ = tokio::time::timeout(Duration::from_secs(1), drain).await;
        reason
    }
}

/// Checks what can prevent a start with the settings `new`, while a daemon runs with other ones.
pub async fn check_restart(new: &Settings, running: &Settings) -> Result<(), ServeError> {
    let addresses =
        |settings: &Settings| [settings.listen, settings.webhook_listen, settings.ui_listen].into_iter().flatten();
    for address in addresses(new) {
        if !addresses(running).any(|open| open.port() == address.port()) {
            Server::bind(address).await?;
        }
    }
    if let ClusterAccess::Kubernetes { kubeconfig, context, .. } = &new.cluster {
        Connection::of(kubeconfig.as_ref(), context.as_ref()).check().await?;
    }
    let open: Vec<_> = running.sources.iter().map(|source| mirror_settings(source, running).directory).collect();
    for source in &new.sources {
        let mirror = mirror_settings(source, new);
        if !open.contains(&mirror.directory) {
            open_mirror(source, mirror)?;
        }
    }
    Ok(())
}

fn mirror_settings(source: &SourceSettings, settings: &Settings) -> MirrorSettings {
    source.mirror(&settings.mirror_dir, settings.cluster_name.as_str(), settings.git_limits)
}

fn open_mirror(source: &SourceSettings, settings: MirrorSettings) -> Result<Mirror, ServeError> {
    let failure = |error| ServeError::Mirror { source_name: source.options.name.clone(), source: error };
    let mirror = Mirror::open(settings).map_err(failure)?.with_issuer(source.issuer());
    let mirror = mirror.with_status_key(source.status_signing_key.clone());
    mirror.check_push().map_err(failure)?;
    Ok(mirror)
}

async fn bind(address: Option<SocketAddr>) -> Result<Option<Server>, BindError> {
    match address {
        Some(address) => Server::bind(address).await.map(Some),
        None => Ok(None),
    }
}

/// The settings for the workloads of agents. Each source adds its ServiceAccounts.
pub fn workload_settings(settings: &Settings) -> WorkloadSettings {
    WorkloadSettings {
        facade_image: settings.images.facade.clone(),
        framework_images: settings.images.frameworks.clone(),
        mesh: settings.mesh,
        ..WorkloadSettings::default()
    }
}

/// The kinds that are watched. Of workload kinds and Secrets, only objects with our labels are.
fn watched() -> Vec<WatchedKind> {
    let states = WatchedKind::all(Kind::AGENT_ROLLOUT).indexed_by(ACTIVE_PHASE);
    let agents = PACKS_OF_AGENT
        .into_iter()
        .chain([SUSPEND_FIELD])
        .fold(WatchedKind::all(Kind::AGENT_RUNTIME), WatchedKind::indexed_by);
    // Without the right to read them, only the agents that refer to them fail.
    let referred =
        [Kind::ROLLOUT_ANALYSIS, Kind::PROVIDER, Kind::TOOL_REGISTRY].map(|kind| WatchedKind::all(kind).optional());
    let (adopted, generated): (Vec<_>, Vec<_>) =
        PARTLY_WATCHED.into_iter().filter(|kind| !kind.is_secret()).partition(|kind| WORKLOAD_KINDS.contains(kind));
    let ours = |kind| WatchedKind::labelled(kind, names::MANAGED_BY_LABEL);
    let credentials = WatchedKind::labelled(Kind::SECRET, names::CREDENTIALS_LABEL).optional();
    let packs = WatchedKind::all(Kind::PROMPT_PACK).indexed_by(PACK_NAME).indexed_by(PACK_CONTENT);
    let routes = ROUTERS.iter().flat_map(|router| router.kinds()).map(|RouterKind { kind, label, indexes }| {
        let watched =
            label.map_or_else(|| WatchedKind::all(kind.clone()), |label| WatchedKind::labelled(kind.clone(), label));
        indexes.iter().copied().fold(watched.optional(), WatchedKind::indexed_by)
    });
    let scaling =
        SCALING_KINDS.map(|kind| WatchedKind::all(kind).optional().indexed_by(AGENT_OF_PART).indexed_by(SCALED_NAME));
    let pods = ours(Kind::POD).optional().read_only().indexed_by(AGENT_OF_POD).indexed_by(AGENT_OF_PART);
    let workspaces = WatchedKind::all(Kind::WORKSPACE).cluster_scoped().optional().indexed_by(WORKSPACE_NAMESPACE);
    [agents, states, WatchedKind::all(Kind::CONFIG_MAP)]
        .into_iter()
        .chain(referred)
        .chain(routes)
        .chain(scaling)
        .chain(generated.into_iter().map(ours))
        .chain(adopted.into_iter().map(ours).chain([pods]).flat_map(|it| it.or_with_label(names::WORKLOAD_LABEL)))
        .chain([packs, credentials, workspaces])
        .collect()
}

fn count_requests(metrics: Metrics) -> RequestObserver {
    Arc::new(move |request| metrics.sync.cluster_request(request.verb, request.kind, request.result))
}

fn hooked_sources(settings: &Settings) -> Vec<HookedSource> {
    let hooked = |source: &SourceSettings| {
        let secret = source.webhook.clone()?;
        Some(HookedSource { name: source.options.name.clone(), followed: source.revision.clone(), secret })
    };
    settings.sources.iter().filter_map(hooked).collect()
}
