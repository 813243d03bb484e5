//! OpenAI-compatible chat completions. The client keeps the history.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::ChatSession;
use crate::api::conversation::TestTurn;
use crate::measure::conversation::endpoint::Line;

/// The messages of a conversation so far.
pub(super) struct ChatHistory {
    model: String,
    messages: Vec<Value>,
}

impl ChatHistory {
    pub(super) fn new(model: &str) -> Self {
        Self { model: model.to_owned(), messages: Vec::new() }
    }
}

#[async_trait]
impl ChatSession for ChatHistory {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<String, String> {
        self.messages.push(json!({"role": "user", "content": turn.message}));
        let request = json!({"model": self.model, "messages": self.messages, "stream": false});
        let response = line.post(request.to_string()).await?;
        let answer = content(&response).ok_or("the response is not a chat completion; check the protocol")?;
        let message = &response["choices"][0]["message"];
        if answer.trim().is_empty() && !message["tool_calls"][0].is_null() {
            return Err("the agent asks its caller to run a tool, and Serin runs none".to_owned());
        }
        self.messages.push(json!({"role": "assistant", "content": answer}));
        let is_shown = |thinking: &&str| turn.shows_thinking && !thinking.is_empty() && !answer.trim().is_empty();
        let thinking =
            ["reasoning", "reasoning_content"].into_iter().filter_map(|it| message[it].as_str()).filter(is_shown);
        Ok(thinking.fold(answer.clone(), |answer, thinking| format!("Thinking: {thinking}\n\n{answer}")))
    }
}

/// The text of a completion. Empty if the model only calls tools.
pub(crate) fn content(completion: &Value) -> Option<String> {
    let message = completion["choices"][0].get("message")?;
    Some(
        message["content"]
            .as_str()
            .or(message["refusal"].as_str())
            .map_or_else(|| joined(&message["content"]), str::to_owned),
    )
}

/// The texts in a list of parts.
pub(crate) fn joined(parts: &Value) -> String {
    parts.as_array().into_iter().flatten().filter_map(|part| part["text"].as_str()).collect()
}
