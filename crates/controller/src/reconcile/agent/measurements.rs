//! The measurements that rollouts wait for: those of `analysis` steps, and the open connections of
//! old pods before a promotion.
//!
//! They are taken beside the passes, so that a slow server holds up no agent. A result wakes its
//! agent, and the next pass reads it. Nothing is stored: after a restart, the engine requests what
//! is still due.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::channel::oneshot;
use futures::future::select;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use jiff::Timestamp;
use parking_lot::Mutex;

use crate::reconcile::agent::access::AgentAccess;
use crate::telemetry::{Metrics, event};
use serin_base::ids::AgentKey;
use serin_cluster::ClusterReader;
use serin_io::clock::Clock;
use serin_measure::source::MetricSource;
use serin_measure::{FinishedConversations, Places};
use serin_measurement::request::UpcomingMeasurement;
use serin_measurement::request::{MeasuredDetails, Measurement, MeasurementRequest};

/// How many measurements of one namespace are taken at the same time. The others wait, so that a
/// tenant whose servers do not answer does not block the measurements of other tenants.
const MAX_OF_NAMESPACE: usize = 64;

/// The last measurement of each metric, and those in progress.
pub(crate) struct Measurements {
    source: Arc<dyn MetricSource>,
    cluster: Arc<dyn ClusterReader>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    agents: Mutex<BTreeMap<AgentKey, Vec<Entry>>>,
    /// The free places for measurements, by namespace.
    places: Places,
    requests: UnboundedSender<Job>,
    /// The other end of `requests`, until [`Self::run`] takes it.
    requested: Mutex<Option<UnboundedReceiver<Job>>>,
}

struct Entry {
    request: MeasurementRequest,
    /// `None` while the measurement is in progress.
    result: Option<Measurement>,
    /// The conversations that have finished. A retry after an error takes them over.
    finished: Arc<FinishedConversations>,
    /// Dropped with the entry, which ends the measurement.
    _wanted: oneshot::Sender<Infallible>,
}

/// A measurement to take.
struct Job {
    agent: AgentKey,
    request: MeasurementRequest,
    requested_at: Timestamp,
    finished: Arc<FinishedConversations>,
    /// Completes when nobody waits for the result any more.
    unwanted: oneshot::Receiver<Infallible>,
}

impl Measurements {
    pub(crate) fn new(
        source: Arc<dyn MetricSource>,
        cluster: Arc<dyn ClusterReader>,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
    ) -> Self {
        let (requests, requested) = unbounded();
        let requested = Mutex::new(Some(requested));
        Self {
            source,
            cluster,
            clock,
            metrics,
            agents: Mutex::default(),
            places: Places::new(MAX_OF_NAMESPACE),
            requests,
            requested,
        }
    }

    /// The last result of each metric of an agent.
    pub(super) fn results(&self, agent: &AgentKey) -> Vec<Measurement> {
        let agents = self.agents.lock();
        agents.get(agent).into_iter().flatten().filter_map(|entry| entry.result.clone()).collect()
    }

    /// Starts the requested measurements, except for those that are in progress or have a result
    /// that the engine has not seen yet.
    pub(crate) fn request(&self, agent: &AgentKey, requests: Vec<MeasurementRequest>) {
        if requests.is_empty() {
            return;
        }
        let now = self.clock.now();
        // As precise as the times in the state. Metrics that are requested together are due
        // together again, and need only one pass.
        let requested_at = Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now);
        let mut agents = self.agents.lock();
        let entries = agents.entry(agent.clone()).or_default();
        for request in requests {
            let known = entries.iter().position(|entry| entry.request.target.is_replaced_by(&request.target));
            let mut finished = Arc::default();
            if let Some(known) = known {
                let Entry { request: before, result, .. } = &entries[known];
                let is_unseen = result.as_ref().is_none_or(|result| Some(result.at) != request.repeats);
                if before.target == request.target && is_unseen {
                    continue;
                }
                let before = entries.remove(known);
                if before.request.target == request.target {
                    finished = before.finished;
                }
            }
            let (wanted, unwanted) = oneshot::channel();
            entries.push(Entry {
                request: request.clone(),
                result: None,
                finished: Arc::clone(&finished),
                _wanted: wanted,
            });
            // This fails only while the process stops.
            let _ =
                self.requests.unbounded_send(Job { agent: agent.clone(), request, requested_at, finished, unwanted });
        }
    }

    /// Forgets the results of an agent without a rollout, except those that `upcoming` measurements
    /// continue.
    pub(crate) fn keep_only(&self, agent: &AgentKey, upcoming: &[UpcomingMeasurement]) {
        if upcoming.is_empty() {
            return self.forget(agent);
        }
        if let Some(entries) = self.agents.lock().get_mut(agent) {
            entries.retain(|entry| upcoming.iter().any(|next| next.request.target == entry.request.target));
        }
    }

    pub(crate) fn forget(&self, agent: &AgentKey) {
        self.agents.lock().remove(agent);
    }

    pub(crate) fn clear(&self) {
        self.agents.lock().clear();
    }

    /// Takes the requested measurements while the stream is polled. Returns each agent that has a
    /// new result.
    pub(crate) fn run(self: &Arc<Self>) -> BoxStream<'static, AgentKey> {
        let Some(requested) = self.requested.lock().take() else { return stream::empty().boxed() };
        let measurements = Arc::clone(self);
        let measure = move |Job { agent, request, requested_at, finished, unwanted }| {
            let measurements = Arc::clone(&measurements);
            async move {
                {
                    let measured = pin!(measurements.measure(&agent, request, requested_at, &finished));
                    select(measured, unwanted).await;
                }
                agent
            }
        };
        // The source limits the requests to each server.
        requested.map(measure).buffer_unordered(usize::MAX).boxed()
    }

    async fn measure(
        &self,
        agent: &AgentKey,
        request: MeasurementRequest,
        at: Timestamp,
        finished: &FinishedConversations,
    ) {
        let _place = self.places.take(&agent.namespace).await;
        let access = AgentAccess { cluster: &*self.cluster, agent, finished };
        // A panic must not end the other measurements.
        let attempt = AssertUnwindSafe(self.source.attempt(&request, &access)).catch_unwind().await;
        let (result, details) =
            attempt.unwrap_or_else(|_| (Err("internal error".to_owned()), MeasuredDetails::default()));
        let mut agents = self.agents.lock();
        let entry = agents.get_mut(agent).and_then(|entries| entries.iter_mut().find(|entry| entry.request == request));
        if let Some(entry) = entry {
            if let Err(why) = &result {
                let is_repeated = request.repeats.is_some();
                event::rollout::measurement_failed(&self.metrics, agent, &request.target.metric, why, is_repeated);
            }
            entry.result = Some(Measurement { target: request.target, at, result, details });
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use jiff::SignedDuration;

    use super::*;
    use serin_base::ids::RolloutId;
    use serin_cluster::simulated::SimulatedCluster;
    use serin_io::clock::SimulatedClock;
    use serin_measure::SimulatedMetrics;
    use serin_measurement::request::{MeasuredQuantity, MeasurementTarget};
    use serin_workload::AgentSide;

    #[test]
    fn metrics_that_are_requested_together_have_the_same_time() {
        let clock = Arc::new(SimulatedClock::starting_at(Timestamp::UNIX_EPOCH));
        let cluster = Arc::new(SimulatedCluster::new(clock.clone()));
        let source = Arc::new(SimulatedMetrics::new());
        let measurements = Arc::new(Measurements::new(source, cluster, clock.clone(), Metrics::new()));
        let agent = AgentKey::new("prod", "support");
        let request = |metric: &str| MeasurementRequest {
            target: MeasurementTarget { rollout: RolloutId::new("r1"), metric: metric.to_owned(), run: None },
            repeats: None,
            quantity: MeasuredQuantity::Connections(AgentSide::Candidate),
        };
        measurements.request(&agent, vec![request("errors"), request("latency")]);
        let mut measured = measurements.run();
        for _ in 0..2 {
            clock.advance(SignedDuration::from_millis(5));
            assert_eq!(block_on(measured.next()), Some(agent.clone()));
        }
        let times: Vec<Timestamp> = measurements.results(&agent).iter().map(|result| result.at).collect();
        assert_eq!(times, [Timestamp::UNIX_EPOCH; 2]);
    }
}
