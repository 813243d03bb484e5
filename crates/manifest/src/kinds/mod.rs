//! Checks of a single document that its schema cannot express.

pub(crate) mod agent;
pub(crate) mod analysis_template;
pub(crate) mod annotations;
pub(crate) mod keda;
pub(crate) mod prompt_pack;
pub(crate) mod provider_and_tools;
pub(crate) mod rollout;
pub(crate) mod standalone;
