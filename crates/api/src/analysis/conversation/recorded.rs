//! Real questions and recorded conversations, and how a protocol without a history sends them.
//! `manifest/test_files` reads their files.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{ChatProtocol, TestCase, TestsError};
use serin_base::text::counted;

/// The field of a test that holds a [`UserQuestion`]. Only the readers of files write it.
pub const USER_QUESTION: &str = "$userQuestion";

const HISTORY_HINT: &str = "use `protocol: openai`, or `protocol: http` with `{{history}}` in the body";

/// What a user has asked. It is literal text, without variables or references to files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserQuestion {
    pub message: String,
    pub history: Vec<RecordedTurn>,
    /// Whether it comes from a log, in which users may have ordered real actions.
    pub is_recorded: bool,
}

/// A message and its answer in a recorded conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedTurn {
    pub message: String,
    pub answer: String,
    pub has_called_tool: bool,
}

/// The cases for a protocol that cannot carry a history.
pub(crate) struct FirstMessages {
    pub(crate) cases: Vec<TestCase>,
    /// Tells a person how they differ from the file.
    pub(crate) note: String,
}

impl FirstMessages {
    /// Reduces each recorded conversation to its first message. `None`: no case has to change.
    ///
    /// # Errors
    /// If that would drop a check, or leave no case.
    pub(crate) fn of(cases: &[TestCase], protocol: &ChatProtocol) -> Result<Option<Self>, TestsError> {
        let Some(affected) = cases.iter().find(|case| !case.history().is_empty()) else { return Ok(None) };
        if protocol.carries_history() {
            return Ok(None);
        }
        // A log often has one line for each request, so many lines start with the same message.
        let single_questions = cases.iter().filter(|case| case.is_recorded && case.history().is_empty());
        let mut asked = BTreeSet::from_iter(single_questions.map(|case| case.turns[0].message.as_str()));
        let mut kept = Vec::new();
        let mut reduced = 0;
        for case in cases {
            let Some(first) = case.history().first() else {
                kept.push(case.clone());
                continue;
            };
            if case.always_runs() {
                let why =
                    format!("case {:?} checks its last answer, but the protocol cannot carry its history", case.name);
                return Err(case.remark(why).hint(HISTORY_HINT));
            }
            reduced += 1;
            if !first.has_called_tool && asked.insert(&first.message) {
                let mut case = case.clone();
                case.turns[0].message.clone_from(&first.message);
                case.turns[0].history.clear();
                kept.push(case);
            }
        }
        if kept.is_empty() {
            let why = "the protocol cannot carry a history, and each first answer called a tool";
            return Err(affected.remark(why.to_owned()).hint(HISTORY_HINT));
        }
        let mut note = format!(
            "the protocol cannot carry a history, so Serin uses only the first message of {}",
            counted(reduced, "recorded conversation")
        );
        let skipped = cases.len() - kept.len();
        if skipped > 0 {
            note = format!("{note}, and skips {skipped} whose first message is a duplicate or led to a tool call");
        }
        Ok(Some(Self { cases: kept, note }))
    }
}

/// Replaces `cases` with their [`FirstMessages`] if the protocol needs that, and returns the note.
pub fn fit_to_protocol(cases: &mut Vec<TestCase>, protocol: &ChatProtocol) -> Result<Option<String>, String> {
    let first = FirstMessages::of(cases, protocol).map_err(|error| format!("{}; {HISTORY_HINT}", error.why))?;
    let Some(first) = first else { return Ok(None) };
    *cases = first.cases;
    Ok(Some(first.note))
}

/// Checks the cases of a metric with a `verdict`, which draws the same case many times.
pub fn check_draws(cases: &[TestCase]) -> Result<(), String> {
    if cases.iter().any(TestCase::may_repeat) {
        return Ok(());
    }
    Err("`verdict` repeats cases, and recorded conversations and cases with a `goal` are not repeated; \
         remove `verdict`, or set `confirm: true` in the cases that are safe to repeat"
        .to_owned())
}
