//! The REST facade of Omnia's functions. A message is the input, and a call has no history.

use serde_json::Value;

use super::endpoint::Line;

/// Calls the function, and returns its output.
pub(super) async fn call(line: &Line<'_>, input: &str) -> Result<String, String> {
    if serde_json::from_str::<Value>(input).is_err() {
        return Err("the input of a function must be JSON; write `message` as an object".to_owned());
    }
    match line.post(input.to_owned()).await?.get("output") {
        Some(Value::String(text)) => Ok(text.clone()),
        Some(Value::Null) => Ok(String::new()),
        Some(output) => Ok(output.to_string()),
        None => Err("the response has no `output`; check the protocol".to_owned()),
    }
}
