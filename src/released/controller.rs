//! The functions of the controller, the daemon and the simulation that only programs call.

use std::sync::{Arc, OnceLock};

use jiff::Timestamp;

use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::measure::MetricSource;
use crate::reconcile::leader::Leading;
use crate::reconcile::serve::{self, DaemonProcess, ServeError};
use crate::reconcile::source::{Source, SourceOptions};
use crate::reconcile::{Controller, ControllerOptions, NextTasks, PassError, Task};
use crate::settings::{self, Settings};
use crate::simulation::Simulation;
use crate::telemetry::Metrics;
use crate::web::Health;

/// The values that [`Controller::sources`] returns references to. The controller only stores them.
#[derive(Default)]
pub(crate) struct ReleasedSources(OnceLock<Vec<Arc<Source>>>);

impl Controller {
    /// A controller for a cluster and some sources. If two sources contain the same new object, it
    /// belongs to the first one.
    pub fn new(
        options: ControllerOptions,
        cluster: Arc<dyn Cluster>,
        metric_source: Arc<dyn MetricSource>,
        clock: Arc<dyn Clock>,
        mut sources: Vec<Arc<Source>>,
        metrics: Metrics,
    ) -> Self {
        let successors = sources.iter().map(|source| source.to_successor()).collect();
        let mut controller = Self::with_sources(options, cluster, Arc::new(metric_source), clock, successors, metrics);
        sources.sort_by_key(|source| source.options.name.clone());
        controller.released = ReleasedSources(sources.into());
        controller
    }

    /// Runs one pass. `leading` proves that this process may write.
    ///
    /// # Errors
    /// If a read or write fails, or if this process does not lead any more. A pass can be
    /// interrupted at any point, and the next one continues.
    pub async fn run(&self, leading: &Leading, task: &Task) -> Result<NextTasks, PassError> {
        let mut next = self.run_and_plan(leading, task).await?;
        if let Task::Agent(agent) = task {
            next.later.extend(self.agents.upcoming.remove(agent).map(|due| (task.clone(), due)));
        }
        Ok(next)
    }

    /// All sources, sorted by name.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.released.0.get_or_init(|| self.sources.iter().cloned().map(Source::of).map(Arc::new).collect()).iter()
    }
}

impl DaemonProcess {
    /// Connects to the cluster, opens the mirrors and binds the port. Nothing runs until
    /// [`Self::run`]. [`Settings`] has no field for `sources[].preset`, so no source has a preset.
    ///
    /// # Errors
    /// If one of these fails.
    pub async fn new(
        settings: &Settings,
        metric_source: Arc<dyn MetricSource>,
        metrics: Metrics,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ServeError> {
        Self::open(&settings.to_successor(), Arc::new(metric_source), metrics, clock).await
    }
}

/// Checks what can prevent a start with the settings `new`, while a daemon runs with other ones.
///
/// # Errors
/// As [`DaemonProcess::new`].
pub async fn check_start(new: &Settings, running: &Settings) -> Result<(), ServeError> {
    serve::check_restart(&new.to_successor(), &running.to_successor()).await
}

impl Simulation {
    /// Starts with an empty cluster and an empty repository. No reconcile is due yet.
    pub fn new(start: Timestamp, sources: Vec<SourceOptions>) -> Self {
        Self::with_sources(start, sources.iter().map(SourceOptions::to_successor).collect())
    }
}

/// A source that follows a directory of the repository, with the default settings.
pub fn source(name: &str, directory: &str) -> SourceOptions {
    SourceOptions::of(&settings::SourceOptions::unrestricted(name, directory))
}

impl Health {
    /// Whether every check is ready and the process does not stop.
    pub fn is_ready(&self) -> bool {
        self.report()["ready"] == true
    }
}
