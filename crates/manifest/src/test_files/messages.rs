//! Reads OpenAI's `messages` as the turns that a user saw.

use serde_json::Value;

use serin_api::analysis::conversation::recorded::RecordedTurn;

/// Joins the texts that one side has sent in a row.
const SEPARATOR: &str = "\n\n";

/// The types of the parts with text, in the Chat Completions API and in the Responses API.
const TEXT_PARTS: [&str; 3] = ["text", "input_text", "output_text"];

/// The names of calls and of their results end with these letters, apart from a plural.
const CALL_NAMES: [&str; 8] = [
    "toolcall",
    "tooluse",
    "toolsused",
    "toolinvocation",
    "toolresult",
    "functioncall",
    "functionresponse",
    "intermediatestep",
];

/// A recorded conversation.
#[derive(Default)]
pub(super) struct Recording {
    /// The last answer is empty if the user has had the last word.
    pub(super) turns: Vec<RecordedTurn>,
    /// Whether the user has sent more than text, such as an image.
    pub(super) has_attachment: bool,
}

/// What is wrong with `messages`. It quotes nothing, because errors reach statuses and commits.
pub(super) struct InvalidMessages {
    pub(super) why: String,
    pub(super) hint: &'static str,
}

#[derive(Default)]
struct MessageContent {
    text: String,
    has_tool_part: bool,
    has_other_part: bool,
}

impl Recording {
    pub(super) fn read(messages: &Value) -> Result<Self, InvalidMessages> {
        let Some(messages) = messages.as_array() else {
            let hint = r#"write {"messages": [{"role": "user", "content": "..."}]}"#;
            return Err(InvalidMessages { why: "messages: expected a list".to_owned(), hint });
        };
        let mut recording = Self::default();
        for (index, message) in messages.iter().enumerate() {
            let invalid = |why: &str, hint| InvalidMessages { why: format!("messages[{index}].{why}"), hint };
            let content = || {
                let hint = r#"write the text itself, or [{"type": "text", "text": "..."}]"#;
                // The AI SDK has `parts` instead.
                MessageContent::read(message.get("content").unwrap_or(&message["parts"]))
                    .ok_or_else(|| invalid("content: expected a string or a list of parts", hint))
            };
            match message["role"].as_str() {
                // A recorded prompt would override the prompt that is being tested.
                Some("system" | "developer") => {}
                Some("user") => recording.add_message(&content()?),
                Some("assistant") => recording.add_answer(message, &content()?),
                Some("tool" | "function") => recording.note_tool_call(),
                Some(_) | None => {
                    let hint = "convert the export to OpenAI's format, in which each message has `role` and `content`";
                    return Err(invalid("role: expected user, assistant, tool, function, system or developer", hint));
                }
            }
        }
        Ok(recording)
    }

    fn add_message(&mut self, content: &MessageContent) {
        self.has_attachment |= content.has_other_part;
        // Anthropic's format has the result of a tool in a message of the user.
        if content.has_tool_part {
            self.note_tool_call();
            if content.text.is_empty() {
                return;
            }
        }
        match self.turns.last_mut() {
            // Many APIs refuse an empty answer, or two messages of the user in a row.
            Some(turn) if turn.answer.is_empty() => append(&mut turn.message, &content.text),
            Some(_) | None => {
                self.turns.push(RecordedTurn { message: content.text.clone(), ..RecordedTurn::default() });
            }
        }
    }

    fn add_answer(&mut self, message: &Value, content: &MessageContent) {
        // A greeting before the first message belongs to no turn.
        let Some(turn) = self.turns.last_mut() else { return };
        append(&mut turn.answer, &content.text);
        append(&mut turn.answer, message["refusal"].as_str().unwrap_or_default());
        turn.has_called_tool |= content.has_tool_part || contains_tool_call(message);
    }

    /// The agent runs its own tools, so the history has neither calls nor their results.
    fn note_tool_call(&mut self) {
        if let Some(turn) = self.turns.last_mut() {
            turn.has_called_tool = true;
        }
    }
}

impl MessageContent {
    fn read(content: &Value) -> Option<Self> {
        let mut read = Self::default();
        match content {
            Value::Null => {}
            Value::String(text) => append(&mut read.text, text),
            Value::Array(parts) => parts.iter().for_each(|part| read.add_part(part)),
            Value::Bool(_) | Value::Number(_) | Value::Object(_) => return None,
        }
        Some(read)
    }

    fn add_part(&mut self, part: &Value) {
        let kind = part["type"].as_str().unwrap_or(TEXT_PARTS[0]);
        match part.as_str().or(part["text"].as_str()).or(part["refusal"].as_str()) {
            Some(text) if TEXT_PARTS.contains(&kind) || kind == "refusal" => append(&mut self.text, text),
            _ if kind.contains("tool") || kind.contains("function") || has_tool_call(part) => self.has_tool_part = true,
            _ => self.has_other_part = true,
        }
    }
}

/// Whether an `object` itself has a call or its result, is one, or says that the model has stopped
/// for one. Each vendor spells these words in its own way.
pub(super) fn has_tool_call(object: &Value) -> bool {
    let is_call = |name: &str| {
        let letters = name.to_lowercase().replace(['_', '-'], "");
        CALL_NAMES.iter().any(|call| letters.trim_end_matches('s').ends_with(call))
    };
    let shows_call = |(name, field): (&String, &Value)| match field.as_str() {
        Some(kind) if name == "type" => kind.ends_with("_call") || kind.starts_with("tool-") || is_call(kind),
        Some(reason) if name.to_lowercase().ends_with("reason") => is_call(reason),
        Some(_) | None => is_call(name) && has_call(field),
    };
    object.as_object().is_some_and(|fields| fields.iter().any(shows_call))
}

/// The same at any depth.
fn contains_tool_call(value: &Value) -> bool {
    match value {
        Value::Object(fields) => has_tool_call(value) || fields.values().any(contains_tool_call),
        Value::Array(items) => items.iter().any(contains_tool_call),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Whether an `object` is a message of the assistant that has a text.
pub(super) fn has_answer_text(object: &Value) -> bool {
    object["role"] == "assistant" && MessageContent::read(&object["content"]).is_some_and(|it| !it.text.is_empty())
}

/// Exports write "no call" as null or as an empty value, and some write calls as a JSON string.
fn has_call(field: &Value) -> bool {
    match field {
        Value::Array(calls) => !calls.is_empty(),
        Value::Object(call) => !call.is_empty(),
        Value::String(json) => !["", "[]", "null"].contains(&json.trim()),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn append(text: &mut String, more: &str) {
    if more.trim().is_empty() {
        return;
    }
    if !text.is_empty() {
        text.push_str(SEPARATOR);
    }
    text.push_str(more);
}
