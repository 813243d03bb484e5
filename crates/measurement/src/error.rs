//! Why a measurement has no value. Its message is only for people.

use serde::{Deserialize, Serialize};

/// If several measurements have no value, the greatest error counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MeasurementError {
    /// The server has answered that it has no data, as it does without requests.
    NoData,
    /// A server, a judge or a template has failed. This says nothing about the app.
    Unavailable,
    /// The app or the vendor of its model turns requests away. This says nothing about the release.
    Overloaded,
    /// Neither stable nor the candidate answers a case.
    NeitherAnswers,
    /// A version that runs alone gives no answer.
    NoAnswer,
}

impl MeasurementError {
    /// Whether users may get no answers either.
    pub fn is_of_app(self) -> bool {
        matches!(self, Self::NeitherAnswers | Self::NoAnswer)
    }
}
