//! A revert that waits for a person. Another version of Serin may have other rules, and must not
//! push it.

use serde::{Deserialize, Serialize};

use super::recorded::RolloutState;
use serin_base::ids::RolloutId;

const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");

/// `status.pods.leftRevert` of an AgentRollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeftRevert {
    /// The rollout that has rejected the version.
    pub(crate) rollout: RolloutId,
    /// The version of Serin. `None`: 0.6.0 or earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) by: Option<String>,
}

impl LeftRevert {
    pub(crate) fn by_this_version(rollout: RolloutId) -> Self {
        Self { rollout, by: Some(OWN_VERSION.to_owned()) }
    }
}

impl RolloutState {
    pub fn is_revert_left_by_other_version(&self) -> bool {
        self.pods.running.left_revert.as_ref().is_some_and(|left| left.by.as_deref() != Some(OWN_VERSION))
    }
}
