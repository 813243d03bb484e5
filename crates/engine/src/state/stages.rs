//! The releases that stable has run. Agents with `rollout.after` read them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The part of a version that is the same in all environments. Their providers, tools and variables
/// differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StageRelease {
    /// Name and version of the PromptPack.
    pub(crate) pack: String,
    /// The images in the spec, without their registries and directories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) images: Vec<String>,
    /// The digest of the files of the pack, if they are part of the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<String>,
    /// A digest for each name in `after.compare`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) values: BTreeMap<String, String>,
}

/// A release that stable has run with all its pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReleaseRun {
    #[serde(flatten)]
    pub(crate) release: StageRelease,
    pub(crate) since: Timestamp,
}

/// A release that stable no longer runs, or that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PastRelease {
    #[serde(flatten)]
    pub(crate) release: StageRelease,
    /// Its longest run, in seconds. `None`: it was rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ran: Option<i64>,
}
