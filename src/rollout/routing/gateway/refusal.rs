//! Splits that make a route worse than it was: `status.gateway` of an AgentRollout.
//!
//! An objection that a route does not have without the split may mean that all its requests fail.
//! So Serin restores the route at once. If the objection stays, it was not caused by the split,
//! and the rollout goes on. Otherwise the rollout waits until its routing changes.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::acceptance::{ObjectionKind, objections};
use super::find;
use crate::api::GatewayRouting;
use crate::api::gateway::FIELD as GATEWAY;
use crate::ids::Weight;
use crate::object::short_hash;
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::routes::RouteRecord;

/// The field in the status of an AgentRollout.
const FIELD: &str = "gateway";

/// What the parents have said against the route during a rollout. Empty for a healthy route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct GatewayRecord {
    /// The objections that the route has without a split.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    known: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<Refusal>,
}

/// An objection that came with a split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Refusal {
    /// A hash of the rollout and of all that the split depends on, except for the weight.
    routing: String,
    objection: String,
}

impl GatewayRecord {
    /// The record of the AgentRollout, with what the parents say now.
    pub(super) fn observe(agent: &AgentContext<'_>, routing: &GatewayRouting) -> Self {
        let recorded = agent.agent_rollout().and_then(|object| object.at("/status")?.get(FIELD));
        let mut record = recorded.and_then(|recorded| Self::deserialize(recorded).ok()).unwrap_or_default();
        let Some((route, live)) = find(&agent.world.agent, routing, agent.world.objects()).zip(agent.routes) else {
            return record;
        };
        // A route that Serin creates follows from the spec, so only a user's route adds rules.
        let rules = routing.http_route.as_ref().map(|_| routing.own_rules(&agent.service, route));
        let spec = &agent.world.agent;
        let headers =
            ["/spec/rollout/stickySession", "/spec/rollout/trafficRouting/previewHeader"].map(|it| spec.at(it));
        let inputs = json!([agent.state.rollout(), spec.at(GATEWAY), headers, route.spec()["parentRefs"], rules]);
        let routing = short_hash(inputs.to_string().as_bytes());
        record.refusal.take_if(|refusal| refusal.routing != routing);

        let (silent, said): (Vec<_>, Vec<_>) =
            objections(&agent.service, route).into_iter().partition(|it| it.kind == ObjectionKind::Silent);
        let said: Vec<String> = said.into_iter().map(|objection| objection.text).collect();
        if live.weight > Some(Weight::ZERO) || live.added.has_preview {
            // Some gateways object to a Service without pods. The candidate then loses its weight.
            let new =
                said.into_iter().find(|it| !record.known.contains(it)).filter(|_| agent.candidate_available() > 0);
            record.refusal = record.refusal.or(new.map(|objection| Refusal { routing, objection }));
        } else if silent.is_empty() && (record.refusal.is_none() || agent.have_routes_propagated()) {
            // Without `observedGeneration`, only the elapsed time shows that the status is about
            // the restored route.
            record.refusal.take_if(|refusal| said.contains(&refusal.objection));
            record.known = said;
        }
        record
    }
}

impl From<GatewayRecord> for RouteRecord {
    fn from(record: GatewayRecord) -> Self {
        let refusal = record.refusal.as_ref().map(|Refusal { objection, .. }| {
            format!(
                "Serin has restored the route, because with the split, {objection}; to try again, change the rule or \
                 trafficRouting, or start a new rollout"
            )
        });
        Self { stored: (record != GatewayRecord::default()).then(|| (FIELD, json!(record))), refusal }
    }
}
