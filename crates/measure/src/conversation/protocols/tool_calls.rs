//! Collects the tool calls of one turn, and joins arguments that arrive in pieces.

use std::collections::BTreeMap;
use std::slice;

use serde_json::Value;

use super::selection::MAX_NAME_BYTES;
use crate::conversation::events::types_of;
use serin_api::analysis::conversation::ToolCall;
use serin_api::analysis::conversation::http_api::HttpApi;
use serin_base::object::short_hash;

/// The number and the size of the calls in one turn.
const MAX_CALLS: usize = 200;
const MAX_CALL_BYTES: usize = 1 << 20;

/// The types of events with a call that a later event repeats with its arguments.
const ANNOUNCEMENTS: [&str; 2] = ["tool-input-start", "response.output_item.added"];

/// The types of events with a piece of the arguments, and the pointer to that piece.
const ARGUMENT_PIECES: [(&str, &str); 5] = [
    ("TOOL_CALL_ARGS", "/delta"),
    ("TOOL_CALL_CHUNK", "/delta"),
    ("tool-input-delta", "/inputTextDelta"),
    ("response.function_call_arguments.delta", "/delta"),
    ("content_block_delta", "/delta/partial_json"),
];

/// The fields that tell the events of parallel calls apart.
const KEY_FIELDS: [&str; 3] = ["toolCallId", "output_index", "index"];

/// How often each call with an id was counted, by its digest. Some APIs repeat earlier calls.
pub(in crate::conversation) type CallCounts = BTreeMap<String, usize>;

#[derive(Default)]
pub(super) struct CollectedCalls {
    calls: Vec<StreamedCall>,
    bytes: usize,
}

struct StreamedCall {
    call: ToolCall,
    key: Option<Value>,
    is_announced: bool,
    /// The pieces of its arguments so far.
    arguments: String,
}

impl CollectedCalls {
    /// Adds the calls that `toolCallsPath` has `selected` in a body or an event.
    pub(super) fn add(
        &mut self,
        api: &HttpApi,
        event: &Value,
        selected: Vec<&Value>,
        known: &mut CallCounts,
    ) -> Result<(), String> {
        let mut seen = CallCounts::new();
        let lists = selected.into_iter().filter(|found| !found.is_null());
        for call in lists.flat_map(|found| found.as_array().map_or(slice::from_ref(found), Vec::as_slice)) {
            let key = key_of(call).or_else(|| key_of(event));
            let arguments = ToolCall::arguments_in(call).and_then(Value::as_str);
            let named = ToolCall::read(call).filter(|call| (1..=MAX_NAME_BYTES).contains(&call.name.len()));
            let Some(named) = named else {
                if arguments.is_none() && self.last_with(key).is_none() || key.is_none() {
                    return Err("toolCallsPath selects a value without the name of a tool".to_owned());
                }
                self.append(key, arguments.unwrap_or_default());
                continue;
            };
            // Some model servers restart their ids in each turn, so equal calls are counted.
            let text = call.to_string();
            let digest = short_hash(text.as_bytes());
            let here = seen.entry(digest.clone()).or_default();
            let before = known.entry(digest).or_default();
            *here += 1;
            if call["id"].is_null() || !api.repeats_tool_calls || *here > *before {
                *before = *here;
                self.bytes += text.len();
                self.start(StreamedCall {
                    call: named,
                    key: key.cloned(),
                    is_announced: types_of(event).any(|kind| ANNOUNCEMENTS.contains(&kind)),
                    arguments: arguments.unwrap_or_default().to_owned(),
                });
            }
            self.check_limits()?;
        }
        if let Some((_, pointer)) = ARGUMENT_PIECES.iter().find(|(kind, _)| event["type"] == *kind) {
            self.append(key_of(event), event.pointer(pointer).and_then(Value::as_str).unwrap_or_default());
        }
        self.check_limits()
    }

    pub(super) fn into_calls(self) -> Vec<ToolCall> {
        let complete = |StreamedCall { call, arguments, .. }| {
            if arguments.is_empty() {
                call
            } else {
                ToolCall { arguments: serde_json::from_str(&arguments).ok(), ..call }
            }
        };
        self.calls.into_iter().map(complete).collect()
    }

    fn start(&mut self, new: StreamedCall) {
        match self.last_with(new.key.as_ref()) {
            Some(earlier) if earlier.is_announced && !new.is_announced => *earlier = new,
            _ => self.calls.push(new),
        }
    }

    fn append(&mut self, key: Option<&Value>, piece: &str) {
        if let Some(call) = self.last_with(key) {
            call.arguments += piece;
            self.bytes += piece.len();
        }
    }

    fn last_with(&mut self, key: Option<&Value>) -> Option<&mut StreamedCall> {
        self.calls.iter_mut().rfind(|call| key.is_none() || call.key.as_ref() == key)
    }

    fn check_limits(&self) -> Result<(), String> {
        if self.calls.len() > MAX_CALLS || self.bytes > MAX_CALL_BYTES {
            return Err(format!("the answer has more than {MAX_CALLS} calls of tools, or more than 1 MiB of them"));
        }
        Ok(())
    }
}

fn key_of(value: &Value) -> Option<&Value> {
    KEY_FIELDS.iter().find_map(|field| value.get(field))
}
