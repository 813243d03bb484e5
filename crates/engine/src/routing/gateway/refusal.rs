//! Splits that make a route worse than it was: `status.gateway` of an AgentRollout.
//!
//! An objection that a route does not have without the split may mean that all its requests fail.
//! So Serin restores the route at once. If the objection stays, it was not caused by the split,
//! and the rollout goes on. Otherwise the rollout waits until its routing changes.

use serde_json::json;

use super::acceptance::{ObjectionKind, objections};
use super::find;
use crate::input::context::AgentContext;
use crate::state::routing::{RefusedSplit, RouteRecord};
use serin_api::routing::gateway::{FIELD as GATEWAY, GatewayRouting};
use serin_base::ids::Weight;
use serin_base::object::short_hash;

/// The record of the AgentRollout, with what the parents say now.
pub(super) fn observe(agent: &AgentContext<'_>, routing: &GatewayRouting) -> RouteRecord {
    let mut record = agent.state.objections.clone();
    let Some((route, live)) = find(&agent.world.agent, routing, agent.world.objects()).zip(agent.routes) else {
        return record;
    };
    // A route that Serin creates follows from the spec, so only a user's route adds rules.
    let rules = routing.http_route.as_ref().map(|_| routing.own_rules(&agent.service, route));
    let spec = &agent.world.agent;
    let headers = ["/spec/rollout/stickySession", "/spec/rollout/trafficRouting/previewHeader"].map(|it| spec.at(it));
    let inputs = json!([agent.state.rollout(), spec.at(GATEWAY), headers, route.spec()["parentRefs"], rules]);
    let routing = short_hash(inputs.to_string().as_bytes());
    record.refusal.take_if(|refusal| refusal.routing != routing);

    let (silent, said): (Vec<_>, Vec<_>) =
        objections(&agent.service, route).into_iter().partition(|it| it.kind == ObjectionKind::Silent);
    let said: Vec<String> = said.into_iter().map(|objection| objection.text).collect();
    if live.weight > Some(Weight::ZERO) || live.added.has_preview {
        // Some gateways object to a Service without pods. The candidate then loses its weight.
        let new = said.into_iter().find(|it| !record.known.contains(it)).filter(|_| agent.candidate_available() > 0);
        record.refusal = record.refusal.or(new.map(|objection| RefusedSplit { routing, objection }));
    } else if silent.is_empty() && (record.refusal.is_none() || agent.have_routes_propagated()) {
        // Without `observedGeneration`, only the elapsed time shows that the status is about
        // the restored route.
        record.refusal.take_if(|refusal| said.contains(&refusal.objection));
        record.known = said;
    }
    record
}
