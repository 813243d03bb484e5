//! Sends the requests of a detection, with the code that a rollout uses.

use std::cell::Cell;
use std::sync::Arc;

use serde_json::{Value, json};

use super::Detection;
use super::openapi::DOCUMENT_PATHS;
use super::recipe::add_tool_calls;
use crate::api::ConversationQuery;
use crate::api::analysis::conversation::http_api::HttpApi;
use crate::api::analysis::conversation::{ChatProtocol, TestTurn};
use crate::measure::Credentials;
use crate::measure::conversation::{
    AgentAddress, AgentEndpoint, AgentLogin, ProbeResult, RawResponse, Respondent as _,
};
use crate::object::items;
use crate::text::{one_line, shorten};

pub(crate) const MESSAGE: &str = "Hello!";

/// No agent can guess it.
const REFERENCE_NUMBER: &str = "48213";

/// Short, because detection requests several documents in sequence.
const DOCUMENT_TIMEOUT: &str = "10s";

/// How much of a server's error a note has.
const MAX_ERROR: usize = 300;

pub(super) struct ProbeClient {
    address: AgentAddress,
    agent: String,
    login: Arc<AgentLogin>,
    /// For requests without a message.
    query: ConversationQuery,
    /// Whether each request has the password, as in basic authentication.
    sends_password: bool,
    /// Whether the app has refused that password. No further request is sent then.
    is_refused: Cell<bool>,
    note: fn(&str),
}

const NO_MEMORY: &str = "warning: found no memory: in a second turn, the agent did not repeat a number from the first";

/// Whether an agent knows the first turn of a conversation in the second one.
#[derive(PartialEq, Eq)]
pub(super) enum TurnMemory {
    Kept,
    Lost,
    /// With the error of the conversation.
    Unknown(String),
}

impl TurnMemory {
    /// Lower is better.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::Kept => 0,
            Self::Lost => 1,
            Self::Unknown(_) => 2,
        }
    }

    /// Whether the agent has remembered a turn that a conversation with these `fields` sends once.
    pub(super) fn is_on_server(&self, fields: &Value) -> bool {
        let sends_history = fields["protocol"] == "openai" || fields.to_string().contains("{{history}}");
        *self == Self::Kept && !sends_history
    }

    /// `fields` are the settings of the tested conversation.
    pub(super) fn describe(&self, fields: &Value) -> String {
        match self {
            Self::Kept => "the agent remembers the previous turn".to_owned(),
            Self::Lost if links_turns(fields) => {
                format!("{NO_MEMORY}; check that it reads earlier turns before you write a test with several")
            }
            Self::Lost => format!(
                "{NO_MEMORY}; tests with several turns need `{{{{history}}}}` or `{{{{conversationId}}}}` \
                 in the field that it reads"
            ),
            Self::Unknown(why) => format!("warning: a conversation with two turns has failed: {why}"),
        }
    }
}

/// Whether the requests of a conversation with these `fields` refer to its earlier turns.
pub(super) fn links_turns(fields: &Value) -> bool {
    let request = fields.to_string();
    fields["protocol"] != "http" || request.contains("{{history}}") || request.contains("{{conversationId}}")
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
        detection: &Detection<'_>,
        credentials: &Arc<Credentials>,
        login: &Value,
    ) -> Result<Self, String> {
        let query = read_query(&json!({"timeout": DOCUMENT_TIMEOUT, "login": login, "secretRef": {"name": "unused"}}))?;
        Ok(Self {
            address: detection.server.logged_out().into(),
            agent: detection.agent.to_owned(),
            login: AgentLogin::new(detection.source, Arc::clone(credentials), query.login.as_deref())?,
            sends_password: credentials.has_account() && query.login.is_none(),
            is_refused: Cell::new(false),
            note: detection.note,
            query,
        })
    }

    pub(super) fn endpoint(&self, query: &ConversationQuery) -> Result<AgentEndpoint, String> {
        self.address.endpoint(query, None, &self.agent, &self.login)
    }

    pub(super) async fn log_in(&self) -> Option<RawResponse> {
        self.endpoint(&self.query).ok()?.probe_login().await
    }

    /// The JSON that a `request` with `path` and `http` returns.
    pub(super) async fn document(&self, request: &Value) -> Option<Value> {
        Some(self.response(request).await.filter(|response| response.status.is_success())?.document().await)
    }

    pub(super) async fn status_of_empty_post(&self, path: &str) -> Option<u16> {
        Some(self.response(&json!({"path": path, "http": {"body": {}}})).await?.status.as_u16())
    }

    async fn response(&self, request: &Value) -> Option<RawResponse> {
        let protocol = ChatProtocol::Http(Box::new(HttpApi::without_message(request).ok()?));
        let agent = self.endpoint(&ConversationQuery { protocol: Some(protocol), ..self.query.clone() }).ok()?;
        let ProbeResult { answer, response } = self.probe(&agent, "").await;
        if answer.is_err_and(|why| why == RawResponse::TOO_LARGE) {
            (self.note)(&format!("skipped {}: {}", request["path"], RawResponse::TOO_LARGE));
        }
        response
    }

    async fn probe(&self, agent: &AgentEndpoint, message: &str) -> ProbeResult {
        if self.is_refused() {
            return ProbeResult { answer: Err("the app has refused the password".to_owned()), response: None };
        }
        let result = agent.probe(message).await;
        if self.sends_password && result.response.as_ref().is_some_and(|response| response.status == 401) {
            (self.note)("the app refuses basic authentication with status 401");
            self.is_refused.set(true);
        }
        result
    }

    pub(super) fn is_refused(&self) -> bool {
        self.is_refused.get()
    }

    /// Null if the server has none. A large app can need seconds to generate it.
    pub(super) async fn openapi_document(&self) -> Value {
        (self.note)("looking for an OpenAPI document");
        self.first_document(&DOCUMENT_PATHS).await
    }

    pub(super) async fn test_memory(&self, fields: &Value) -> TurnMemory {
        let turns = [
            TestTurn::saying(&format!("My reference number is {REFERENCE_NUMBER}.")),
            TestTurn::saying("What is my reference number?"),
        ];
        let answers = match read_query(fields).and_then(|query| self.endpoint(&query)) {
            Ok(agent) => agent.all_answers(&turns).await,
            Err(why) => Err(why),
        };
        match answers.map(|mut answers| answers.pop().unwrap_or_default()) {
            Ok(last) if last.text.contains(REFERENCE_NUMBER) => TurnMemory::Kept,
            Ok(_) => TurnMemory::Lost,
            Err(why) => TurnMemory::Unknown(shorten(&one_line(&why), MAX_ERROR)),
        }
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
        let ProbeResult { mut answer, response } = self.probe(&agent, MESSAGE).await;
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
