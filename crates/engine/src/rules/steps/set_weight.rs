//! `setWeight`: done when the routes have the weight. Without routes, it is done when neither
//! version has more pods than the weight needs. Unavailable pods of stable do not count: they may
//! be left from a failed update. Enough candidate pods are available at this point.

use jiff::{SignedDuration, Timestamp};

use crate::input::context::AgentContext;
use crate::rules::outcome::StepOutcome;
use crate::rules::routes;
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::active::ActiveRollout;
use crate::state::routing::Replicas;
use serin_api::duration::after;
use serin_base::ids::Weight;

/// How long a step waits while the candidate keeps extra pods, because stable lacks its own.
/// Stable may be broken, and the candidate its fix.
const WAIT_FOR_STABLE: SignedDuration = SignedDuration::from_mins(1);

pub(super) fn run(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    needed: Replicas,
    weight: Weight,
    started_at: Timestamp,
) -> StepOutcome {
    if rollout.routing.has_routes() {
        return with_routes(agent, weight, started_at);
    }
    let lacks_stable_pods = agent.safeguards.outlasts_stable && agent.new_stable_pods() < needed.stable;
    let until = (agent.depends_on_candidate() || lacks_stable_pods).then(|| after(started_at, WAIT_FOR_STABLE));
    let [stable, candidate] = [&agent.stable_deployment, &agent.candidate_deployment].map(Option::as_ref);
    let (version, needed) = if stable.map_or(0, |stable| stable.available) > needed.stable {
        ("stable", needed.stable)
    } else if candidate.map_or(0, |candidate| candidate.pods) != needed.candidate
        && until.is_none_or(|until| agent.now < until)
    {
        ("the candidate", needed.candidate)
    } else {
        return StepOutcome::Done;
    };
    let reason = if agent.depends_on_candidate() && needed == 0 {
        WaitReason::StablePods { needed: 1 }
    } else {
        WaitReason::ScaleDown { version, needed }
    };
    StepOutcome::Waiting(Wait { until: until.filter(|until| agent.now < *until), ..reason.into() })
}

fn with_routes(agent: &AgentContext<'_>, weight: Weight, started_at: Timestamp) -> StepOutcome {
    let routed = agent.routes.and_then(|routes| routes.weight);
    // The weight of inherited pods reaches no pod of the candidate, whose gate is closed.
    if routed == Some(weight) || weight == Weight::ZERO && agent.serving_inherited_pods() > 0 {
        return StepOutcome::Done;
    }
    let until = routes::exceed_for_stable(agent, weight).then(|| after(started_at, WAIT_FOR_STABLE));
    if until.is_some_and(|until| agent.now >= until) {
        return StepOutcome::Done;
    }
    StepOutcome::Waiting(Wait { until, ..WaitReason::Routes.into() })
}
