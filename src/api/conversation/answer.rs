//! What an agent has said and done in one turn.

use std::time::Duration;

/// The reply of an agent to one message.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Answer {
    pub(crate) text: String,
    /// The time from the message to the end of the answer.
    pub(crate) latency: Duration,
}

impl From<String> for Answer {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}
