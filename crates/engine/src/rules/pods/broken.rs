//! Pods of a candidate that definitely fail. They need not get the whole progress deadline.

use jiff::Timestamp;

use crate::input::context::AgentContext;
use crate::input::pod::Pod;
use crate::state::pods::PodRecord;
use crate::state::stability::Instability;
use serin_api::duration::after;
use serin_workload::AgentSide;

/// When the candidate has failed, if its pods go on as they do now. `None`: no pod definitely
/// fails, or the agent has no deadline for that.
pub(crate) fn deadline(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let allowed = agent.safeguards.failure_deadline?;
    // Pods that have recovered fail the candidate only with another kill after the deadline.
    let counts = |it: &Instability| it.recovered.is_none() || it.is_overdue(allowed, agent.now);
    broken_since(agent, record.repeated_failures().filter(|it| counts(it))).map(|since| after(since, allowed))
}

/// Like [`deadline`], but assumes that pods that have recovered will fail again.
pub(crate) fn earliest_deadline(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    Some(after(broken_since(agent, record.repeated_failures())?, agent.safeguards.failure_deadline?))
}

fn broken_since(agent: &AgentContext<'_>, failures: Option<&Instability>) -> Option<Timestamp> {
    let cannot_run = agent.pods_of(AgentSide::Candidate).filter_map(Pod::broken_since);
    let cannot_run = cannot_run.filter_map(|since| Some(since).max(agent.state.pods.timers.unsuspended_at));
    cannot_run.chain(failures.filter(|it| it.restarts > 1).map(|it| it.since)).min()
}
