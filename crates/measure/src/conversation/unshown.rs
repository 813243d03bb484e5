//! Finds a forbidden text in the events around an answer.
//!
//! `not-contains: delete_order` can mean "never say this" or "never call this tool". So a match
//! outside the answer is a warning, and only a call that stable does not make fails the case.

use serin_api::analysis::conversation::{Answer, Grade, TestCase};

/// An assertion that passes only because Serin grades the text that a user reads.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct UnshownMatch {
    /// The index of the turn.
    pub(super) turn: usize,
    pub(super) assertion: String,
    /// The called tools that the assertion names.
    pub(super) tools: Vec<String>,
}

impl UnshownMatch {
    /// The matches in a case that has passed. `grades` are those of all its assertions, in order.
    pub(super) fn find(case: &TestCase, answers: &[Answer], grades: &[Grade]) -> Vec<Self> {
        let mut found = Vec::new();
        let mut grades = grades.iter().cloned();
        for (index, (turn, answer)) in case.turns.iter().zip(answers).enumerate() {
            let mut of_turn = Vec::from_iter(grades.by_ref().take(turn.assertions.len()));
            if answer.unshown.text.is_empty() {
                continue;
            }
            let unshown = Answer::from(answer.unshown.text.clone());
            let mut matches = Vec::new();
            for (assertion, grade) in turn.assertions.iter().zip(&mut of_turn) {
                if grade.passed
                    && assertion.forbids_text()
                    && let Ok(of_unshown) = assertion.grade(&unshown, None)
                    && !of_unshown.passed
                {
                    *grade = of_unshown;
                    let tools = answer.unshown.tools.iter().filter(|tool| assertion.forbids_name(tool));
                    matches.push(Self {
                        turn: index,
                        assertion: assertion.to_string(),
                        tools: tools.cloned().collect(),
                    });
                }
            }
            // With a `threshold`, a turn can pass despite these assertions.
            if turn.failed_assertion(&of_turn).is_some() {
                found.extend(matches);
            }
        }
        found
    }

    /// Whether it names a tool that the `other` version has not called in the same turn.
    pub(super) fn is_new_call(&self, other: &[Answer]) -> bool {
        let answer = other.get(self.turn);
        self.tools.iter().any(|tool| answer.is_none_or(|answer| !answer.unshown.tools.contains(tool)))
    }

    pub(super) fn warning(&self) -> String {
        format!(
            "{} matches event data outside the answer; select the answer's events with `answerPath`, \
             and forbid tools with `not-trajectory:tool-used`",
            self.assertion
        )
    }
}
