//! The daemon of `serin run`, in threads beside the demo.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::api::names::candidate_deployment;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::run::{serve_failure, stop_signal};
use crate::clock::SystemClock;
use crate::cluster::simulated::{PodBehaviour, SimulatedCluster};
use crate::ids::MetricValue;
use crate::measure::SimulatedMetrics;
use crate::object::{Kind, ObjectKey};
use crate::reconcile::daemon::StopReason;
use crate::reconcile::daemon::serve::DaemonProcess;
use crate::rollout::MeasuredValue;
use crate::settings::resolve::{LoadedSettings, load};
use crate::settings::{Environment, GivenSettings, SettingsUse};
use crate::simulation::pack_version;
use crate::telemetry::Metrics;
use crate::workload::AgentSide;

/// The namespace and the name of the agent.
pub(super) const AGENT: (&str, &str) = ("quickstart", "support-agent");

/// The version whose pods never become ready.
pub(super) const BROKEN_VERSION: &str = "1.3.0";

/// The sentence of the prompts that the simulated agent repeats.
pub(super) const REFUND_RULE: &str = "Refunds take 5 days.";

/// The scores of the first candidate that is measured.
const BAD_SCORES: [f64; 2] = [0.62, 0.58];

/// The score of the candidates that people push after the demo.
const GOOD_SCORE: f64 = 0.93;

/// How long other pods take to become ready. Long enough to see them start.
const READY_AFTER: SignedDuration = SignedDuration::from_secs(1);

const STOP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct DemoDaemon {
    pub(super) cluster: Arc<SimulatedCluster>,
    /// The address of its web page, if it has one.
    pub(super) page: Option<SocketAddr>,
    runtime: Runtime,
    stop: oneshot::Sender<()>,
    task: JoinHandle<StopReason>,
}

impl DemoDaemon {
    /// Starts the daemon with a settings file that names the simulated cluster.
    pub(super) fn start(config: &str, given: GivenSettings) -> Result<Self, Failure> {
        let loaded = load(Some(config), given, &Environment::of_process(), SettingsUse::Daemon);
        let LoadedSettings { settings, .. } = loaded.map_err(Failure::usage)?;
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(Failure::internal)?;
        let scores = SimulatedMetrics::new();
        let mut bad = BAD_SCORES.into_iter();
        scores.set_script(Box::new(move |_| {
            let value = MetricValue::new(bad.next().unwrap_or(GOOD_SCORE)).ok_or("not a number")?;
            Ok(MeasuredValue { value, warnings: Vec::new() })
        }));
        let scores = Arc::new(scores);
        let process = DaemonProcess::open(&settings, scores.clone(), Metrics::new(), Arc::new(SystemClock));
        let process = runtime.block_on(process).map_err(serve_failure)?;
        let cluster = process.simulated_cluster().cloned().expect("the settings name the simulated cluster");
        cluster.set_pod_script(Box::new(|_, template| match pack_version(template) {
            Some(BROKEN_VERSION) => PodBehaviour::NeverReady,
            _ => PodBehaviour::ReadyAfter(READY_AFTER),
        }));
        let of_answers = Arc::clone(&cluster);
        scores.set_answers(Arc::new(move |side, message| answer(&of_answers, side, message).to_owned()));
        let page = process.page_address();
        let (stop, stopped) = oneshot::channel();
        let task = runtime.spawn(process.run(async {
            // A dropped sender stops the daemon too.
            let _ = stopped.await;
            StopReason::Shutdown
        }));
        Ok(Self { cluster, page, runtime, stop, task })
    }

    /// A task that ends at the first SIGINT or SIGTERM.
    pub(super) fn wait_for_signal(&self) -> Result<JoinHandle<()>, Failure> {
        let _context = self.runtime.enter();
        let signal = stop_signal(std::future::pending())?;
        Ok(self.runtime.spawn(signal))
    }

    pub(super) fn stop(self) -> Result<(), Failure> {
        // This fails if the daemon has stopped by itself.
        let _ = self.stop.send(());
        let stopped = self.runtime.block_on(async { tokio::time::timeout(STOP_TIMEOUT, self.task).await });
        self.runtime.shutdown_background();
        match stopped {
            Ok(outcome) => outcome.map(drop).map_err(Failure::internal),
            Err(_) => Err(Failure::message(ExitStatus::Internal, "timed out stopping the daemon")),
        }
    }
}

/// What the pods of one version say. They know the refund rule if their pack has it.
fn answer(cluster: &SimulatedCluster, side: AgentSide, message: &str) -> &'static str {
    let (namespace, name) = AGENT;
    let deployment = if side == AgentSide::Candidate { candidate_deployment(name) } else { name.to_owned() };
    let deployment = cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, namespace, deployment));
    let volumes = deployment.iter().filter_map(|it| it.at("/spec/template/spec/volumes")?.as_array()).flatten();
    let mounted = volumes.filter_map(|volume| volume["configMap"]["name"].as_str());
    let mut files = mounted.filter_map(|name| cluster.live(&ObjectKey::new(Kind::CONFIG_MAP, namespace, name)));
    let knows_rule = files.any(|file| file.text("/data/pack.json").is_some_and(|pack| pack.contains(REFUND_RULE)));
    match (message.contains("money"), knows_rule) {
        (true, true) => REFUND_RULE,
        (true, false) => "You get your money right away.",
        (false, _) => "How can I help you?",
    }
}
