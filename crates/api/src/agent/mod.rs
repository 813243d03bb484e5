//! The spec of an AgentRuntime as a whole, with its rollout.

pub(crate) mod after;
pub mod agent_runtime;
pub mod candidate;
