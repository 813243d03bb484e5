//! A problem of a followed workload, for the condition `Guarded` and for the verdict.

use serin_api::conditions::Reason;

pub(super) struct StatusProblem {
    pub(super) reason: Reason,
    pub(super) message: String,
    /// What a person can do about it.
    pub(super) next: Vec<String>,
}

impl StatusProblem {
    pub(super) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), next: Vec::new() }
    }

    pub(super) fn then(mut self, action: impl Into<String>) -> Self {
        self.next.push(action.into());
        self
    }

    /// The message, and then the next actions.
    pub(super) fn text(&self) -> String {
        [std::slice::from_ref(&self.message), &self.next].concat().join("; ")
    }
}
