//! Uses the other version to decide what a response without a clear text means.
//!
//! One response cannot show whether the agent has said nothing, or Serin has missed the text.

use super::contents::AWAITS_APPROVAL;
use super::runner::{CaseAttempt, TurnFailure};
use serin_api::analysis::conversation::{Answer, Assertion, TestTurn, TextReading};

pub(super) const EMPTY_ANSWER: &str = "empty answer";

pub(super) const NO_TEXT_FOUND: &str =
    "found no text in the events of the response; set `http.answerPath` to the field that has the answer";

pub(super) const WRONG_TEXT: &str = "both versions fail on the text that Serin has chosen, but other data in their events \
    would pass; set `http.answerPath` to the field that has the answer";

const GRADED_REMARK: &str =
    "the only text in a stream may be a progress message; select the answer with `http.answerPath`";

const GRADED_MIX: &str = "the text is joined from different fields of a stream, and may be garbled; select the answer with `http.answerPath`";

impl CaseAttempt {
    /// Why the graded text may not be what a user reads.
    pub(super) fn reading_warning(&self) -> Option<&'static str> {
        if self.has_remark() {
            return Some(GRADED_REMARK);
        }
        self.answers.iter().any(|answer| answer.is_mixed).then_some(GRADED_MIX)
    }

    pub(super) fn has_remark(&self) -> bool {
        self.answers.iter().any(|answer| answer.reading == TextReading::Remark)
    }

    /// Whether a turn only has a call for which nobody is asked.
    pub(super) fn has_bare_call(&self) -> bool {
        self.answers.iter().any(is_bare_call)
    }

    /// Fails at a turn with only a remark, if the `other` version has a clear text there.
    pub(super) fn fail_on_remark(&mut self, other: &[Answer]) {
        let lacks_text = |(own, other): (&Answer, &Answer)| {
            own.reading == TextReading::Remark && other.reading == TextReading::Clear && has_text(other)
        };
        let Some(turn) = self.answers.iter().zip(other).position(lacks_text) else { return };
        self.answers[turn].reading = TextReading::NotFound;
        self.fail_as_empty(turn);
    }

    /// Fails at a turn with only a call, if `stable` answers there and shows no result. In such an
    /// app, the call may as well have run before a crash.
    pub(super) fn fail_on_bare_call(&mut self, stable: &[Answer]) {
        let lacks_text = |(own, stable): (&Answer, &Answer)| {
            let shows_results = stable.traits.result_bytes.is_some() || !stable.traits.failed.is_empty();
            is_bare_call(own) && has_text(stable) && !stable.traits.waits() && !shows_results
        };
        if let Some(turn) = self.answers.iter().zip(stable).position(lacks_text) {
            self.fail_as_empty(turn);
        }
    }

    fn fail_as_empty(&mut self, turn: usize) {
        self.answers[turn].text.clear();
        if self.failure.as_ref().is_none_or(|failure| failure.turn >= turn) {
            self.failure = Some(TurnFailure::new(turn, self.answers.len(), EMPTY_ANSWER.to_owned()));
        }
    }

    /// Whether it has failed at a turn in which Serin finds no text for either version. `stable` is
    /// empty if that version is missing or has not answered.
    pub(super) fn is_unreadable(&self, stable: &[Answer]) -> bool {
        let Some(failure) = &self.failure else { return false };
        let Some(own) = self.answers.get(failure.turn) else { return false };
        let Some(other) = stable.get(failure.turn) else { return own.reading == TextReading::NotFound };
        !has_text(own) && !has_text(other) && (has_unread_data(own) || has_unread_data(other))
    }
}

/// Whether a `turn` that has failed on the most likely text would pass on the data of all events.
/// This never passes a case, because that data can be a label or an echo.
pub(super) fn would_pass_on_data(turn: &TestTurn, answer: &Answer) -> bool {
    if !answer.unshown.may_have_answer || !has_text(answer) {
        return false;
    }
    let data = Answer { text: answer.unshown.text.clone(), ..answer.clone() };
    let passes = |assertion: &Assertion, answer| assertion.grade(answer, None).is_ok_and(|grade| grade.passed);
    // A rubric would cost another request to the judge.
    let failed = Vec::from_iter(
        turn.assertions.iter().filter(|assertion| assertion.rubric().is_none() && !passes(assertion, answer)),
    );
    !failed.is_empty() && failed.iter().all(|assertion| passes(assertion, &data))
}

fn is_bare_call(answer: &Answer) -> bool {
    answer.text == AWAITS_APPROVAL && !answer.traits.open.is_empty() && answer.traits.awaited.is_empty()
}

fn has_text(answer: &Answer) -> bool {
    !answer.text.trim().is_empty()
}

fn has_unread_data(answer: &Answer) -> bool {
    match answer.reading {
        TextReading::NotSelected | TextReading::NotFound => true,
        TextReading::Clear | TextReading::Remark => false,
    }
}
