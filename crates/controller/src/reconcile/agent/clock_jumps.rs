//! Notices that the clock has jumped between two passes over an agent. No time has passed then, so
//! the engine moves its deadlines.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use parking_lot::Mutex;

use serin_base::ids::AgentKey;

/// A smaller difference is the time between the readings of two clocks.
const SMALLEST_JUMP: SignedDuration = SignedDuration::from_secs(2);

/// The value of `Clock::jumped` in the last complete pass over each agent.
#[derive(Default)]
pub(super) struct ClockJumps(Mutex<BTreeMap<AgentKey, SignedDuration>>);

impl ClockJumps {
    pub(super) fn since_last_pass(&self, agent: &AgentKey, jumped: SignedDuration) -> SignedDuration {
        let jump = self.0.lock().get(agent).map(|before| jumped - *before);
        jump.filter(|jump| jump.abs() >= SMALLEST_JUMP).unwrap_or_default()
    }

    pub(super) fn note_pass(&self, agent: &AgentKey, jumped: SignedDuration) {
        self.0.lock().insert(agent.clone(), jumped);
    }

    pub(super) fn forget(&self, agent: &AgentKey) {
        self.0.lock().remove(agent);
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}
