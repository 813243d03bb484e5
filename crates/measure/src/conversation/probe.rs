//! Requests whose raw response `serin init` examines, to detect a protocol.

use parking_lot::Mutex;
use reqwest::header::{CONTENT_TYPE, HeaderMap, SET_COOKIE};
use reqwest::{Response, StatusCode};
use serde_json::Value;
use tokio::time::timeout;
use uuid::Uuid;

use super::endpoint::{AgentEndpoint, Respondent as _};
use super::line::Line;
use super::login::LoginNeed;
use super::protocols::selection::SelectedAnswer;
use super::protocols::tool_calls::CallCounts;
use super::response::AgentResponse;
use super::simulated_user::CaseScript;
use super::text_fields::{answer_in_body, path_of_marked_delta, paths_in_event};
use super::throttling::RequestCounts;
use crate::client::cause;
use serin_api::analysis::conversation::http_api::{HttpApi, names_stream};
use serin_api::analysis::conversation::{Answer, TestTurn};

/// Enough for the OpenAPI document of a gateway. A document with many small schemas needs about
/// 50 times its size in memory.
const MAX_BYTES: usize = 32 << 20;

/// Each possible answer path costs one pass over a stream.
const MAX_PATHS: usize = 8;

/// The value of the header that marks tests.
const PROBE_ID: &str = "init";

/// A response that can be read more than once.
pub(crate) struct RawResponse {
    pub(crate) status: StatusCode,
    headers: HeaderMap,
    body: Vec<u8>,
}

pub(crate) struct ProbeResult {
    pub(crate) answer: Result<String, String>,
    /// The last response, but never that to a login.
    pub(crate) response: Option<RawResponse>,
}

/// Where a response has its answer.
pub(crate) struct LocatedAnswer {
    /// `None`: it needs no `answerPath`.
    pub(crate) path: Option<String>,
    pub(crate) text: String,
}

impl AgentEndpoint {
    /// Sends one message. The caller must mask the result.
    pub(crate) async fn probe(&self, message: &str) -> ProbeResult {
        let recording = Mutex::new(None);
        let talk = async {
            let mut line = Line::new(self, PROBE_ID, RequestCounts::default())?;
            line.recording = Some(&recording);
            Ok(self.talk(&line, &[TestTurn::saying(message)]).await?.remove(0).text)
        };
        let answer = timeout(self.settings.timeout, talk).await.unwrap_or_else(|_| Err("timed out".to_owned()));
        ProbeResult { answer, response: recording.into_inner() }
    }

    /// Runs a conversation in which each message must get an answer. The error is masked.
    pub async fn all_answers(&self, turns: &[TestTurn]) -> Result<Vec<Answer>, String> {
        let id = format!("{PROBE_ID}-{}", Uuid::new_v4());
        let answers = self.converse(&id, CaseScript::Turns(turns), &mut RequestCounts::default()).await;
        let answers = answers.map_err(|why| self.mask(&why))?;
        if answers.iter().any(|answer| answer.text.trim().is_empty()) {
            return Err("empty answer".to_owned());
        }
        Ok(answers)
    }

    /// Sends only the login request. The response has credentials, so it must not be shown.
    pub(crate) async fn probe_login(&self) -> Option<RawResponse> {
        let line = Line::new(self, PROBE_ID, RequestCounts::default()).ok()?;
        let submit = async { RawResponse::read(self.settings.login.submit(&line, LoginNeed::Required).await?).await };
        timeout(self.settings.timeout, submit).await.ok()?.ok()
    }
}

impl RawResponse {
    pub(crate) const TOO_LARGE: &str = "the response is larger than 32 MiB";

    pub(super) async fn read(mut response: Response) -> Result<Self, String> {
        let mut body = Vec::new();
        // A server can keep the connection open after the last event.
        while !body.trim_ascii_end().ends_with(b"data: [DONE]")
            && let Some(chunk) = response.chunk().await.map_err(|error| cause(&error))?
        {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_BYTES {
                return Err(Self::TOO_LARGE.to_owned());
            }
        }
        Ok(Self { status: response.status(), headers: response.headers().clone(), body })
    }

    pub(super) fn replay(&self) -> Response {
        let mut response = hyper::Response::new(self.body.clone());
        *response.status_mut() = self.status;
        *response.headers_mut() = self.headers.clone();
        response.into()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Express sends each string as `text/html`, so the content type is not enough.
    pub(crate) fn is_web_page(&self) -> bool {
        let is_html = self.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
        let text = self.text().to_lowercase();
        is_html && ["<!doctype", "<html", "<form"].iter().any(|tag| text.contains(tag))
    }

    /// The media type, if the body is a stream of events.
    pub(crate) fn stream_type(&self) -> Option<String> {
        Some(serin_io::http::media_type(&self.headers)).filter(|kind| names_stream(kind))
    }

    pub(crate) fn sets_cookie(&self) -> bool {
        self.headers.contains_key(SET_COOKIE)
    }

    /// The JSON of the body or of its last event. Null if there is none.
    pub(crate) async fn document(&self) -> Value {
        match AgentResponse::read(self.replay()).await {
            Ok(response) => response.last_document().await.unwrap_or_default(),
            // It is an error, or larger than an answer may be.
            Err(_) => serde_json::from_slice(&self.body).unwrap_or_default(),
        }
    }

    /// The JSON of the body, or of each event up to the first error.
    pub(crate) async fn documents(&self) -> Vec<Value> {
        let Ok(AgentResponse::Events(mut events)) = AgentResponse::read(self.replay()).await else {
            return vec![self.document().await];
        };
        let mut documents = Vec::new();
        while let Ok(Some(event)) = events.next().await {
            documents.push(event.data);
        }
        documents
    }

    /// Finds the answer to `message`, for an `api` without `answerPath`.
    pub(crate) async fn locate_answer(&self, api: &HttpApi, message: &str) -> Result<LocatedAnswer, String> {
        let unknown = "no known field has the answer";
        let mut events = match AgentResponse::read(self.replay()).await? {
            AgentResponse::Events(events) => events,
            AgentResponse::Whole(_) if self.is_web_page() => return Err("the response is a web page".to_owned()),
            AgentResponse::Whole(whole) => {
                let Ok(body) = whole.json() else { return Ok(LocatedAnswer { path: None, text: self.text() }) };
                let field = answer_in_body(&body, message).ok_or(unknown)?;
                return Ok(LocatedAnswer { path: Some(format!("{{${}}}", field.path)), text: field.text });
            }
        };
        let mut paths = Vec::new();
        let mut of_deltas = None;
        while let Some(event) = events.next().await? {
            of_deltas = of_deltas.or_else(|| path_of_marked_delta(&event));
            for path in paths_in_event(&event) {
                if paths.len() < MAX_PATHS && !paths.contains(&path) {
                    paths.push(path);
                }
            }
        }
        if of_deltas.is_some() {
            let with_path = HttpApi { answer_path: of_deltas, ..api.clone() };
            return Ok(LocatedAnswer { text: self.answer(&with_path).await?, path: with_path.answer_path });
        }
        if paths.is_empty() {
            return Err(unknown.to_owned());
        }
        // A path must select all that Serin reads without one.
        let text = self.answer(api).await?;
        for path in paths {
            let with_path = HttpApi { answer_path: Some(path), ..api.clone() };
            if self.answer(&with_path).await.as_ref() == Ok(&text) {
                return Ok(LocatedAnswer { path: with_path.answer_path, text });
            }
        }
        Ok(LocatedAnswer { path: None, text })
    }

    async fn answer(&self, api: &HttpApi) -> Result<String, String> {
        let response = AgentResponse::read(self.replay()).await?;
        Ok(SelectedAnswer::read(api, &TestTurn::default(), response, &mut CallCounts::new()).await?.answer.text)
    }
}
