//! The daemon of `serin run`, in threads beside the demo.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::cli::common::runtime::multi_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::run::{serve_failure, stop_signal};
use serin_api::names::candidate_deployment;
use serin_base::ids::{AgentKey, MetricValue};
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::{PodBehaviour, SimulatedCluster};
use serin_controller::reconcile::daemon::StopReason;
use serin_controller::reconcile::daemon::serve::DaemonProcess;
use serin_controller::settings::resolve::{LoadedSettings, load};
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_controller::telemetry::Metrics;
use serin_io::clock::SystemClock;
use serin_measure::SimulatedMetrics;
use serin_measurement::request::MeasuredValue;
use serin_workload::AgentSide;

/// The namespace and the name of the agent.
pub(super) const AGENT: (&str, &str) = ("quickstart", "support-agent");

/// The sentence of a prompt that adds a block to each answer.
pub(super) const SOURCE_RULE: &str = "Cite the policy in a <source> tag.";

/// The sentence of a prompt with which the agent refuses each question.
pub(super) const STRICT_RULE: &str = "Never guess.";

/// The sentence of a prompt that lowers the score of its answers.
pub(super) const UNPOPULAR_RULE: &str = "Always upsell.";

const BAD_SCORE: f64 = 0.58;
const GOOD_SCORE: f64 = 0.93;

/// How long pods take to become ready. Long enough to see them start.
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
        let runtime = multi_thread_runtime()?;
        let scores = Arc::new(SimulatedMetrics::new());
        let process = DaemonProcess::open(&settings, scores.clone(), Metrics::new(), Arc::new(SystemClock));
        let process = runtime.block_on(process).map_err(serve_failure)?;
        let cluster = process.simulated_cluster().cloned().expect("the settings name the simulated cluster");
        cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(READY_AFTER)));
        let of_scores = Arc::clone(&cluster);
        let of_answers = Arc::clone(&cluster);
        scores.set_script(Box::new(move |_| {
            let is_bad = prompt_contains(&of_scores, AgentSide::Candidate, UNPOPULAR_RULE);
            let value = MetricValue::new(if is_bad { BAD_SCORE } else { GOOD_SCORE }).ok_or("not a number")?;
            Ok(MeasuredValue { value, warnings: Vec::new() })
        }));
        scores.set_answers(Arc::new(move |side, message| answer(&of_answers, side, message)));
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

/// Whether the pods of one version read a prompt with this sentence.
fn prompt_contains(cluster: &SimulatedCluster, side: AgentSide, sentence: &str) -> bool {
    let (namespace, name) = AGENT;
    let deployment = match side {
        AgentSide::Stable => cluster.stable_name(&AgentKey::new(namespace, name)),
        AgentSide::Candidate => candidate_deployment(name),
    };
    let prompt = cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, namespace, deployment)).and_then(|deployment| {
        let name = deployment.text("/spec/template/spec/containers/0/envFrom/0/configMapRef/name")?;
        cluster.live(&ObjectKey::new(Kind::CONFIG_MAP, namespace, name))
    });
    prompt.is_some_and(|config_map| config_map.text("/data/PROMPT").is_some_and(|prompt| prompt.contains(sentence)))
}

/// What the pods of one version say.
fn answer(cluster: &SimulatedCluster, side: AgentSide, message: &str) -> String {
    if prompt_contains(cluster, side, STRICT_RULE) {
        return "Sorry, I cannot help with that.".to_owned();
    }
    let (text, policy) = if message.contains("money") {
        ("Refunds take 5 days.", "refunds")
    } else if message.contains("parcel") {
        ("It arrives tomorrow.", "shipping")
    } else {
        ("Yes, until we ship.", "changes")
    };
    if prompt_contains(cluster, side, SOURCE_RULE) {
        format!("{text} <source>{policy}</source>")
    } else {
        text.to_owned()
    }
}
