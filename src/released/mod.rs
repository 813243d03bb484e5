//! Public types as an earlier release had them.
//!
//! A new field or variant breaks programs that compile today. So a public type that has to grow
//! gets a private successor with the same name, and moves here with its conversion. It is
//! re-exported at its old path, and no other code uses it. The functions here only call the working
//! code.

#[macro_use]
mod convert;
mod api;
pub(crate) mod apply;
pub(crate) mod candidates;
pub(crate) mod cli;
pub mod condition;
pub(crate) mod controller;
pub(crate) mod decision;
pub mod fact;
mod git_host;
pub(crate) mod history;
pub(crate) mod manifest;
pub(crate) mod measure;
pub(crate) mod measurement_request;
pub(crate) mod measurements;
pub(crate) mod report;
pub(crate) mod rollout;
pub mod rollout_analysis;
pub(crate) mod routing;
pub(crate) mod scenario;
pub(crate) mod settings;
pub mod source;
pub(crate) mod state;
pub mod world;
