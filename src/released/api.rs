//! The released items of [`api`](crate::api).

use crate::api::{AgentRuntime, Candidate};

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
