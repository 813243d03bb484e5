//! Sends the requests of a detection, with the code that a rollout uses.

use std::cell::Cell;
use std::sync::Arc;

use serde_json::{Value, json};

use super::Detection;
use super::evidence::{AnswerVariety, AnsweredGuess, TestedGuess, TurnMemory, session_fields};
use super::non_answer::{AnsweredResponse, NonAnswer, is_same_text};
use super::openapi::DOCUMENT_PATHS;
use super::recipe::add_tool_calls;
use crate::Credentials;
use crate::conversation::{AgentAddress, AgentEndpoint, AgentLogin, ProbeResult, RawResponse, Respondent as _};
use serin_api::ConversationQuery;
use serin_api::analysis::conversation::http_api::HttpApi;
use serin_api::analysis::conversation::{ChatProtocol, TestTurn};
use serin_base::object::items;
use serin_base::text::{one_line, shorten};

pub const MESSAGE: &str = "Hello!";

/// A model answers it differently from [`MESSAGE`].
const OTHER_MESSAGE: &str = "What can you help me with?";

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

pub(super) struct FailedGuess {
    /// With the start of the response, and without credentials.
    pub(super) why: String,
    pub(super) status: Option<u16>,
    pub(super) document: Value,
    pub(super) non_answer: Option<NonAnswer>,
}

impl From<String> for FailedGuess {
    fn from(why: String) -> Self {
        Self { why, status: None, document: Value::Null, non_answer: None }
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

    /// Tests the memory of the agent, and whether its answers depend on the messages.
    pub(super) async fn test_turns(&self, answered: AnsweredGuess) -> TestedGuess {
        let statement = format!("My reference number is {REFERENCE_NUMBER}.");
        // A memory shows that the agent reads the messages, and an error shows nothing.
        let mut variety = AnswerVariety::Varied;
        let memory = match self.answers(&answered.fields, &[&statement, "What is my reference number?"]).await {
            Ok(answers) if answers[1].contains(REFERENCE_NUMBER) => self.extent_of_memory(&answered.fields).await,
            Ok(answers) => {
                variety = answered.variety(&answers[0], &answers[1]);
                TurnMemory::Lost
            }
            Err(why) => TurnMemory::Unknown(shorten(&one_line(&why), MAX_ERROR)),
        };
        TestedGuess { answered, variety, memory }
    }

    /// Asks for the number in a new conversation.
    async fn extent_of_memory(&self, fields: &Value) -> TurnMemory {
        // A response cache would repeat the answer to the same question.
        match self.answers(fields, &["What is my reference number? I forgot it."]).await {
            Ok(answers) if answers[0].contains(REFERENCE_NUMBER) => TurnMemory::Shared,
            Ok(_) | Err(_) => TurnMemory::Kept,
        }
    }

    /// One answer for each message of a new conversation, without credentials.
    async fn answers(&self, fields: &Value, messages: &[&str]) -> Result<Vec<String>, String> {
        let agent = self.endpoint(&read_query(fields)?)?;
        let turns = Vec::from_iter(messages.iter().map(|message| TestTurn::saying(message)));
        Ok(agent.all_answers(&turns).await?.iter().map(|answer| agent.mask(&answer.text)).collect())
    }

    /// What the `text` in a `response` is, unless it is an answer.
    async fn non_answer(&self, fields: &Value, response: Option<&RawResponse>, text: &str) -> Option<NonAnswer> {
        let response = response?;
        let documents = response.documents().await;
        let is_stream = response.stream_type().is_some() || documents.len() > 1;
        let answered = AnsweredResponse { status: response.status.as_u16(), is_stream, documents: &documents, text };
        let suspicion = answered.suspicion()?;
        let agent = self.endpoint(&read_query(fields).ok()?).ok()?;
        let other = self.probe(&agent, OTHER_MESSAGE).await.answer;
        // An error or a receipt can quote the message.
        let unquoted = |text: &str| text.replace(MESSAGE, "").replace(OTHER_MESSAGE, "");
        let mut depends_on_message = other.as_ref().is_ok_and(|other| !is_same_text(&unquoted(text), &unquoted(other)));
        // The labels of a classifier look like IDs, but the same message gets the same one again.
        if !depends_on_message
            && suspicion == NonAnswer::Receipt
            && other.is_ok_and(|other| unquoted(&other) != unquoted(text))
        {
            depends_on_message = self.probe(&agent, MESSAGE).await.answer.is_ok_and(|again| again == text);
        }
        (!depends_on_message).then_some(suspicion)
    }

    /// The card of an A2A agent at this `path`, or at the root. Null if there is none.
    pub(super) async fn agent_card(&self, path: &str) -> Value {
        let below_path = format!("{path}/.well-known/agent-card.json");
        self.first_document(&[&below_path, "/.well-known/agent-card.json", "/.well-known/agent.json"]).await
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

    /// Gets the answer to one message. Adds its path to a `guess` that needs one.
    pub(super) async fn confirm(&self, guess: &mut Value) -> Result<AnsweredGuess, FailedGuess> {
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
            declare_stream(guess, &kind)?;
        }
        let failure = match answer {
            Ok(text) if text.trim().is_empty() => FailedGuess::from("the answer is empty".to_owned()),
            Ok(text) => {
                let Some(kind) = self.non_answer(guess, response.as_ref(), &text).await else {
                    let session_fields = session_fields(&response.map(|response| response.text()).unwrap_or_default());
                    return Ok(AnsweredGuess { fields: guess.clone(), text: agent.mask(&text), session_fields });
                };
                FailedGuess { non_answer: Some(kind), ..kind.to_string().into() }
            }
            Err(why) => FailedGuess::from(agent.mask(&why)),
        };
        Err(failure.with_response(&agent, response).await)
    }
}

impl FailedGuess {
    async fn with_response(mut self, agent: &AgentEndpoint, response: Option<RawResponse>) -> Self {
        let Some(response) = response else { return self };
        if !response.status.is_success() {
            self.why = format!("HTTP status {}", response.status);
        }
        let body = shorten(&one_line(&agent.mask(&response.text())), MAX_ERROR);
        if !body.is_empty() && !response.is_web_page() {
            self.why = format!("{}: {body}", self.why);
        }
        self.status = Some(response.status.as_u16());
        self.document = response.document().await;
        self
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
