//! The agent's own API, as `http` of the template describes it.

use std::collections::BTreeSet;
use std::{mem, slice};

use async_trait::async_trait;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};
use uuid::Uuid;

use super::ChatSession;
use crate::api::analysis::conversation::http_api::{HttpApi, HttpTemplate, TurnValues};
use crate::api::analysis::conversation::{Answer, TestTurn, TokenCounts, ToolCall};
use crate::api::analysis::json_path;
use crate::measure::conversation::endpoint::{Line, within_limit};
use crate::measure::conversation::response::{AgentResponse, EventData};
use crate::object::short_hash;

/// The length of an id that the agent sets, and of the name of a tool.
const MAX_NAME_BYTES: usize = 512;

/// The number and the size of the calls of tools in one turn.
const MAX_CALLS: usize = 200;
const MAX_CALL_BYTES: usize = 1 << 20;

/// One conversation.
pub(super) struct HttpSession<'a> {
    api: &'a HttpApi,
    /// `None` until a response has the value for `idPath`.
    id: Option<String>,
    history: Vec<Value>,
    /// The digests of the calls with an id. Some APIs repeat the calls of earlier turns or events.
    known_calls: BTreeSet<String>,
}

/// What the paths have selected in a response so far.
#[derive(Default)]
struct Selected {
    answer: Answer,
    has_answer: bool,
    /// The size of the calls of tools.
    call_bytes: usize,
    id: Option<String>,
}

impl<'a> HttpSession<'a> {
    pub(super) async fn open(api: &'a HttpApi, line: &Line<'_>) -> Result<Self, String> {
        // A repeated attempt must not continue the session of the first one, so the id is random.
        let id = api.id_path.is_none().then(|| Uuid::new_v4().to_string());
        let mut session = Self { api, id, history: Vec::new(), known_calls: BTreeSet::new() };
        let Some(open) = &api.open else { return Ok(session) };
        let opened = async {
            let response = session.send(line, open, "").await?;
            let Some(path) = &api.id_path else { return Ok(session.id.clone()) };
            select_id(&response.json()?, path)?.map(Some).ok_or_else(|| selects_nothing("idPath", path))
        };
        session.id = opened.await.map_err(|why| format!("the request `open`: {why}"))?;
        Ok(session)
    }

    async fn send(&self, line: &Line<'_>, template: &HttpTemplate, message: &str) -> Result<AgentResponse, String> {
        let values = TurnValues { message, history: &self.history, id: self.id.as_deref() };
        let body = template.body.as_ref().and_then(|body| values.json(body));
        let mut headers = HeaderMap::new();
        headers.extend(body.as_ref().map(|_| (CONTENT_TYPE, HeaderValue::from_static("application/json"))));
        for (name, value) in self.api.headers.iter().filter_map(|(name, value)| Some((name, values.text(value)?))) {
            let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
            let (name, value) = header.ok_or_else(|| format!("the header {name} has an invalid value"))?;
            headers.insert(name, value);
        }
        let method = Method::try_from(template.method).map_err(|error| error.to_string())?;
        let request = line.request_to(method, &values.path(&template.path), headers);
        AgentResponse::to(body.into_iter().fold(request, |request, body| request.body(body.to_string()))).await
    }

    async fn read(&mut self, response: AgentResponse) -> Result<Selected, String> {
        let (mut selected, is_plain) = (Selected::default(), self.api.answer_path.is_none());
        match response {
            AgentResponse::Whole(response) => {
                if is_plain {
                    selected.add_text(&String::from_utf8_lossy(&response.body))?;
                }
                if self.api.has_paths() {
                    self.select(&response.json()?, &mut selected)?;
                }
            }
            AgentResponse::Events(mut events) => {
                while let Some(event) = events.next().await? {
                    match &event {
                        EventData::Text(text) if is_plain => selected.add_text(text)?,
                        EventData::Json(json) if is_plain => selected.add_value(json)?,
                        EventData::Text(_) | EventData::Json(_) => {}
                    }
                    if self.api.has_paths()
                        && let Some(document) = event.json()?
                    {
                        self.select(&document, &mut selected)?;
                    }
                }
            }
        }
        Ok(selected)
    }

    /// Adds what the paths select in a body or in an event.
    fn select(&mut self, document: &Value, selected: &mut Selected) -> Result<(), String> {
        let values = |path: &Option<String>| path.as_ref().map_or(Ok(Vec::new()), |it| json_path::select(document, it));
        values(&self.api.answer_path)?.into_iter().try_for_each(|value| selected.add_value(value))?;
        for found in values(&self.api.tool_calls_path)?.into_iter().filter(|found| !found.is_null()) {
            for call in found.as_array().map_or(slice::from_ref(found), Vec::as_slice) {
                let text = call.to_string();
                if call["id"].is_null() || self.known_calls.insert(short_hash(text.as_bytes())) {
                    selected.add_call(call, text.len())?;
                }
            }
        }
        let TokenCounts { input, output } = &mut selected.answer.tokens;
        for (path, sum) in [(&self.api.input_tokens_path, input), (&self.api.output_tokens_path, output)] {
            for count in values(path)?.into_iter().filter_map(Value::as_u64) {
                *sum = Some(count.saturating_add(sum.unwrap_or(0)));
            }
        }
        if let Some(path) = self.api.id_path.as_ref().filter(|_| self.api.open.is_none()) {
            selected.id = select_id(document, path)?.or(selected.id.take());
        }
        Ok(())
    }
}

#[async_trait]
impl ChatSession for HttpSession<'_> {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        let response = self.send(line, &self.api.turn, &turn.message).await?;
        let Selected { answer, has_answer, id, .. } = self.read(response).await?;
        if let Some(path) = self.api.answer_path.as_ref().filter(|_| !has_answer) {
            return Err(selects_nothing("answerPath", path));
        }
        self.id = id.or(self.id.take());
        if let Some(path) = self.api.id_path.as_ref().filter(|_| self.id.is_none()) {
            return Err(selects_nothing("idPath", path));
        }
        self.history.push(json!({"role": "user", "content": turn.message}));
        self.history.push(json!({"role": "assistant", "content": answer.text}));
        Ok(answer)
    }
}

impl Selected {
    fn add_text(&mut self, text: &str) -> Result<(), String> {
        self.answer.text = within_limit(mem::take(&mut self.answer.text) + text)?;
        self.has_answer = true;
        Ok(())
    }

    fn add_call(&mut self, call: &Value, bytes: usize) -> Result<(), String> {
        self.call_bytes += bytes;
        if self.answer.tool_calls.len() == MAX_CALLS || self.call_bytes > MAX_CALL_BYTES {
            return Err(format!("the answer has more than {MAX_CALLS} calls of tools, or more than 1 MiB of them"));
        }
        let call = ToolCall::read(call).filter(|call| call.name.len() <= MAX_NAME_BYTES);
        self.answer.tool_calls.push(call.ok_or("toolCallsPath selects a value without the name of a tool")?);
        Ok(())
    }

    fn add_value(&mut self, value: &Value) -> Result<(), String> {
        match value {
            Value::String(text) => self.add_text(text),
            Value::Null => self.add_text(""),
            other => self.add_text(&other.to_string()),
        }
    }
}

fn select_id(document: &Value, path: &str) -> Result<Option<String>, String> {
    match json_path::select(document, path)?.pop() {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(id)) if id.len() <= MAX_NAME_BYTES => Ok(Some(id.clone())),
        Some(Value::Number(id)) => Ok(Some(id.to_string())),
        Some(_) => Err(format!("the value at idPath {path:?} is not an id")),
    }
}

fn selects_nothing(field: &str, path: &str) -> String {
    format!("{field} {path:?} selects nothing in the response")
}
