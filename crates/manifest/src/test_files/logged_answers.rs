//! Finds the answer that a log of model calls has beside the `messages` of a line.

use serde_json::Value;

use super::messages::{has_answer_text, has_tool_call};

/// What the fields of a record show. A later variant overrides an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LoggedAnswer {
    Missing,
    Text,
    ToolCall,
}

impl LoggedAnswer {
    /// Each gateway has its own name for the field, so this searches the whole `value`.
    pub(super) fn in_value(value: &Value) -> Self {
        let inner = |values: &mut dyn Iterator<Item = &Value>| values.map(Self::in_value).max();
        match value {
            Value::Object(_) if has_tool_call(value) => Some(Self::ToolCall),
            Value::Object(fields) => {
                // A copy of the request has earlier answers, which say nothing about the last one.
                let mut others = fields.iter().filter(|(name, _)| *name != "messages").map(|(_, field)| field);
                inner(&mut others).max(has_answer_text(value).then_some(Self::Text))
            }
            Value::Array(items) => inner(&mut items.iter()),
            // Some exports have the response as JSON in a string.
            Value::String(text) if text.starts_with(['{', '[']) => {
                serde_json::from_str(text).ok().map(|json| Self::in_value(&json))
            }
            _ => None,
        }
        .unwrap_or(Self::Missing)
    }
}
