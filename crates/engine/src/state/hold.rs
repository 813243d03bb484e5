//! The third outcome of a release. `rules/held.rs` decides it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

use super::recorded::RolloutState;

/// `status.pods.hold` of an AgentRollout. A held release gets no traffic, and git stays unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub kind: HoldKind,
    /// Why the release is held, and how that ends.
    pub message: String,
    pub since: Timestamp,
}

/// `status.pods.reviewed`: the tests whose results a person is asked to approve. If they change,
/// the rollout starts again, so that an approval covers only these results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReviewedTests {
    /// The index of the step, or the number of steps before the promotion.
    pub(crate) step: usize,
    pub(crate) hash: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HoldKind {
    /// Something outside of the release fails. The hold ends when that fault does.
    Fault,
    /// A person decides.
    Review,
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            HoldKind::Fault => write!(f, "held: {}", self.message),
            HoldKind::Review => write!(f, "held for review: {}", self.message),
        }
    }
}

impl RolloutState {
    pub fn hold(&self) -> Option<&Hold> {
        self.pods.hold.as_deref()
    }
}
