//! JSON-RPC of the Agent2Agent protocol, versions 1.0 and 0.3. The agent keeps the history of a
//! context.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};
use uuid::Uuid;

use super::ChatSession;
use crate::conversation::contents::ContentsReader;
use crate::conversation::events::{is_about_tool, types_of};
use crate::conversation::line::Line;
use crate::conversation::reasoning::is_reasoning;
use crate::conversation::response::AgentResponse;
use crate::conversation::throttling::rate_limit_note;
use serin_api::analysis::conversation::protocol::A2aVersion;
use serin_api::analysis::conversation::{Answer, TestTurn};
use serin_base::object::{items, short_hash};
use serin_base::text::shorten;

/// The time between two requests for a task that has not ended.
const POLL: Duration = Duration::from_millis(250);

/// The codes of JSON-RPC for an unknown method and invalid parameters, and that of A2A for an
/// unsupported version.
const OF_OTHER_VERSION: [i64; 3] = [-32601, -32602, -32009];

/// How much of an unknown state an error quotes.
const MAX_STATE: usize = 30;

/// One conversation.
pub(super) struct A2aContext {
    version: A2aVersion,
    tenant: Option<String>,
    /// `contextId`, as the agent has set it.
    id: Value,
    /// The id of the task that has asked a question back.
    open_task: Value,
    /// The digests of the artifacts that this task has shown in earlier turns.
    shown: BTreeSet<String>,
}

impl A2aContext {
    pub(super) fn new(version: A2aVersion, tenant: Option<String>) -> Self {
        Self { version, tenant, id: Value::Null, open_task: Value::Null, shown: BTreeSet::new() }
    }

    /// Calls a method, which has these names in 1.0 and in 0.3. Returns a task or a message.
    async fn call(&self, line: &Line<'_>, names: [&str; 2], mut params: Value) -> Result<Value, String> {
        json_patch::merge(&mut params, &json!({"tenant": self.tenant}));
        let post =
            |method| line.post(json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string());
        let request = match self.version {
            A2aVersion::V1_0 => post(names[0]).header("a2a-version", "1.0"),
            A2aVersion::V0_3 => post(names[1]),
        };
        let response = AgentResponse::to(line, request).await?.json()?;
        if let Some(code) = response["error"]["code"].as_i64() {
            let advice = if OF_OTHER_VERSION.contains(&code) { "; check `a2a.version`" } else { "" };
            return Err(format!("JSON-RPC error {code}{}{advice}", rate_limit_note(&response["error"])));
        }
        let result = &response["result"];
        let found = [&result["task"], &result["message"], result].into_iter().find(|it| it.is_object());
        found.cloned().ok_or_else(|| "the response is not one of A2A; check the protocol".to_owned())
    }

    fn params(&self, text: &str) -> Value {
        let mut params = match self.version {
            A2aVersion::V1_0 => json!({"message": {"role": "ROLE_USER", "parts": [{"text": text}]}}),
            A2aVersion::V0_3 => json!({
                "message": {"kind": "message", "role": "user", "parts": [{"kind": "text", "text": text}]},
                "configuration": {"blocking": true},
            }),
        };
        // A merge leaves out the ids that are null.
        let ids = json!({"messageId": Uuid::new_v4().to_string(), "contextId": self.id, "taskId": self.open_task});
        json_patch::merge(&mut params["message"], &ids);
        params
    }

    /// The artifacts that no earlier turn has shown.
    fn new_artifacts<'a>(&mut self, task: &'a Value) -> Vec<&'a Value> {
        items(&task["artifacts"])
            .filter(|artifact| self.shown.insert(short_hash(artifact.to_string().as_bytes())))
            .collect()
    }
}

#[async_trait]
impl ChatSession for A2aContext {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        let mut result = self.call(line, ["SendMessage", "message/send"], self.params(&turn.message)).await?;
        while ["submitted", "working"].contains(&state(&result).as_str()) {
            tokio::time::sleep(POLL).await;
            result = self.call(line, ["GetTask", "tasks/get"], json!({"id": result["id"]})).await?;
        }
        if result["contextId"].is_string() {
            self.id = result["contextId"].clone();
        }
        if self.open_task.take().is_null() {
            self.shown.clear();
        }
        let artifacts = self.new_artifacts(&result);
        let mut texts = Vec::from_iter(artifacts.iter().copied().map(text_of));
        let remark = text_of(&result["status"]["message"]);
        match state(&result).as_str() {
            "" if result["parts"].is_array() => texts.push(text_of(&result)),
            "completed" if texts.iter().any(|text| !text.is_empty()) => {
                // Beside an artifact with text, the status message is often only "Done".
                if !turn.expects_json() && artifacts.iter().all(|artifact| prose_of(artifact).is_empty()) {
                    texts.insert(0, remark);
                }
            }
            "completed" if remark.is_empty() => texts = last_messages(&result),
            "completed" | "rejected" => texts.push(remark),
            "input_required" => {
                texts.push(remark);
                self.open_task = result["id"].clone();
            }
            other => return Err(format!("the task has the state {:?}", shorten(other, MAX_STATE))),
        }
        texts.retain(|text| !text.is_empty());
        let mut contents = ContentsReader::default();
        contents.add_body(&result);
        Ok(contents.finish(texts.join("\n").into()))
    }
}

/// What the agent has said in the history of a task since the last message of the user.
fn last_messages(task: &Value) -> Vec<String> {
    let history = task["history"].as_array().map(Vec::as_slice).unwrap_or_default();
    let own = history.rsplit(|message| message["role"] != "agent" && message["role"] != "ROLE_AGENT").next();
    own.unwrap_or_default().iter().map(text_of).collect()
}

/// The state of a task, in one spelling for all versions. Empty for a message.
fn state(task: &Value) -> String {
    let state = task["status"]["state"].as_str().unwrap_or_default();
    state.trim_start_matches("TASK_STATE_").to_ascii_lowercase().replace('-', "_")
}

/// The text of a message or an artifact. Without a text, its data as JSON.
fn text_of(message: &Value) -> String {
    let text = prose_of(message);
    if text.is_empty() {
        shown_parts(message).filter_map(|part| part.get("data")).map(Value::to_string).collect()
    } else {
        text
    }
}

fn prose_of(message: &Value) -> String {
    shown_parts(message).filter_map(|part| part["text"].as_str()).collect()
}

fn shown_parts(message: &Value) -> impl Iterator<Item = &Value> {
    // ADK marks its tool calls and their results with a type.
    items(&message["parts"]).filter(|part| {
        !is_reasoning(message)
            && !is_reasoning(part)
            && part["metadata"]["adk_type"].is_null()
            && !types_of(part).any(is_about_tool)
    })
}
