//! The addresses in the status: `serviceEndpoint`, `managementEndpoints` and `a2a`. Dashboards and
//! other agents use them.

use serde_json::{Map, Value, json};

use crate::input::context::AgentContext;
use serin_api::names::service_host;
use serin_api::workload::{Workload, pod_source, service_name};
use serin_base::object::Kind;
use serin_workload::{A2aAddress, A2aClient, Facades, ManagementPorts, a2a_clients, peer_url};

/// The fields of the status that this file renders.
pub(crate) const FIELDS: [&str; 3] = ["serviceEndpoint", "managementEndpoints", "a2a"];

/// The path of the agent card of an A2A agent.
const AGENT_CARD: &str = "/.well-known/agent.json";

/// Renders the [`FIELDS`] of an agent that has a Service.
pub(crate) fn render(agent: &AgentContext<'_>) -> Map<String, Value> {
    let mut fields = Map::new();
    let (live, name) = (&agent.world.agent, service_name(&agent.world.agent));
    let service = agent.world.live(&Kind::SERVICE, name).filter(|s| s.is_controlled_by(&agent.uid));
    let Some(service) = service else { return fields };
    let host = service_host(&service.agent_key());
    let of_workload = pod_source(live).template().and_then(Workload::port).map(i64::from);
    if let Some(port) = of_workload.or(service.integer("/spec/ports/0/port")) {
        fields.insert("serviceEndpoint".into(), format!("{host}:{port}").into());
    }
    let Some(facades) = Facades::of(live) else { return fields };
    let ManagementPorts { facade, a2a, mcp } = facades.management_ports();
    let management: Map<String, Value> = [("ws", facade), ("a2a", a2a), ("mcp", mcp)]
        .into_iter()
        .filter_map(|(name, port)| Some((name.to_owned(), port?.into())))
        .collect();
    if !management.is_empty() {
        fields.insert("managementEndpoints".into(), management.into());
    }
    if let Some(port) = facades.a2a_port() {
        let endpoint = format!("http://{host}:{port}");
        let mut a2a = json!({"endpoint": endpoint, "agentCardURL": format!("{endpoint}{AGENT_CARD}")});
        let clients: Vec<Value> = a2a_clients(&agent.world.agent).iter().map(|entry| client(agent, entry)).collect();
        if !clients.is_empty() {
            a2a["clients"] = clients.into();
        }
        fields.insert("a2a".into(), a2a);
    }
    fields
}

/// An entry of `a2a.clients`: the address of another agent, or why there is none.
fn client(agent: &AgentContext<'_>, client: &A2aClient<'_>) -> Value {
    let resolved = match &client.address {
        A2aAddress::Url(url) => Ok((*url).to_owned()),
        A2aAddress::Agent(peer) => match agent.world.peer(peer) {
            Some(live) => peer_url(live).ok_or_else(|| format!("AgentRuntime {peer} has no facade")),
            None => Err(format!("AgentRuntime {peer} not found")),
        },
    };
    match resolved {
        Ok(url) => json!({"name": client.name, "ready": true, "resolvedURL": url}),
        Err(error) => json!({"name": client.name, "ready": false, "error": error}),
    }
}
