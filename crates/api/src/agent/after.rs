//! `spec.rollout.after`: the agent that has to run a version first.

use jiff::SignedDuration;
use serde_json::Value;

use crate::reader::SpecReader;
use serin_base::ids::{AgentKey, ClusterName};
use serin_base::object::non_null;

/// `spec.rollout.after`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct After {
    /// The cluster of the other agent. `None`: this one.
    pub cluster: Option<ClusterName>,
    namespace: Option<String>,
    name: Option<String>,
    /// How long it has to run the version.
    pub soak: SignedDuration,
    /// The variables, ConfigMaps and keys of ConfigMaps that are part of a release. `None`: those
    /// that can have a prompt or a model.
    pub compare: Option<Vec<String>>,
}

impl After {
    pub(super) fn read(reader: &mut SpecReader, value: &Value) -> Self {
        let path = "spec.rollout.after";
        let [cluster, namespace, name] =
            ["cluster", "namespace", "name"].map(|field| value[field].as_str().map(str::to_owned));
        if cluster.is_none() && namespace.is_none() && name.is_none() {
            reader.error(path, "must have `cluster`, `namespace` or `name`");
        }
        let soak = non_null(value, "/soak").and_then(|soak| reader.duration(format!("{path}.soak"), soak));
        Self {
            compare: Self::compared_names(value),
            cluster: cluster.map(ClusterName::new),
            namespace,
            name,
            soak: soak.unwrap_or_default(),
        }
    }

    fn compared_names(value: &Value) -> Option<Vec<String>> {
        Some(value["compare"].as_array()?.iter().filter_map(Value::as_str).map(str::to_owned).collect())
    }

    /// The other agent, for the agent `own`.
    pub fn agent(&self, own: &AgentKey) -> AgentKey {
        AgentKey::new(self.namespace.as_ref().unwrap_or(&own.namespace), self.name.as_ref().unwrap_or(&own.name))
    }

    /// The other agent, for people.
    pub fn describe(&self, own: &AgentKey) -> String {
        let cluster = self.cluster.as_ref().map(|cluster| format!(" in cluster {cluster}"));
        format!("{}{}", self.agent(own), cluster.unwrap_or_default())
    }
}
