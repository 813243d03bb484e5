//! What several commands need.

pub(super) mod clone;
pub(super) mod connect;
pub(super) mod app_pod;
pub(super) mod conversations;
pub(super) mod daemons;
pub mod exit;
pub(super) mod gaps;
pub(super) mod live_objects;
pub(super) mod loaded_source;
pub(crate) mod manifest_files;
pub(crate) mod output;
pub(crate) mod overlay;
pub(super) mod paint;
pub(super) mod published_packs;
pub(super) mod recorded_sources;
pub(crate) mod rendered;
pub mod rollout_row;
pub(super) mod runtime;
pub(super) mod selection;
pub(super) mod signals;
pub(super) mod source;
pub(super) mod status_branches;
pub(crate) mod switched_agent;
pub(super) mod user_git;
