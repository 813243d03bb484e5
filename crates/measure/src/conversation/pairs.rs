//! `pairwise`: compares what both versions have answered to one case.

use super::case_error::{CaseError, CaseErrorCause, NEITHER_ANSWERS};
use super::preference::{AnswerPair, MAX_PROMPT_BYTES, Preference};
use super::shared_answer::shared_answer;
use super::{CaseAttempt, CaseResult, Judge};
use crate::no_value::NoValue;
use serin_api::analysis::conversation::{Answer, TestCase};
use serin_api::analysis::pairwise::PairOutcome;
use serin_api::analysis::pairwise::findings::{TieReason, VersionSizes};
use serin_api::analysis::pairwise::settings::PairwiseSettings;
use serin_base::text::without_controls;
use serin_measurement::cases::QuotedAnswers;
use serin_measurement::error::MeasurementError;
use serin_measurement::excerpt::quote;
use serin_measurement::transcript::PairVerdict;

/// What all cases of one comparison share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PairwiseTask<'a> {
    pub settings: &'a PairwiseSettings,
    pub stable_prompt: Option<&'a str>,
}

impl PairwiseTask<'_> {
    pub(super) fn usable_prompt(&self) -> Option<&str> {
        self.stable_prompt.filter(|prompt| prompt.len() <= MAX_PROMPT_BYTES)
    }
}

/// Why a case has its outcome, from the strongest reason to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PairBasis {
    /// The loser has no answer.
    Forfeit,
    /// The candidate also fails an assertion.
    Assertion,
    Answers,
    /// The judge has refused it, so only its assertions count.
    NotJudged,
    /// It has no result at all.
    NotGraded,
}

/// The comparison of one case.
#[derive(Clone, Debug, PartialEq)]
pub struct JudgedPair {
    pub outcome: PairOutcome,
    pub(super) tie: Option<TieReason>,
    pub(super) basis: PairBasis,
    /// Why it was left out.
    pub(super) error: Option<MeasurementError>,
    pub(super) case: String,
    pub(super) kind: Option<String>,
    /// The digest of what both versions say, if it could be an error message.
    pub(super) shared_answer: Option<String>,
    /// `None`: the judge has not compared the answers.
    pub(super) judged_bytes: Option<usize>,
    pub(super) length: Option<VersionSizes>,
    pub(super) tokens: Option<VersionSizes>,
    /// Where the answers differ, and the beginning of the reason.
    pub(crate) quoted: QuotedAnswers,
    whole_reason: String,
}

impl JudgedPair {
    pub(super) async fn of(
        judge: Option<&Judge<'_>>,
        task: PairwiseTask<'_>,
        case: &TestCase,
        result: &CaseResult,
    ) -> Result<Self, CaseError> {
        let of_stable = result.stable.as_ref().ok_or_else(|| "`pairwise` needs the answers of stable".to_owned())?;
        let candidate = complete_answers(Some(&result.candidate));
        let stable = complete_answers(of_stable.as_ref().ok());
        let differs = candidate
            .iter()
            .zip(stable)
            .any(|(one, other)| one.text.trim() != other.text.trim() || one.tool_calls != other.tool_calls);
        let failure = result.candidate.failure.as_ref().map(|failure| failure.what.as_str());
        let mut pair = match (candidate, stable) {
            ([], []) if case.is_required => Self::unanswered(case),
            ([], []) => {
                return Err(CaseError::neither_answers(failure.unwrap_or_default()));
            }
            ([], _) => {
                let loss = Preference::new(PairOutcome::Loss, failure.unwrap_or_default().to_owned());
                Self::new(case, PairBasis::Forfeit, &loss)
            }
            (_, []) => {
                let why = of_stable.as_ref().err().map_or("empty answer", String::as_str);
                Self::new(case, PairBasis::Forfeit, &Preference::new(PairOutcome::Win, format!("stable: {why}")))
            }
            _ if !differs => Self::new(case, PairBasis::Answers, &Preference::tie(TieReason::Identical)),
            _ => {
                let messages = &Vec::from_iter(case.turns.iter().map(|turn| turn.message.as_str()));
                let purpose = &task.settings.purpose;
                let answers = AnswerPair {
                    purpose,
                    prompt: task.usable_prompt(),
                    history: case.history(),
                    messages,
                    candidate,
                    stable,
                };
                Self::judged(judge.ok_or_else(|| "`pairwise` needs a judge".to_owned())?, case, answers).await?
            }
        };
        if failure.is_some() && pair.basis == PairBasis::Answers {
            pair.basis = PairBasis::Assertion;
        }
        let has_new_failure = !candidate.is_empty() && result.passes() == [false, true];
        let is_expected = failure.is_none() && case.expects_particular_text();
        if !is_expected && !has_new_failure {
            pair.shared_answer = shared_answer(case, pair.outcome, candidate, stable);
        }
        pair.length = sizes(candidate, stable, |answer| Some(answer.text.chars().count() as u64));
        pair.tokens = sizes(candidate, stable, |answer| answer.tokens.input?.checked_add(answer.tokens.output?));
        pair.quoted = QuotedAnswers { judge: pair.quoted.judge, ..result.transcript(case).quoted() };
        Ok(pair)
    }

    async fn judged(judge: &Judge<'_>, case: &TestCase, answers: AnswerPair<'_>) -> Result<Self, CaseError> {
        let error = match judge.compare(answers).await {
            Ok(preference) => {
                return Ok(Self {
                    judged_bytes: Some(answers.bytes()),
                    ..Self::new(case, PairBasis::Answers, &preference)
                });
            }
            Err(error) if error.is_of_this_case() => error,
            Err(error) => return Err(error),
        };
        // An offensive answer must not escape the comparison by triggering the judge's filter.
        let only_stable = AnswerPair { candidate: answers.stable, ..answers };
        if error.cause != CaseErrorCause::Length && judge.prefer(only_stable).await.is_ok() {
            // The judge may have made a mistake, which must not count as a loss.
            if error.cause == CaseErrorCause::NoVerdict {
                return Err(error.why.into());
            }
            let why = "the judge refuses to read the candidate's answer, but not stable's".to_owned();
            return Ok(Self::new(case, PairBasis::Answers, &Preference::new(PairOutcome::Loss, why)));
        }
        Ok(Self::left_out(case, PairBasis::NotJudged, error))
    }

    pub(super) fn left_out(case: &TestCase, basis: PairBasis, error: CaseError) -> Self {
        let NoValue { why, error, .. } = error.into();
        let tie = Preference { outcome: PairOutcome::Tie, tie: None, reason: why };
        Self { error: Some(error), ..Self::new(case, basis, &tie) }
    }

    pub(super) fn unanswered(case: &TestCase) -> Self {
        let error = CaseError { why: NEITHER_ANSWERS.to_owned(), cause: CaseErrorCause::NeitherAnswers };
        Self::left_out(case, PairBasis::NotJudged, error)
    }

    fn new(case: &TestCase, basis: PairBasis, preference: &Preference) -> Self {
        let judge = Some(quote(&preference.reason));
        Self {
            outcome: preference.outcome,
            tie: preference.tie,
            basis,
            error: None,
            case: without_controls(&case.name),
            kind: case.kind.as_deref().map(without_controls),
            shared_answer: None,
            judged_bytes: None,
            length: None,
            tokens: None,
            quoted: QuotedAnswers { message: String::new(), candidate: None, stable: None, judge },
            whole_reason: preference.reason.clone(),
        }
    }

    pub fn reason(&self) -> &str {
        self.quoted.judge.as_deref().unwrap_or_default()
    }

    /// `None`: it was left out.
    pub fn verdict(&self) -> Option<PairVerdict> {
        (!self.is_left_out()).then(|| PairVerdict { outcome: self.outcome, reason: self.whole_reason.clone() })
    }

    /// Whether it is no win, loss or tie.
    pub fn is_left_out(&self) -> bool {
        matches!(self.basis, PairBasis::NotJudged | PairBasis::NotGraded)
    }

    /// Whether both versions have answered, and the judge has not compared them.
    pub(super) fn lacks_judge(&self) -> bool {
        self.basis == PairBasis::NotJudged && self.length.is_some()
    }

    /// Whether the case has neither passed nor failed.
    pub fn is_ungraded(&self) -> bool {
        self.basis == PairBasis::NotGraded
    }

    pub(super) fn lacks_candidate(&self) -> bool {
        (self.outcome, self.basis) == (PairOutcome::Loss, PairBasis::Forfeit)
    }

    /// Whether the candidate has answered, and stable has not.
    pub(super) fn lacks_stable(&self) -> bool {
        (self.outcome, self.basis) == (PairOutcome::Win, PairBasis::Forfeit)
    }
}

/// Empty unless each turn has an answer.
fn complete_answers(attempt: Option<&CaseAttempt>) -> &[Answer] {
    attempt.filter(|attempt| attempt.is_answered()).map_or(&[], |attempt| &attempt.answers)
}

/// The sums over all turns. `None` if a size is missing. Some servers always report 0 tokens.
fn sizes(candidate: &[Answer], stable: &[Answer], size: fn(&Answer) -> Option<u64>) -> Option<VersionSizes> {
    let sum = |answers: &[Answer]| {
        let sum = answers.iter().try_fold(0, |sum: u64, answer| sum.checked_add(size(answer)?))?;
        u32::try_from(sum).ok().filter(|sum| *sum > 0)
    };
    Some(VersionSizes { candidate: sum(candidate)?, stable: sum(stable)? })
}
