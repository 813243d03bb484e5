//! Counts the failed requests of both apps during an operation, and compares them.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::time::Duration;

use futures::FutureExt as _;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::Instant;

use super::state::{State, question};
use super::twins::Twins;
use crate::containers::support::outside::{Exchange, assert_none_failed};

/// The time between two requests to an app. More requests would slow down the other tests.
const INTERVAL: Duration = Duration::from_millis(500);
/// Serin waits 3 seconds for the rest of a release. It then reconciles, in an unoptimized build.
const REACTION: Duration = Duration::from_secs(10);
/// Serin's aim for finding that stable is broken.
const DETECTION: Duration = Duration::from_secs(30);
/// Serin's aim for a rollout with the generated steps.
const ROLLOUT: Duration = Duration::from_secs(90);
/// A pod that starts more slowly is stuck, and must not raise the allowance further.
const SLOWEST_POD_START: Duration = Duration::from_secs(45);
/// An operation ends with this many successful requests.
const FINAL_REQUESTS: usize = 4;

/// How many requests to the guarded app may fail.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    /// None, even if the plain app runs a bad version.
    Zero,
    /// As many as to the plain app.
    Plain,
    /// Both apps fail until a new pod is ready, and the two pods compete for the processor. The
    /// guarded app may fail for one pod start and [`REACTION`] longer.
    PodRace,
    /// Serin must first find the cause. The app may fail for one pod start and [`DETECTION`] longer.
    Detection,
    /// The plain app runs a bad version throughout, so its count is no measure. The guarded app may
    /// fail for one pod start and [`DETECTION`] in all.
    Recovery,
    /// The change needs a whole rollout. The app may fail for two pod starts and [`ROLLOUT`] longer.
    Rollout,
}

/// How slow the machine was during an operation.
#[derive(Default)]
pub(super) struct Delays {
    /// When the operation began, in seconds of the cluster's clock.
    began: f64,
    /// The longest time from the creation of a pod until its containers were ready.
    pod_start: Duration,
    /// How much later `helm` and `kubectl` ended for the guarded app.
    pub(super) command_lag: Duration,
}

impl Delays {
    pub(super) fn record_start(&mut self, pod: &Value) {
        let time = |value: &Value| value.as_str().unwrap().parse::<Timestamp>().unwrap();
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        let Some(ready) = conditions.find(|condition| condition["type"] == "ContainersReady") else { return };
        let created = time(&pod["metadata"]["creationTimestamp"]);
        let is_new = created.as_duration().as_secs_f64() >= self.began.floor();
        if is_new && ready["status"] == "True" {
            let start = time(&ready["lastTransitionTime"]).duration_since(created).unsigned_abs();
            self.pod_start = self.pod_start.max(start).min(SLOWEST_POD_START);
        }
    }
}

impl Limit {
    fn requests(self, plain_failures: usize, delays: &Delays) -> usize {
        let measured = delays.pod_start + delays.command_lag;
        let sent_in = |time: Duration| usize::try_from(time.as_millis() / INTERVAL.as_millis()).unwrap();
        match self {
            Self::Zero => 0,
            Self::Plain => plain_failures,
            Self::PodRace => plain_failures + sent_in(measured + REACTION),
            Self::Detection => plain_failures + sent_in(measured + DETECTION),
            Self::Rollout => plain_failures + sent_in(measured + delays.pod_start + ROLLOUT),
            Self::Recovery => plain_failures.min(sent_in(measured + DETECTION)),
        }
    }
}

impl Twins {
    /// Performs an operation under traffic, waits for the `expected` state, and compares the failures.
    pub(super) async fn compare(&self, name: &str, limit: Limit, expected: State, operation: impl Future<Output = ()>) {
        let outside = &self.site.outside;
        let started = Instant::now();
        let began = outside.now().await;
        self.delays.replace(Delays { began, ..Delays::default() });
        let plain = outside.keep_probing(&self.plain.address(), &question(), INTERVAL).await;
        let guarded = outside.keep_probing(&self.guarded.address(), &question(), INTERVAL).await;

        let run = async {
            operation.await;
            self.until_state(expected).await;
            // kube-proxy routes to a pod a moment after it is ready. These requests still count.
            let ready_at = outside.now().await;
            let is_routed = || async { guarded.after(ready_at, 1).await.iter().any(|sent| sent.response.is_ok()) };
            self.site.until("the Service accepts a connection", is_routed).await;
            assert_none_failed(&guarded.after(outside.now().await, FINAL_REQUESTS).await);
        };
        // The counts are also printed if the state is never reached.
        let result = AssertUnwindSafe(run).catch_unwind().await;
        let (plain, guarded) = tokio::join!(plain.finish(), guarded.finish());

        let delays = self.delays.take();
        let plain_failures = failures(&plain).count();
        let guarded_failures = failures(&guarded).count();
        let most = limit.requests(plain_failures, &delays);
        let counts = format!(
            "{name}: plain failed {plain_failures} of {}, guarded {guarded_failures} of {}, limit {most}",
            plain.len(),
            guarded.len()
        );
        let Delays { pod_start, command_lag, .. } = delays;
        println!("twin: {counts} (pod start {pod_start:?}, lag {command_lag:.0?}, took {:.0?})", started.elapsed());
        if guarded_failures > most {
            print_failures(&guarded, began);
            self.violations.borrow_mut().push(format!("too many failed requests: {counts}"));
        }
        if let Err(panic) = result {
            resume_unwind(panic);
        }
    }
}

fn failures(exchanges: &[Exchange]) -> impl Iterator<Item = &Exchange> {
    exchanges.iter().filter(|exchange| !exchange.is_ok())
}

/// Prints one line for each pod that has failed requests, and one for the failed connections.
fn print_failures(exchanges: &[Exchange], began: f64) {
    let mut failed = Vec::from_iter(failures(exchanges));
    failed.sort_by_key(|exchange| &exchange.pod);
    for group in failed.chunk_by(|left, right| left.pod == right.pod) {
        let Exchange { sent, pod, response } = &group[0];
        let end = group[group.len() - 1].sent;
        println!("  {} from {:.0}s to {:.0}s: {pod} {response:?}", group.len(), sent - began, end - began);
    }
}
