//! The observations about one agent. `world` has the objects as `reconcile` has read them, and
//! `context` has them parsed, with all references resolved.

pub(crate) mod canary;
pub(crate) mod app;
pub(crate) mod context;
pub(crate) mod deployed;
pub(crate) mod deployment;
pub(crate) mod freeze;
pub(crate) mod git;
pub(crate) mod measurement;
pub(crate) mod pod;
mod inherited;
mod readiness_gate;
pub(crate) mod routes;
pub(crate) mod serving;
mod templates;
pub(crate) mod version;
pub(crate) mod world;
