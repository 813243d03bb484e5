//! The outcomes that somebody has not been told yet.
//!
//! An outcome enters the state with the same write as the rollback or the promotion, and leaves it
//! after its delivery. So it is delivered at least once, whenever Serin crashes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::RolloutId;
use crate::rollout::context::AgentContext;
use crate::rollout::fact::Fact;
use crate::rollout::state::RolloutResult;
use crate::rollout::transition::Transition;

/// How many outcomes of an agent wait for a recipient that is away.
const MAX_UNTOLD: usize = 20;

/// Who has to learn the outcomes of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audience {
    /// The names of the recipients.
    pub names: Vec<String>,
    /// The deliveries that the state may not have yet.
    pub told: BTreeSet<OutcomeReceipt>,
}

/// A recipient has got an outcome.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutcomeReceipt {
    /// The rollout.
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
    pub(crate) fn receipt(&self, recipient: &str) -> OutcomeReceipt {
        let RolloutResult { rollout, rolled_back, .. } = &self.result;
        OutcomeReceipt { rollout: rollout.clone(), is_rollback: rolled_back.is_some(), recipient: recipient.to_owned() }
    }
}

/// Adds the outcomes of a transition, and removes those that all recipients have.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let Audience { names, told } = &agent.world.audience;
    for fact in &next.facts {
        let (rollout, title, rolled_back) = match fact {
            Fact::Promoted { rollout, title } => (rollout, title, None),
            Fact::RolledBack { rollout, title, reason } => (rollout, title, Some(*reason)),
            _ => continue,
        };
        let detail = next.state.rejection_by(rollout).map(|rejected| rejected.detail.clone()).unwrap_or_default();
        let result =
            RolloutResult { rollout: rollout.clone(), candidate: title.clone(), rolled_back, detail, at: agent.now };
        next.state.untold.push(UntoldOutcome { result, recipients: names.clone() });
    }
    let untold = &mut next.state.untold;
    untold.retain_mut(|outcome| {
        let lacks_it = |name: &&String| names.contains(name) && !told.contains(&outcome.receipt(name));
        outcome.recipients = outcome.recipients.iter().filter(lacks_it).cloned().collect();
        !outcome.recipients.is_empty()
    });
    untold.drain(..untold.len().saturating_sub(MAX_UNTOLD));
}
