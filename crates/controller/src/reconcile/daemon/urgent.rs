//! Finds the agents whose traffic may depend on their first pass after a start or an election.

use crate::reconcile::{Controller, PassError, Task};
use serin_api::switches::emergency_abort;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::if_served;
use serin_engine::state::active::PhaseName;
use serin_engine::state::recorded::RolloutState;

/// The phase in an AgentRollout. The watch indexes it, so no idle agent has to be read.
pub(super) const ACTIVE_PHASE: &str = "/status/active/phase";

/// The phases of an active rollout, highest priority first.
const ACTIVE_PHASES: [PhaseName; 4] =
    [PhaseName::RollingBack, PhaseName::Stepping, PhaseName::AwaitingPromotion, PhaseName::Promoting];

impl Controller {
    /// The agents with a rollout in progress. Emergency aborts are first, and then rollbacks.
    pub(super) async fn urgent_agents(&self) -> Result<Vec<AgentKey>, PassError> {
        let mut aborted = Vec::new();
        let mut others = Vec::new();
        for phase in ACTIVE_PHASES {
            let listed = self.cluster.list_where(&Kind::AGENT_ROLLOUT, "", ACTIVE_PHASE, &phase.to_string()).await;
            for recorded in if_served(listed)? {
                let agent = recorded.agent_key();
                match self.get(&ObjectKey::agent(&agent)).await? {
                    Some(live) if is_aborted(&live, &recorded) => aborted.push(agent),
                    Some(_) => others.push(agent),
                    None => {}
                }
            }
        }
        Ok([aborted, others].concat())
    }

    /// Whether a task is the first pass over an agent without a rollout.
    pub(super) fn can_await_first_sync(&self, task: &Task) -> bool {
        matches!(task, Task::Agent(agent) if !self.reference_index.has(agent) && !self.is_rolling_out(agent))
    }

    /// Whether a source has had no sync yet, and no fetch or load of it has failed.
    pub(super) fn expects_first_sync(&self) -> bool {
        self.sources.iter().any(|source| !source.has_synced() && source.remote.error().is_none())
    }
}

fn is_aborted(live: &Object, recorded: &Object) -> bool {
    let Ok(state) = RolloutState::read(live, Some(recorded)) else { return false };
    state.rollout().is_some_and(|rollout| emergency_abort(live, rollout).is_some())
}
