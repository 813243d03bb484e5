//! Reads `spec.rollout.trafficRouting`.

use serde_json::Value;

use crate::api::agent_runtime::SpecReader;
use crate::api::{GatewaySpec, IstioRouting, MeshRouting, TrafficMode, TrafficRouting};
use crate::object::non_null;

const PATH: &str = "spec.rollout.trafficRouting";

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
