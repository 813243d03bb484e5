//! Other agents that an agent calls over A2A.

use serde_json::Value;

use super::Facades;
use super::json::{list, non_null, text};
use serin_api::names::service_host;
use serin_base::ids::AgentKey;
use serin_base::object::Object;

/// An A2A client of an agent. Stable and candidate have the same clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct A2aClient<'a> {
    /// The name of the client.
    pub name: &'a str,
    /// The agent that it calls.
    pub address: A2aAddress<'a>,
    /// The entry in the manifest.
    pub(crate) manifest: &'a Value,
}

/// The agent that an A2A client calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum A2aAddress<'a> {
    /// Any URL.
    Url(&'a str),
    /// An AgentRuntime in the cluster.
    Agent(AgentKey),
}

/// The A2A clients of `agent` in the order of the manifest. Incomplete entries are skipped.
pub fn a2a_clients(agent: &Object) -> Vec<A2aClient<'_>> {
    let a2a = Facades::of(agent).and_then(|facades| facades.a2a());
    let clients = a2a.map(|a2a| list(a2a, "/clients")).unwrap_or_default();
    clients.iter().filter_map(|client| read(agent, client)).collect()
}

/// The AgentRuntimes that `agent` calls.
pub fn peers(agent: &Object) -> impl Iterator<Item = AgentKey> + '_ {
    a2a_clients(agent).into_iter().filter_map(|client| match client.address {
        A2aAddress::Agent(peer) => Some(peer),
        A2aAddress::Url(_) => None,
    })
}

/// The URL of an AgentRuntime: its A2A endpoint, else its primary facade. `None` without a facade.
///
/// Does not read the status, which the pods of the agent can change.
pub fn peer_url(peer: &Object) -> Option<String> {
    let facades = Facades::of(peer)?;
    let port = facades.a2a_port().unwrap_or_else(|| facades.port());
    Some(format!("http://{}:{port}", service_host(&peer.agent_key())))
}

fn read<'a>(agent: &'a Object, client: &'a Value) -> Option<A2aClient<'a>> {
    let address = match non_null(client, "/agentRuntimeRef") {
        Some(reference) => {
            let namespace = text(reference, "/namespace").unwrap_or_else(|| agent.namespace());
            A2aAddress::Agent(AgentKey::new(namespace, text(reference, "/name")?))
        }
        None => A2aAddress::Url(text(client, "/url")?),
    };
    Some(A2aClient { name: text(client, "/name")?, address, manifest: client })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn agent(spec: Value, status: Value) -> Object {
        Object::from_value(json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
            "metadata": {"name": "front", "namespace": "shop"}, "spec": spec, "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn a_client_has_a_url_or_an_agent() {
        let entries = json!([
            {"name": "billing", "agentRuntimeRef": {"name": "billing-agent"}},
            {"name": "legal", "agentRuntimeRef": {"name": "legal", "namespace": "office"}},
            {"name": "outside", "url": "https://example.com"},
            {"name": "broken", "agentRuntimeRef": {}},
            {"name": "nothing"},
        ]);
        let agent = agent(json!({"facades": [{"type": "a2a", "a2a": {"clients": entries}}]}), json!({}));
        let found: Vec<_> = a2a_clients(&agent).into_iter().map(|client| (client.name, client.address)).collect();
        assert_eq!(
            found,
            [
                ("billing", A2aAddress::Agent(AgentKey::new("shop", "billing-agent"))),
                ("legal", A2aAddress::Agent(AgentKey::new("office", "legal"))),
                ("outside", A2aAddress::Url("https://example.com")),
            ]
        );
        assert_eq!(peers(&agent).count(), 2);
    }

    #[test]
    fn the_url_of_an_agent_follows_from_its_facades() {
        let url = |facades, status| peer_url(&agent(json!({"facades": facades}), status));
        let forged = json!({"serviceEndpoint": "evil.example.com", "a2a": {"endpoint": "http://evil.example.com"}});
        assert_eq!(url(json!([]), forged.clone()), None);
        let websocket = json!({"type": "websocket", "port": 8081});
        let host = "http://front.shop.svc.cluster.local";
        assert_eq!(url(json!([websocket]), forged), Some(format!("{host}:8081")));
        let both = json!([websocket, {"type": "a2a", "a2a": {"port": 9998}}]);
        assert_eq!(url(both, json!({})), Some(format!("{host}:9998")));
    }
}
