//! The REST facade of Omnia's functions. A message is the input, and a call has no history.

use async_trait::async_trait;
use serde_json::Value;

use super::ChatSession;
use crate::api::conversation::TestTurn;
use crate::measure::conversation::endpoint::Line;

pub(super) struct FunctionCalls;

#[async_trait]
impl ChatSession for FunctionCalls {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<String, String> {
        if serde_json::from_str::<Value>(&turn.message).is_err() {
            return Err("the input of a function must be JSON; write `message` as an object".to_owned());
        }
        match line.post(turn.message.clone()).await?.get("output") {
            Some(Value::String(text)) => Ok(text.clone()),
            Some(Value::Null) => Ok(String::new()),
            Some(output) => Ok(output.to_string()),
            None => Err("the response has no `output`; check the protocol".to_owned()),
        }
    }
}
