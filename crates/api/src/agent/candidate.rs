//! `spec.rollout.candidate` of an AgentRuntime.

use serde_json::Value;

use crate::reader::SpecReader;
use crate::references::of_version::{PromptPackRef, ProviderRef, ToolRegistryRef};
use crate::version::Version;
use serin_base::object::{Object, non_null};

pub use crate::references::of_version::pack_refs;

/// `spec.rollout.candidate`. Fields that are not set have the value of the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Replaces `spec.promptPackRef`.
    pub prompt_pack_ref: Option<PromptPackRef>,
    /// Replaces `spec.providers`, unless it is empty.
    pub provider_refs: Vec<ProviderRef>,
    /// Replaces `spec.toolRegistryRef`.
    pub tool_registry_ref: Option<ToolRegistryRef>,
}

impl Candidate {
    pub(super) fn read(reader: &mut SpecReader, value: &Value) -> Self {
        let path = |field| format!("spec.rollout.candidate.{field}");
        let pack = non_null(value, "/promptPackRef");
        Self {
            prompt_pack_ref: pack.map(|pack| reader.pack_ref(&path("promptPackRef"), pack)),
            provider_refs: reader.provider_refs(&path("providerRefs"), non_null(value, "/providerRefs")),
            tool_registry_ref: reader.registry_ref(&path("toolRegistryRef"), non_null(value, "/toolRegistryRef")),
        }
    }
}

/// Whether the candidate of `agent` is the version that its spec already has.
pub fn equals_spec(agent: &Object) -> bool {
    let spec = agent.spec();
    non_null(spec, "/rollout/candidate").is_some_and(|candidate| spec_has(spec, candidate, agent.namespace()))
}

/// Whether `spec` already has the version `candidate`. `namespace` is that of the agent.
pub fn spec_has(spec: &Value, candidate: &Value, namespace: &str) -> bool {
    let old = Version::references_of(spec);
    let new = old.clone().with_candidate(candidate);
    old.is_valid() && new.is_valid() && new.is_same(&old, namespace)
}
