//! Recognizes the requests for approval in a response, and the tools that they are about.

use std::collections::BTreeSet;

use serde_json::Value;

use super::call_results::{CallResults, MAX_TEXT_BYTES};
use super::events::types_of;
use serin_api::analysis::conversation::ToolCall;

/// ADK asks with a call of this function.
pub(super) const ADK_REQUEST: &str = "adk_request_confirmation";

/// The lists of requests of LangGraph, AG-UI and OpenAI's Agents SDK.
const REQUEST_LISTS: [&str; 3] = ["__interrupt__", "interrupts", "interruptions"];

/// How many texts in requests one turn keeps.
const MAX_KEPT: usize = 1000;

#[derive(Default)]
pub(super) struct ApprovalRequests {
    has_any: bool,
    /// The tools that a request names as its own.
    named: BTreeSet<String>,
    /// The texts in all requests.
    mentioned: BTreeSet<String>,
}

impl ApprovalRequests {
    /// Reads one object of a response, but not the objects in it.
    pub(super) fn add(&mut self, object: &Value) {
        let name = || ToolCall::name_in(object).filter(|name| name.len() <= MAX_TEXT_BYTES && *name != ADK_REQUEST);
        if is_request(object) {
            self.has_any = true;
            self.named.extend(name().map(str::to_owned));
            self.mention(object);
        }
        for requests in REQUEST_LISTS.iter().map(|field| &object[field]).filter(|list| !list[0].is_null()) {
            self.has_any = true;
            self.mention(requests);
        }
    }

    pub(super) fn has_any(&self) -> bool {
        self.has_any
    }

    /// The tools that a request names, itself or by the ID of a call. Those that the response has
    /// not `called` count only as the request's own.
    pub(super) fn awaited_tools(&self, called: &BTreeSet<&str>, calls: &CallResults) -> BTreeSet<String> {
        let by_id = self.mentioned.iter().filter_map(|text| calls.name_of(text));
        let mentioned = self.mentioned.iter().chain(by_id).filter(|name| called.contains(name.as_str()));
        mentioned.chain(&self.named).cloned().collect()
    }

    fn mention(&mut self, value: &Value) {
        match value {
            Value::String(text) if text.len() <= MAX_TEXT_BYTES && self.mentioned.len() < MAX_KEPT => {
                self.mentioned.insert(text.clone());
            }
            Value::Array(items) => items.iter().for_each(|item| self.mention(item)),
            Value::Object(fields) => fields.values().for_each(|inner| self.mention(inner)),
            _ => {}
        }
    }
}

fn is_request(object: &Value) -> bool {
    let asks = |kind: &str| {
        let kind = kind.to_lowercase();
        let is_open =
            kind.ends_with("approval") || ["request", "required", "pending"].iter().any(|it| kind.contains(it));
        kind.contains("approval") && is_open
    };
    // Agno keeps the flag after a person has confirmed the call.
    let is_unconfirmed = object["requires_confirmation"] == true && object["confirmed"] != true;
    let states = ["state", "status"].into_iter().filter_map(|field| object[field].as_str());
    types_of(object).chain(states).any(asks) || is_unconfirmed || object["name"] == ADK_REQUEST
}
