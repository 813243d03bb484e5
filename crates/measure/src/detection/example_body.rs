//! Finds the message, the history and the session in the body of an example request. Pure.

use serde_json::{Map, Value, json};

use super::openapi::{HISTORY_FIELDS, MESSAGE_FIELDS, SESSION_FIELDS, is_id, plain};
use serin_api::analysis::conversation::http_template::strings_mut;

pub(super) const CONVERSATION_ID: &str = "{{conversationId}}";
const MESSAGE: &str = "{{message}}";
const HISTORY: &str = "{{history}}";

/// A server may ignore a request that repeats one of these.
const TURN_FIELDS: [&str; 4] = ["messageid", "requestid", "runid", "turnid"];

/// Fields whose text is no message.
const SETTING_FIELDS: [&str; 9] =
    ["model", "role", "type", "kind", "method", "jsonrpc", "system", "systemprompt", "instructions"];

/// Each value gets a JSON pointer, so a long list under a long name would exhaust the memory.
const MAX_POINTER_BYTES: usize = 16 * 1024 * 1024;

/// A body with placeholders.
pub(super) struct BodyTemplate {
    /// Without the earlier turns of a list of messages.
    body: Value,
    list: Option<MessageList>,
    /// The name of the field with the ID of the conversation.
    session: Option<String>,
    /// The example's `id` beside a single message. It may name something else than the chat.
    example_id: Option<Value>,
}

struct MessageList {
    pointer: String,
    /// Whether the example has earlier turns.
    has_history: bool,
}

/// A value in a body.
struct BodyField<'a> {
    pointer: String,
    /// Of the innermost field, without case and separators.
    name: String,
    value: &'a Value,
}

impl BodyTemplate {
    pub(super) fn of(example: &Value) -> Result<Self, String> {
        if pointer_bytes(example, 0) > MAX_POINTER_BYTES {
            return Err("the request has too many values under long names; shorten its lists".to_owned());
        }
        let mut body = example.clone();
        let mut history_fields = Vec::new();
        for field in fields_of(example) {
            if HISTORY_FIELDS.contains(&&*field.name)
                && let Some(Value::Array(items)) = body.pointer_mut(&field.pointer)
            {
                if items.iter().all(|item| item["role"].is_string() && item["content"].is_string()) {
                    history_fields.push(field.pointer);
                }
                // The user's own conversation must not reach git.
                items.clear();
            }
        }
        let list = take_message_list(&mut body);
        let place = list.as_ref().map(|list| last_item(&body, &list.pointer)).unwrap_or_default();
        let message = body.pointer(&place).and_then(message_pointer).ok_or("the request has no text for a message")?;
        let message = place + &message;
        set(&mut body, &message, "");
        if strings_mut(&mut body).iter().any(|text| text.contains("{{")) {
            return Err("the request has `{{` outside of its message, which a test reads as a placeholder".to_owned());
        }
        set(&mut body, &message, MESSAGE);
        for pointer in history_fields {
            set(&mut body, &pointer, HISTORY);
        }
        let session = replace_ids(&mut body, list.as_ref());
        let mut example_id = None;
        // Vercel's chatbot sends the ID of the chat, and only the last message with its own ID.
        if list.is_none() && speaker_is(&body["message"], &["user"]) && body["message"]["id"].is_string() {
            set(&mut body, "/message/id", "{{turnId}}");
            if session.is_none() && body["id"].is_string() {
                example_id = Some(std::mem::replace(&mut body["id"], CONVERSATION_ID.into()));
            }
        }
        Ok(Self { body, list, session, example_id })
    }

    /// Values of `http`, the most likely first. The `path` may have the ID of the conversation.
    pub(super) fn variants(&self, has_id_in_path: bool) -> Vec<Map<String, Value>> {
        let alone = Map::from_iter([("body".to_owned(), self.body.clone())]);
        let mut variants = Vec::new();
        if self.list.is_none() || self.session.is_some() || has_id_in_path {
            variants.push(alone.clone());
        }
        if let Some(name) = self.session.as_ref().filter(|_| !has_id_in_path) {
            // The server may accept only the IDs that it has issued.
            let mut issued = alone;
            issued.insert("idPath".to_owned(), format!("{{..{name}}}").into());
            variants.push(issued);
        }
        if let Some(id) = &self.example_id {
            let mut body = self.body.clone();
            body["id"] = id.clone();
            variants.push(Map::from_iter([("body".to_owned(), body)]));
        }
        if let Some(list) = &self.list {
            variants.insert(if list.has_history { 0 } else { variants.len() }, self.with_history(list));
        }
        variants
    }

    fn with_history(&self, list: &MessageList) -> Map<String, Value> {
        let mut http = Map::new();
        let mut body = self.body.clone();
        if let Some(Value::Array(items)) = body.pointer_mut(&list.pointer)
            && let Some(message) = items.pop()
        {
            if message != json!({"role": "user", "content": MESSAGE}) {
                http.insert("historyItems".to_owned(), json!([message, answer_item(&message)]));
            }
            items.extend([HISTORY.into(), message]);
        }
        http.insert("body".to_owned(), body);
        http
    }
}

/// The total length of the pointers in a `value`, whose own pointer has this `length`.
fn pointer_bytes(value: &Value, length: usize) -> usize {
    let inner: usize = match value {
        Value::Object(fields) => fields.iter().map(|(key, field)| pointer_bytes(field, length + key.len() + 1)).sum(),
        Value::Array(items) => items.iter().map(|item| pointer_bytes(item, length + "/0".len())).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    };
    length + inner
}

/// All values in a `root`, outer ones first.
fn fields_of(root: &Value) -> Vec<BodyField<'_>> {
    let mut all = vec![BodyField { pointer: String::new(), name: String::new(), value: root }];
    let mut next = 0;
    while let Some(BodyField { pointer, name, value }) = all.get(next) {
        let mut inner = Vec::new();
        for (key, value) in value.as_object().into_iter().flatten() {
            let pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
            inner.push(BodyField { pointer, name: plain(key), value });
        }
        for (index, value) in value.as_array().into_iter().flatten().enumerate() {
            inner.push(BodyField { pointer: format!("{pointer}/{index}"), name: name.clone(), value });
        }
        all.extend(inner);
        next += 1;
    }
    all
}

fn speaker_is(item: &Value, names: &[&str]) -> bool {
    ["role", "type"].iter().filter_map(|field| item[field].as_str()).any(|speaker| names.contains(&speaker))
}

/// Finds a list that ends with a message of the user, and removes its earlier turns.
fn take_message_list(body: &mut Value) -> Option<MessageList> {
    let is_list = |field: &BodyField<'_>| {
        field.value.as_array().and_then(|items| items.last()).is_some_and(|last| speaker_is(last, &["user", "human"]))
    };
    let pointer = fields_of(body).into_iter().find(is_list)?.pointer;
    let items = body.pointer_mut(&pointer)?.as_array_mut()?;
    let message = items.pop()?;
    let count = items.len();
    items.retain(|item| speaker_is(item, &["system", "developer"]));
    let has_history = items.len() < count;
    items.push(message);
    Some(MessageList { pointer, has_history })
}

fn last_item(body: &Value, list: &str) -> String {
    let length = body.pointer(list).and_then(Value::as_array).map_or(1, Vec::len);
    format!("{list}/{}", length - 1)
}

/// The text with the most usual name, or else the one with the most words.
fn message_pointer(root: &Value) -> Option<String> {
    let mut texts = fields_of(root);
    texts.retain(|field| field.value.is_string() && !is_id(&field.name) && !SETTING_FIELDS.contains(&&*field.name));
    let best = texts.into_iter().min_by_key(|field| {
        let text = field.value.as_str().unwrap_or_default();
        let rank = MESSAGE_FIELDS.iter().position(|name| *name == field.name).unwrap_or(usize::MAX);
        (text.is_empty(), rank, std::cmp::Reverse((text.split_whitespace().count(), text.len())))
    });
    best.map(|field| field.pointer)
}

/// Replaces the IDs of the conversation and of the turn. Returns the name of the first.
fn replace_ids(body: &mut Value, list: Option<&MessageList>) -> Option<String> {
    let of_message = list.map(|list| last_item(body, &list.pointer) + "/id");
    let mut session = None;
    for BodyField { pointer, name, value } in fields_of(&body.clone()) {
        if !value.is_string() && !value.is_null() {
            continue;
        }
        if SESSION_FIELDS.contains(&&*name) || name == "contextid" || pointer == "/memory/thread" {
            session = session.or_else(|| pointer.rsplit('/').next().map(str::to_owned));
            set(body, &pointer, CONVERSATION_ID);
        } else if pointer == "/id" && list.is_some() {
            set(body, &pointer, CONVERSATION_ID);
        } else if value.is_string() && (TURN_FIELDS.contains(&&*name) || of_message.as_ref() == Some(&pointer)) {
            set(body, &pointer, "{{turnId}}");
        }
    }
    session
}

/// The item of the history for an answer, in the shape of the user's `message`.
fn answer_item(message: &Value) -> Value {
    let mut answer = message.clone();
    for text in strings_mut(&mut answer) {
        let replacement = match text.as_str() {
            MESSAGE => "{{answer}}",
            "{{turnId}}" => "{{turnId}}-answer",
            "user" => "assistant",
            "human" => "ai",
            "input_text" => "output_text",
            _ => continue,
        };
        replacement.clone_into(text);
    }
    answer
}

fn set(body: &mut Value, pointer: &str, text: &str) {
    if let Some(value) = body.pointer_mut(pointer) {
        *value = text.into();
    }
}
