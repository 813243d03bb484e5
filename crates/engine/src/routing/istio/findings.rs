//! What the condition `TrafficRouting` says about Istio.

use super::{bypasses, external, mesh, mode_of, objects_of, subsets};
use crate::input::context::AgentContext;
use crate::input::routes::RoutingFindings;
use crate::state::routing::Routing;
use serin_api::istio::is_for_mesh;
use serin_api::{HeaderRouting, IstioRouting, Rollout, TrafficMode};

const OTHER_NAMESPACES: &str = "not checked: DestinationRules and routes in other namespaces than those that Serin \
    watches; they can hide the subsets, or bypass the split";

const ONLY_GATEWAYS: &str = "only requests through a gateway get the weight; any caller of the Service reaches all \
    ready pods, unless you add `mesh` to the `gateways` of the VirtualService, and the Service to its `hosts`";

pub(super) fn of_routing(agent: &AgentContext<'_>, routing: &Routing) -> RoutingFindings {
    if *routing == Routing::ReplicaWeighted {
        return of_fallback(agent);
    }
    let Some(objects) = objects_of(agent, routing) else { return RoutingFindings::default() };
    let mut findings =
        RoutingFindings { problem: None, bypasses: bypasses::find(agent, &objects), warnings: warnings(agent) };
    if mesh::is_mesh(routing) {
        findings.problem = mesh::why_uncertain(agent.world, &agent.spec);
    } else {
        check_external(agent, &objects, &mut findings);
    }
    findings
}

fn check_external(agent: &AgentContext<'_>, objects: &IstioRouting, findings: &mut RoutingFindings) {
    findings.problem = external::why_uncertain(agent.world, objects);
    let is_for_gateways = external::virtual_service(agent.world, objects).is_some_and(|routes| !is_for_mesh(routes));
    if is_for_gateways {
        findings.warnings.push(ONLY_GATEWAYS.to_owned());
    }
    // Serin cannot fall back from routes that have only subsets.
    let Some(conflict) = subsets::conflict(agent.world, objects) else { return };
    if is_for_gateways && conflict.rule.namespace() != agent.key.namespace {
        findings.bypasses.push(format!("{}, unless no gateway runs in that namespace", conflict.message));
    } else {
        findings.problem.get_or_insert(conflict.message);
    }
}

fn warnings(agent: &AgentContext<'_>) -> Vec<String> {
    let routers = &agent.world.routers;
    let mut warnings = Vec::from_iter(agent.rollout_spec().and_then(Rollout::why_not_sticky).map(str::to_owned));
    if routers.misses_namespaces {
        warnings.push(OTHER_NAMESPACES.to_owned());
    }
    warnings.extend(routers.related.why_incomplete());
    warnings
}

/// Why an agent does without Istio, although its spec needs it or asks for it.
fn of_fallback(agent: &AgentContext<'_>) -> RoutingFindings {
    let world = agent.world;
    let spec = &agent.spec;
    let external = agent.rollout_spec().and_then(Rollout::external_routing);
    let (mode, why) = match external {
        Some(objects) => (external::MODE, subsets::conflict(world, objects).map(|conflict| conflict.message)),
        None => (mesh::MODE, mesh::why_unavailable(world, spec)),
    };
    let mut findings = RoutingFindings::default();
    let Some(why) = why else { return findings };
    if agent.rollout_spec().is_some_and(|rollout| rollout.headers != HeaderRouting::default()) {
        findings.problem = Some(format!("pinVersion and previewHeader need Istio or trafficRouting.gateway: {why}"));
        return findings;
    }
    let message = format!("mode {mode} is not available, using replicaWeighted: {why}");
    match mode_of(spec) {
        _ if external.is_some() => findings.bypasses.push(message),
        Some(TrafficMode::Mesh) => findings.problem = Some(message),
        None if !mesh::is_expected(world, spec) => {}
        None if mesh::why_taken(world, spec).is_some() => findings.problem = Some(message),
        None => findings.bypasses.push(message),
        Some(TrafficMode::External | TrafficMode::ReplicaWeighted) => {}
    }
    findings
}
