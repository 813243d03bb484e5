//! Why a measurement has no value.

use std::time::Duration;

/// A measurement without a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NoValue {
    /// The reason, for people.
    pub(super) why: String,
    /// Whether the server has answered that it has no data, as it does without requests.
    pub(super) lacks_data: bool,
    pub(super) retry_after: Option<Duration>,
}

impl NoValue {
    pub(super) fn without_data(why: impl Into<String>) -> Self {
        Self { why: why.into(), lacks_data: true, retry_after: None }
    }

    pub(super) fn reworded(self, reword: impl FnOnce(String) -> String) -> Self {
        Self { why: reword(self.why), ..self }
    }
}

impl From<String> for NoValue {
    fn from(why: String) -> Self {
        Self { why, lacks_data: false, retry_after: None }
    }
}

impl From<NoValue> for String {
    fn from(error: NoValue) -> Self {
        error.why
    }
}
