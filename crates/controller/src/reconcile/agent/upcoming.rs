//! The measurements that the last pass over each agent has planned. They start without a pass.
//!
//! Any change that could make them needless wakes the agent, and its pass replaces them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use parking_lot::Mutex;

use crate::reconcile::queue::WorkQueue;
use serin_base::ids::AgentKey;
use serin_io::clock::Clock;
use serin_measurement::request::{MeasurementRequest, UpcomingMeasurement};

/// The measurements that are not due yet.
#[derive(Default)]
pub(crate) struct UpcomingMeasurements(Mutex<Tables>);

#[derive(Default)]
struct Tables {
    by_agent: BTreeMap<AgentKey, Vec<UpcomingMeasurement>>,
    /// A timer whose measurements were removed has no effect.
    timers: WorkQueue<(AgentKey, Timestamp)>,
}

impl UpcomingMeasurements {
    /// Sets the measurements of an agent, after its pass has removed the earlier ones.
    pub(super) fn set(&self, agent: &AgentKey, upcoming: &[UpcomingMeasurement]) {
        let Tables { by_agent, timers } = &mut *self.0.lock();
        upcoming.iter().for_each(|it| timers.wake_at((agent.clone(), it.due), it.due));
        by_agent.extend((!upcoming.is_empty()).then(|| (agent.clone(), upcoming.to_vec())));
    }

    /// Removes the measurements of an agent. Returns when the first was due.
    pub(crate) fn remove(&self, agent: &AgentKey) -> Option<Timestamp> {
        self.0.lock().by_agent.remove(agent)?.iter().map(|it| it.due).min()
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = Tables::default();
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.0.lock().timers.next_due()
    }

    /// Removes and returns the due measurements of one agent.
    pub(crate) fn take_due(&self, clock: &dyn Clock) -> Option<(AgentKey, Vec<MeasurementRequest>)> {
        let Tables { by_agent, timers } = &mut *self.0.lock();
        // The time is read under the lock. An older time would look like a clock that was set back.
        let timer = timers.take(clock.now())?;
        timers.done(&timer);
        let (agent, due) = timer;
        let upcoming = by_agent.get_mut(&agent).into_iter().flat_map(|all| all.extract_if(.., |it| it.due == due));
        Some((agent, upcoming.map(|it| it.request).collect()))
    }
}
