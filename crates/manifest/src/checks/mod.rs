//! Checks that need several manifests, or those of an earlier commit.

pub mod adoption;
pub mod changes;
pub mod conversation_cases;
pub mod embedded_file;
pub mod never_resolved;
pub mod notes;
pub mod omnia_images;
pub mod other_agents;
pub mod pack;
pub mod queries;
pub mod references;
pub mod routes;
pub mod stages;
