//! Settings: flags, environment variables and one settings file become validated [`Settings`].
//!
//! `list.rs` declares each setting once: its flag, its key in the settings file, its default, and
//! which commands have the flag. Given values are collected as text, each with its origin
//! ([`GivenSettings`]). [`load`] then picks the value that counts (flag, then variable, then file,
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
mod notifications;
pub(crate) mod options;
mod parse;
mod policies;
pub(crate) mod print;
mod problem;
pub(crate) mod resolve;
mod source;
#[cfg(test)]
mod tests;
pub(crate) mod validated;

pub use crate::released::settings::{LoadedSettings, Settings, SourceSettings, load, render_config};
pub use environment::Environment;
pub use given::{GivenSettings, SettingOrigin};
pub use list::setting_flags;
pub(crate) use options::SourceOptions;
pub(crate) use parse::{parse_kind_rule, parse_seconds, parse_source_name};
pub(crate) use print::yaml_string;
pub use problem::SettingProblems;
pub(crate) use resolve::load_host;
pub use resolve::{SettingsUse, load_log_settings};
pub use validated::{
    ClusterAccess, ImageSettings, LeaseSettings, LogFormat, LogLevel, LogSettings, POLL_JITTER_PERCENT, StatusBranch,
    WebhookSecret,
};
