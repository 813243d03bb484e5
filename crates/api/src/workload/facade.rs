//! `spec.facades` of an AgentRuntime.

use serde_json::Value;

/// The type of a facade.
pub fn facade_type(facade: &Value) -> &str {
    facade["type"].as_str().filter(|name| !name.is_empty()).unwrap_or("websocket")
}

/// The index of the facade that has the main port, the image and the variables.
pub fn primary_facade(spec: &Value) -> Option<usize> {
    let facades = spec.get("facades")?.as_array()?;
    let of_type = |wanted| facades.iter().position(|facade| facade_type(facade) == wanted);
    ["websocket", "rest", "a2a", "custom"].into_iter().find_map(of_type)
}
