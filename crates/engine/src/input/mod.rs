//! The observations about one agent. `world` has the objects as `reconcile` has read them, and
//! `context` has them parsed, with all references resolved.

pub(crate) mod canary;
pub mod app;
pub(crate) mod context;
pub mod deployed;
pub mod deployment;
pub mod freeze;
pub mod git;
pub mod pod;
mod inherited;
mod readiness_gate;
pub(crate) mod routes;
pub(crate) mod serving;
mod templates;
pub(crate) mod version;
pub mod world;
