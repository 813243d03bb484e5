//! Tells the reasoning of a model from the answer that a user reads.

use std::collections::BTreeSet;
use std::ptr;

use serde_json::Value;

use super::events::types_of;
use serin_api::analysis::conversation::REASONING_TAGS;

/// Whether the type of an event, or a path, is about reasoning.
pub(super) fn names_reasoning(text: &str) -> bool {
    let text = text.to_lowercase();
    REASONING_TAGS.iter().any(|word| text.contains(word))
}

/// Whether a part of a message is reasoning.
pub(super) fn is_reasoning(part: &Value) -> bool {
    let metadata = &part["metadata"];
    [&part["thought"], &metadata["thought"], &metadata["adk_thought"]].into_iter().any(|flag| *flag == true)
        || types_of(part).any(names_reasoning)
}

/// Removes the `selected` values of a `document` that are within its reasoning parts.
pub(super) fn drop_reasoning(document: &Value, selected: &mut Vec<&Value>) {
    let (mut hidden, mut open) = (BTreeSet::new(), vec![(document, false)]);
    while let Some((value, is_hidden)) = open.pop() {
        hidden.extend(is_hidden.then_some(ptr::from_ref(value)));
        let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
        open.extend(fields.chain(value.as_array().into_iter().flatten()).map(|it| (it, is_hidden || is_reasoning(it))));
    }
    selected.retain(|value| !hidden.contains(&ptr::from_ref(*value)));
}

/// A text without the blocks such as `<think>` at its start. Empty if it ends within one.
pub(super) fn after_reasoning(mut text: &str) -> &str {
    // The chat templates of DeepSeek R1 and QwQ put the opening tag into the prompt.
    if let Some((before, rest)) = text.split_once("</think>")
        && !before.contains("<think>")
    {
        text = rest.trim_start();
    }
    while let Some(tag) = REASONING_TAGS.iter().find(|tag| text.trim_start().starts_with(&format!("<{tag}>"))) {
        text = text.split_once(&format!("</{tag}>")).map_or("", |(_, rest)| rest.trim_start());
    }
    text
}
