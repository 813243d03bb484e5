//! Pods of a candidate that definitely fail. They need not get the whole progress deadline.

use jiff::Timestamp;

use crate::api::duration::after;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::pod::Pod;
use crate::rollout::state::pods::PodRecord;
use crate::workload::AgentSide;

/// When the candidate has failed, if its pods go on as they do now. `None`: no pod definitely
/// fails, or the agent has no deadline for that.
pub(crate) fn deadline(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let allowed = agent.safeguards.failure_deadline?;
    let cannot_run = agent.pods_of(AgentSide::Candidate).filter_map(Pod::broken_since);
    // Pods that have recovered fail the candidate only with another kill after the deadline.
    let killed = record
        .repeated_failures()
        .filter(|it| it.restarts > 1 && (it.recovered.is_none() || it.is_overdue(allowed, agent.now)));
    cannot_run.chain(killed.map(|instability| instability.since)).min().map(|since| after(since, allowed))
}
