//! The input of `serin pack publish`.

use std::path::PathBuf;

use serin_manifest::decision::publish_pack::EditChoice;

/// What the user asks for.
#[derive(Clone, Debug, Default)]
pub(super) struct PublishRequest {
    /// The directory with the files of the pack, or with manifests that have changed.
    pub(super) directory: PathBuf,
    pub(super) pack: Option<String>,
    pub(super) namespace: Option<String>,
    pub(super) version: Option<String>,
    /// The names of the agents. Empty: all that use the pack.
    pub(super) agents: Vec<String>,
    pub(super) edits: EditChoice,
}
