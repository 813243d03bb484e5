//! The agent's own API, as `http` of the template describes it.

use async_trait::async_trait;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde_json::{Value, json};
use uuid::Uuid;

use super::ChatSession;
use super::selection::{CallCounts, SelectedAnswer, select_id};
use crate::api::analysis::conversation::http_api::{HttpApi, HttpTemplate, TurnValues};
use crate::api::analysis::conversation::{Answer, TestTurn};
use crate::api::analysis::json_path;
use crate::measure::conversation::endpoint::Line;
use crate::measure::conversation::events::CUT_OFF;
use crate::measure::conversation::response::AgentResponse;

/// One conversation.
pub(super) struct HttpSession<'a> {
    api: &'a HttpApi,
    /// `None` until a response has the value for `idPath`.
    id: Option<String>,
    history: Vec<Value>,
    known_calls: CallCounts,
}

impl<'a> HttpSession<'a> {
    pub(super) async fn open(api: &'a HttpApi, line: &Line<'_>) -> Result<Self, String> {
        // A repeated attempt must not continue the session of the first one, so the id is random.
        let id = api.id_path.is_none().then(|| Uuid::new_v4().to_string());
        let mut session = Self { api, id, history: Vec::new(), known_calls: CallCounts::new() };
        let Some(open) = &api.open else { return Ok(session) };
        let opened = async {
            let response = session.send(line, open, "").await?;
            let Some(path) = &api.id_path else { return Ok(session.id.clone()) };
            select_id(json_path::select(&response.json()?, path)?.pop(), path)?
                .map(Some)
                .ok_or_else(|| selects_nothing("idPath", path))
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
        AgentResponse::to(line, body.into_iter().fold(request, |request, body| request.body(body.to_string()))).await
    }
}

#[async_trait]
impl ChatSession for HttpSession<'_> {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        let response = self.send(line, &self.api.turn, &turn.message).await?;
        let SelectedAnswer { answer, has_answer, id, .. } =
            SelectedAnswer::read(self.api, response, &mut self.known_calls).await?;
        if let Some(path) = &self.api.answer_path
            && !has_answer
        {
            let why = selects_nothing("answerPath", path);
            return Err(if answer.lacks_end { format!("{why}, and {CUT_OFF}") } else { why });
        }
        self.id = id.or(self.id.take());
        if let Some(path) = &self.api.id_path
            && self.id.is_none()
        {
            return Err(selects_nothing("idPath", path));
        }
        self.history.push(json!({"role": "user", "content": turn.message}));
        self.history.push(json!({"role": "assistant", "content": answer.text}));
        Ok(answer)
    }
}

fn selects_nothing(field: &str, path: &str) -> String {
    format!("{field} {path:?} selects nothing in the response")
}
