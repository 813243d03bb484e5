//! The running controller: it reads, lets the pure crates decide, and writes.
//!
//! | Module | Contents |
//! |---|---|
//! | [`reconcile`] | the passes over sources, agents and status branches, and the daemon around them |
//! | [`simulation`] | runs [`reconcile`] with a simulated cluster, repository and clock |
//! | [`settings`], [`telemetry`], [`web`] | flags and config files, logs and metrics, HTTP endpoints |
//! | [`notification`] | messages to chats and webhooks |
//! | [`status_reader`] | reads the files of a status branch from a repository |
//! | [`ui`] | the read-only web page, and the report of `serin eval` |

pub mod notification;
pub mod status_reader;
pub mod settings;
pub mod telemetry;
pub mod web;
pub mod ui;
pub mod reconcile;
pub mod simulation;
