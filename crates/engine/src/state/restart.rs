//! The restarts of a Deployment that another tool applies. `rules/restarts.rs` decides them.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use serin_base::object::short_hash;

/// Identifies a restart. Pods have its text in an annotation, so another text would replace them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartId(String);

/// What has restarted the pods. `markers` is the digest of the restart markers in the template.
#[derive(Clone, Copy)]
pub(crate) enum RestartCause<'a> {
    Markers(&'a str),
    /// The Deployment was created again with this `uid`.
    Reinstallation {
        uid: &'a str,
        markers: Option<&'a str>,
    },
}

impl RestartId {
    pub(crate) fn new(cause: RestartCause<'_>) -> Self {
        Self(match cause {
            RestartCause::Markers(markers) => markers.to_owned(),
            RestartCause::Reinstallation { uid, markers: None } => short_hash(uid.as_bytes()),
            RestartCause::Reinstallation { uid, markers: Some(markers) } => {
                format!("{}-{markers}", short_hash(uid.as_bytes()))
            }
        })
    }

    /// Reads a stored text. `None`: it is empty.
    pub(crate) fn read(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self(text.to_owned()))
    }

    /// Whether the markers with this `digest` have caused it.
    pub(crate) fn is_of_markers(&self, digest: &str) -> bool {
        self.0.ends_with(digest)
    }

    /// Whether it is the reinstallation with this `uid`, or a later restart.
    pub(crate) fn is_of_installation(&self, uid: &str) -> bool {
        self.0.starts_with(&short_hash(uid.as_bytes()))
    }
}

impl fmt::Display for RestartId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The Deployment of the other tool. A reinstallation would replace its pods, so it is a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OriginalIdentity {
    pub uid: String,
    /// Whether Serin has seen it with another uid.
    pub(crate) is_recreated: bool,
    /// `None`: its template has no restart markers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) markers: Option<SeenMarkers>,
}

/// The restart markers of a template, so that the next pass can tell which of them are new.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeenMarkers {
    pub(crate) hashes: BTreeSet<String>,
    /// The digest of the markers at the last restart. `None`: none has restarted the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) digest: Option<String>,
}
