//! The outcomes that a recipient has not got yet.

use serde::{Deserialize, Serialize};

use crate::state::RolloutResult;
use serin_base::ids::RolloutId;

/// A recipient has got an outcome.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutcomeReceipt {
    pub rollout: RolloutId,
    /// Whether it is the rollback. A promotion can be reverted, which is a second outcome.
    pub is_rollback: bool,
    /// The name of the recipient.
    pub recipient: String,
}

/// An outcome in the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UntoldOutcome {
    /// How the rollout ended.
    #[serde(flatten)]
    pub result: RolloutResult,
    /// The recipients that lack it.
    pub recipients: Vec<String>,
}

impl UntoldOutcome {
    pub fn receipt(&self, recipient: &str) -> OutcomeReceipt {
        let RolloutResult { rollout, rolled_back, .. } = &self.result;
        OutcomeReceipt { rollout: rollout.clone(), is_rollback: rolled_back.is_some(), recipient: recipient.to_owned() }
    }
}
