//! OpenAI-compatible chat completions. The client keeps the history.

use async_trait::async_trait;
use serde_json::{Value, json};
use serin_api::analysis::conversation::ToolCall;

use super::ChatSession;
use super::stream_text::JoinedText;
use crate::conversation::contents::ContentsReader;
use crate::conversation::endpoint::{MAX_ANSWER_BYTES, within_limit};
use crate::conversation::events::CUT_OFF;
use crate::conversation::line::Line;
use crate::conversation::reasoning::is_reasoning;
use crate::conversation::response::{AgentResponse, EventStream};
use serin_api::analysis::conversation::{Answer, TestTurn, TokenCounts};

/// The fields of a message in which servers send the reasoning of a model.
const THINKING: [&str; 2] = ["reasoning", "reasoning_content"];

/// The messages of a conversation so far.
pub(super) struct ChatHistory {
    model: String,
    messages: Vec<Value>,
    asks_for_stream: bool,
}

impl ChatHistory {
    pub(super) fn new(model: &str) -> Self {
        Self { model: model.to_owned(), messages: Vec::new(), asks_for_stream: false }
    }

    pub(super) fn streamed(self) -> Self {
        Self { asks_for_stream: true, ..self }
    }
}

#[async_trait]
impl ChatSession for ChatHistory {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        for recorded in &turn.history {
            self.messages.push(json!({"role": "user", "content": recorded.message}));
            self.messages.push(json!({"role": "assistant", "content": recorded.answer}));
        }
        self.messages.push(json!({"role": "user", "content": turn.message}));
        let mut request = json!({"model": self.model, "messages": self.messages, "stream": self.asks_for_stream});
        // Not all servers accept this field.
        if self.asks_for_stream && (turn.needs_prices() || line.needs_tokens()) {
            request["stream_options"] = json!({"include_usage": true});
        }
        if let Some(fields) = &turn.request {
            json_patch::merge(&mut request, fields);
        }
        let mut lacks_end = false;
        let mut contents = ContentsReader::default();
        // Some servers send a stream although the request asks for none.
        let response = match AgentResponse::to(line, line.post(request.to_string())).await? {
            AgentResponse::Whole(response) => response.json().inspect(|body| contents.add_body(body))?,
            AgentResponse::Events(mut events) => {
                let completion = completion_of(&mut events, turn, &mut contents).await?;
                lacks_end = events.lacks_end();
                completion
            }
        };
        let answer = match content(&response) {
            Some(answer) => answer,
            None if lacks_end => return Err(CUT_OFF.to_owned()),
            None => return Err("the response is not a chat completion; check the protocol".to_owned()),
        };
        let message = &response["choices"][0]["message"];
        self.messages.push(json!({"role": "assistant", "content": answer}));
        let is_shown = |thinking: &&str| turn.shows_thinking && !thinking.is_empty() && !answer.trim().is_empty();
        let thinking = THINKING.into_iter().filter_map(|field| message[field].as_str()).filter(is_shown);
        let text = thinking.fold(answer.clone(), |answer, thinking| format!("Thinking: {thinking}\n\n{answer}"));
        let input = response["usage"]["prompt_tokens"].as_u64();
        let output = response["usage"]["completion_tokens"].as_u64();
        Ok(contents.finish(Answer { tokens: TokenCounts { input, output }, lacks_end, ..text.into() }))
    }
}

/// Joins the chunks of a stream to the completion that a server would send without a stream.
async fn completion_of(
    events: &mut EventStream,
    turn: &TestTurn,
    contents: &mut ContentsReader,
) -> Result<Value, String> {
    let mut completion = json!({"choices": [{}]});
    let mut content = JoinedText::default();
    let mut calls: Vec<(String, String)> = Vec::new();
    while content.text.len() <= MAX_ANSWER_BYTES
        && let Some(event) = events.next().await?
    {
        contents.add_event(&event);
        let Some(chunk) = event.json()? else { continue };
        if chunk["usage"].is_object() {
            completion["usage"] = chunk["usage"].clone();
        }
        let Some(delta) = chunk["choices"][0].get("delta") else { continue };
        let message = &mut completion["choices"][0]["message"];
        let piece_in = |field: &str| delta[field].as_str().map_or_else(|| joined(&delta[field]), str::to_owned);
        let piece = piece_in("content");
        content.add_piece(&piece);
        for field in THINKING.into_iter().filter(|_| turn.shows_thinking).chain(["refusal"]) {
            let piece = piece_in(field);
            let before = if let Value::String(text) = message[field].take() { text } else { String::new() };
            message[field] = Some(within_limit(before + &piece)?).filter(|text| !text.is_empty()).into();
        }
        for piece in delta["tool_calls"].as_array().into_iter().flatten() {
            calls.extend(
                ToolCall::name_in(piece).filter(|name| !name.is_empty()).map(|name| (name.to_owned(), String::new())),
            );
            if let Some((_, arguments)) = calls.last_mut() {
                *arguments = within_limit(
                    std::mem::take(arguments) + piece["function"]["arguments"].as_str().unwrap_or_default(),
                )?;
            }
        }
        let thought = THINKING.into_iter().map(piece_in).find(|thought| !thought.is_empty());
        match thought {
            _ if !delta["tool_calls"].is_null() => {}
            Some(thought) if piece.is_empty() => events.note_piece(event, &thought),
            None if content.only_appends() => events.note_piece(event, &piece),
            Some(_) | None => {}
        }
    }
    let joined_call =
        |(name, arguments): (String, String)| ToolCall { name, arguments: serde_json::from_str(&arguments).ok() };
    contents.add_calls(calls.into_iter().map(joined_call).collect());
    if !content.text.is_empty() {
        completion["choices"][0]["message"]["content"] = within_limit(content.text)?.into();
    }
    Ok(completion)
}

/// The text of a completion. Empty if the model only calls tools.
pub(crate) fn content(completion: &Value) -> Option<String> {
    let message = completion["choices"][0].get("message")?;
    Some(
        message["content"]
            .as_str()
            .filter(|text| !text.is_empty())
            .or(message["refusal"].as_str())
            .map_or_else(|| joined(&message["content"]), str::to_owned),
    )
}

/// The texts in a list of parts, without reasoning.
pub(crate) fn joined(parts: &Value) -> String {
    parts
        .as_array()
        .into_iter()
        .flatten()
        .filter(|part| !is_reasoning(part))
        .filter_map(|part| part["text"].as_str())
        .collect()
}
