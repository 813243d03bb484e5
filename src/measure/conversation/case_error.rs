//! Why a case has no result.

pub(super) use crate::rollout::input::measurement::NEITHER_ANSWERS;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CaseError {
    pub(crate) why: String,
    pub(super) cause: CaseErrorCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CaseErrorCause {
    /// Both versions, the judge or a content filter refuse the case.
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

    pub(super) fn is_of_this_case(&self) -> bool {
        self.cause != CaseErrorCause::Other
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
