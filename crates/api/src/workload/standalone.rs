//! `spec.framework.standalone`: an agent that is one container of the user, with an HTTP server.

use serde_json::Value;

use super::{PodSource, WorkloadKind};
use crate::reader::{SpecReader, text};

/// The fields of the spec that only Omnia's facade and runtime implement.
const FIELDS_OF_OMNIA: [&str; 6] = ["externalAuth", "context", "memory", "evals", "duplex", "media"];

/// A read-only view of a standalone agent.
#[derive(Clone, Copy, Debug)]
pub struct Standalone<'a> {
    /// `spec.framework.image`.
    pub image: &'a str,
    pub health_path: &'a str,
    pub command: &'a [Value],
    pub args: &'a [Value],
    metrics_port: Option<u16>,
    metrics_path: Option<&'a str>,
    spec: &'a Value,
}

impl<'a> Standalone<'a> {
    /// The start of the names of all variables for Providers.
    pub const PROVIDER_VARIABLES: &'static str = "OMNIA_PROVIDER_";

    /// The start of the names of the variables for an entry of `spec.providers`, whose name is a
    /// DNS label.
    pub fn provider_prefix(name: &str) -> String {
        format!("{}{}_", Self::PROVIDER_VARIABLES, name.to_ascii_uppercase().replace('-', "_"))
    }

    /// The port and the path of the metrics, if the container has any. `port` is that of the
    /// facade.
    pub fn metrics(&self, port: u16) -> Option<(u16, &'a str)> {
        (self.metrics_port.is_some() || self.metrics_path.is_some())
            .then(|| (self.metrics_port.unwrap_or(port), self.metrics_path.unwrap_or("/metrics")))
    }

    /// The fields of the spec that are set and have no effect, such as `externalAuth`.
    pub fn unused_fields(self) -> impl Iterator<Item = &'static str> {
        FIELDS_OF_OMNIA.into_iter().filter(move |field| !self.spec[field].is_null())
    }
}

pub(super) struct StandaloneContainer;

impl WorkloadKind for StandaloneContainer {
    fn is_selected_by(&self, spec: &Value) -> bool {
        !spec["framework"]["standalone"].is_null()
    }

    fn pods<'a>(&self, spec: &'a Value) -> PodSource<'a> {
        let standalone = &spec["framework"]["standalone"];
        let list = |field: &str| standalone[field].as_array().map(Vec::as_slice).unwrap_or_default();
        PodSource::Container(Standalone {
            image: spec["framework"]["image"].as_str().unwrap_or_default(),
            health_path: standalone["healthPath"].as_str().unwrap_or("/"),
            command: list("command"),
            args: list("args"),
            metrics_port: standalone["metricsPort"].as_u64().and_then(|port| port.try_into().ok()),
            metrics_path: standalone["metricsPath"].as_str(),
            spec,
        })
    }

    fn check(&self, spec: &Value, reader: &mut SpecReader) {
        let must_be_custom = "must be \"custom\" for an agent with `spec.framework.standalone`";
        if spec["framework"]["type"] != "custom" {
            reader.error("spec.framework.type", must_be_custom);
        }
        if text(spec, "/framework/image").is_none() {
            reader
                .error("spec.framework.image", "this field is required for an agent with `spec.framework.standalone`");
        }
        let facades = spec["facades"].as_array().into_iter().flatten().enumerate();
        for (i, _) in facades.filter(|(_, facade)| facade["type"] != "custom") {
            reader.error(format!("spec.facades[{i}].type"), must_be_custom);
        }
    }
}
