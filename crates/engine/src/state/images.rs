//! The images behind the floating tags of an agent. `rules/floating_tags.rs` and `rules/pins.rs`
//! decide each field.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::restart::RestartId;
use serin_api::Version;
use serin_api::workload::ReleaseStamp;
use serin_api::workload::{ImagePins, helper_tags};
use serin_base::defaults::is_default;
use serin_base::ids::Digest;

/// `status.pods.images` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImageRecord {
    /// What the pods of each known version have run for its floating tags.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pins: BTreeMap<Digest, ImagePins>,
    /// The last event after which a pod has pulled the tags.
    #[serde(rename = "restart", skip_serializing_if = "is_default")]
    pub(crate) pulled_after: PullCause,
    /// Dropped when the Deployment gets another template.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pulled: Option<PulledTags>,
    /// Whether the tags have to be pulled because a stable container has got another image.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) needs_pull: bool,
    /// The last stamp that has come without a new version. It sets `needs_pull` too.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stamp: Option<ReleaseStamp>,
    /// The digests besides the recorded ones that unpinned stable pods reported from the start.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) tolerated: BTreeSet<String>,
    /// Other digests of the stable images, each with the pinned digest. A node reports any digest
    /// under which it has an image.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) aliases: BTreeMap<String, String>,
}

/// An event after which the tags are pulled again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) enum PullCause {
    #[default]
    None,
    Restart(RestartId),
    /// A stable pod cannot pull its image. The value is the last restart before that.
    LostImage(Option<RestartId>),
}

/// How the stored text of [`PullCause::LostImage`] ends.
const LOST: &str = "-lost";

impl From<String> for PullCause {
    fn from(stored: String) -> Self {
        match stored.strip_suffix(LOST) {
            Some(restart) => Self::LostImage(RestartId::read(restart)),
            None => RestartId::read(&stored).map_or(Self::None, Self::Restart),
        }
    }
}

impl From<PullCause> for String {
    fn from(cause: PullCause) -> Self {
        match cause {
            PullCause::None => Self::new(),
            PullCause::Restart(restart) => restart.to_string(),
            PullCause::LostImage(None) => LOST.to_owned(),
            PullCause::LostImage(Some(restart)) => format!("{restart}{LOST}"),
        }
    }
}

/// Where the tags pointed after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PulledTags {
    /// The [`Version::unresolved_digest`] of the Deployment.
    pub(crate) version: Digest,
    pub(crate) digests: ImagePins,
}

impl ImageRecord {
    pub(crate) fn pins_of(&self, version: &Digest) -> ImagePins {
        self.pins.get(version).cloned().unwrap_or_default()
    }

    /// All digests of a version: those in its template, and those of its pods.
    pub(crate) fn run_by(&self, version: &Version, namespace: &str) -> ImagePins {
        ImagePins::written_in(&version.pod_template()).or(self.pins_of(&version.digest(namespace)))
    }

    /// Where the tags of a version pointed after its last restart.
    pub(crate) fn pulled_for(&self, version: &Version, namespace: &str) -> ImagePins {
        let pulled = self.pulled.as_ref().filter(|pulled| pulled.version == version.unresolved_digest(namespace));
        pulled.map(|pulled| pulled.digests.clone()).unwrap_or_default()
    }

    /// The first tag whose two digests are not known to be the same image.
    pub(crate) fn moved(&self, before: &ImagePins, after: &ImagePins) -> Option<String> {
        let image = |digest: &str| self.aliases.get(digest).map_or(digest, String::as_str).to_owned();
        let moved = before.differences(after).find(|digests| image(digests.own) != image(digests.other))?;
        Some(moved.tag.to_owned())
    }

    /// A floating tag that gives the `candidate` another image than `stable`. A helper counts only
    /// in its own rollout, whose template has its digest.
    pub fn moved_tag(&self, stable: &Version, candidate: &Version, namespace: &str) -> Option<String> {
        let of_candidate = self.pins_of(&candidate.digest(namespace)).or(self.pulled_for(candidate, namespace));
        let template = candidate.pod_template();
        let helpers = helper_tags(&template);
        self.moved(&self.run_by(stable, namespace), &of_candidate.filtered(|tag| !helpers.contains(tag)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_keeps_the_text_that_0_5_0_stored() {
        let restart = RestartId::read("1f-2e");
        for (stored, cause) in [
            ("", PullCause::None),
            ("1f-2e", PullCause::Restart(restart.clone().unwrap())),
            ("-lost", PullCause::LostImage(None)),
            ("1f-2e-lost", PullCause::LostImage(restart)),
        ] {
            assert_eq!(PullCause::from(stored.to_owned()), cause);
            assert_eq!(String::from(cause), stored);
        }
    }
}
