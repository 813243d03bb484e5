//! Settings: flags, environment variables and one settings file become validated
//! [`Settings`](validated::Settings).
//!
//! `list.rs` declares each setting once: its flag, its key in the settings file, its default, and
//! which commands have the flag. Given values are collected as text, each with its origin
//! ([`GivenSettings`]). [`resolve`] picks the value that counts (flag, then variable, then file,
//! then default), parses it, and reports all problems together.
//!
//! Invariant: no secret is printed, neither by `--print-config` nor in an error nor by `Debug`.

mod credentials;
mod environment;
mod build;
mod file;
mod given;
mod host;
mod list;
mod namespaces;
mod notifications;
pub(crate) mod options;
mod parse;
mod policies;
pub mod print;
mod problem;
pub mod resolve;
mod source;
#[cfg(test)]
mod tests;
pub mod validated;

pub use credentials::plain_http_server;
pub use environment::Environment;
pub use given::GivenSettings;
pub use list::setting_flags;
pub use options::SourceOptions;
pub use parse::{parse_kind_rule, parse_seconds, parse_source_name};
pub use print::yaml_string;
pub use resolve::load_host;
pub use resolve::{SettingsUse, load_log_settings};
pub use validated::{ClusterAccess, ImageSettings, LogSettings};
pub(crate) use validated::{LogFormat, LogLevel, POLL_JITTER_PERCENT, WebhookSecret};
