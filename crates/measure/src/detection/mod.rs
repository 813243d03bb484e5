//! Finds the login and the protocol of a running agent, and confirms them with a message.
//!
//! The agent may be serving users. So cheap requests come first, the OpenAPI document comes last,
//! and a password is sent only a few times.
//!
//! `tests/it/cli/servers` replays real frameworks. The curl commands in the docs of LangServe 0.3,
//! Mastra 1.85, NeMo Guardrails 0.24 and AgentScope Runtime 1.1 were tried with those servers.
//!
//! | File | Contents |
//! |---|---|
//! | `recipe`, `recipes/` | the known servers |
//! | `openapi`, `logins` | requests that a server describes |
//! | `example`, `example_body` | requests like one that the user has sent |
//! | `targets` | what to try, in which order |
//! | `search`, `login_search`, `client` | tries it |
//! | `non_answer` | tells an error or a receipt from an answer |
//! | `variants`, `evidence` | which request reaches the model, with a session for each case |

mod client;
mod evidence;
mod example;
mod example_body;
mod login_search;
mod logins;
mod non_answer;
mod openapi;
mod recipe;
mod search;
mod targets;
#[cfg(test)]
mod tests;
mod variants;

use std::sync::Arc;
use std::time::Duration;

pub use client::MESSAGE;
use client::{ProbeClient, read_query};
pub use example::{DerivedRequest, ExampleBody, ExampleRequest, names_credential};
use search::ProtocolSearch;
use serde_json::Value;
use tokio::time::Instant;

use crate::conversation::{AgentEndpoint, AgentServer};
use crate::{Credentials, HttpMetricSource};
use serin_base::object::items;

/// No attempt starts after this time. Each attempt can take a full conversation timeout.
const TIME_LIMIT: Duration = Duration::from_secs(300);

/// Asks a person for the index of one of several choices.
pub type ChoicePrompt = fn(&[String]) -> Result<Option<usize>, String>;

pub struct Detection<'a> {
    pub source: &'a HttpMetricSource,
    /// Its URL has no path.
    pub server: AgentServer,
    pub credentials: Arc<Credentials>,
    pub agent: &'a str,
    /// The path and the model or agent that the user has named.
    pub path: String,
    pub name: Option<&'a str>,
    pub started: Instant,
    /// Shows the progress.
    pub note: fn(&str),
    /// `None`: there is no terminal.
    pub choose: Option<ChoicePrompt>,
}

#[derive(Debug, thiserror::Error)]
pub enum DetectionError {
    #[error("{0}")]
    Invalid(String),
    #[error("--target {name:?} not found; the server has {known}")]
    UnknownTarget { name: String, known: String },
    #[error("the agent does not answer the request of --curl, so nothing was written")]
    Unanswered { advice: &'static str },
}

pub struct DetectedProtocol {
    /// Whether it remembers a turn that the next request does not repeat.
    pub keeps_conversations: bool,
    /// Whether no test of its memory has ended with an error.
    pub answers_two_turns: bool,
    /// The fields of `conversation` that say how to talk to the agent.
    pub fields: Value,
    /// Says what Serin has picked, if the server has several targets.
    pub choice: Option<String>,
    client: ProbeClient,
}

impl DetectedProtocol {
    /// The example messages in the card of an A2A agent.
    pub async fn examples_of_card(&self) -> Vec<String> {
        if self.fields["protocol"] != "a2a" {
            return Vec::new();
        }
        let card = self.client.agent_card(self.fields["path"].as_str().unwrap_or_default().trim_end_matches('/')).await;
        let examples = items(&card["skills"]).flat_map(|skill| items(&skill["examples"]));
        examples.filter_map(|example| Some(example.as_str()?.to_owned())).collect()
    }

    /// The agent, with the current `fields`.
    pub fn endpoint(&self) -> Result<AgentEndpoint, String> {
        self.client.endpoint(&read_query(&self.fields)?)
    }
}

impl Detection<'_> {
    /// Searches among the known servers and formats. `None`: no guess has worked.
    pub async fn run(&self) -> Result<Option<DetectedProtocol>, DetectionError> {
        let mut detected = None;
        if self.credentials.has_account() {
            detected = login_search::search(self).await?;
        }
        if detected.is_none() {
            detected = ProtocolSearch::new(self, self.client(&Value::Null)?).run().await?;
        }
        Ok(detected)
    }

    /// Tries the variants of a request that is known to work, and prefers one with a memory.
    pub async fn run_example(&self, example: &DerivedRequest) -> Result<DetectedProtocol, DetectionError> {
        let mut search = ProtocolSearch::new(self, self.client(&Value::Null)?);
        match search.best_of_example(example).await {
            Some(best) => Ok(search.conclude(best)),
            None => Err(DetectionError::Unanswered { advice: search.advice() }),
        }
    }

    /// Confirms the `fields` of an existing test.
    pub async fn run_known(&self, fields: &Value) -> Result<Option<DetectedProtocol>, DetectionError> {
        let mut search = ProtocolSearch::new(self, self.client(&fields["login"])?);
        let is_confirmed = search.first_answered(vec![fields.clone()]).await.is_some();
        Ok(is_confirmed.then(|| search.detected(fields.clone())))
    }

    fn client(&self, login: &Value) -> Result<ProbeClient, DetectionError> {
        ProbeClient::new(self, &self.credentials, login).map_err(DetectionError::Invalid)
    }

    fn is_out_of_time(&self) -> bool {
        self.started.elapsed() > TIME_LIMIT
    }
}
