//! Isolates a candidate with the selector of the Service, if it has test conversations at weight 0.
//!
//! The Service selects only the pods of stable before the candidate gets its pod, and until the
//! candidate gets weight or has no pod any more. That works in each routing mode, and also for
//! callers that follow no routes. The pod stays, so the one that was tested gets the first traffic.
//!
//! Behind a gateway, the Service always selects only stable.

use super::{IsolationRules, has_conversations};
use crate::input::context::AgentContext;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::routing::{Replicas, Routing};
use serin_api::Step;
use serin_api::names::{BESIDE_GATEWAY_ANNOTATION, TRACK_LABEL};
use serin_base::ids::Weight;
use serin_base::object::Object;
use serin_workload::AgentSide;

pub(super) struct BySelector;

impl IsolationRules for BySelector {
    /// The steps from the last `setWeight: 0` to the next weight have test conversations, or the
    /// traffic of the candidate is withheld.
    fn is_due(&self, agent: &AgentContext<'_>, rollout: &ActiveRollout) -> bool {
        if agent.withholds_traffic(rollout) {
            return !rollout.routing.bypasses_service();
        }
        let Phase::Stepping(progress) = &rollout.phase else { return false };
        let passed = rollout.steps.iter().take(progress.number()).enumerate();
        let Some((start, step)) = passed.rev().find(|(_, step)| !step["setWeight"].is_null()) else { return false };
        let steps = rollout.steps[start..].iter().filter_map(Step::read);
        // A template that is missing may have conversations. Without routing, the pods would start
        // at once and get traffic.
        let if_missing =
            agent.is_candidate_hidden || rollout.routing == Routing::Unrouted && agent.candidate_deployment.is_none();
        // Behind a gateway, no caller reaches the candidate at this weight.
        step["setWeight"] == 0
            && !rollout.routing.bypasses_service()
            && steps
                .take_while(|step| !matches!(step, Step::SetWeight(weight) if *weight > Weight::ZERO))
                .any(|step| has_conversations(agent, &step).unwrap_or(if_missing))
    }

    fn hides_single_pods(&self) -> bool {
        false
    }

    fn always_narrows_service(&self, routing: &Routing) -> bool {
        routing.bypasses_service()
    }

    fn replicas(&self, routing: &Routing, total: u32, weight: Option<Weight>) -> Replicas {
        routing.replicas(total, weight)
    }

    /// Stable has given up its whole share before it gets the new template.
    fn delays_scale_up(&self, _agent: &AgentContext<'_>) -> bool {
        false
    }

    /// The Service did not select the pod at its creation, so it lacks the gates of stable pods.
    fn needs_restart(&self, agent: &AgentContext<'_>) -> bool {
        agent.pods_of(AgentSide::Stable).any(|pod| pod.object.at("/spec/readinessGates/0").is_some())
    }
}

/// Lets a Service select only stable.
pub(crate) fn hide_candidate(service: &mut Object) {
    service.set(&["spec", "selector", TRACK_LABEL], AgentSide::Stable.label());
}

/// Like `hide_candidate`, and marks the Service to say that users still reach the candidate through
/// a gateway.
pub(crate) fn hide_candidate_beside_gateway(service: &mut Object) {
    hide_candidate(service);
    service.set(&["metadata", "annotations", BESIDE_GATEWAY_ANNOTATION], "true");
}
