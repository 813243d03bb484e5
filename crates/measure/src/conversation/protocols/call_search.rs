//! Finds `toolCallsPath` in a response that shows a call.
//!
//! A path that selects anything but calls would turn answers into errors. So an empty list is no
//! evidence, and each value must have the name of a tool.

use std::slice;

use serde_json::Value;

use crate::conversation::events::{CALL_FIELDS, is_about_tool};
use serin_api::analysis::conversation::ToolCall;

/// Other names that apps give their list of calls.
const OWN_FIELDS: [&str; 4] = ["tools_used", "toolsUsed", "tools_called", "toolInvocations"];

/// Parts of the types of events that name a tool after its call.
const RESULT_WORDS: [&str; 7] = ["result", "output", "response", "return", "end", "complete", "error"];

/// The path of the calls in a body, or in an event with its name.
pub(super) fn path_of_calls(document: &Value) -> Option<String> {
    search(document, &Place { list: String::new(), below: String::new() }).map(|path| format!("{{{path}}}"))
}

/// Where a value is. A filter can only test the items of a list, or the root.
struct Place {
    /// The path of the innermost list. Empty for the root.
    list: String,
    /// The path from an item of that list.
    below: String,
}

impl Place {
    fn path(&self) -> String {
        if self.list.is_empty() { format!("${}", self.below) } else { format!("{}[*]{}", self.list, self.below) }
    }
}

fn search(value: &Value, place: &Place) -> Option<String> {
    if let Value::Array(items) = value {
        let place = Place { list: place.path(), below: String::new() };
        return items.iter().find_map(|item| search(item, &place));
    }
    let Place { list, below } = place;
    for key in ["type", "event"] {
        let Some(kind) = value[key].as_str().filter(|kind| is_about_tool(kind)) else { continue };
        // LangChain's messages with the type `tool` are results.
        if !is_name(kind) || kind == "tool" || RESULT_WORDS.iter().any(|word| kind.to_lowercase().contains(word)) {
            return None;
        }
        let wrappers = [("", value), (".data", &value["data"]), (".payload", &value["payload"])];
        if let Some((wrapper, _)) = wrappers.iter().find(|(_, call)| call.is_object() && are_calls(call)) {
            return Some(format!("{list}[?(@{below}.{key}=='{kind}')]{below}{wrapper}"));
        }
    }
    let mut fields = value.as_object()?.iter().filter(|(name, _)| is_name(name));
    let is_list_of_calls = |name: &str| CALL_FIELDS.contains(&name) || OWN_FIELDS.contains(&name);
    if let Some((name, _)) = fields.clone().find(|(name, inner)| is_list_of_calls(name) && are_calls(inner)) {
        return Some(format!("{}.{name}", place.path()));
    }
    fields.find_map(|(name, inner)| search(inner, &Place { list: list.clone(), below: format!("{below}.{name}") }))
}

fn are_calls(value: &Value) -> bool {
    let calls = value.as_array().map_or(slice::from_ref(value), Vec::as_slice);
    !calls.is_empty() && calls.iter().all(|call| ToolCall::read(call).is_some_and(|call| !call.name.is_empty()))
}

/// Whether a word needs no escape in a path.
fn is_name(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_' || letter == '-')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use serin_api::analysis::json_path;

    #[test]
    fn a_found_path_selects_the_call_and_nothing_else() {
        let call = json!({"type": "function_call", "name": "refund"});
        let others = json!({"type": "function_call_output", "name": "refund"});
        for document in [
            json!({"answer": "Done", "tool_calls": [{"function": {"name": "refund"}}]}),
            json!({"messages": [{"type": "tool", "name": "x"}, {"type": "ai", "tool_calls": [{"name": "refund"}]}]}),
            json!({"output": [others, {"type": "message"}, call]}),
            json!({"type": "item.done", "item": call}),
            json!({"event": "tool_start", "data": {"tool": "refund"}}),
            json!([{"parts": [{"text": "Hi"}, {"functionCall": {"name": "refund"}}]}]),
        ] {
            let path = path_of_calls(&document).unwrap();
            let root = if json_path::filters_root(&path) { json!([document]) } else { document };
            let selected = json_path::select(&root, &path).unwrap();
            assert!(selected.len() == 1 && selected[0].to_string().contains("refund"), "{path}: {selected:?}");
            assert!(are_calls(selected[0]), "{path}");
        }
    }

    #[test]
    fn definitions_results_and_empty_lists_are_no_calls() {
        for document in [
            json!({"tool_calls": [], "tool": ""}),
            json!({"tools": [{"name": "refund"}]}),
            json!({"type": "tool_result", "name": "refund"}),
            json!({"tool_calls": [{"id": 7}]}),
        ] {
            assert_eq!(path_of_calls(&document), None, "{document}");
        }
    }
}
