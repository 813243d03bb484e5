//! How `serin wait --in-cluster` of 0.5.0 reads an agent. Pipelines still run that binary.
//!
//! This uses no code of the current command, and has the strings of that release. Do not change it.

use serde_json::Value;

/// The exit code for an `agent` whose Deployment has the `release`. `None`: the command waits.
pub(super) fn exit_code(agent: &Value, release: &str) -> Option<u8> {
    let conditions = agent["status"]["conditions"].as_array()?;
    let has = |field: &str, values: &[&str]| conditions.iter().any(|it| values.iter().any(|value| it[field] == *value));
    let released = conditions.iter().find(|condition| condition["type"] == "Released")?;
    if !released["message"].as_str()?.ends_with(&format!(" (release {release})")) {
        return None;
    }
    let is_ready = conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    match released["reason"].as_str()? {
        "Rejected" | "Refused" => Some(1),
        "Stable" if has("type", &["Reconciling"]) => None,
        "Stable" if has("reason", &["StableCutOff", "ReferenceLost", "ProgressDeadlineExceeded"]) => Some(1),
        "Stable" if is_ready && !has("reason", &["StableNotAnswering"]) => Some(0),
        _ => None,
    }
}
