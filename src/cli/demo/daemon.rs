//! The daemon of `serin run`, in threads beside the demo.

use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::run::{serve_failure, stop_signal};
use crate::clock::SystemClock;
use crate::cluster::simulated::{PodBehaviour, SimulatedCluster};
use crate::ids::MetricValue;
use crate::measure::SimulatedMetrics;
use crate::reconcile::daemon::StopReason;
use crate::reconcile::daemon::serve::DaemonProcess;
use crate::rollout::MeasuredValue;
use crate::settings::{Environment, GivenSettings, SettingsUse, load};
use crate::simulation::pack_version;
use crate::telemetry::Metrics;

/// The version whose pods never become ready.
pub(super) const BROKEN_VERSION: &str = "1.3.0";

/// The scores of the demo's last candidate, which is the first one that is measured.
const BAD_SCORES: [f64; 2] = [0.62, 0.58];

/// The score of the candidates that people push after the demo.
const GOOD_SCORE: f64 = 0.93;

/// How long other pods take to become ready. Long enough to see them start.
const READY_AFTER: SignedDuration = SignedDuration::from_secs(1);

const STOP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct DemoDaemon {
    pub(super) cluster: Arc<SimulatedCluster>,
    runtime: Runtime,
    stop: oneshot::Sender<()>,
    task: JoinHandle<StopReason>,
}

impl DemoDaemon {
    /// Starts the daemon with a settings file that names the simulated cluster.
    pub(super) fn start(config: &str) -> Result<Self, Failure> {
        let loaded = load(Some(config), GivenSettings::default(), &Environment::of_process(), SettingsUse::Daemon);
        let settings = loaded.map_err(Failure::usage)?.settings;
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(Failure::internal)?;
        let scores = SimulatedMetrics::new();
        let mut bad = BAD_SCORES.into_iter();
        scores.set_script(Box::new(move |_| {
            let value = MetricValue::new(bad.next().unwrap_or(GOOD_SCORE)).ok_or("not a number")?;
            Ok(MeasuredValue { value, warnings: Vec::new() })
        }));
        let process = DaemonProcess::new(&settings, Arc::new(scores), Metrics::new(), Arc::new(SystemClock));
        let process = runtime.block_on(process).map_err(serve_failure)?;
        let cluster = process.simulated_cluster().cloned().expect("the settings name the simulated cluster");
        cluster.set_pod_script(Box::new(|_, template| match pack_version(template) {
            Some(BROKEN_VERSION) => PodBehaviour::NeverReady,
            _ => PodBehaviour::ReadyAfter(READY_AFTER),
        }));
        let (stop, stopped) = oneshot::channel();
        let task = runtime.spawn(process.run(async {
            // A dropped sender stops the daemon too.
            let _ = stopped.await;
            StopReason::Shutdown
        }));
        Ok(Self { cluster, runtime, stop, task })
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
