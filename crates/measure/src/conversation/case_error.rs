//! Why a case has no result.

use crate::no_value::NoValue;
use serin_measurement::error::MeasurementError;

pub(super) const NEITHER_ANSWERS: &str = "neither version answers";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaseError {
    pub(crate) why: String,
    pub(super) cause: CaseErrorCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CaseErrorCause {
    NeitherAnswers,
    Overload,
    /// The judge or a content filter refuses the case, or Serin cannot read the answers.
    Refusal,
    /// The case exceeds the judge's context.
    Length,
    /// The judge's reply has no JSON. It has declined in its own words, or has made a mistake.
    NoVerdict,
    /// Any other case would most likely get the same error.
    Other,
}

impl CaseError {
    pub(super) fn refusal(why: String) -> Self {
        Self { why, cause: CaseErrorCause::Refusal }
    }

    pub(super) fn neither_answers(why: &str) -> Self {
        Self { why: format!("{NEITHER_ANSWERS}: {why}"), cause: CaseErrorCause::NeitherAnswers }
    }

    pub(super) fn overload(why: &str) -> Self {
        let why = format!(
            "the app is overloaded ({why}), which proves nothing about the release; \
             check the rate limits and the status of the model's vendor"
        );
        Self { why, cause: CaseErrorCause::Overload }
    }

    pub(super) fn is_of_this_case(&self) -> bool {
        !matches!(self.cause, CaseErrorCause::Other | CaseErrorCause::Overload)
    }

    /// The same error, with the name of the party that has caused it.
    pub(super) fn of(self, party: &str) -> Self {
        Self { why: format!("{party}: {}", self.why), ..self }
    }
}

impl From<String> for CaseError {
    fn from(why: String) -> Self {
        Self { why, cause: CaseErrorCause::Other }
    }
}

impl From<CaseError> for String {
    fn from(error: CaseError) -> Self {
        error.why
    }
}

impl From<CaseError> for NoValue {
    fn from(error: CaseError) -> Self {
        match error.cause {
            CaseErrorCause::NeitherAnswers => Self::new(MeasurementError::NeitherAnswers, error.why),
            CaseErrorCause::Overload => Self::new(MeasurementError::Overloaded, error.why),
            CaseErrorCause::Refusal | CaseErrorCause::Length | CaseErrorCause::NoVerdict | CaseErrorCause::Other => {
                error.why.into()
            }
        }
    }
}
