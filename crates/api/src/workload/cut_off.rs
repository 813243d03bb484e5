//! Whether the Service of a release still reaches the pods of an earlier one.

use serde_json::Value;

use super::deployment::Workload;
use super::pod_template::containers;
use crate::names::PORT_ANNOTATION;

/// The fields of a container that name a port on which it listens.
const PROBES: [&str; 3] = ["readinessProbe", "livenessProbe", "startupProbe"];

/// Why a Service cannot send requests to some pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CutOff {
    Selector,
    /// It targets this named port, so the pods are no endpoints.
    PortName(String),
    /// It targets this port. The pods are still endpoints, and their share of the requests fails.
    PortNumber(u64),
}

impl Workload<'_> {
    /// Why its Service cannot reach the pods of a live `template` of Serin.
    pub fn cuts_off(self, template: &Value) -> Option<CutOff> {
        if template.is_null() {
            return None;
        }
        if !self.selects(template) {
            return Some(CutOff::Selector);
        }
        let target = self.written_target_port()?;
        if let Some(name) = target.as_str() {
            let has_port = ports(template).any(|port| port["name"] == name);
            return (!has_port).then(|| CutOff::PortName(name.to_owned()));
        }
        // Pods can listen on ports that they do not declare. So the new port counts as missing only
        // if they declare the one that they have served on.
        let served: u64 = template["metadata"]["annotations"][PORT_ANNOTATION].as_str()?.parse().ok()?;
        let target = target.as_u64()?;
        (declares(template, served) && !declares(template, target)).then_some(CutOff::PortNumber(target))
    }
}

fn ports(template: &Value) -> impl Iterator<Item = &Value> {
    containers(template).filter_map(|(_, container)| container["ports"].as_array()).flatten()
}

fn declares(template: &Value, number: u64) -> bool {
    let probes = containers(template).flat_map(|(_, container)| PROBES.map(|probe| &container[probe]));
    let mut handlers = probes.flat_map(|probe| ["httpGet", "tcpSocket", "grpc"].map(|kind| &probe[kind]));
    ports(template).any(|port| port["containerPort"] == number) || handlers.any(|handler| handler["port"] == number)
}
