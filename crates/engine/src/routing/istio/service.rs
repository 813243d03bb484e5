//! The Services whose requests a sidecar cannot split.

use serde_json::Value;

use crate::input::world::World;
use serin_base::object::items;
use serin_workload::service_port;

const HTTP: [&str; 6] = ["http", "http2", "http_proxy", "grpc", "kubernetes.io/h2c", "kubernetes.io/ws"];
const NOT_HTTP: [&str; 8] = ["tcp", "udp", "https", "tls", "mongo", "redis", "mysql", "kubernetes.io/wss"];

/// Istio detects the protocol of any other port that declares none.
const TCP_PORTS: [u16; 4] = [25, 53, 3306, 27017];

pub(super) fn why_not_split(world: &World) -> Option<String> {
    let service = world.service()?;
    if service.spec()["clusterIP"] == "None" {
        return Some(format!("{} is headless, so its callers choose the pod", service.key()));
    }
    let port = main_port(world)?;
    let declared = port["appProtocol"].as_str().or(port["name"].as_str()).unwrap_or_default();
    let protocol = declared.split('-').next()?.to_ascii_lowercase();
    let is_detected = TCP_PORTS.iter().all(|number| port["port"] != *number);
    if HTTP.contains(&&*protocol) || is_detected && !is_opaque(&protocol) {
        return None;
    }
    Some(format!(
        "Istio does not treat port {} ({declared:?}) of {} as HTTP; if it is, set `appProtocol: http`",
        port["port"],
        service.key()
    ))
}

/// Whether Istio forwards the connections of a protocol without reading their requests.
pub(super) fn is_opaque(protocol: &str) -> bool {
    NOT_HTTP.iter().any(|known| known.eq_ignore_ascii_case(protocol))
}

/// The port of the Service that users call.
pub(super) fn main_port(world: &World) -> Option<&Value> {
    let number = service_port(&world.agent)?;
    items(&world.service()?.spec()["ports"]).find(|port| port["port"] == number)
}
