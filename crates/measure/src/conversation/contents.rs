//! Notes what the documents of a response carry: tools, lists, fields, and the reason for its end.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::approvals::{ADK_REQUEST, ApprovalRequests, TurnEnd, WaitingTools};
use super::call_results::CallResults;
use super::events::{CALL_FIELDS, StreamEvent, called_tools, types_of};
use super::reasoning::is_reasoning;
use super::source_lists::sample_of_sources;
use super::token_counts::NoticedTokens;
use serin_api::analysis::conversation::ToolCall;
use serin_api::analysis::conversation::{Answer, TextReading};
use serin_api::analysis::responses::{AG_UI_RESULT, PartKind, ResponsePart, ResponseTraits};
use serin_base::text::words_of;

/// The text of a turn that only has a waiting call, because an empty answer would fail.
pub(super) const AWAITS_APPROVAL: &str = "(waits for approval)";

/// A response can have IDs as keys, so the number of parts of each kind needs a limit.
const MAX_OF_KIND: usize = 24;

const MAX_NAME_BYTES: usize = 64;

/// The fields that say why a model has stopped, and their values for a limit of tokens.
const STOP_FIELDS: [&str; 7] =
    ["finish_reason", "finishReason", "stop_reason", "stopReason", "done_reason", "incomplete_details", "errorCode"];
const LIMITS: [&str; 5] =
    ["length", "max_tokens", "max_output_tokens", "model_length", "model_context_window_exceeded"];

/// The reasons with which a model stops to call a tool.
const CALL_REASONS: [&str; 4] = ["tool_calls", "tool-calls", "tool_use", "function_call"];

/// The model chooses what is in these fields.
const ARGUMENT_FIELDS: [&str; 5] = ["args", "arguments", "input", "parameters", "tool_args"];

/// These lists have the answer itself. Another model's library may use a string instead.
const ANSWER_LISTS: [&str; 4] = ["choices", "content", "parts", "tool_call_chunks"];

/// A list with one of these names is known by the type of its object.
const GENERIC_NAMES: [&str; 4] = ["data", "items", "output", "value"];

/// The lists below a field with one of these words describe the run or its vendor.
const DIAGNOSTIC_WORDS: [&str; 17] = [
    "error",
    "exception",
    "failure",
    "warning",
    "log",
    "logprob",
    "debug",
    "trace",
    "usage",
    "token",
    "filter",
    "safety",
    "reasoning",
    "thinking",
    "invalid",
    "metric",
    "schema",
];

#[derive(Default)]
pub(super) struct ContentsReader {
    end: TurnEnd,
    traits: ResponseTraits,
    has_stop_reason: bool,
    approvals: ApprovalRequests,
    calls: Vec<ToolCall>,
    results: CallResults,
    tokens: NoticedTokens,
}

impl ContentsReader {
    pub(super) fn add_event(&mut self, event: &StreamEvent) {
        if event.is_thought() {
            return;
        }
        for kind in event.types().filter(|kind| *kind != "message") {
            add_part(&mut self.traits, PartKind::Event, kind);
        }
        let calls = event.called_tools();
        // A last event can list the calls that have led to the answer.
        if !calls.is_empty() && !event.is_final() {
            self.end = TurnEnd::Call;
        }
        self.add_calls(calls);
        self.add_document(&event.with_name());
        // AG-UI has the result of a tool as JSON in a string.
        if event.is(&[AG_UI_RESULT])
            && let Some(Ok(result)) = event.data["content"].as_str().map(serde_json::from_str::<Value>)
        {
            self.add_document(&json!({AG_UI_RESULT: result}));
        }
    }

    /// Notes that the last event has added to the answer.
    pub(super) fn add_text(&mut self, event: &StreamEvent) {
        if self.end == TurnEnd::Call && event.called_tools().is_empty() {
            self.end = TurnEnd::Text;
        }
    }

    pub(super) fn add_body(&mut self, body: &Value) {
        for (name, _) in body.as_object().into_iter().flatten().filter(|(_, value)| is_scalar_or_object(value)) {
            add_part(&mut self.traits, PartKind::Field, name);
        }
        self.add_calls(called_tools(body));
        self.add_document(body);
    }

    fn add_document(&mut self, document: &Value) {
        self.walk(document, PartKind::List, 0);
        self.tokens.end_document();
    }

    /// Adds what it has read to the `answer`.
    pub(super) fn finish(mut self, mut answer: Answer) -> Answer {
        self.add_tools(&Vec::from_iter(answer.tool_calls.iter().map(|call| call.name.clone())));
        let lacks_text = answer.text.trim().is_empty();
        let end = if lacks_text && self.end == TurnEnd::Unknown { TurnEnd::Call } else { self.end };
        let tools = self.traits.parts.iter().filter(|part| part.kind == PartKind::Tool);
        let tools = BTreeSet::from_iter(tools.map(|part| part.name.as_str()));
        let WaitingTools { awaited, open, has_other_request } =
            self.approvals.waiting_tools(&tools, &self.results, end);
        self.traits.result_bytes = self.results.bytes_from(&tools);
        let failed = tools.into_iter().filter(|tool| self.results.only_fails(tool) && !awaited.contains(*tool));
        self.traits.failed = failed.map(str::to_owned).collect();
        let waits = has_other_request || !awaited.is_empty() || !open.is_empty();
        if waits && (lacks_text || answer.reading != TextReading::Clear) {
            AWAITS_APPROVAL.clone_into(&mut answer.text);
            answer.reading = TextReading::Clear;
        }
        self.add_tools(&Vec::from_iter(awaited.iter().cloned()));
        self.traits.awaited = awaited.into_iter().filter(|tool| is_name(tool)).take(MAX_OF_KIND).collect();
        self.traits.open = open;
        Answer {
            noticed_calls: self.calls,
            noticed_tokens: self.tokens.counts(),
            traits: self.traits,
            has_stop_reason: self.has_stop_reason,
            ..answer
        }
    }

    /// A stream can name a call before its arguments, and again with its result.
    pub(super) fn add_calls(&mut self, calls: Vec<ToolCall>) {
        for call in calls {
            self.add_tools(std::slice::from_ref(&call.name));
            let is_same = |known: &&mut ToolCall| {
                known.name == call.name && (**known == call || known.arguments.is_none() || call.arguments.is_none())
            };
            let has_room = self.calls.len() < MAX_OF_KIND;
            match self.calls.iter_mut().find(is_same) {
                Some(known) => known.arguments = known.arguments.take().or(call.arguments),
                None => self.calls.extend(has_room.then_some(call)),
            }
        }
    }

    fn add_tools(&mut self, names: &[String]) {
        for name in names.iter().filter(|name| *name != ADK_REQUEST) {
            add_part(&mut self.traits, PartKind::Tool, name);
        }
    }

    /// The lists in a `value` count as parts of this `kind`.
    fn walk(&mut self, value: &Value, kind: PartKind, depth: usize) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.walk(item, kind, depth)),
            Value::Object(fields) if !is_reasoning(value) => {
                // The text of a request is no result, and its ID can differ from that of the call.
                if !self.approvals.add(value) {
                    self.results.add(value);
                }
                self.tokens.add(value, depth);
                self.add_stop_reasons(fields);
                for (name, inner) in fields.iter().filter(|(name, _)| !ARGUMENT_FIELDS.contains(&name.as_str())) {
                    let own_type = types_of(value).next().filter(|_| GENERIC_NAMES.contains(&name.as_str()));
                    let name = own_type.unwrap_or(name);
                    let kind = if is_diagnostic(name) { PartKind::Field } else { kind };
                    // Reports error flags at any depth, such as `tool_call_error`.
                    if inner == true && is_diagnostic(name) {
                        add_part(&mut self.traits, PartKind::Field, name);
                    }
                    self.add_list(name, inner, kind);
                    self.walk(inner, kind, depth + 1);
                }
                // This overrides the stop reason, which is `STOP` for a call of Gemini.
                if value["type"] == "ai" {
                    self.end = if value["tool_calls"][0].is_null() { TurnEnd::Text } else { TurnEnd::CallInTranscript };
                }
            }
            _ => {}
        }
    }

    fn add_stop_reasons(&mut self, fields: &Map<String, Value>) {
        // The Responses API leaves this field null unless the model has stopped early.
        self.has_stop_reason |= fields.contains_key("incomplete_details");
        for stop in STOP_FIELDS.iter().filter_map(|field| fields.get(*field)) {
            // The Responses API and the AI SDK wrap the reason in an object.
            let reason = [stop, &stop["reason"], &stop["unified"]].into_iter().find_map(Value::as_str);
            let Some(reason) = reason.filter(|reason| !reason.is_empty()) else { continue };
            self.has_stop_reason = true;
            self.end = if CALL_REASONS.contains(&reason) { TurnEnd::Call } else { TurnEnd::Text };
            self.traits.is_cut_off |= LIMITS.iter().any(|limit| reason.eq_ignore_ascii_case(limit));
        }
    }

    fn add_list(&mut self, name: &str, value: &Value, kind: PartKind) {
        // Lists of numbers are embeddings or the IDs of tokens. Calls count by their tools.
        let Some(items) = value.as_array().filter(|items| !items.iter().all(Value::is_number)) else { return };
        if ANSWER_LISTS.contains(&name) || CALL_FIELDS.contains(&name) {
            return;
        }
        let sample = sample_of_sources(name, items).filter(|_| kind == PartKind::List);
        let kind = if sample.is_some() { PartKind::List } else { PartKind::Field };
        if add_part(&mut self.traits, kind, name)
            && let Some(sample) = sample
        {
            self.traits.samples.entry(ResponsePart::new(kind, name)).or_insert(sample);
            let sum = self.traits.items.entry(name.to_owned()).or_default();
            // An item that has a list of the same name only groups the sources.
            *sum = sum.saturating_add(items.iter().filter(|item| !item[name].is_array()).count() as u32);
        }
    }
}

/// Returns whether the `traits` now have the part.
pub(super) fn add_part(traits: &mut ResponseTraits, kind: PartKind, name: &str) -> bool {
    let part = ResponsePart::new(kind, name);
    if is_name(name) && traits.parts.iter().filter(|known| known.kind == kind).count() < MAX_OF_KIND {
        traits.parts.insert(part.clone());
    }
    traits.parts.contains(&part)
}

/// The state stores names, so a key that could be a user's text is none.
fn is_name(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "_-.:/+".contains(letter);
    (1..=MAX_NAME_BYTES).contains(&text.len()) && text.chars().all(is_allowed)
}

fn is_scalar_or_object(value: &Value) -> bool {
    match value {
        Value::Null | Value::Array(_) => false,
        Value::String(text) => !text.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    }
}

/// Whether a name such as `validationErrors` has one of the [`DIAGNOSTIC_WORDS`].
fn is_diagnostic(name: &str) -> bool {
    words_of(name).iter().any(|word| DIAGNOSTIC_WORDS.contains(&word.as_str()))
}
