//! The outcomes that a recipient has not received yet.
//!
//! An outcome enters the state with the same write as the rollback or the promotion, and leaves it
//! after its delivery. So it is delivered at least once, whenever Serin crashes.

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::world::Audience;
use crate::rules::outcome::Transition;
use crate::state::RolloutResult;
use crate::state::untold::UntoldOutcome;

/// How many outcomes of an agent are kept for an unreachable recipient.
const MAX_UNTOLD: usize = 20;

/// Adds the outcomes of a transition, and removes those that all recipients have.
pub(super) fn update(agent: &AgentContext<'_>, next: &mut Transition) {
    let Audience { names, told } = &agent.world.telling.audience;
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
