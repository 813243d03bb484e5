//! The observations about one agent. `world` has the objects as `reconcile` has read them, and
//! `context` has them parsed, with all references resolved.

pub mod canary;
pub mod app;
pub mod context;
pub mod deployed;
pub mod deployment;
pub mod freeze;
pub mod git;
pub mod pod;
mod inherited;
mod readiness_gate;
pub mod routes;
pub mod serving;
mod templates;
pub mod version;
pub mod world;
