//! The daemon with a simulated cluster, in real time: a restart, a panic, and git that hangs.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use serin_base::ids::{BranchName, ClusterName, TreePath};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::Cluster;
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::reconcile::daemon::{Daemon, StopReason};
use serin_controller::reconcile::leader::{Elector, HolderIdentity, Leadership};
use serin_controller::reconcile::sources::Source;
use serin_controller::reconcile::{Controller, ControllerOptions};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_controller::telemetry::Metrics;
use serin_controller::web::Health;
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::simulated::SimulatedRepository;
use serin_git::{Access, NetworkLimits, RepoAddress, Repository, Revision};
use serin_io::clock::{Clock, SystemClock};
use serin_manifest::Namespaces;
use serin_measure::SimulatedMetrics;
use serin_report::transcripts::AnswersInGit;
use serin_workload::WorkloadSettings;
use tokio::sync::oneshot;

use serin_test_support::until;

const PACK: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: PromptPack
metadata: {name: pack, namespace: prod}
spec: {packName: pack, version: 1.0.0, source: {type: configmap, configMapRef: {name: pack}}}
";

fn agent(name: &str) -> String {
    format!(
        "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: {name}, namespace: prod}}\n\
         spec: {{facades: [{{type: websocket}}], promptPackRef: {{name: pack, version: 1.0.0}}}}\n"
    )
}

/// A daemon with one source.
fn daemon(
    cluster: &Arc<SimulatedCluster>,
    repository: Arc<dyn Repository>,
    metrics: &Metrics,
    leadership: Leadership,
) -> Arc<Daemon> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let source = Source::new(SourceOptions::unrestricted("main", ""), repository);
    let options = ControllerOptions {
        cluster_name: ClusterName::new("test"),
        installation: None,
        answers: AnswersInGit::default(),
        namespaces: Namespaces::Any,
        workload: Arc::new(WorkloadSettings::default()),
        freeze: None,
        history_limit: None,
    };
    let shared = Arc::clone(cluster) as Arc<dyn Cluster>;
    let sources = vec![Arc::new(source)];
    let metric_source = Arc::new(SimulatedMetrics::new());
    let controller =
        Controller::new(options, Arc::clone(&shared), metric_source, Arc::clone(&clock), sources, metrics.clone());
    Daemon::new(controller, shared, clock, metrics.clone(), leadership)
}

fn hanging_repository(directory: &Path) -> (TcpListener, Arc<dyn Repository>) {
    // The system accepts connections to it, and nobody reads them.
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = format!("git://{}/config", server.local_addr().expect("an address"));
    let repository = Mirror::open(MirrorSettings {
        address: RepoAddress::parse(&address, Path::new("/")).expect("a URL"),
        revision: Revision::Branch(BranchName::new("main")),
        directory: directory.join("mirror"),
        access: Access::default(),
        limits: NetworkLimits::default(),
    });
    (server, Arc::new(repository.expect("a mirror")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_daemon_releases_its_lease_although_the_git_server_does_not_answer() {
    let (cluster, metrics) = (Arc::new(SimulatedCluster::new(Arc::new(SystemClock))), Metrics::new());
    let directory = tempfile::tempdir().expect("a directory");
    let (server, repository) = hanging_repository(directory.path());
    let lease = ObjectKey::new(Kind::LEASE, "serin", "serin");
    let elector = Elector::new(
        Arc::clone(&cluster) as Arc<dyn Cluster>,
        lease.clone(),
        HolderIdentity::stored_in(directory.path()),
        Arc::new(SystemClock),
        metrics.clone(),
        Health::new().check("lease", ""),
    );
    let leadership = Leadership::Elected(Box::new(elector));
    let daemon = daemon(&cluster, repository, &metrics, leadership);
    let holder = || cluster.live(&lease).and_then(|lease| lease.text("/spec/holderIdentity").map(str::to_owned));
    let stopped = async {
        until("it leads", || async { holder().is_some_and(|holder| !holder.is_empty()) }).await;
        tokio::task::spawn_blocking(move || server.accept()).await.expect("no panic").expect("a fetch");
        Instant::now()
    };
    let (sender, stop_time) = oneshot::channel();
    daemon
        .run(4, async {
            sender.send(stopped.await).expect("the test waits");
            StopReason::Shutdown
        })
        .await;
    let took = stop_time.await.expect("a time").elapsed();
    assert!(took < Duration::from_secs(10), "{took:?}");
    assert_eq!(holder().unwrap_or_default(), "", "the Lease is free");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_the_pass_of_one_agent_affects_no_other() {
    let (cluster, metrics) = (Arc::new(SimulatedCluster::new(Arc::new(SystemClock))), Metrics::new());
    cluster.set_admission(Box::new(|object| {
        assert!(object.name() != "bad" || object.key().kind != Kind::DEPLOYMENT, "this agent panics");
        Ok(())
    }));
    let branch = BranchName::new("main");
    let repository = SimulatedRepository::new("git", Revision::Branch(branch.clone()));
    let manifests = [PACK.to_owned(), agent("bad"), agent("good"), agent("other")].concat();
    let files = BTreeMap::from([(TreePath::new("agents.yaml"), Some(manifests.into_bytes()))]);
    repository.person("A Person").commit(&branch, files, "add the agents");

    let daemon = daemon(&cluster, Arc::new(repository), &metrics, Leadership::Alone);
    let (stop, stopped) = oneshot::channel::<()>();
    let pods = tokio::spawn(Arc::clone(&cluster).run_in_real_time());
    let running = tokio::spawn(async move {
        let stop = async {
            // Fails if the test has panicked.
            let _ = stopped.await;
            StopReason::Shutdown
        };
        daemon.run(4, stop).await;
    });

    let version = |agent: &str| {
        let live = cluster.live(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", agent))?;
        live.text("/status/activeVersion").map(str::to_owned)
    };
    until("the other agents run", || async { version("good").is_some() && version("other").is_some() }).await;
    let is_panic = |line: &str| line.starts_with("serin_reconciles_total") && line.contains("panic");
    until("the panic is counted", || async { metrics.render().lines().any(is_panic) }).await;
    assert_eq!(version("bad"), None);
    stop.send(()).expect("a running daemon");
    running.await.expect("the daemon ends without a panic");
    pods.abort();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn after_a_restart_an_idle_agent_gets_one_pass_also_if_git_hangs() {
    const AGENTS: usize = 40;
    let manifests = (0..AGENTS).fold(PACK.to_owned(), |all, number| all + &agent(&format!("agent-{number}")));
    let mut installed =
        Simulation::new(SystemClock.now() - Duration::from_secs(60), vec![SourceOptions::unrestricted("main", "")]);
    installed.push("add the agents", BTreeMap::from([(TreePath::new("agents.yaml"), Some(manifests.into_bytes()))]));
    installed.run_until(SystemClock.now());

    let directory = tempfile::tempdir().expect("a directory");
    let (_server, hanging) = hanging_repository(directory.path());
    for repository in [Arc::new(installed.repository.clone()), hanging] {
        let metrics = Metrics::new();
        let values = |name: &str| -> Vec<usize> {
            let text = metrics.render();
            let series = text.lines().filter(|line| line.starts_with(name));
            series.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
        };
        let rests = async {
            until("all agents had a pass", || async { values("omnia_rollout_active{").len() == AGENTS }).await;
            until("the queue is empty", || async { values("serin_queue_depth") == [0] }).await;
            StopReason::Shutdown
        };
        daemon(&installed.cluster, repository, &metrics, Leadership::Alone).run(4, rests).await;
        let passes: usize = values("serin_reconciles_total{kind=\"agent\"").iter().sum();
        // Each worker can be at the beginning of a pass when the wait for the sync ends.
        assert!((AGENTS..=AGENTS + 4).contains(&passes), "{passes}");
    }
}
