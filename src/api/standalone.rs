//! `spec.framework.standalone`: an agent that is one container of the user, with an HTTP server.

use serde_json::Value;

use super::agent_runtime::{SpecReader, text};
use crate::object::{Object, non_null};

/// The fields of the spec that only Omnia's facade and runtime implement.
const FIELDS_OF_OMNIA: [&str; 6] = ["externalAuth", "context", "memory", "evals", "duplex", "media"];

/// A read-only view of a standalone agent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Standalone<'a> {
    /// `spec.framework.image`.
    pub(crate) image: &'a str,
    pub(crate) health_path: &'a str,
    pub(crate) command: &'a [Value],
    pub(crate) args: &'a [Value],
    metrics_port: Option<u16>,
    metrics_path: Option<&'a str>,
    spec: &'a Value,
}

impl<'a> Standalone<'a> {
    /// The start of the names of all variables for Providers.
    pub(crate) const PROVIDER_VARIABLES: &'static str = "OMNIA_PROVIDER_";

    /// The start of the names of the variables for an entry of `spec.providers`, whose name is a
    /// DNS label.
    pub(crate) fn provider_prefix(name: &str) -> String {
        format!("{}{}_", Self::PROVIDER_VARIABLES, name.to_ascii_uppercase().replace('-', "_"))
    }

    /// `None`: the agent runs a facade of Omnia, or a replacement for it.
    pub(crate) fn of(agent: &'a Object) -> Option<Self> {
        let spec = agent.at("/spec")?;
        let standalone = non_null(spec, "/framework/standalone")?;
        let list = |field: &str| standalone[field].as_array().map(Vec::as_slice).unwrap_or_default();
        Some(Self {
            image: spec["framework"]["image"].as_str().unwrap_or_default(),
            health_path: standalone["healthPath"].as_str().unwrap_or("/"),
            command: list("command"),
            args: list("args"),
            metrics_port: standalone["metricsPort"].as_u64().and_then(|port| port.try_into().ok()),
            metrics_path: standalone["metricsPath"].as_str(),
            spec,
        })
    }

    /// The port and the path of the metrics, if the container has any. `port` is that of the
    /// facade.
    pub(crate) fn metrics(&self, port: u16) -> Option<(u16, &'a str)> {
        (self.metrics_port.is_some() || self.metrics_path.is_some())
            .then(|| (self.metrics_port.unwrap_or(port), self.metrics_path.unwrap_or("/metrics")))
    }

    /// The fields of the spec that are set and have no effect, such as `externalAuth`.
    pub(crate) fn unused_fields(self) -> impl Iterator<Item = &'static str> {
        FIELDS_OF_OMNIA.into_iter().filter(move |field| !self.spec[field].is_null())
    }
}

impl SpecReader {
    /// Checks what a standalone agent needs from the rest of its spec.
    pub(super) fn check_standalone(&mut self, spec: &Value) {
        if non_null(spec, "/framework/standalone").is_none() {
            return;
        }
        let must_be_custom = "must be \"custom\" for an agent with `spec.framework.standalone`";
        if spec["framework"]["type"] != "custom" {
            self.error("spec.framework.type", must_be_custom);
        }
        if text(spec, "/framework/image").is_none() {
            self.error("spec.framework.image", "this field is required for an agent with `spec.framework.standalone`");
        }
        let facades = spec["facades"].as_array().into_iter().flatten().enumerate();
        for (i, _) in facades.filter(|(_, facade)| facade["type"] != "custom") {
            self.error(format!("spec.facades[{i}].type"), must_be_custom);
        }
    }
}
