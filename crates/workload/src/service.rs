//! The Service of an agent.

use serde_json::{Value, json};

use super::of_deployment::render_inner_service;
use super::pod::agent_labels;
use super::render::owned;
use super::{AgentSide, Facades, RenderError};
use serin_api::names::{TRACK_LABEL, TRACK_SERVICE_LABEL};
use serin_api::workload::{Workload, pod_source};
use serin_base::object::{Kind, Object};

/// The Service, which selects the pods of both sides. `waypoint` is the waypoint of the ambient
/// mesh that routes its traffic.
///
/// # Errors
/// If the agent has no facade.
pub(super) fn render_service(agent: &Object, waypoint: Option<&str>) -> Result<Object, RenderError> {
    let facades = Facades::of(agent).ok_or(RenderError::NoFacade)?;
    let selector = agent_labels(agent.name());
    let mut labels = selector.clone();
    // Not in the selector: the pods do not have this label.
    if let Some(waypoint) = waypoint.filter(|waypoint| !waypoint.is_empty()) {
        labels.insert("istio.io/use-waypoint".into(), waypoint.into());
    }
    let mut service = owned(agent, Kind::SERVICE, agent.name().to_owned(), labels)?;
    service.set(&["spec", "type"], "ClusterIP");
    service.set(&["spec", "selector"], selector);
    service.set(&["spec", "ports"], ports(&facades));
    Ok(service)
}

/// The Service `name`, which selects the pods of one side.
pub fn render_track_service(agent: &Object, name: &str, side: AgentSide) -> Option<Object> {
    let mut service = render_inner_service(agent).or_else(|| render_service(agent, None).ok())?;
    service.set(&["metadata", "name"], name);
    service.set(&["metadata", "labels", TRACK_SERVICE_LABEL.0], TRACK_SERVICE_LABEL.1);
    service.set(&["spec", "selector", TRACK_LABEL], side.label());
    Some(service)
}

/// The port of the Service that users call.
pub fn service_port(agent: &Object) -> Option<u16> {
    pod_source(agent).template().map_or_else(|| Some(Facades::of(agent)?.port()), Workload::port)
}

fn ports(facades: &Facades<'_>) -> Vec<Value> {
    let management = facades.management_ports();
    let served = [
        ("facade", Some(facades.port()), Some("facade")),
        ("a2a", facades.second_a2a_port(), Some("a2a")),
        ("mcp", facades.mcp_port(), Some("mcp")),
        ("facade-mgmt", management.facade, None),
        ("a2a-mgmt", management.a2a, None),
        ("mcp-mgmt", management.mcp, None),
    ];
    let ports = served.into_iter().filter_map(|(name, number, target)| {
        let number = number?;
        // The containers do not name their management ports.
        let target = target.map_or_else(|| Value::from(number), Value::from);
        // `appProtocol` lets a mesh route single requests.
        Some(json!({
            "name": name, "port": number, "targetPort": target, "protocol": "TCP", "appProtocol": "http",
        }))
    });
    ports.collect()
}
