//! Finds the text for a user in JSON of an unknown shape.

use serde_json::Value;

use super::events::{StreamEvent, is_about_tool, types_of};
use super::reasoning::{is_reasoning, names_reasoning};

/// Where events usually have their piece of the answer.
const PIECE_POINTERS: [&str; 10] = [
    "/delta",
    "/content",
    "/text",
    "/token",
    "/chunk",
    "/answer",
    "/response",
    "/delta/text",
    "/message/content",
    "/choices/0/delta/content",
];

/// The words in the name of a field with an answer, the most likely first.
const ANSWER_WORDS: [&str; 15] = [
    "answer",
    "response",
    "reply",
    "replies",
    "output",
    "result",
    "completion",
    "content",
    "text",
    "delta",
    "token",
    "chunk",
    "data",
    "message",
    "messages",
];

/// The last words in the names of fields that describe a response.
const METADATA_WORDS: &str = "id ids uuid hash type event kind object role name author model provider status state \
    reason error errors detail code at time timestamp created version jsonrpc method url fingerprint tier \
    usage meta metadata source sources citations context documents instructions input question query prompt";

/// Fields with these names often repeat the request.
const ECHO_FIELDS: [&str; 3] = [".message", ".text", ".content"];

/// These limit the memory for the paths of one document.
const MAX_FIELDS: usize = 100;
const MAX_NAME_BYTES: usize = 100;

/// A string in a document.
pub(super) struct TextField {
    /// Such as `.choices[-1].text`.
    pub(super) path: String,
    pub(super) text: String,
    /// The position of each field name in [`ANSWER_WORDS`].
    ranks: Vec<Option<usize>>,
}

impl TextField {
    pub(super) fn has_known_name(&self) -> bool {
        self.ranks.last().is_none_or(Option::is_some)
    }
}

/// The piece of the answer in one of the usual fields of an event.
pub(super) fn usual_piece(event: &StreamEvent) -> Option<TextField> {
    PIECE_POINTERS.iter().find_map(|pointer| {
        let text = event.data.pointer(pointer)?.as_str()?.to_owned();
        Some(TextField { path: pointer.replace("/0", "[0]").replace('/', "."), text, ranks: Vec::new() })
    })
}

/// The texts of an event that a user may read.
pub(super) fn texts_in_event(event: &StreamEvent) -> Vec<TextField> {
    if let Some(piece) = usual_piece(event) {
        return vec![piece];
    }
    if event.is_bookkeeping() { Vec::new() } else { most_likely(text_fields(&event.data)) }
}

/// The values of `answerPath` that select the text of an event, the most specific first.
pub(super) fn paths_in_event(event: &StreamEvent) -> Vec<String> {
    let mut paths = Vec::new();
    if event.is_hidden() || event.is_remark() {
        return paths;
    }
    for field in texts_in_event(event).iter().filter(|field| field.has_known_name() && !field.text.is_empty()) {
        let named = event.with_name();
        let key = if named["type"].is_string() { "type" } else { "event" };
        let kind = named[key].as_str().unwrap_or_default();
        let wrapper = if event.data.is_object() { "" } else { ".data" };
        // `message` is the name of each event without one.
        if kind != "message" || event.data[key].is_string() {
            paths.push(format!("{{[?(@.{key}=='{kind}')]{wrapper}{}}}", field.path));
        }
        paths.push(format!("{{${}}}", field.path));
    }
    paths
}

/// The answer in a response `body`, which may also repeat the `message`.
pub(super) fn answer_in_body(body: &Value, message: &str) -> Option<TextField> {
    let mut fields = text_fields(body);
    if body["role"] != "assistant" {
        fields.retain(|field| field.text != message || !ECHO_FIELDS.contains(&field.path.as_str()));
    }
    let mut best = most_likely(fields);
    if best.len() == 1 { best.pop() } else { None }
}

/// The field with the best name, or all if no name is known.
fn most_likely(mut fields: Vec<TextField>) -> Vec<TextField> {
    if fields.iter().any(TextField::has_known_name) {
        fields.retain(TextField::has_known_name);
        fields.sort_by_cached_key(|field| Vec::from_iter(field.ranks.iter().map(|rank| rank.unwrap_or(usize::MAX))));
        fields.truncate(1);
    }
    fields
}

/// The strings of a document, without metadata, reasoning and the messages of others. In a list of
/// messages, only the last counts, because earlier ones are history.
fn text_fields(value: &Value) -> Vec<TextField> {
    let mut found = Vec::new();
    match value {
        Value::String(text) => found.push(TextField { path: String::new(), text: text.clone(), ranks: Vec::new() }),
        Value::Array(parts) if parts.iter().any(is_text_part) => {
            let text = parts.iter().filter(|part| is_for_user(part)).filter_map(|part| part["text"].as_str()).collect();
            found.push(TextField { path: "[*].text".to_owned(), text, ranks: vec![rank_of("text")] });
        }
        Value::Array(items) => {
            for mut field in items.last().map(text_fields).unwrap_or_default() {
                field.path.insert_str(0, "[-1]");
                found.push(field);
            }
        }
        Value::Object(fields) if is_for_user(value) => {
            for (name, inner) in fields.iter().filter(|(name, _)| !is_metadata(name)) {
                for mut field in text_fields(inner) {
                    field.path.insert_str(0, &format!(".{}", name.replace('.', "\\.").replace(' ', "\\ ")));
                    field.ranks.insert(0, rank_of(name));
                    found.push(field);
                }
            }
        }
        Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    found.truncate(MAX_FIELDS);
    found
}

fn rank_of(name: &str) -> Option<usize> {
    let words = words_of(name);
    ANSWER_WORDS.iter().position(|known| words.iter().any(|word| word == known))
}

/// Unlike a whole message, a part names no speaker.
fn is_text_part(item: &Value) -> bool {
    item["text"].is_string() && ["role", "sender", "author", "from"].iter().all(|field| item[field].is_null())
}

fn is_for_user(part: &Value) -> bool {
    let is_of_other = |kind: &str| ["user", "human", "system"].contains(&kind) || is_about_tool(kind);
    !is_reasoning(part) && !types_of(part).chain(part["role"].as_str()).any(is_of_other)
}

fn is_metadata(name: &str) -> bool {
    let last = words_of(name).pop().unwrap_or_default();
    name.len() > MAX_NAME_BYTES
        || METADATA_WORDS.split(' ').any(|word| word == last)
        || names_reasoning(name)
        || is_about_tool(name)
}

/// The words of a name in snake case or camel case.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    spaced.split([' ', '_', '-']).map(str::to_lowercase).collect()
}
