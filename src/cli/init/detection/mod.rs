//! Finds the login and the protocol of a running agent, and confirms them with a message.
//!
//! | File | Contents |
//! |---|---|
//! | `recipe`, `recipes/` | the known servers |
//! | `openapi`, `logins` | requests that a server describes |
//! | `targets` | what to try, in which order |
//! | `search`, `client` | tries it |

mod client;
mod logins;
mod openapi;
mod recipe;
mod search;
mod targets;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub(super) use client::MESSAGE;
use client::ProbeClient;
use search::ProtocolSearch;
use serde_json::Value;
use tokio::time::Instant;

use crate::cli::exit::{Failure, usage};
use crate::cli::output::print_note;
use crate::measure::conversation::{AgentEndpoint, AgentServer};
use crate::measure::{Credentials, HttpMetricSource};

/// No attempt starts after this time. Each attempt can take a full conversation timeout.
const TIME_LIMIT: Duration = Duration::from_secs(300);

/// A failed login can set a cookie too, so more than one may seem to work.
const MAX_LOGINS: usize = 4;

pub(super) struct Detection<'a> {
    pub(super) source: &'a HttpMetricSource,
    /// Its URL has no path.
    pub(super) server: AgentServer,
    pub(super) credentials: Arc<Credentials>,
    pub(super) agent: &'a str,
    /// The path and the model or agent that the user has named.
    pub(super) path: &'a str,
    pub(super) name: Option<&'a str>,
    pub(super) started: Instant,
}

pub(super) struct DetectedProtocol {
    /// The fields of `conversation` that say how to talk to the agent.
    pub(super) fields: Value,
    /// Says what Serin has picked, if the server has several targets.
    pub(super) choice: Option<String>,
    pub(super) endpoint: AgentEndpoint,
}

impl Detection<'_> {
    /// `None`: no guess has worked.
    pub(super) async fn run(&self) -> Result<Option<DetectedProtocol>, Failure> {
        if self.credentials.has_account()
            && let Some(detected) = self.with_login().await?
        {
            return Ok(Some(detected));
        }
        ProtocolSearch::new(self, self.client(&Value::Null)?).run().await
    }

    async fn with_login(&self) -> Result<Option<DetectedProtocol>, Failure> {
        let openapi = self.client(&Value::Null)?.first_document(&openapi::DOCUMENT_PATHS).await;
        let guesses = logins::login_guesses(&openapi);
        // Each search reads the document again, and a large one must not be held twice.
        drop(openapi);
        let mut missing_paths = BTreeSet::new();
        let mut refusals = BTreeSet::new();
        let mut searches = 0;
        for mut login in guesses {
            let path = login["path"].to_string();
            if missing_paths.contains(&path) || searches == MAX_LOGINS || self.is_out_of_time() {
                continue;
            }
            let Some(response) = self.client(&login)?.log_in().await else { continue };
            let token_path = logins::token_path(&response.document().await);
            match (response.status.as_u16(), token_path) {
                (200..=299, Some(token_path)) => login["tokenPath"] = token_path.into(),
                (200..=299 | 302 | 303, None) if response.sets_cookie() => {}
                (404 | 405, _) => {
                    missing_paths.insert(path);
                    continue;
                }
                _ => {
                    refusals.insert(format!("{path} responds with {}, without a token or a cookie", response.status));
                    continue;
                }
            }
            searches += 1;
            print_note(&format!("trying the login at {path}"));
            if let Some(mut detected) = ProtocolSearch::new(self, self.client(&login)?).run().await? {
                detected.fields["login"] = login;
                return Ok(Some(detected));
            }
        }
        for refusal in refusals {
            print_note(&format!("tried to log in: {refusal}"));
        }
        print_note("trying basic authentication");
        Ok(None)
    }

    fn client(&self, login: &Value) -> Result<ProbeClient, Failure> {
        ProbeClient::new(self.source, &self.server, &self.credentials, login).map_err(usage)
    }

    fn is_out_of_time(&self) -> bool {
        self.started.elapsed() > TIME_LIMIT
    }
}
