//! The tries of one case, and what they show. Pure.

use super::response_pair::ResponsePair;
use crate::conversation::CaseAttempt;
use crate::conversation::throttling::{LastResponse, RequestCounts};
use serin_api::analysis::confirm::{CaseFinding, CaseTries, MAX_TRIES};
use serin_api::analysis::conversation::TestCase;
use serin_base::text::without_controls;
use serin_measurement::cases::{FailedCase, StableResult};
use serin_measurement::confirmation::ConfirmedCase;
use serin_measurement::transcript::CaseTranscript;

/// What one version has made of one try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TryResult {
    Passed,
    /// An answer has missed an assertion.
    Wrong,
    /// A 5xx status, or an empty answer.
    ServerError,
    /// A 4xx status, which the test can have caused.
    Denied,
    /// A timeout, a broken response or a rate limit.
    Interrupted,
}

impl TryResult {
    /// `attempt` is `None` after an error.
    pub(super) fn of(attempt: Option<&CaseAttempt>, counts: RequestCounts) -> Self {
        match (attempt, counts.last_response) {
            (Some(attempt), _) if attempt.failure.is_none() => Self::Passed,
            (Some(attempt), _) if attempt.is_answered() => Self::Wrong,
            (Some(attempt), _) if !attempt.answers.is_empty() => Self::ServerError,
            (_, LastResponse::ServerError) => Self::ServerError,
            (_, LastResponse::ClientError) => Self::Denied,
            (_, LastResponse::RateLimit | LastResponse::Other) => Self::Interrupted,
        }
    }

    pub(super) fn is_pass(self) -> bool {
        self == Self::Passed
    }

    pub(super) fn is_answer(self) -> bool {
        matches!(self, Self::Passed | Self::Wrong)
    }
}

#[derive(Clone, Copy)]
pub(super) struct CaseTry {
    pub(super) candidate: TryResult,
    /// `None`: stable was not asked.
    pub(super) stable: Option<TryResult>,
    /// Whether the candidate has responded with 429, 503 or 529.
    pub(super) was_refused: bool,
    /// Whether an overload has left the candidate without an answer.
    pub(super) is_overloaded: bool,
    /// Whether an error had `x-should-retry: false`, or the candidate has skipped an approval.
    pub(super) forbids_retry: bool,
    /// Whether the measurement has waited for the end of a burst before.
    pub(super) follows_pause: bool,
}

impl CaseTry {
    pub(super) fn has_pass(self) -> bool {
        self.candidate.is_pass() || self.stable.is_some_and(TryResult::is_pass)
    }

    /// Whether an outage or a wrong credential would give the same result. Without stable, a server
    /// error is the version's own.
    pub(super) fn is_silent(self) -> bool {
        let is_explained = self.stable.map_or(self.candidate == TryResult::ServerError, TryResult::is_answer);
        !self.candidate.is_answer() && !is_explained
    }
}

pub(super) struct CaseRecord {
    pub(super) name: String,
    pub(super) is_required: bool,
    /// See [`TestCase::always_runs`].
    pub(super) has_assertions: bool,
    /// See [`TestCase::has_expectation`].
    pub(super) has_expectation: bool,
    /// Whether a cache repeats its only miss, so that further tries would prove nothing.
    pub(super) is_replayed: bool,
    /// `confirm` of the metric. Without it, each miss of the candidate counts.
    metric_confirms: bool,
    /// `confirm` of the case.
    confirms: bool,
    pub(super) may_repeat: bool,
    /// At least one, the oldest first.
    pub(super) tries: Vec<CaseTry>,
    /// The index of the try whose identical answers have led to a variation.
    pub(super) duplicate: Option<usize>,
    /// The most telling miss of the candidate.
    pub(super) failed: Option<FailedCase>,
    /// With `compareResponses`, the tries in which the candidate has answered.
    pub(super) responses: Vec<ResponsePair>,
    pub(super) example: Option<LossExample>,
}

/// The try that is shown if the case has a loss.
pub(super) struct LossExample {
    pub(super) pair: ResponsePair,
    pub(super) transcript: CaseTranscript,
}

impl CaseRecord {
    pub(super) fn new(case: &TestCase, metric_confirms: bool) -> Self {
        let confirms = metric_confirms && case.may_repeat();
        let name = without_controls(&case.name);
        Self {
            name,
            is_required: case.is_required,
            has_assertions: case.always_runs(),
            has_expectation: case.has_expectation(),
            is_replayed: false,
            metric_confirms,
            confirms,
            may_repeat: confirms,
            tries: Vec::new(),
            duplicate: None,
            failed: None,
            responses: Vec::new(),
            example: None,
        }
    }

    /// Adds a try. Returns whether it tells more than the earlier ones: a wrong answer tells more
    /// than an error, and most beside a pass of stable.
    pub(super) fn add(&mut self, tried: CaseTry, failed: Option<FailedCase>) -> bool {
        let rank =
            |tried: &CaseTry| (!tried.candidate.is_pass()).then(|| (tried.candidate.is_answer(), tried.has_pass()));
        let tells_more = self.tries.iter().all(|earlier| rank(earlier) < rank(&tried));
        if tells_more {
            self.failed = failed;
        }
        self.may_repeat &= !tried.forbids_retry;
        self.tries.push(tried);
        tells_more
    }

    pub(super) fn counts(&self) -> CaseTries {
        let mut counts = CaseTries::default();
        // If the candidate passes a variation, the duplicate may have come from a cache.
        let has_later_pass = |index: &usize| self.tries.iter().skip(index + 1).any(|tried| tried.candidate.is_pass());
        let skipped = self.duplicate.filter(has_later_pass);
        for (_, tried) in self.tries.iter().enumerate().filter(|(index, _)| Some(*index) != skipped) {
            counts.candidate.add(tried.candidate.is_pass());
            if let Some(stable) = tried.stable {
                counts.stable.add(stable.is_pass());
            }
        }
        counts
    }

    /// Whether the case may run again although it is decided. It must be safe for stable.
    pub(super) fn has_spare_try(&self) -> bool {
        self.has_tries_left() && self.counts().stable.passed > 0
    }

    pub(super) fn has_tries_left(&self) -> bool {
        self.may_repeat && !self.is_replayed && self.counts().candidate.tries < MAX_TRIES
    }

    /// Whether the candidate has passed an assertion that an error message would fail.
    pub(super) fn has_met_expectation(&self) -> bool {
        self.has_expectation && self.tries.iter().any(|tried| tried.candidate.is_pass())
    }

    /// Only a case that must not run again keeps such a try.
    fn has_met_overload(&self) -> bool {
        self.tries.iter().any(|tried| tried.is_overloaded)
    }

    /// How many of the last tries were silent.
    pub(super) fn silent_tries(&self) -> usize {
        self.tries.iter().rev().take_while(|tried| tried.is_silent()).count()
    }

    pub(super) fn is_silent(&self) -> bool {
        self.silent_tries() == self.tries.len()
    }

    /// Whether an error has ended the repeats. One error proves little, so a person decides.
    fn is_cut_short(&self) -> bool {
        self.confirms && !self.may_repeat
    }

    /// What the tries show beside stable, in a metric with so many `cases`.
    pub(super) fn finding(&self, cases: usize) -> CaseFinding {
        if self.has_met_overload() {
            return CaseFinding::Unanswered;
        }
        let counts = self.counts();
        let has_passed = counts.candidate.missed() == 0;
        if !self.may_repeat {
            return if has_passed {
                CaseFinding::Passed
            } else if !self.metric_confirms {
                CaseFinding::Failed
            } else if self.is_silent() || self.is_cut_short() {
                CaseFinding::Unanswered
            } else if counts.stable.passed > 0 || self.is_required {
                CaseFinding::Failed
            } else {
                CaseFinding::FailingOnBoth
            };
        }
        // The case may crash or block stable, which serves users. So it gets only the repeats that
        // could still show a regression.
        if self.tries.iter().all(|tried| tried.stable == Some(TryResult::Interrupted)) {
            match counts.candidate.passed {
                _ if has_passed => return CaseFinding::Passed,
                0 if self.tries.len() > 1 => return CaseFinding::FailingOnBoth,
                0 => {}
                _ => return CaseFinding::Flaky,
            }
        }
        counts.finding(cases)
    }

    /// What the tries show without stable.
    pub(super) fn finding_alone(&self, cases: usize) -> CaseFinding {
        match self.counts().finding_alone(cases) {
            _ if self.has_met_overload() => CaseFinding::Unanswered,
            CaseFinding::Undecided if self.is_cut_short() => CaseFinding::Unanswered,
            CaseFinding::Undecided if !self.may_repeat => CaseFinding::Failed,
            finding => finding,
        }
    }

    /// Whether the candidate has answered in some try.
    pub(super) fn has_answer(&self) -> bool {
        self.tries.iter().any(|tried| tried.candidate.is_answer())
    }

    /// Its name, if a person may accept its answers. The repeats end at the first broken case, so
    /// this includes a case that the candidate has not passed yet. `has_excess`: the candidate
    /// fails by its misses in all cases.
    pub(super) fn waivable(&self, finding: CaseFinding, has_excess: bool) -> Option<String> {
        let CaseTries { candidate, stable } = self.counts();
        let is_behind = candidate.missed() > stable.missed();
        let counts_against = match finding {
            CaseFinding::Broken | CaseFinding::Failed => true,
            CaseFinding::Undecided => is_behind && (candidate.passed == 0 || has_excess),
            CaseFinding::Flaky | CaseFinding::FailingOnBoth => is_behind && has_excess,
            CaseFinding::Unanswered | CaseFinding::Changed | CaseFinding::Fixed | CaseFinding::Passed => false,
        };
        let is_wrong = self.tries.iter().any(|tried| tried.candidate == TryResult::Wrong);
        (counts_against && is_wrong && !self.is_required).then(|| self.name.clone())
    }

    pub(super) fn to_confirmed(&self, finding: CaseFinding, is_new: bool) -> ConfirmedCase {
        let failure = self.failed.as_ref().map(|failed| failed.assertion.clone());
        ConfirmedCase {
            name: self.name.clone(),
            finding,
            required: self.is_required,
            is_new,
            tries: self.counts(),
            failure,
        }
    }

    /// The quoted miss, with the result of all tries of stable.
    pub(super) fn to_failed(&self, finding: CaseFinding) -> Option<FailedCase> {
        let failed = self.failed.clone()?;
        match finding {
            CaseFinding::Broken | CaseFinding::FailingOnBoth if self.counts().stable.tries == 0 => Some(failed),
            CaseFinding::Broken => Some(FailedCase { stable: StableResult::Passed, ..failed }),
            CaseFinding::FailingOnBoth => Some(FailedCase { stable: StableResult::Failed, ..failed }),
            CaseFinding::Failed | CaseFinding::Unanswered | CaseFinding::Undecided => Some(failed),
            CaseFinding::Changed | CaseFinding::Flaky | CaseFinding::Fixed | CaseFinding::Passed => None,
        }
    }
}
