//! Tells a list of sources from the other lists of a response. Pure.
//!
//! A source names or quotes something that a person can read. The lists of a vendor have
//! signatures, IDs and flags instead, and those of a framework have its messages.

use serde_json::Value;

use super::events::types_of;
use serin_base::text::words_of;

/// A list with one of these words has sources, even if its items are only IDs.
const SOURCE_WORDS: [&str; 6] = ["source", "citation", "document", "doc", "reference", "chunk"];

/// Only a message, a call or an artifact has one of these fields.
const TRANSCRIPT_FIELDS: [&str; 5] = ["role", "tool_call_id", "toolCallId", "tool_name", "artifactId"];

/// How much of an item is kept, to find it in another form.
const MAX_SAMPLE: usize = 200;

/// If the list `name` has sources, a text from its `items`. That can be empty.
pub(super) fn sample_of_sources(name: &str, items: &[Value]) -> Option<String> {
    let is_of_transcript = |item: &Value| {
        TRANSCRIPT_FIELDS.iter().any(|field| item.get(field).is_some()) || types_of(item).any(|kind| kind == "human")
    };
    if items.iter().any(is_of_transcript) {
        return None;
    }
    let readable = items.iter().find_map(readable_text);
    let is_named = words_of(name).iter().any(|word| SOURCE_WORDS.contains(&word.as_str()));
    let sample = readable.or(items.first()?.as_str()).unwrap_or_default();
    (is_named || readable.is_some()).then(|| sample.chars().take(MAX_SAMPLE).collect())
}

fn readable_text(value: &Value) -> Option<&str> {
    match value {
        Value::String(text) => is_readable(text).then_some(text),
        Value::Array(items) => items.iter().find_map(readable_text),
        Value::Object(fields) => fields.values().find_map(readable_text),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Whether it is prose, a URL or the name of a file. No encoding of bytes has such characters.
fn is_readable(text: &str) -> bool {
    let has_extension = text.rsplit_once('.').is_some_and(|(stem, extension)| {
        !stem.is_empty() && (2..=4).contains(&extension.len()) && extension.chars().all(char::is_alphabetic)
    });
    let has_words = text.trim().contains(' ') || text.chars().any(|it| it.is_alphabetic() && !it.is_ascii());
    has_extension || has_words || text.contains("://")
}
