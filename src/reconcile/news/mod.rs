//! Passes on what has happened to agents.

pub(super) mod log;
