//! Sends the requests of a detection, with the code that a rollout uses.

use std::sync::Arc;

use serde_json::{Value, json};

use super::recipe::add_tool_calls;
use crate::api::ConversationQuery;
use crate::api::analysis::conversation::ChatProtocol;
use crate::api::analysis::conversation::http_api::HttpApi;
use crate::cli::common::conversations::AgentAddress;
use crate::cli::output::print_note;
use crate::measure::conversation::{AgentEndpoint, AgentLogin, AgentServer, ProbeResult, RawResponse, Respondent as _};
use crate::measure::{Credentials, HttpMetricSource};
use crate::object::items;
use crate::text::{one_line, shorten};

pub(in crate::cli::init) const MESSAGE: &str = "Hello!";

/// Short, because detection requests several documents in sequence.
const DOCUMENT_TIMEOUT: &str = "10s";

/// How much of a server's error a note has.
const MAX_ERROR: usize = 300;

pub(super) struct ProbeClient {
    address: AgentAddress,
    login: Arc<AgentLogin>,
    /// For requests without a message.
    query: ConversationQuery,
}

pub(super) struct FailedGuess {
    /// With the start of the response, and without credentials.
    pub(super) why: String,
    pub(super) status: Option<u16>,
    pub(super) document: Value,
}

impl From<String> for FailedGuess {
    fn from(why: String) -> Self {
        Self { why, status: None, document: Value::Null }
    }
}

impl ProbeClient {
    /// `login` is that field of a conversation, or null.
    pub(super) fn new(
        source: &HttpMetricSource,
        server: &AgentServer,
        credentials: &Arc<Credentials>,
        login: &Value,
    ) -> Result<Self, String> {
        let query = read_query(&json!({"timeout": DOCUMENT_TIMEOUT, "login": login, "secretRef": {"name": "unused"}}))?;
        let login = AgentLogin::new(source, Arc::clone(credentials), query.login.as_deref())?;
        Ok(Self { address: server.logged_out().into(), login, query })
    }

    pub(super) fn endpoint(&self, query: &ConversationQuery) -> Result<AgentEndpoint, String> {
        self.address.endpoint(query, None, "", &self.login)
    }

    pub(super) async fn log_in(&self) -> Option<RawResponse> {
        self.endpoint(&self.query).ok()?.probe_login().await
    }

    /// The JSON that a `request` with `path` and `http` returns.
    pub(super) async fn document(&self, request: &Value) -> Option<Value> {
        let protocol = ChatProtocol::Http(Box::new(HttpApi::without_message(request).ok()?));
        let agent = self.endpoint(&ConversationQuery { protocol: Some(protocol), ..self.query.clone() }).ok()?;
        let ProbeResult { answer, response } = agent.probe("").await;
        if answer.is_err_and(|why| why == RawResponse::TOO_LARGE) {
            print_note(&format!("skipped {}: {}", request["path"], RawResponse::TOO_LARGE));
        }
        Some(response.filter(|response| response.status.is_success())?.document().await)
    }

    /// The first document at one of the `paths` that is an object. Null if there is none.
    pub(super) async fn first_document(&self, paths: &[&str]) -> Value {
        for path in paths {
            if let Some(document @ Value::Object(_)) =
                self.document(&json!({"path": path, "http": {"method": "GET"}})).await
            {
                return document;
            }
        }
        Value::Null
    }

    /// Returns the answer to one message. Adds its path to a `guess` that needs one.
    pub(super) async fn confirm(&self, guess: &mut Value) -> Result<String, FailedGuess> {
        let query = read_query(guess)?;
        let agent = self.endpoint(&query)?;
        let ProbeResult { mut answer, response } = agent.probe(MESSAGE).await;
        if let (Some(ChatProtocol::Http(api)), Some(response)) = (&query.protocol, &response)
            && api.answer_path.is_none()
        {
            answer = response.locate_answer(api, MESSAGE).await.map(|found| {
                if let Some(path) = found.path {
                    guess["http"]["answerPath"] = path.into();
                    add_tool_calls(&mut guess["http"]);
                }
                found.text
            });
        }
        // LangGraph returns content blocks for some models.
        if let (Ok(text), Some(path)) = (&mut answer, guess["http"]["answerPath"].as_str())
            && let Ok(blocks @ Value::Array(_)) = serde_json::from_str(text)
            && items(&blocks).any(|block| block["type"] == "text")
        {
            *text = items(&blocks).filter_map(|block| block["text"].as_str()).collect();
            guess["http"]["answerPath"] = format!("{}[*].text}}", path.trim_end_matches('}')).into();
        }
        if let (Ok(_), Some(kind)) = (&answer, response.as_ref().and_then(RawResponse::stream_type)) {
            declare_stream(guess, kind)?;
        }
        let mut failure = match answer {
            Ok(text) if !text.trim().is_empty() => return Ok(agent.mask(&text)),
            Ok(_) => FailedGuess::from("the answer is empty".to_owned()),
            Err(why) => FailedGuess::from(agent.mask(&why)),
        };
        if let Some(response) = response {
            if !response.status.is_success() {
                failure.why = format!("HTTP status {}", response.status);
            }
            let body = shorten(&one_line(&agent.mask(&response.text())), MAX_ERROR);
            if !body.is_empty() && !response.is_web_page() {
                failure.why = format!("{}: {body}", failure.why);
            }
            failure.status = Some(response.status.as_u16());
            failure.document = response.document().await;
        }
        Err(failure)
    }
}

/// Makes a test ask for the stream that it gets, so that a promotion can name the gap in an error
/// rate.
fn declare_stream(guess: &mut Value, media_type: &str) -> Result<(), String> {
    match read_query(guess)?.protocol {
        Some(ChatProtocol::OpenAi) => guess["openai"]["stream"] = true.into(),
        Some(ChatProtocol::Http(api)) if !api.may_stream() => {
            guess["http"]["headers"]["accept"] = format!("{media_type}, */*").into();
        }
        Some(_) | None => {}
    }
    Ok(())
}

pub(super) fn read_query(fields: &Value) -> Result<ConversationQuery, String> {
    let mut fields = fields.clone();
    fields["tests"] = json!([]);
    ConversationQuery::read(&fields)
}
