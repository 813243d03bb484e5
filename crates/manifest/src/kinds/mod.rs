//! Checks of a single document that its schema cannot express.

pub mod agent;
pub mod analysis_template;
pub mod annotations;
pub mod keda;
pub mod prompt_pack;
pub mod provider_and_tools;
pub mod rollout;
pub mod standalone;
