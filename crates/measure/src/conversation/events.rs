//! What the events of common agent frameworks mean: an error, a call, or the end of an answer.

use serde_json::{Value, json};

use super::reasoning::{is_reasoning, names_reasoning};
use serin_api::analysis::conversation::ToolCall;

/// The error for a stream that was cut off.
pub const CUT_OFF: &str = "the stream ends before its last event";

/// The types of events that end a run without its answer.
const FAILURES: [&str; 8] =
    ["error", "abort", "RUN_ERROR", "RunError", "RunCancelled", "TeamRunError", "response.error", "response.failed"];

/// The types that end any stream.
const ENDS: [&str; 5] = ["end", "done", "finish", "complete", "message_end"];

/// Parts of the types of events, and fields that mark the last event.
const FINAL_WORDS: [&str; 6] = ["final", "done", "complete", "finish", "_end", "-end"];
const FINAL_FLAGS: [&str; 3] = ["done", "final", "is_final"];

/// Parts of the types of events that never have the answer.
const BOOKKEEPING_WORDS: [&str; 7] = ["start", "ping", "heartbeat", "metadata", "usage", "source", "citation"];

/// Parts of the types of events that have the answer only if no other event has one.
const INTERIM_WORDS: [&str; 3] = ["created", "progress", "snapshot"];

/// The types that promise a last event, with the types of that event.
const PROMISES: [(&str, &[&str]); 7] = [
    ("start-step", &["finish-step"]),                                     // AI SDK
    ("text-start", &["text-end"]),                                        // AI SDK
    ("RUN_STARTED", &["RUN_FINISHED"]),                                   // AG-UI
    ("response.created", &["response.completed", "response.incomplete"]), // OpenAI Responses
    ("content_block_start", &["content_block_stop", "message_stop"]),     // Anthropic
    ("workflow_started", &["workflow_finished", "workflow_paused"]),      // Dify
    ("begin", &[]),                                                       // n8n
];

/// The fields in which APIs have the calls of tools.
pub(super) const CALL_FIELDS: [&str; 7] =
    ["tool", "tool_call", "tool_calls", "toolCall", "toolCalls", "function_call", "functionCall"];

/// A server-sent event, or a line of JSON Lines.
pub(super) struct StreamEvent {
    /// `message` if the server has set none.
    pub(super) name: String,
    /// An object, a list or a string.
    pub(super) data: Value,
    /// The data as the server has sent it. `None` if it is not JSON.
    pub(super) raw_json: Option<String>,
}

impl StreamEvent {
    pub(super) fn new(name: &str, data: String) -> Self {
        let json = Some(&data).filter(|data| data.trim_start().starts_with(['{', '[', '"']));
        let json: Option<Value> = json.and_then(|data| serde_json::from_str(data).ok());
        match json {
            Some(json) => Self { name: name.to_owned(), data: json, raw_json: Some(data) },
            None => Self { name: name.to_owned(), data: data.into(), raw_json: None },
        }
    }

    /// Its name, and the type in its data.
    pub(super) fn types(&self) -> impl Iterator<Item = &str> {
        types_of(&self.data).chain([self.name.as_str()])
    }

    pub(super) fn is(&self, types: &[&str]) -> bool {
        self.types().any(|own| types.iter().any(|it| own.eq_ignore_ascii_case(it)))
    }

    pub(super) fn is_about_tool(&self) -> bool {
        self.types().any(is_about_tool) || self.data["role"] == "tool"
    }

    pub(super) fn is_thought(&self) -> bool {
        is_reasoning(&self.data) || self.types().any(names_reasoning)
    }

    /// Whether no client shows its text as the answer.
    pub(super) fn is_hidden(&self) -> bool {
        self.is_thought() || self.is_about_tool() || self.is(&["STATE_DELTA"])
    }

    /// Whether a client shows its text beside the answer.
    pub(super) fn is_remark(&self) -> bool {
        self.is(&["status", "progress"]) || self.data["role"] == "user"
    }

    /// Whether it only says that the stream has ended.
    pub(super) fn is_end_marker(&self) -> bool {
        self.is(&ENDS) && self.with_name()["data"].as_str().is_some_and(is_end_marker)
    }

    /// Whether it describes the run or the stream.
    pub(super) fn is_bookkeeping(&self) -> bool {
        self.is_end_marker()
            || self.has_word(&BOOKKEEPING_WORDS)
            || self.data["jsonrpc"].is_string() && self.data["result"].is_null()
    }

    /// Whether it reports the state of an unfinished run.
    pub(super) fn is_interim(&self) -> bool {
        self.has_word(&INTERIM_WORDS)
    }

    /// Whether a filter in `path` names its type, or the speaker of a tool's message.
    pub(super) fn is_named_in(&self, path: &str) -> bool {
        let mut names = Vec::from_iter(self.types());
        if self.data["role"] == "tool" {
            names.push("tool");
            names.extend(self.data["name"].as_str());
        }
        names.iter().any(|name| path.contains(&format!("'{name}'")) || path.contains(&format!("\"{name}\"")))
    }

    /// Whether it ends a text or a run, and so may repeat the text.
    pub(super) fn is_final(&self) -> bool {
        self.is(&ENDS) || self.has_word(&FINAL_WORDS) || FINAL_FLAGS.iter().any(|flag| self.data[flag] == true)
    }

    fn has_word(&self, words: &[&str]) -> bool {
        self.types().map(str::to_lowercase).any(|kind| words.iter().any(|word| kind.contains(word)))
    }

    /// The tool calls that it shows.
    pub(super) fn called_tools(&self) -> Vec<ToolCall> {
        if self.is_about_tool() { calls_in(&self.data) } else { called_tools(&self.data) }
    }

    /// A stream has the status 200 before its work is done, so it reports an error in an event. An
    /// agent can recover from the error of a tool.
    pub(super) fn is_failure(&self) -> bool {
        self.is(&FAILURES) || !self.is_about_tool() && (is_set(&self.data["error"]) || is_failed_run(&self.data))
    }

    /// Its JSON. `None` for a plain text, such as `ping`.
    ///
    /// # Errors
    /// If it only begins like JSON. Skipping it could hide the call of a tool.
    pub(super) fn json(&self) -> Result<Option<&Value>, String> {
        if self.raw_json.is_none() && self.data.as_str().is_some_and(|text| text.trim_start().starts_with(['{', '['])) {
            return Err("an event is not valid JSON".to_owned());
        }
        Ok(self.raw_json.is_some().then_some(&self.data))
    }

    /// The object that a filter tests. It has the name of the event as `event`.
    pub(super) fn with_name(&self) -> Value {
        let mut event = if self.data.is_object() { self.data.clone() } else { json!({"data": self.data}) };
        if event["event"].is_null() {
            event["event"] = self.name.as_str().into();
        }
        event
    }
}

/// The types that an event or a part of a message gives itself.
pub(super) fn types_of(value: &Value) -> impl Iterator<Item = &str> {
    // A2A has no type for a call, so ADK and kagent mark the part in its metadata.
    let marks = ["adk_type", "kagent_type"].into_iter().filter_map(|field| value["metadata"][field].as_str());
    ["type", "event"].into_iter().filter_map(|field| value[field].as_str()).chain(marks)
}

pub(super) fn is_about_tool(kind: &str) -> bool {
    let kind = kind.to_lowercase();
    ["tool", "function_call", "functioncall", "function_response", "functionresponse", "mcp_call"]
        .iter()
        .any(|word| kind.contains(word))
}

/// The tool calls that a document shows, as far as common formats tell.
pub(super) fn called_tools(document: &Value) -> Vec<ToolCall> {
    let in_field = |(key, value): (&String, &Value)| {
        if CALL_FIELDS.contains(&key.as_str()) { calls_in(value) } else { called_tools(value) }
    };
    match document {
        Value::Object(_) if types_of(document).any(is_about_tool) => calls_in(document),
        Value::Object(fields) => fields.iter().flat_map(in_field).collect(),
        Value::Array(items) => items.iter().flat_map(called_tools).collect(),
        _ => Vec::new(),
    }
}

/// A call or a list of calls. An event can wrap its call, as OpenAI's Agents SDK does in `rawItem`.
fn calls_in(calls: &Value) -> Vec<ToolCall> {
    if let Value::Array(calls) = calls {
        return calls.iter().flat_map(calls_in).collect();
    }
    let places = [calls, &calls["data"], &calls["rawItem"], &calls["raw_item"]];
    Vec::from_iter(places.into_iter().find_map(ToolCall::read))
}

fn is_end_marker(text: &str) -> bool {
    ENDS.iter().any(|end| text.trim_matches(['[', ']']).eq_ignore_ascii_case(end))
}

pub(super) fn is_set(error: &Value) -> bool {
    error.is_object() || error.as_str().is_some_and(|text| !text.is_empty())
}

/// Whether an event or a whole body is the error of LangGraph, ADK, Dify, OpenAI, MCP or Agno.
pub(super) fn is_failed_run(document: &Value) -> bool {
    let last = document.as_array().and_then(|events| events.last()).unwrap_or(document);
    is_set(&last["__error__"])
        || is_set(&last["errorCode"]) && last["author"].is_string() && last["content"].is_null()
        || last["event"] == "workflow_finished" && last["data"]["status"] == "failed"
        || last["choices"][0]["finish_reason"] == "error"
        || last["object"] == "response" && last["status"] == "failed"
        || last["result"]["isError"] == true && last["jsonrpc"].is_string()
        || last["status"] == "ERROR" && last["run_id"].is_string()
}

/// Whether a stream still owes its last event.
#[derive(Default)]
pub(super) struct StreamProgress {
    /// The types that would end it, besides [`ENDS`].
    awaited: Option<&'static [&'static str]>,
    /// Whether a chat completion has ended. Chunks without text can follow.
    is_finished: bool,
    has_known_format: bool,
}

impl StreamProgress {
    pub(super) fn add(&mut self, event: &StreamEvent) {
        let (data, choice) = (&event.data, &event.data["choices"][0]);
        self.is_finished |= is_set(&choice["finish_reason"]);
        // The token counts follow the last choice. `done` is from Ollama.
        let is_last_chunk = choice.is_null() && data["usage"]["completion_tokens"].is_u64() || data["done"] == true;
        if self.is_finished || is_last_chunk || event.is(&ENDS) || self.awaited.is_some_and(|ends| event.is(ends)) {
            self.awaited = None;
        } else if choice["delta"].is_object() || data["done"] == false {
            self.awaited = Some(&[]);
        } else if let Some((_, ends)) = PROMISES.iter().find(|(start, _)| event.types().any(|it| it == *start)) {
            self.awaited = Some(ends);
        }
        // Custom formats use `begin` and `done` too.
        self.has_known_format |= self.awaited.is_some_and(|ends| !ends.is_empty()) || choice["delta"].is_object();
    }

    pub(super) fn has_known_format(&self) -> bool {
        self.has_known_format
    }

    pub(super) fn finish(&mut self) {
        self.awaited = None;
    }

    pub(super) fn lacks_end(&self) -> bool {
        self.awaited.is_some()
    }
}
