//! The decisions of a source that are not on its config branch yet.

use std::collections::BTreeMap;

use jiff::Timestamp;
use parking_lot::Mutex;

use serin_base::ids::{AgentKey, CommitSha, RolloutId};
use serin_engine::DecisionProgress;
use serin_engine::input::git::FailureSource;
use serin_manifest::decision::request::RequestKey;
use serin_manifest::decision::{Decision, Outcome};

/// Whether a decision could be taken back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retraction {
    /// The agent has no decision any more.
    Done,
    /// The decision is being pushed.
    TooLate,
}

/// The latest decision about each agent, until it is on the branch.
#[derive(Default)]
pub(crate) struct Outbox(Mutex<BTreeMap<AgentKey, QueuedDecision>>);

struct QueuedDecision {
    decision: Decision,
    /// The commit for which the engine has last made this decision.
    made_at: CommitSha,
    state: QueueState,
    /// When the git server refused a push of this decision alone.
    refused_at: Option<Timestamp>,
    failure_source: FailureSource,
    /// Whether the last attempt has left this revert to a person.
    needs_person: bool,
    /// Why the last attempt at this revert was blocked. It shows until another one has a result.
    last_block: Option<String>,
}

/// How far a decision is on its way to the branch.
#[derive(Clone)]
pub(crate) enum QueueState {
    /// It waits for its next push. The text says why the last one failed. Empty: there was none.
    Pending(String),
    /// It is being pushed, or the answer to its push was lost. The text says why there is no
    /// answer. The next fetch shows whether the push has succeeded.
    Pushing(String),
    /// It cannot be written to the manifest at this commit.
    Blocked { at: CommitSha, why: String },
    /// The manifest at this commit has changed, so the decision no longer applies. If the engine
    /// makes the same decision at the same commit again, it becomes `Blocked`: another try would
    /// have the same result.
    Void { at: CommitSha, why: String },
}

impl Outbox {
    /// Drops all decisions.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Adds a decision that the engine has made for the commit `tip`. Returns whether a push has to
    /// be queued: for a known decision there is one already.
    #[must_use]
    pub(crate) fn add(&self, decision: &Decision, tip: &CommitSha) -> bool {
        let mut all = self.0.lock();
        if let Some(queued) = all.get_mut(&decision.agent) {
            // A background analysis adds measurements while its promotion waits.
            let is_same = queued.decision == Decision { metrics: queued.decision.metrics.clone(), ..decision.clone() };
            match &queued.state {
                QueueState::Pushing(_) => return false,
                QueueState::Void { at, why } if is_same && tip == at => {
                    queued.state = QueueState::Blocked { at: at.clone(), why: why.clone() };
                    // That pass pushes nothing. It queues the agent, so that its status says why.
                    return true;
                }
                QueueState::Pending(_) | QueueState::Blocked { .. } if is_same => {
                    return std::mem::replace(&mut queued.made_at, tip.clone()) != *tip;
                }
                QueueState::Pending(_) | QueueState::Blocked { .. } | QueueState::Void { .. } => {}
            }
        }
        let earlier = all.remove(&decision.agent).filter(|earlier| {
            earlier.decision.rollout == decision.rollout && earlier.decision.outcome == decision.outcome
        });
        let queued = QueuedDecision {
            decision: decision.clone(),
            made_at: tip.clone(),
            state: QueueState::Pending(String::new()),
            refused_at: None,
            failure_source: earlier.as_ref().map(|earlier| earlier.failure_source.clone()).unwrap_or_default(),
            needs_person: false,
            last_block: earlier.and_then(|earlier| earlier.last_block),
        };
        all.insert(decision.agent.clone(), queued);
        true
    }

    /// Takes back the decision about an agent, unless it is being pushed.
    pub(crate) fn retract(&self, agent: &AgentKey) -> Retraction {
        let mut all = self.0.lock();
        match all.get(agent).map(|queued| &queued.state) {
            Some(QueueState::Pushing(_)) => Retraction::TooLate,
            Some(QueueState::Pending(_) | QueueState::Blocked { .. }) => {
                all.remove(agent);
                Retraction::Done
            }
            Some(QueueState::Void { .. }) | None => Retraction::Done,
        }
    }

    /// The state of the decision about an agent, as the engine sees it.
    pub(crate) fn decision_progress(&self, agent: &AgentKey) -> DecisionProgress {
        let all = self.0.lock();
        let Some(queued) = all.get(agent) else { return DecisionProgress::Idle };
        let rollout = queued.decision.rollout.clone();
        if let Some(why) = queued.last_block.clone() {
            return DecisionProgress::Blocked { rollout, why };
        }
        match queued.state.clone() {
            QueueState::Pending(why) if queued.refused_at.is_some() => DecisionProgress::Blocked { rollout, why },
            QueueState::Pending(why) => DecisionProgress::Pending { rollout, why },
            QueueState::Pushing(why) => DecisionProgress::Pushing { rollout, why },
            QueueState::Blocked { why, .. } => DecisionProgress::Blocked { rollout, why },
            QueueState::Void { .. } => DecisionProgress::Idle,
        }
    }

    /// Whether the decision about an agent cannot be written to its files.
    pub(crate) fn is_unwritable(&self, agent: &AgentKey) -> bool {
        self.0.lock().get(agent).is_some_and(|queued| matches!(queued.state, QueueState::Blocked { .. }))
    }

    pub(crate) fn failure_source(&self, agent: &AgentKey) -> FailureSource {
        self.0.lock().get(agent).map(|queued| queued.failure_source.clone()).unwrap_or_default()
    }

    /// The rollout whose revert is left to a person.
    pub(crate) fn left_revert(&self, agent: &AgentKey) -> Option<RolloutId> {
        self.0.lock().get(agent).filter(|queued| queued.needs_person)?.decision.rollout.clone()
    }

    /// Notes what an attempt to revert has found, unless another decision has replaced this one.
    pub(crate) fn note_revert(&self, decision: &Decision, found: FailureSource, needs_person: bool) {
        if let Some(queued) = self.0.lock().get_mut(&decision.agent)
            && queued.decision.rollout == decision.rollout
        {
            queued.failure_source = found;
            queued.needs_person = needs_person;
        }
    }

    /// What identifies the decision about an agent as a pull request.
    pub(crate) fn request_of(&self, agent: &AgentKey) -> Option<RequestKey> {
        self.0.lock().get(agent).map(|queued| RequestKey::of(&queued.decision))
    }

    /// Whether the decision about an agent has no commit that could be merged.
    pub(crate) fn is_blocked(&self, agent: &AgentKey) -> bool {
        self.0.lock().get(agent).is_some_and(|queued| matches!(queued.state, QueueState::Blocked { .. }))
    }

    /// Why the git server refuses to take decisions. `None`: it does not.
    pub(crate) fn rejection(&self) -> Option<String> {
        self.0.lock().values().filter(|queued| queued.refused_at.is_some()).find_map(|queued| match &queued.state {
            QueueState::Pending(why) | QueueState::Pushing(why) => Some(why.clone()),
            QueueState::Blocked { .. } | QueueState::Void { .. } => None,
        })
    }

    /// The decisions to push on top of `tip`, each with the time when it was last refused alone.
    ///
    /// Those made for another commit are left out, until the engine has made them again: a person
    /// may have reverted a rollback, or added its candidate again.
    pub(crate) fn pending(&self, tip: &CommitSha) -> Vec<(Decision, Option<Timestamp>)> {
        let mut all = self.0.lock();
        for queued in all.values_mut() {
            match &queued.state {
                // The reason stays visible until the next attempt has a result.
                QueueState::Blocked { at, why } if at != tip => queued.state = QueueState::Pending(why.clone()),
                QueueState::Pushing(why) if queued.made_at != *tip => queued.state = QueueState::Pending(why.clone()),
                _ => {}
            }
        }
        let is_pending = |queued: &&QueuedDecision| {
            queued.made_at == *tip && matches!(queued.state, QueueState::Pending(_) | QueueState::Pushing(_))
        };
        all.values().filter(is_pending).map(|queued| (queued.decision.clone(), queued.refused_at)).collect()
    }

    /// Our own commits lead from `before` to `after`, so the decisions for `before` still apply.
    pub(crate) fn pushed(&self, before: &CommitSha, after: &CommitSha) {
        self.0.lock().values_mut().filter(|queued| queued.made_at == *before).for_each(|queued| {
            queued.made_at = after.clone();
        });
    }

    /// Removes the decisions about agents that are not in git any more.
    pub(crate) fn retain(&self, is_in_git: impl Fn(&AgentKey) -> bool) {
        self.0.lock().retain(|agent, _| is_in_git(agent));
    }

    /// Marks decisions as being pushed. Returns those that were not taken back in the meantime.
    pub(crate) fn begin_push(&self, decisions: Vec<Decision>) -> Vec<Decision> {
        let mut all = self.0.lock();
        let begin = |decision: &Decision| {
            let Some(queued) = all.get_mut(&decision.agent).filter(|queued| queued.decision == *decision) else {
                return false;
            };
            // The last error stays visible until there is an answer.
            let why = match &queued.state {
                QueueState::Pending(why) | QueueState::Pushing(why) => why.clone(),
                QueueState::Blocked { .. } | QueueState::Void { .. } => String::new(),
            };
            queued.state = QueueState::Pushing(why);
            true
        };
        decisions.into_iter().filter(begin).collect()
    }

    /// Whether any decision still has to reach the branch.
    pub(crate) fn has_decisions(&self) -> bool {
        self.0.lock().values().any(|queued| !matches!(queued.state, QueueState::Void { .. }))
    }

    /// The agents with a decision.
    pub(crate) fn agents(&self) -> Vec<AgentKey> {
        self.0.lock().keys().cloned().collect()
    }

    /// Removes a decision that is in git.
    pub(crate) fn remove(&self, decision: &Decision) {
        let mut all = self.0.lock();
        if all.get(&decision.agent).is_some_and(|queued| queued.decision == *decision) {
            all.remove(&decision.agent);
        }
    }

    /// Sets the state of decisions, unless they were replaced by others.
    pub(crate) fn set_state(&self, decisions: &[Decision], state: &QueueState) {
        let mut all = self.0.lock();
        for decision in decisions {
            if let Some(queued) = all.get_mut(&decision.agent).filter(|queued| queued.decision == *decision) {
                queued.state = state.clone();
                queued.last_block = match (state, &decision.outcome) {
                    (QueueState::Blocked { why, .. }, Outcome::Reverted(_)) => Some(why.clone()),
                    _ => None,
                };
            }
        }
    }

    /// Shows a decision as blocked, but lets each pass try it again without a new commit.
    pub(crate) fn postpone(&self, decision: &Decision, why: &str) {
        if let Some(queued) = self.0.lock().get_mut(&decision.agent).filter(|queued| queued.decision == *decision) {
            queued.state = QueueState::Pending(why.to_owned());
            queued.last_block = Some(why.to_owned());
        }
    }

    /// Notes that the git server refuses a push of this decision alone.
    pub(crate) fn refuse(&self, decision: &Decision, why: String, now: Timestamp) {
        if let Some(queued) = self.0.lock().get_mut(&decision.agent).filter(|queued| queued.decision == *decision) {
            (queued.state, queued.refused_at) = (QueueState::Pending(why), Some(now));
        }
    }

    /// Notes that the git server does not answer.
    pub(crate) fn fetch_failed(&self, error: &str) {
        for queued in self.0.lock().values_mut() {
            if let QueueState::Pending(why) | QueueState::Pushing(why) = &mut queued.state {
                error.clone_into(why);
            }
        }
    }
}
