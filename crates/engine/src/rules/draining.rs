//! Open connections of the pods that a promotion replaces.
//!
//! Agents speak WebSocket. Routes move only new connections, and the removal of a pod ends the
//! others in the middle of a sentence. So a promotion waits until the old pods have none, up to a
//! limit. A rollback does not wait. Without routes, the Service sends new connections to all pods,
//! so waiting would not help.

use jiff::{SignedDuration, Timestamp};

use crate::facts::Fact;
use crate::input::context::{AgentContext, PROPAGATION_TIME};
use crate::input::world::World;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::{ActiveRollout, Phase};
use serin_api::duration::{after, parse_duration};
use serin_api::names::DRAIN_TIMEOUT_ANNOTATION;
use serin_base::object::{EventRecord, EventType};
use serin_measurement::request::{MeasuredQuantity, MeasurementRequest, MeasurementTarget};
use serin_workload::AgentSide;

/// How long a promotion waits by default.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// How often the connections are counted.
const INTERVAL: SignedDuration = SignedDuration::from_secs(5);

/// What the removal of the pods of `side` waits for. `None`: they can go.
pub(crate) fn wait(agent: &AgentContext<'_>, rollout: &ActiveRollout, side: AgentSide) -> Option<Wait> {
    let routed = agent.observed_routes.as_ref().filter(|_| rollout.phase == Phase::Promoting)?;
    let end = after(routed.since, timeout(agent));
    let target = MeasurementTarget {
        rollout: rollout.id.clone(),
        metric: format!("open connections of {}", side.omnia_variant()),
        run: None,
    };
    let last = agent.world.analysis.measurements.iter().find(|measurement| measurement.target == target);
    // Until the proxies follow the routes, there are new connections.
    let count = last.filter(|count| count.at >= after(routed.since, PROPAGATION_TIME) && count.at <= agent.now);
    let next = match count.map(|count| &count.result) {
        _ if agent.now >= end => return None,
        // The pods cannot be reached, so Serin could not tell when their connections end.
        Some(Err(_)) => return None,
        Some(Ok(open)) if open.value.get() <= 0.0 => return None,
        Some(Ok(_)) => after(count?.at, INTERVAL),
        None => agent.now,
    };
    let request =
        MeasurementRequest { target, repeats: last.map(|last| last.at), quantity: MeasuredQuantity::Connections(side) };
    let measurements = if next <= agent.now { vec![request] } else { Vec::new() };
    let until: Option<Timestamp> = Some(if measurements.is_empty() { next.min(end) } else { end });
    Some(Wait { reason: Some(WaitReason::Connections(side)), until, measurements, ..Wait::default() })
}

fn timeout(agent: &AgentContext<'_>) -> SignedDuration {
    let written = agent.edited_object().annotation(DRAIN_TIMEOUT_ANNOTATION);
    written.and_then(|text| parse_duration(text).ok()).unwrap_or(DEFAULT_TIMEOUT)
}

/// The Event for a promotion that has just ended, if it could not count connections.
pub fn uncounted_event(world: &World, facts: &[Fact]) -> Option<EventRecord> {
    let is_promoted = |id| facts.iter().any(|fact| matches!(fact, Fact::Promoted { rollout, .. } if rollout == id));
    let mut counts =
        world.analysis.measurements.iter().filter(|it| it.target.run.is_none() && is_promoted(&it.target.rollout));
    let why = counts.find_map(|count| count.result.as_ref().err())?;
    Some(EventRecord {
        about: world.agent.key(),
        uid: world.agent.uid()?,
        event_type: EventType::Warning,
        reason: "ConnectionsNotCounted",
        message: format!("the promotion has not waited for open connections: {why}"),
    })
}
