//! Why a measurement has no value.

use std::time::Duration;

use serin_measurement::error::MeasurementError;

/// A measurement without a value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct NoValue {
    /// The reason, for people.
    pub(super) why: String,
    pub(super) error: MeasurementError,
    pub(super) retry_after: Option<Duration>,
}

impl NoValue {
    pub(super) fn new(error: MeasurementError, why: impl Into<String>) -> Self {
        Self { why: why.into(), error, retry_after: None }
    }

    pub(super) fn without_data(why: impl Into<String>) -> Self {
        Self::new(MeasurementError::NoData, why)
    }

    pub fn is_overload(&self) -> bool {
        self.error == MeasurementError::Overloaded
    }

    pub(super) fn reworded(self, reword: impl FnOnce(String) -> String) -> Self {
        Self { why: reword(self.why), ..self }
    }

    pub(super) fn in_case(self, name: &str) -> Self {
        self.reworded(|why| format!("case {name:?}: {why}"))
    }
}

impl From<String> for NoValue {
    fn from(why: String) -> Self {
        Self::new(MeasurementError::Unavailable, why)
    }
}

impl From<NoValue> for String {
    fn from(error: NoValue) -> Self {
        error.why
    }
}
