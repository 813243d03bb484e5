//! The git host of a source, and which of its decisions go there.

use std::sync::Arc;

use crate::reconcile::sources::Source;
use crate::reconcile::sources::commit_board::CommitBoard;
use crate::reconcile::sources::request_book::RequestBook;
use serin_base::ids::AgentKey;
use serin_engine::DecisionProgress;
use serin_git::host::allowance::Allowance;
use serin_git::host::{GitHost, RequestPolicy, RequestUse};
use serin_manifest::decision::Decision;

pub(crate) struct SourceHost {
    pub(crate) name: &'static str,
    pub(crate) api: Arc<dyn GitHost>,
    pub(crate) policy: RequestPolicy,
    pub(crate) allowance: Arc<Allowance>,
    pub(crate) book: RequestBook,
    pub(crate) board: CommitBoard,
}

impl SourceHost {
    pub(crate) fn new(
        name: &'static str,
        api: Arc<dyn GitHost>,
        policy: RequestPolicy,
        allowance: Arc<Allowance>,
    ) -> Self {
        Self { name, api, policy, allowance, book: RequestBook::default(), board: CommitBoard::default() }
    }
}

impl Source {
    /// Whether a decision becomes a pull request.
    pub(crate) fn takes_request(&self, decision: &Decision) -> bool {
        self.host.as_ref().is_some_and(|host| match host.policy.when {
            RequestUse::Always => true,
            RequestUse::WhenRefused => host.book.has(decision),
            RequestUse::Never => false,
        })
    }

    /// Turns decisions that Serin cannot push into pull requests. Returns whether it may.
    pub(crate) fn fall_back_to_requests(&self, decisions: &[Decision]) -> bool {
        let host = self.host.as_ref().filter(|host| host.policy.when != RequestUse::Never);
        host.inspect(|host| decisions.iter().for_each(|decision| host.book.add(decision))).is_some()
    }

    /// The progress of the decision about an agent, with that of its request.
    pub(super) fn queued_progress(&self, agent: &AgentKey) -> DecisionProgress {
        let queued = self.outbox.decision_progress(agent);
        let (DecisionProgress::Pending { rollout, .. }, Some(host)) = (&queued, &self.host) else { return queued };
        self.outbox.request_of(agent).and_then(|key| host.book.progress(&key, rollout.clone())).unwrap_or(queued)
    }
}
