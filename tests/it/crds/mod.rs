//! The CustomResourceDefinitions on a real API server.

mod optional;
pub(crate) mod required;
