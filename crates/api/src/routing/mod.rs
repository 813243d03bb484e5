//! `spec.rollout.trafficRouting`, and the routes of Istio and Gateway API.

pub mod gateway;
pub mod istio;
pub mod istio_hosts;
pub mod split;

use serde_json::Value;

use crate::names::CANARY;
use crate::reader::{SpecReader, text};
use crate::routing::gateway::GatewaySpec;
use crate::routing::istio::IstioRouting;
use serin_base::object::non_null;

const PATH: &str = "spec.rollout.trafficRouting";

/// `spec.rollout.trafficRouting`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrafficRouting {
    /// The mode. `None` means `external` if `istio` is set, else `mesh` if Istio routes the traffic
    /// of the agent, else `replicaWeighted`.
    pub mode: Option<TrafficMode>,
    pub mesh: MeshRouting,
    pub(crate) istio: Option<IstioRouting>,
    /// `gateway`. It excludes `mode` and `istio`.
    pub gateway: Option<GatewaySpec>,
}

impl TrafficRouting {
    /// The Istio objects of the user, if the mode is `external`.
    pub fn external(&self) -> Option<&IstioRouting> {
        self.istio.as_ref().filter(|_| matches!(self.mode, None | Some(TrafficMode::External)))
    }
}

/// `spec.rollout.trafficRouting.mesh`, with its defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshRouting {
    /// The hosts of the VirtualService. Empty: the DNS name of the agent's Service.
    pub hosts: Vec<String>,
    /// The subset of stable pods in the DestinationRule.
    pub stable_subset: String,
    /// The subset of candidate pods.
    pub candidate_subset: String,
    /// The waypoint of an ambient mesh.
    pub waypoint: Option<String>,
}

impl Default for MeshRouting {
    fn default() -> Self {
        Self::read(&Value::Null)
    }
}

impl MeshRouting {
    pub(super) fn read(value: &Value) -> Self {
        let hosts = value.get("hosts").and_then(Value::as_array).into_iter().flatten();
        Self {
            hosts: hosts.filter_map(Value::as_str).map(str::to_owned).collect(),
            stable_subset: text(value, "/stableSubset").unwrap_or_else(|| "stable".to_owned()),
            candidate_subset: text(value, "/candidateSubset").unwrap_or_else(|| CANARY.to_owned()),
            waypoint: text(value, "/waypoint"),
        }
    }
}

/// `spec.rollout.trafficRouting.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficMode {
    /// Serin creates Istio objects.
    Mesh,
    /// The weight is the ratio of pods.
    ReplicaWeighted,
    /// Serin changes Istio objects of the user.
    External,
}

impl SpecReader {
    pub(super) fn traffic_routing(&mut self, routing: &Value) -> TrafficRouting {
        let modes = [
            ("mesh", TrafficMode::Mesh),
            ("replicaWeighted", TrafficMode::ReplicaWeighted),
            ("external", TrafficMode::External),
        ];
        let mode = self.choice(format!("{PATH}.mode"), routing.get("mode"), &modes);
        let istio = non_null(routing, "/istio").map(IstioRouting::read);
        let gateway = non_null(routing, "/gateway").map(GatewaySpec::read);
        let has_timeout = non_null(routing, "/gateway/timeout").is_some();
        if let Some(GatewaySpec { routing, parents, hostnames }) = &gateway {
            let problems = [
                (mode.is_some() || istio.is_some(), "cannot be used with `mode` or `istio`; remove that field"),
                (routing.http_route.is_some() != parents.is_empty(), "must have either `parentRefs` or `httpRoute`"),
                (
                    parents.is_empty() && !hostnames.is_empty(),
                    "`hostnames` needs `parentRefs`; your own route keeps its hosts",
                ),
                (parents.is_empty() && has_timeout, "`timeout` needs `parentRefs`; set `timeouts` in your own route"),
            ];
            if let Some((_, problem)) = problems.into_iter().find(|(applies, _)| *applies) {
                self.error(format!("{PATH}.gateway"), problem);
            }
        }
        TrafficRouting { mode, mesh: MeshRouting::read(routing.get("mesh").unwrap_or(&Value::Null)), istio, gateway }
    }
}
