//! Recognizes the results of tool calls in a response, and which of them are errors.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::events::{is_set, types_of};
use serin_api::analysis::conversation::ToolCall;

const ID_FIELDS: [&str; 7] = ["toolCallId", "tool_call_id", "call_id", "callId", "tool_use_id", "tool_id", "id"];
const RESULT_FIELDS: [&str; 5] = ["result", "output", "response", "content", "tool_output"];
const ERROR_FLAGS: [&str; 4] = ["is_error", "isError", "tool_call_error", "error"];

/// How LangChain, MCP and OpenAI's Agents SDK start the result of a tool that has thrown.
const ERROR_STARTS: [&str; 3] = ["Error: ", "Error executing ", "An error occurred while running the tool"];

/// How many calls and results one turn keeps.
const MAX_KEPT: usize = 1000;

/// Longer texts are neither names nor IDs.
pub(super) const MAX_TEXT_BYTES: usize = 256;

/// A result has the name of its tool, the ID of its call, or both.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct CallKey {
    id: Option<String>,
    name: Option<String>,
}

/// What the failed calls of a response mean.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum FailedCalls {
    #[default]
    Results,
    /// ADK gives a call that waits for confirmation an error as its result.
    Placeholders,
}

#[derive(Default)]
pub(super) struct CallResults {
    /// The name of each call, by its ID.
    names: BTreeMap<String, String>,
    failures: BTreeSet<CallKey>,
    /// The size of each successful result, in bytes.
    successes: BTreeMap<CallKey, usize>,
}

impl CallResults {
    /// Reads one object of a response, but not the objects in it.
    pub(super) fn add(&mut self, object: &Value) {
        let short = |text: Option<&str>| text.filter(|text| text.len() <= MAX_TEXT_BYTES).map(str::to_owned);
        let id = short(ID_FIELDS.iter().find_map(|field| object[field].as_str()));
        let key = CallKey { id, name: short(ToolCall::name_in(object)) };
        if let (Some(id), Some(name), true) = (&key.id, &key.name, self.names.len() < MAX_KEPT) {
            self.names.insert(id.clone(), name.clone());
        }
        if key.id.is_none() && key.name.is_none() || self.failures.len() + self.successes.len() >= MAX_KEPT {
            return;
        }
        let mut results = RESULT_FIELDS.iter().filter_map(|field| object.get(field)).filter(|it| !it.is_null());
        if is_marked(object) || results.clone().any(is_error) {
            self.failures.insert(key);
        } else if let Some(result) = results.next() {
            self.successes.insert(key, result.as_str().map_or_else(|| result.to_string().len(), str::len));
        }
    }

    /// The name of the call with this `id`.
    pub(super) fn name_of(&self, id: &str) -> Option<&String> {
        self.names.get(id)
    }

    /// Whether a call of the `tool` has run.
    pub(super) fn has_result(&self, tool: &str, failures: FailedCalls) -> bool {
        self.results_of(tool, failures).next().is_some()
    }

    /// Whether a call of the `tool` has an ID and no result. A result without an ID fits any call.
    pub(super) fn has_open_call(&self, tool: &str, failures: FailedCalls) -> bool {
        let answered = BTreeSet::from_iter(self.results_of(tool, failures).map(|key| key.id.as_ref()));
        !answered.contains(&None) && self.names.iter().any(|(id, name)| name == tool && !answered.contains(&Some(id)))
    }

    fn results_of<'a>(&'a self, tool: &'a str, failures: FailedCalls) -> impl Iterator<Item = &'a CallKey> {
        let failed = self.failures.iter().filter(move |_| failures == FailedCalls::Results);
        self.successes.keys().chain(failed).filter(move |key| self.tool_of(key) == Some(tool))
    }

    /// Whether a call of the `tool` has failed, and no other has succeeded.
    pub(super) fn only_fails(&self, tool: &str) -> bool {
        let is_of_tool = |key: &&CallKey| self.tool_of(key) == Some(tool);
        let failed = BTreeSet::from_iter(self.failures.iter().filter(is_of_tool).map(|key| &key.id));
        // A response can have one result twice, and mark only one of them.
        !failed.is_empty() && self.successes.keys().filter(is_of_tool).all(|key| failed.contains(&key.id))
    }

    /// The size of the results of these `tools`. A result that a response repeats counts once.
    pub(super) fn bytes_from(&self, tools: &BTreeSet<&str>) -> Option<u32> {
        let results = self.successes.iter().filter_map(|(key, bytes)| {
            let tool = self.tool_of(key).filter(|tool| tools.contains(tool))?;
            Some(((tool, &key.id), *bytes as u32))
        });
        BTreeMap::from_iter(results).into_values().reduce(u32::saturating_add)
    }

    fn tool_of<'a>(&'a self, key: &'a CallKey) -> Option<&'a str> {
        key.name.as_ref().or_else(|| self.name_of(key.id.as_ref()?)).map(String::as_str)
    }
}

fn is_marked(object: &Value) -> bool {
    let states = ["status", "state"].into_iter().filter_map(|field| object[field].as_str());
    let is_failure = |state: &str| state.to_lowercase().ends_with("error") || state.eq_ignore_ascii_case("failed");
    ERROR_FLAGS.iter().any(|flag| object[flag] == true)
        || is_set(&object["error"])
        || types_of(object).chain(states).any(is_failure)
}

/// Whether the result of a tool is an error. AG-UI has no mark for that, only the text.
fn is_error(result: &Value) -> bool {
    let has_error = |fields: &Value| ERROR_FLAGS.iter().any(|flag| fields[flag] == true) || is_set(&fields["error"]);
    match result.as_str() {
        Some(text) if text.starts_with('{') => serde_json::from_str(text).is_ok_and(|fields| has_error(&fields)),
        Some(text) => ERROR_STARTS.iter().any(|start| text.starts_with(start)),
        None => has_error(result),
    }
}
