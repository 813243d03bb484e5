//! The protocols and ports of an agent.

use serde_json::Value;

use super::json::{list, non_null, text};
use serin_api::workload::facade::{facade_type, primary_facade};
use serin_api::workload::workload_kind;
use serin_base::object::Object;

/// Default port of the primary facade.
const DEFAULT_PORT: u16 = 8080;
/// Default port of A2A beside a websocket facade.
const DEFAULT_A2A_PORT: u16 = 9999;
/// Default port of the MCP server.
const DEFAULT_MCP_PORT: u16 = 9998;
/// Additional ports of the images for the management plane.
const MANAGEMENT: ManagementPorts = ManagementPorts { facade: Some(18080), a2a: Some(19999), mcp: Some(19998) };
/// Default time for open calls to finish.
const DEFAULT_DRAIN_SECONDS: u64 = 30;
/// Limits the drain time, so that a typing error does not block a rollout for a day.
const MAX_DRAIN_SECONDS: u64 = 600;
/// Time for the shutdown after the drain.
const GRACE_BEYOND_DRAIN_SECONDS: u64 = 30;

/// The facades of an agent.
#[derive(Clone, Copy, Debug)]
pub struct Facades<'a> {
    primary: &'a Value,
    websocket: Option<&'a Value>,
    a2a: Option<&'a Value>,
    mcp: Option<&'a Value>,
    /// Whether a container of the user serves the port. It has no management plane.
    is_standalone: bool,
}

/// The management-plane ports that an agent serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ManagementPorts {
    /// Of the primary facade.
    pub facade: Option<u16>,
    /// Of A2A beside a websocket facade.
    pub a2a: Option<u16>,
    /// Of the MCP server.
    pub mcp: Option<u16>,
}

impl<'a> Facades<'a> {
    /// The facades of `agent`. The first of websocket, rest, a2a and custom is the primary one;
    /// `None` if there is none of these.
    pub fn of(agent: &'a Object) -> Option<Self> {
        let facades = list(agent.at("/spec")?, "/facades");
        let of_type = |wanted| facades.iter().find(|facade| facade_type(facade) == wanted);
        Some(Self {
            primary: facades.get(primary_facade(agent.spec())?)?,
            websocket: of_type("websocket"),
            a2a: of_type("a2a"),
            mcp: of_type("mcp"),
            is_standalone: !workload_kind(agent).runs_omnia(),
        })
    }

    /// The manifest of the primary facade.
    pub(crate) fn primary(&self) -> &'a Value {
        self.primary
    }

    /// The port of the primary facade.
    pub(crate) fn port(&self) -> u16 {
        port(self.primary, "/port").unwrap_or(DEFAULT_PORT)
    }

    /// Whether the pod has a single container, because the agent serves A2A without a websocket.
    pub(crate) fn is_standalone_a2a(&self) -> bool {
        self.websocket.is_none() && self.a2a.is_some()
    }

    /// The port of A2A beside a websocket facade.
    pub(crate) fn second_a2a_port(&self) -> Option<u16> {
        self.second_a2a().map(|facade| port(facade, "/a2a/port").unwrap_or(DEFAULT_A2A_PORT))
    }

    /// The port of A2A.
    pub fn a2a_port(&self) -> Option<u16> {
        self.second_a2a_port().or_else(|| self.is_standalone_a2a().then(|| self.port()))
    }

    /// The port of the MCP server.
    pub(crate) fn mcp_port(&self) -> Option<u16> {
        self.mcp.map(|facade| port(facade, "/mcp/port").unwrap_or(DEFAULT_MCP_PORT))
    }

    /// The configuration of A2A.
    pub(crate) fn a2a(&self) -> Option<&'a Value> {
        self.a2a.and_then(|facade| facade.get("a2a")).filter(|a2a| a2a.is_object())
    }

    /// The handler of the primary facade. Default: `runtime`.
    pub(crate) fn handler(&self) -> &'a str {
        text(self.primary, "/handler").unwrap_or("runtime")
    }

    /// The ports of the management plane.
    pub fn management_ports(&self) -> ManagementPorts {
        let served = |facade: Option<&Value>, port: Option<u16>| {
            let is_served =
                facade.is_some_and(|facade| facade.get("managementPlane").and_then(Value::as_bool) != Some(false));
            port.filter(|_| is_served && !self.is_standalone)
        };
        ManagementPorts {
            facade: served(Some(self.primary), MANAGEMENT.facade),
            a2a: served(self.second_a2a(), MANAGEMENT.a2a),
            mcp: served(self.mcp, MANAGEMENT.mcp),
        }
    }

    /// `terminationGracePeriodSeconds` of the pod.
    pub(crate) fn grace_period_seconds(&self) -> u64 {
        self.drain_seconds() + GRACE_BEYOND_DRAIN_SECONDS
    }

    pub(super) fn has_drain_timeout(&self) -> bool {
        text(self.primary, "/drainTimeout").is_some()
    }

    /// How long a stopping pod serves its open requests.
    pub(super) fn drain_seconds(&self) -> u64 {
        let drain = text(self.primary, "/drainTimeout")
            .and_then(|drain| serin_api::duration::parse_duration(drain).ok())
            .and_then(|drain| u64::try_from(drain.as_secs()).ok())
            .filter(|seconds| *seconds >= 1)
            .unwrap_or(DEFAULT_DRAIN_SECONDS);
        drain.min(MAX_DRAIN_SECONDS)
    }

    fn second_a2a(&self) -> Option<&'a Value> {
        self.a2a.filter(|_| self.websocket.is_some())
    }
}

fn port(facade: &Value, pointer: &str) -> Option<u16> {
    non_null(facade, pointer)?.as_u64().and_then(|port| u16::try_from(port).ok()).filter(|port| *port > 0)
}
