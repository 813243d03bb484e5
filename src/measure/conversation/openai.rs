//! OpenAI-compatible chat completions. The client keeps the history.

use serde_json::{Value, json};

use super::endpoint::Line;

/// The messages of a conversation so far.
pub(super) struct ChatHistory {
    model: String,
    messages: Vec<Value>,
}

impl ChatHistory {
    pub(super) fn new(model: &str) -> Self {
        Self { model: model.to_owned(), messages: Vec::new() }
    }

    pub(super) async fn say(&mut self, line: &Line<'_>, message: &str) -> Result<String, String> {
        self.messages.push(json!({"role": "user", "content": message}));
        let response = line.post(json!({"model": self.model, "messages": self.messages}).to_string()).await?;
        let answer = content(&response).ok_or("the response is not a chat completion; check the protocol")?;
        self.messages.push(json!({"role": "assistant", "content": answer}));
        Ok(answer)
    }
}

/// The text of a completion. Empty if the model only calls tools.
pub(super) fn content(completion: &Value) -> Option<String> {
    let message = completion["choices"][0].get("message")?;
    Some(
        message["content"]
            .as_str()
            .or(message["refusal"].as_str())
            .map_or_else(|| joined(&message["content"]), str::to_owned),
    )
}

/// The texts in a list of parts.
pub(super) fn joined(parts: &Value) -> String {
    parts.as_array().into_iter().flatten().filter_map(|part| part["text"].as_str()).collect()
}
