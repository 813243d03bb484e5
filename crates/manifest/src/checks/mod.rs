//! Checks that need several manifests, or those of an earlier commit.

pub mod adoption;
pub(crate) mod changes;
pub(crate) mod conversation_cases;
pub(crate) mod embedded_file;
pub(crate) mod never_resolved;
pub mod notes;
pub(crate) mod omnia_images;
pub(crate) mod other_agents;
pub(crate) mod pack;
pub(crate) mod queries;
pub mod references;
pub(crate) mod routes;
pub(crate) mod stages;
