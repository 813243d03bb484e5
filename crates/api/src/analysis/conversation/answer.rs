//! What an agent has said and done in one turn.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::analysis::responses::ResponseTraits;
use serin_base::object::non_null;
use serin_base::text::shorten;

/// The tags within which models write their reasoning.
pub const REASONING_TAGS: [&str; 4] = ["think", "thinking", "thought", "reasoning"];

/// The reply of an agent to one message.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    pub text: String,
    pub reading: TextReading,
    /// Whether Serin has joined the text from alternating fields, so that it may be garbled.
    pub is_mixed: bool,
    /// The time from the message to the end of the answer.
    pub latency: Duration,
    /// The tools that the agent has called, in order. Empty if the protocol does not show them.
    pub tool_calls: Vec<ToolCall>,
    /// The calls that the response seems to show. Only for people.
    pub noticed_calls: Vec<ToolCall>,
    /// The `toolCallsPath` that would select calls in the response, if the turn searches for one.
    pub path_of_calls: Option<String>,
    pub tokens: TokenCounts,
    /// What the tokens cost. `None` without their counts or their prices.
    pub cost: Option<f64>,
    /// The counts that the response seems to have. Only for the review.
    pub noticed_tokens: TokenCounts,
    /// Whether the agent has written a block such as `<think>` into its answer.
    pub has_reasoning_block: bool,
    /// Whether its stream has ended without the end marker of its format. Either the stream was cut
    /// off, or the agent sends no marker.
    pub lacks_end: bool,
    /// Whether the response says that it comes from a cache.
    pub is_cached: bool,
    pub unshown: UnshownData,
    /// Whether the response says why the model has stopped.
    pub has_stop_reason: bool,
    /// What the response carries besides the text.
    pub traits: ResponseTraits,
    /// With a simulated user, the turns that this answer joins.
    pub exchanges: Vec<Exchange>,
}

/// A message of a simulated user, and its answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    pub message: String,
    pub text: String,
    pub tool_calls: Vec<ToolCall>,
}

/// How sure Serin is that the text of an answer is what a user reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TextReading {
    /// The text is where answers are. If it is empty, the agent has said nothing.
    #[default]
    Clear,
    /// The only text is where most agents have remarks, such as in `progress` events.
    Remark,
    /// `answerPath` selects nothing in a complete stream of a known format, and no usual field has
    /// text. Most likely the agent has said nothing.
    NotSelected,
    /// There is no `answerPath`, and the events have data in which Serin finds no text.
    NotFound,
}

/// What a stream contains besides the text that a user reads. It is never quoted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnshownData {
    /// What `answerPath` selects in tool events. Without that path, the data of all events.
    /// It can be as large as the stream, so it is kept only until the turn is graded.
    pub text: String,
    /// Without `answerPath`, the tools that the events name.
    pub tools: Vec<String>,
    /// Whether Serin has only chosen the most likely of several texts.
    pub may_have_answer: bool,
}

/// The tokens that an agent reports for one turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TokenCounts {
    pub input: Option<u64>,
    pub output: Option<u64>,
}

/// One call of a tool.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ToolCall {
    pub name: String,
    /// `None`: the response does not show them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arguments: Option<Value>,
}

impl fmt::Display for ToolCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({})", self.name, self.arguments.as_ref().map(Value::to_string).unwrap_or_default())
    }
}

/// Where APIs have the name of a tool, and its arguments.
const NAME_FIELDS: [&str; 6] = ["/name", "/function/name", "/tool_name", "/toolName", "/toolCallName", "/tool"];
const ARGUMENT_FIELDS: [&str; 6] =
    ["/args", "/tool_args", "/arguments", "/function/arguments", "/input", "/parameters"];

impl ToolCall {
    /// Reads a name, or an object with a name. Arguments can be JSON in a string.
    pub fn read(call: &Value) -> Option<Self> {
        let name = Self::name_in(call)?;
        let arguments = match Self::arguments_in(call) {
            Some(Value::String(text)) => serde_json::from_str(text).ok(),
            other => other.cloned(),
        };
        Some(Self { name: name.to_owned(), arguments })
    }

    pub fn name_in(call: &Value) -> Option<&str> {
        call.as_str().or_else(|| NAME_FIELDS.iter().find_map(|field| call.pointer(field)?.as_str()))
    }

    pub fn arguments_in(call: &Value) -> Option<&Value> {
        ARGUMENT_FIELDS.iter().find_map(|field| non_null(call, field))
    }
}

impl Answer {
    /// The tool calls with their arguments, as a judge reads them.
    pub fn calls_as_text(&self) -> String {
        /// The calls of one answer must not crowd out its text.
        const MAX_CHARS: usize = 4000;
        let calls = self.tool_calls.iter().map(ToolCall::to_string);
        shorten(&Vec::from_iter(calls).join(", "), MAX_CHARS)
    }
}

impl From<String> for Answer {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}
