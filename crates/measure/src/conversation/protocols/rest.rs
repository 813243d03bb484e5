//! The REST facade of Omnia's functions. A message is the input, and a call has no history.

use async_trait::async_trait;
use serde_json::Value;

use super::ChatSession;
use crate::conversation::contents::ContentsReader;
use crate::conversation::line::Line;
use crate::conversation::response::AgentResponse;
use serin_api::analysis::conversation::{Answer, TestTurn, TokenCounts};

pub(super) struct FunctionCalls;

#[async_trait]
impl ChatSession for FunctionCalls {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        if serde_json::from_str::<Value>(&turn.message).is_err() {
            return Err("the input of a function must be JSON; write `message` as an object".to_owned());
        }
        let response = AgentResponse::to(line, line.post(turn.message.clone())).await?.json()?;
        let text = match response.get("output").ok_or("the response has no `output`; check the protocol")? {
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            output => output.to_string(),
        };
        let [input, output] = ["input_tokens", "output_tokens"].map(|field| response["usage"][field].as_u64());
        let mut contents = ContentsReader::default();
        contents.add_body(&response);
        Ok(contents.finish(Answer { tokens: TokenCounts { input, output }, ..text.into() }))
    }
}
