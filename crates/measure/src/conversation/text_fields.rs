//! Finds the text for a user in JSON of an unknown shape.
//!
//! Names are weak evidence, because an app can call a graph node `model`, or send its answer as
//! `progress`. Text in such a place is therefore a last resort. `tests/answers` has examples.
//!
//! These rules are frozen, because each change has broken the tests of some app. A new format
//! needs `answerPath`, or a recipe for `serin init`.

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

/// The last words in the names of strings that describe a response.
const LABEL_WORDS: &str = "id ids uuid hash type event kind object role name author model provider status state \
    reason detail code at time timestamp created version jsonrpc method url fingerprint tier question query tags";

/// The last words in the names of fields that accompany an answer, with all that they contain.
const ATTACHMENT_WORDS: &str =
    "error errors usage meta metadata source sources citations context documents instructions input prompt";

/// The words in the names of the graph nodes that usually answer.
const ANSWERING_NODE_WORDS: [&str; 3] = ["answer", "model", "llm"];

/// The fields that an event has even if it carries nothing.
const FRAME_FIELDS: [&str; 5] = ["type", "event", "id", "role", "done"];

/// A document with one of these fields is an event, and not the output of an agent.
const STREAM_FIELDS: [&str; 7] = ["delta", "token", "chunk", "content", "choices", "done", "jsonrpc"];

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
    /// The least likely role among the fields on its path.
    role: FieldRole,
}

/// What the strings below a field are, the most likely answer first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FieldRole {
    Answer,
    /// A message below a name such as `reasoning`. It counts only if no other node has answered.
    InnerNode,
    /// It counts only if the response has no other text.
    Remark,
    Skipped,
}

impl TextField {
    pub(super) fn new(path: &str, text: &str) -> Self {
        Self { path: path.to_owned(), text: text.to_owned(), ranks: Vec::new(), role: FieldRole::Answer }
    }

    pub(super) fn is_of_inner_node(&self) -> bool {
        self.role == FieldRole::InnerNode
    }

    pub(super) fn has_known_name(&self) -> bool {
        self.ranks.last().is_none_or(Option::is_some)
    }
}

/// The piece of the answer in one of the usual fields of an event.
pub(super) fn usual_piece(event: &StreamEvent) -> Option<TextField> {
    PIECE_POINTERS.iter().find_map(|pointer| {
        let text = event.data.pointer(pointer)?.as_str()?;
        Some(TextField::new(&pointer.replace("/0", "[0]").replace('/', "."), text))
    })
}

/// The texts of an event that a user may read.
pub(super) fn texts_in_event(event: &StreamEvent) -> Vec<TextField> {
    if let Some(piece) = usual_piece(event) {
        return vec![piece];
    }
    if event.is_bookkeeping() || event.is_interim() { Vec::new() } else { most_likely(answer_fields(&event.data)) }
}

/// The text of an event that counts if [`texts_in_event`] finds none in the whole stream.
pub(super) fn remark_in_event(event: &StreamEvent) -> Option<TextField> {
    if event.is_hidden() || event.is_bookkeeping() || event.is(&["status"]) {
        return None;
    }
    let mut fields = text_fields(&event.data);
    fields.retain(TextField::has_known_name);
    most_likely(fields).pop()
}

/// Whether `answerPath` could select more in a `value` than the frame of an event.
pub(super) fn has_data(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(_) | Value::Number(_) => true,
        Value::String(text) => !text.trim().is_empty(),
        Value::Array(items) => items.iter().any(has_data),
        Value::Object(fields) => fields.iter().any(|(name, inner)| {
            let is_frame = FRAME_FIELDS.contains(&name.as_str()) && !inner.is_object();
            !is_frame && has_data(inner)
        }),
    }
}

/// How many strings a `value` has besides the frame of an event.
pub(super) fn count_strings(value: &Value) -> usize {
    match value {
        Value::String(_) => 1,
        Value::Array(items) => items.iter().map(count_strings).sum(),
        Value::Object(fields) => {
            let own = fields.iter().filter(|(name, _)| !FRAME_FIELDS.contains(&name.as_str()));
            own.map(|(_, inner)| count_strings(inner)).sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

/// Whether the `data` of all events is one JSON document, and no event around the answer.
pub(super) fn is_structured_output(data: &str) -> bool {
    let Ok(document) = serde_json::from_str::<Value>(data) else { return false };
    if STREAM_FIELDS.iter().any(|field| !document[field].is_null()) {
        return false;
    }
    if document["type"].is_null() && document["event"].is_null() {
        return true;
    }
    // A type can describe an event, such as `text`, or the agent's own data, such as `refund`.
    let event = StreamEvent::new("", data.to_owned());
    let describes_run = event.is_final() || event.is_interim() || event.is_bookkeeping() || event.is_remark();
    if describes_run || event.is_hidden() || event.types().any(|kind| rank_of(kind).is_some()) {
        return false;
    }
    let Some(field) = texts_in_event(&event).into_iter().find(TextField::has_known_name) else {
        return has_data(&document);
    };
    let mut names = document.as_object().into_iter().flat_map(|fields| fields.keys());
    let has_own_field = names.any(|name| rank_of(name).is_none() && !ends_with_one_of(name, LABEL_WORDS));
    let may_wrap_json = field.text.trim().is_empty() || field.text.contains(['{', '[']);
    has_own_field && !may_wrap_json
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

/// `answerPath` for a stream in which only `delta: true` tells the pieces from the whole text.
pub(super) fn path_of_marked_delta(event: &StreamEvent) -> Option<String> {
    let piece = usual_piece(event).filter(|_| event.data["delta"] == true && !event.is_hidden())?;
    Some(format!("{{[?(@.delta==true)]{}}}", piece.path))
}

/// The answer in a response `body`, which may also repeat the `message`.
pub(super) fn answer_in_body(body: &Value, message: &str) -> Option<TextField> {
    let mut fields = answer_fields(body);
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

fn answer_fields(document: &Value) -> Vec<TextField> {
    let mut fields = text_fields(document);
    fields.retain(|field| field.role != FieldRole::Remark);
    if fields.iter().any(|field| field.role == FieldRole::Answer && field.has_known_name()) {
        fields.retain(|field| field.role == FieldRole::Answer);
    }
    fields
}

/// The strings of a document, without metadata, reasoning and the messages of others.
fn text_fields(value: &Value) -> Vec<TextField> {
    let mut found = Vec::new();
    match value {
        Value::String(text) => found.push(TextField::new("", text)),
        Value::Array(parts) if parts.iter().any(is_text_part) => {
            let texts = parts.iter().filter(|part| is_for_user(part)).filter_map(|part| part["text"].as_str());
            let text = String::from_iter(texts);
            found.push(TextField { ranks: vec![rank_of("text")], ..TextField::new("[*].text", &text) });
        }
        Value::Array(items) => found = fields_of_list(items),
        Value::Object(fields) if is_for_user(value) => {
            for (name, inner) in fields {
                let role = role_of(name, inner);
                if role == FieldRole::Skipped {
                    continue;
                }
                for mut field in text_fields(inner) {
                    field.path.insert_str(0, &format!(".{}", name.replace('.', "\\.").replace(' ', "\\ ")));
                    field.ranks.insert(0, rank_of(name));
                    field.role = field.role.max(role);
                    found.push(field);
                }
            }
        }
        Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    // Remarks must not displace the answer.
    found.sort_by_key(|field| field.role);
    found.truncate(MAX_FIELDS);
    found
}

/// Only the last message of a list counts. Earlier items are history, and later ones describe it.
fn fields_of_list(items: &[Value]) -> Vec<TextField> {
    let Some(last) = items.len().checked_sub(1) else { return Vec::new() };
    let message = items.iter().rposition(has_message);
    // A history can end with the answer as a string.
    let index = if items[last].is_string() { last } else { message.unwrap_or(last) };
    let mut found = text_fields(&items[index]);
    for field in &mut found {
        field.path.insert_str(0, &format!("[-{}]", items.len() - index));
    }
    // The first string of a tuple is the answer, a label, or a question that has no answer.
    if found.is_empty()
        && message.is_none()
        && let Some(text) = items[0].as_str()
    {
        found.push(TextField { role: FieldRole::Remark, ..TextField::new("[0]", text) });
    }
    found
}

/// Whether a value contains a message of any speaker, even an empty one.
fn has_message(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_message),
        Value::Object(fields) => {
            let is_message_field = |name: &str| name == "role" || ANSWER_WORDS.contains(&name);
            !is_for_user(value) || fields.iter().any(|(name, inner)| is_message_field(name) || has_message(inner))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// The content of a field decides before its name, because a graph node can have any name.
fn role_of(name: &str, value: &Value) -> FieldRole {
    // The input of a run can have the answers of earlier turns.
    if name.len() > MAX_NAME_BYTES || ["input", "prompt", "context"].contains(&name) {
        return FieldRole::Skipped;
    }
    let last_message = value["messages"].as_array().and_then(|messages| messages.last());
    if names_reasoning(name) || is_about_tool(name) {
        let is_of_model = last_message.is_some_and(|message| message["type"] == "ai" || message["role"] == "assistant");
        return if is_of_model { role_of_node(name) } else { FieldRole::Skipped };
    }
    let is_label = ends_with_one_of(name, LABEL_WORDS);
    if !is_label && !ends_with_one_of(name, ATTACHMENT_WORDS) {
        FieldRole::Answer
    } else if last_message.is_some() || value["answer"].is_string() {
        role_of_node(name)
    } else if is_label && value.is_object() {
        FieldRole::Remark
    } else {
        FieldRole::Skipped
    }
}

/// The role of a graph node that is named like reasoning, a tool or metadata.
fn role_of_node(name: &str) -> FieldRole {
    let may_answer = words_of(name).iter().any(|word| ANSWERING_NODE_WORDS.contains(&word.as_str()));
    if may_answer && !names_reasoning(name) { FieldRole::Answer } else { FieldRole::InnerNode }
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
    let is_of_other = |kind: &str| ["user", "ROLE_USER", "human", "system"].contains(&kind) || is_about_tool(kind);
    !is_reasoning(part) && !types_of(part).chain(part["role"].as_str()).any(is_of_other)
}

fn ends_with_one_of(name: &str, words: &str) -> bool {
    let last = words_of(name).pop().unwrap_or_default();
    words.split(' ').any(|word| word == last)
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
