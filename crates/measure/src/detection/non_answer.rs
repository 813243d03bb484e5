//! Recognizes an error or a receipt in a response with a status of success. Pure.
//!
//! Apps use codes and states freely, so these signs count only if another message gets the same
//! text. The same text alone is not enough either: a narrow assistant has one refusal.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use super::openapi::plain;

const ERROR_WORDS: &str = "error failed failure fail invalid unauthorized forbidden denied";

const RECEIPT_WORDS: &str = "accepted queued pending submitted scheduled started received processing running progress";

/// As the whole text, they only confirm the request.
const SUCCESS_WORDS: &str = "ok success";

/// A longer text is a sentence for a user, and not a state such as "Workflow was started".
const MAX_STATE_WORDS: usize = 3;

const SHORTEST_ID: usize = 6;

/// A number, a time or an ID. Some languages have no spaces around it.
static WORD_WITH_DIGIT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*").expect("a valid pattern"));

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NonAnswer {
    #[error("different messages get the same error")]
    Error,
    #[error("different messages get a receipt instead of an answer")]
    Receipt,
}

/// A response in which Serin has found a text.
pub(super) struct AnsweredResponse<'a> {
    pub(super) status: u16,
    pub(super) is_stream: bool,
    /// The JSON of the body, or of each event.
    pub(super) documents: &'a [Value],
    pub(super) text: &'a str,
}

impl AnsweredResponse<'_> {
    /// What the response says that its text is, if that is no answer.
    pub(super) fn suspicion(&self) -> Option<NonAnswer> {
        let mut objects = Vec::new();
        for document in self.documents {
            collect_objects_around(self.text, document, &mut objects);
        }
        if self.is_error_text() || objects.iter().any(|fields| self.reports_error(fields)) {
            return Some(NonAnswer::Error);
        }
        // The events of an answer also say that it is in progress.
        let is_pending = !self.is_stream && (self.status == 202 || objects.iter().any(|fields| self.names_job(fields)));
        (is_pending || self.is_receipt_text()).then_some(NonAnswer::Receipt)
    }

    fn is_error_text(&self) -> bool {
        let starts_with_error = words(self.text).next().is_some_and(|word| word == "error");
        starts_with_error || self.is_state() && has_word(self.text, ERROR_WORDS)
    }

    fn is_receipt_text(&self) -> bool {
        let text = self.text.trim();
        let is_success = SUCCESS_WORDS.split(' ').any(|word| text.eq_ignore_ascii_case(word));
        is_success || is_job_id(text) || self.is_state() && has_word(text, RECEIPT_WORDS)
    }

    fn is_state(&self) -> bool {
        words(&without_ids(self.text)).count() <= MAX_STATE_WORDS
    }

    fn reports_error(&self, fields: &Map<String, Value>) -> bool {
        fields.iter().any(|(name, value)| match plain(name).as_str() {
            "error" | "errors" | "iserror" => is_set(value),
            "success" | "ok" => value == false,
            "status" | "state" | "type" if value.as_str().is_some_and(|state| has_word(state, ERROR_WORDS)) => true,
            // Some APIs have a code such as 1 for success, and the answer in a field of its own.
            name => (name == "status" || name.ends_with("code")) && is_error_code(value) && self.is_message_of(fields),
        })
    }

    fn names_job(&self, fields: &Map<String, Value>) -> bool {
        fields.iter().any(|(name, value)| match plain(name).as_str() {
            "status" | "state" => value.as_str().is_some_and(|state| has_word(state, RECEIPT_WORDS)),
            // Dify sends the ID of a task beside its `answer`.
            "jobid" | "taskid" => is_set(value) && self.is_message_of(fields),
            _ => false,
        })
    }

    /// Whether the text is in the field in which APIs describe the outcome of a request.
    fn is_message_of(&self, fields: &Map<String, Value>) -> bool {
        let is_message = |name: &str| name.ends_with("message") || name.ends_with("msg");
        fields.iter().any(|(name, value)| value == self.text && is_message(&plain(name)))
    }
}

/// Whether two texts differ only in numbers and IDs.
pub(super) fn is_same_text(one: &str, other: &str) -> bool {
    without_ids(one).trim() == without_ids(other).trim()
}

fn without_ids(text: &str) -> String {
    WORD_WITH_DIGIT.replace_all(text, "").into_owned()
}

/// Adds the objects that have `text` at any depth, and returns whether `value` has it. Other
/// objects can describe a tool or a source, whose errors say nothing about the answer.
fn collect_objects_around<'a>(text: &str, value: &'a Value, found: &mut Vec<&'a Map<String, Value>>) -> bool {
    match value {
        Value::String(own) => own == text,
        Value::Array(items) => items.iter().any(|item| collect_objects_around(text, item, found)),
        Value::Object(fields) => {
            let has_text = fields.values().any(|inner| collect_objects_around(text, inner, found));
            if has_text {
                found.push(fields);
            }
            has_text
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(_) => is_error_code(value),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn is_error_code(code: &Value) -> bool {
    let text = code.as_str().unwrap_or_default();
    match code.as_i64().or(text.parse().ok()) {
        Some(number) => !matches!(number, 0 | 200..=299),
        None => has_word(text, ERROR_WORDS),
    }
}

/// Whether a text is only an ID, or an address with one.
fn is_job_id(text: &str) -> bool {
    let is_one_word = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_/:.".contains(letter));
    let has_letter = text.contains(char::is_alphabetic);
    is_one_word && has_letter && text.len() >= SHORTEST_ID && WORD_WITH_DIGIT.is_match(text)
}

fn has_word(text: &str, known: &str) -> bool {
    words(text).any(|word| known.split(' ').any(|known| known == word))
}

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase)
}
