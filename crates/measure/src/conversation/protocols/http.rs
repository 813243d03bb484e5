//! The agent's own API, as `http` of the template describes it.

use async_trait::async_trait;
use reqwest::header::{HeaderMap, HeaderName};
use serde_json::Value;
use uuid::Uuid;

use super::ChatSession;
use super::selection::{SelectedAnswer, id_in_event, select_id};
use super::tool_calls::CallCounts;
use crate::conversation::events::CUT_OFF;
use crate::conversation::line::Line;
use crate::conversation::response::AgentResponse;
use serin_api::analysis::conversation::http_api::{FollowUp, HttpApi, IdSource};
use serin_api::analysis::conversation::http_template::{
    ANSWER, CONVERSATION_ID, HttpTemplate, MESSAGE, RUN_ID, RequestValues, TURN_ID,
};
use serin_api::analysis::conversation::{Answer, TestTurn};
use serin_api::analysis::json_path;
use serin_io::http::header_value;

/// One conversation.
pub(super) struct HttpSession<'a> {
    api: &'a HttpApi,
    values: RequestValues,
    known_calls: CallCounts,
}

impl<'a> HttpSession<'a> {
    pub(super) async fn open(api: &'a HttpApi, line: &Line<'_>) -> Result<Self, String> {
        let mut session = Self { api, values: RequestValues::default(), known_calls: CallCounts::new() };
        // A repeated attempt must not continue the session of the first one.
        if api.id == IdSource::Random {
            session.values.set(CONVERSATION_ID, Uuid::new_v4());
        }
        if let Some(open) = &api.open {
            session.start(line, open).await.map_err(|why| format!("the request `open`: {why}"))?;
        }
        Ok(session)
    }

    async fn start(&mut self, line: &Line<'_>, open: &HttpTemplate) -> Result<(), String> {
        match (self.send(line, open).await?, &self.api.id) {
            // The server may store the conversation only at the end of the stream.
            (AgentResponse::Events(mut events), IdSource::Path(path)) => {
                let mut id = None;
                while let Some(event) = events.next().await? {
                    if id.is_none() {
                        id = id_in_event(&event, path)?;
                    }
                }
                self.values.set(CONVERSATION_ID, id.ok_or_else(|| selects_nothing("idPath", path))?);
            }
            (response, IdSource::Path(path)) => {
                self.values.set(CONVERSATION_ID, id_in(&response.json()?, "idPath", path)?);
            }
            // MCP sends the header first, and has initialized the session only with its event.
            (AgentResponse::Events(mut events), IdSource::Header(_)) => drop(events.next().await?),
            (_, IdSource::Header(_) | IdSource::Random) => {}
        }
        Ok(())
    }

    async fn send(&mut self, line: &Line<'_>, template: &HttpTemplate) -> Result<AgentResponse, String> {
        if self.values.text(&template.path).is_none() {
            return Err("the path needs the conversation ID, and no response had one".to_owned());
        }
        let mut headers = HeaderMap::new();
        for (name, value) in &self.api.headers {
            let Some(value) = self.values.text(value) else { continue };
            let header = HeaderName::try_from(name).ok().zip(header_value(&value));
            let (name, value) = header.ok_or_else(|| format!("the header {name} has an invalid value"))?;
            headers.insert(name, value);
        }
        let response = line.send(line.request_of(template, &self.values, headers)?).await?;
        if let IdSource::Header(name) = &self.api.id
            && let Some(id) = response.headers().get(name).and_then(|id| id.to_str().ok())
        {
            self.values.set(CONVERSATION_ID, id);
        }
        Ok(AgentResponse::read(response).await?.noted_on(line))
    }

    /// Adds the current message and its `answer` to `{{history}}`.
    fn add_to_history(&mut self, answer: &str) {
        self.values.set(ANSWER, answer);
        let items = Vec::from_iter(self.api.history_items.iter().filter_map(|item| self.values.json(item)));
        self.values.history.extend(items);
    }

    /// Takes the IDs from the `first` response of a turn, and sends the second request.
    async fn follow_up(
        &mut self,
        line: &Line<'_>,
        follow_up: &FollowUp,
        first: AgentResponse,
    ) -> Result<AgentResponse, String> {
        let body = first.last_document().await?;
        if let Some(path) = &follow_up.run_id_path {
            self.values.set(RUN_ID, id_in(&body, "runIdPath", path)?);
        }
        if let IdSource::Path(path) = &self.api.id
            && !self.values.has(CONVERSATION_ID)
        {
            self.values.set(CONVERSATION_ID, id_in(&body, "idPath", path)?);
        }
        self.send(line, &follow_up.request).await.map_err(|why| format!("the request `followUp`: {why}"))
    }
}

#[async_trait]
impl ChatSession for HttpSession<'_> {
    async fn say(&mut self, line: &Line<'_>, turn: &TestTurn) -> Result<Answer, String> {
        let api = self.api;
        for recorded in &turn.history {
            self.values.set(MESSAGE, &recorded.message);
            self.values.set(TURN_ID, Uuid::new_v4());
            self.add_to_history(&recorded.answer);
        }
        self.values.set(MESSAGE, &turn.message);
        self.values.set(TURN_ID, Uuid::new_v4());
        self.values.own_fields.clone_from(&turn.request);
        let mut response = self.send(line, &api.turn).await?;
        self.values.own_fields = None;
        if let Some(follow_up) = &api.follow_up {
            response = self.follow_up(line, follow_up, response).await?;
        }
        let SelectedAnswer { answer, has_answer, id, .. } =
            SelectedAnswer::read(api, turn, response, &mut self.known_calls).await?;
        if let Some(path) = &api.answer_path
            && !has_answer
        {
            let why = selects_nothing("answerPath", path);
            return Err(if answer.lacks_end { format!("{why}, and {CUT_OFF}") } else { why });
        }
        if let Some(id) = id {
            self.values.set(CONVERSATION_ID, id);
        }
        if let IdSource::Path(path) = &api.id
            && !self.values.has(CONVERSATION_ID)
        {
            return Err(selects_nothing("idPath", path));
        }
        self.add_to_history(&answer.text);
        Ok(answer)
    }
}

/// Selects a required ID. `field` names the setting in errors.
fn id_in(body: &Value, field: &str, path: &str) -> Result<String, String> {
    select_id(json_path::select(body, path)?.pop(), field, path)?.ok_or_else(|| selects_nothing(field, path))
}

fn selects_nothing(field: &str, path: &str) -> String {
    format!("{field} {path:?} selects nothing in the response")
}
