//! Finds the tool calls of a response that have not run, because they wait for a person.
//!
//! A result proves that a call has run, whatever request precedes it. A call without a result waits
//! if a request names it, or if the turn ends with it. Otherwise the app just shows no results.

use std::collections::BTreeSet;

use serde_json::Value;

use super::call_results::{CallResults, FailedCalls, MAX_TEXT_BYTES};
use super::events::types_of;
use serin_api::analysis::conversation::ToolCall;

/// ADK asks with a call of this function.
pub(super) const ADK_REQUEST: &str = "adk_request_confirmation";

/// The lists of requests of LangGraph, AG-UI and OpenAI's Agents SDK.
const REQUEST_LISTS: [&str; 3] = ["__interrupt__", "interrupts", "interruptions"];

/// How many texts in requests one turn keeps.
const MAX_KEPT: usize = 1000;

/// What the agent has done last in a turn.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum TurnEnd {
    #[default]
    Unknown,
    Text,
    Call,
    /// A call in LangChain's list of messages, which would also have its result.
    CallInTranscript,
}

/// The tools of a turn that have not run.
#[derive(Default)]
pub(super) struct WaitingTools {
    pub(super) awaited: BTreeSet<String>,
    pub(super) open: BTreeSet<String>,
    /// Whether the agent asks for something that is no call, as `interrupt("Proceed?")` does.
    pub(super) has_other_request: bool,
}

#[derive(Default)]
pub(super) struct ApprovalRequests {
    has_any: bool,
    failures: FailedCalls,
    /// The tools that a request names as its own.
    named: BTreeSet<String>,
    /// The texts in all requests.
    mentioned: BTreeSet<String>,
}

impl ApprovalRequests {
    /// Reads one object of a response, but not the objects in it. Returns whether it is a request.
    pub(super) fn add(&mut self, object: &Value) -> bool {
        for requests in REQUEST_LISTS.iter().map(|field| &object[field]).filter(|list| !list[0].is_null()) {
            self.has_any = true;
            self.mention(requests);
        }
        let lists = object.as_object().into_iter().flatten().filter_map(|(name, list)| Some((name, list.as_array()?)));
        for call in lists.filter(|(name, _)| lists_withheld_calls(name)).flat_map(|(_, calls)| calls) {
            self.add_request(call);
        }
        if !is_request(object) {
            return false;
        }
        self.add_request(object);
        true
    }

    fn add_request(&mut self, object: &Value) {
        self.has_any = true;
        self.mention(object);
        match ToolCall::name_in(object).filter(|name| name.len() <= MAX_TEXT_BYTES) {
            Some(ADK_REQUEST) => self.failures = FailedCalls::Placeholders,
            name => self.named.extend(name.map(str::to_owned)),
        }
    }

    /// Those of the `called` tools that wait at the `end` of the turn, and those that only a
    /// request names.
    pub(super) fn waiting_tools(&self, called: &BTreeSet<&str>, calls: &CallResults, end: TurnEnd) -> WaitingTools {
        let by_id = self.mentioned.iter().filter_map(|text| calls.name_of(text));
        let mentioned = self.mentioned.iter().chain(by_id).filter(|name| called.contains(name.as_str()));
        let requested = BTreeSet::from_iter(mentioned.chain(&self.named));
        let mut waiting =
            WaitingTools { has_other_request: self.has_any && requested.is_empty(), ..WaitingTools::default() };
        for tool in requested {
            if calls.has_open_call(tool, self.failures) || !calls.has_result(tool, self.failures) {
                waiting.awaited.insert(tool.clone());
            }
        }
        let open = called.iter().filter(|tool| calls.has_open_call(tool, self.failures)).map(|tool| (*tool).to_owned());
        match end {
            TurnEnd::CallInTranscript => waiting.awaited.extend(open),
            TurnEnd::Call => waiting.open = open.filter(|tool| !waiting.awaited.contains(tool)).collect(),
            TurnEnd::Text | TurnEnd::Unknown => {}
        }
        waiting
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

/// Whether a type or a name, such as `pending_approvals`, says that a person has yet to approve.
fn asks(kind: &str) -> bool {
    let kind = kind.to_lowercase();
    kind.contains("approval")
        && (kind.ends_with("approval") || ["request", "required", "pending"].iter().any(|it| kind.contains(it)))
}

/// Claude's Agent SDK lists the calls that nobody has allowed in `permission_denials`.
fn lists_withheld_calls(name: &str) -> bool {
    asks(name) || name == "permission_denials"
}

fn is_request(object: &Value) -> bool {
    // Agno keeps the flag after a person has confirmed the call.
    let is_unconfirmed = object["requires_confirmation"] == true && object["confirmed"] != true;
    let states = ["state", "status"].into_iter().filter_map(|field| object[field].as_str());
    types_of(object).chain(states).any(asks) || is_unconfirmed || object["name"] == ADK_REQUEST
}
