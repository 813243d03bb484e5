//! The released items of [`api`](crate::api).

use std::collections::BTreeMap;

use crate::api::analysis::placeholders::BuiltInArguments;
use crate::api::{AgentRuntime, Candidate, Metric, RolloutAnalysis};

impl Candidate {
    /// What it changes besides the PromptPack, such as ` with other providers`.
    pub fn other_changes(&self, spec: &AgentRuntime) -> &'static str {
        let has_providers = !self.provider_refs.is_empty() && self.provider_refs != spec.providers;
        let has_tools = self.tool_registry_ref.is_some() && self.tool_registry_ref != spec.tool_registry_ref;
        match (has_providers, has_tools) {
            (true, true) => " with other providers and tools",
            (true, false) => " with other providers",
            (false, true) => " with other tools",
            (false, false) => "",
        }
    }
}

impl RolloutAnalysis {
    /// The metrics with the arguments of a step in the place of `{{args.<name>}}`. The built-in
    /// arguments have no values.
    ///
    /// # Errors
    /// The name of an argument that has no value or that the template does not use, or a
    /// placeholder that is not replaced.
    pub fn resolve(&self, of_step: &BTreeMap<String, String>) -> Result<Vec<Metric>, String> {
        self.resolved_metrics(of_step, BuiltInArguments::default()).map_err(|error| error.to_string())
    }
}
