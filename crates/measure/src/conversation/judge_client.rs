//! Sends the requests of the judge, and repeats them after a passing fault. A judge runs no tool.

use std::time::Duration;

use reqwest::{StatusCode, Url};
use serde_json::Value;
use tokio::time::sleep;

use super::judge_errors::VendorError;
use super::patience::{RequestPatience, ServerProgress, shortened_in_tests};
use super::throttling::wait_after;
use crate::client::{HttpResponse, SendFault};
use crate::credentials::field;
use crate::{Credentials, HttpMetricSource};
use serin_api::analysis::conversation::{JudgeApi, JudgeModel};
use serin_base::object::Object;
use serin_workload::secret_key;

/// The longest `Retry-After` that a case waits for.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// What the Secret of a judge's Provider has.
#[derive(Default)]
pub struct JudgeSecret {
    key: Option<String>,
    /// `ca.crt`.
    authorities: Option<String>,
}

impl JudgeSecret {
    pub fn of_key(key: Option<String>) -> Self {
        Self { key, authorities: None }
    }

    /// A server with a private certificate authority may need no key.
    pub fn read(provider: &Object, secret: &Object) -> Result<Self, String> {
        let name = secret_key(provider);
        match (field(secret, name)?, field(secret, "ca.crt")?) {
            (None, None) => Err(format!("{} has no key {name}", secret.key())),
            (key, authorities) => Ok(Self { key, authorities }),
        }
    }
}

pub(super) struct JudgeClient<'a> {
    source: &'a HttpMetricSource,
    url: Url,
    key: Option<String>,
    credentials: Credentials,
    progress: ServerProgress,
}

pub(super) enum JudgeFault {
    Vendor(Box<VendorError>),
    Other(String),
}

impl<'a> JudgeClient<'a> {
    pub(super) fn new(source: &'a HttpMetricSource, model: &JudgeModel, secret: &JudgeSecret) -> Result<Self, String> {
        let key = secret.key.as_deref();
        let bearer = key.map(|key| format!("Bearer {key}"));
        let mut own = match model.api {
            JudgeApi::OpenAi | JudgeApi::SelfHosted => vec![("authorization", bearer.as_deref())],
            JudgeApi::Claude => vec![("x-api-key", key), ("anthropic-version", Some("2023-06-01"))],
        };
        // Azure's dated API expects a key in this header, and a token of Entra as the bearer.
        let is_dated_azure = model.url.query_pairs().any(|(name, _)| name == "api-version");
        let is_token = key.is_some_and(|key| key.starts_with("eyJ"));
        if is_dated_azure && !is_token && !model.headers.keys().any(|name| name.eq_ignore_ascii_case("api-key")) {
            own.push(("api-key", key));
        }
        let own = own.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let others = model.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let credentials = Credentials::for_server(&model.url, secret.authorities.as_deref())?;
        let credentials = credentials.with_headers(others.chain(own))?;
        Ok(Self {
            source,
            url: model.url.clone(),
            key: secret.key.clone(),
            credentials,
            progress: ServerProgress::default(),
        })
    }

    pub(super) fn mask(&self, text: &str) -> String {
        self.credentials.mask_with(self.key.as_slice(), text)
    }

    /// Posts a `body`, and returns the JSON of the reply. `limit` applies to each attempt.
    pub(super) async fn post(&self, body: &str, limit: Duration) -> Result<Value, JudgeFault> {
        let mut patience = RequestPatience::default();
        let mut attempts = 0;
        loop {
            attempts += 1;
            // A judge that has never replied is more likely set up wrongly than down.
            let has_replied = self.progress.accepted() > 0;
            let (fault, retry_after, is_patient) = match self.post_once(body, limit).await {
                Ok(response) => match VendorError::of(&response) {
                    None => {
                        self.progress.note_accepted();
                        return response.json().map_err(JudgeFault::Other);
                    }
                    Some(error) if error.may_pass() => {
                        let is_patient = has_replied || error.status == StatusCode::TOO_MANY_REQUESTS;
                        let retry_after = error.retry_after;
                        (JudgeFault::Vendor(Box::new(error)), retry_after, is_patient)
                    }
                    Some(error) => return Err(JudgeFault::Vendor(Box::new(error))),
                },
                Err(SendFault::Interrupted(why)) => (JudgeFault::Other(why), None, has_replied),
                Err(SendFault::NoConnection(why)) if has_replied => (JudgeFault::Other(why), None, true),
                // Each further attempt would take the whole limit again.
                Err(SendFault::TimedOut(why)) if attempts == 1 => (JudgeFault::Other(why), None, false),
                Err(fault) => return Err(JudgeFault::Other(fault.into())),
            };
            let long = if is_patient { patience.next_wait(&self.progress, retry_after) } else { None };
            let short = wait_after(attempts, retry_after).filter(|wait| *wait <= MAX_WAIT);
            let Some(wait) = long.or(short.map(|wait| retry_after.unwrap_or(shortened_in_tests(wait)))) else {
                return Err(fault);
            };
            sleep(wait).await;
        }
    }

    async fn post_once(&self, body: &str, limit: Duration) -> Result<HttpResponse, SendFault> {
        let request = |client: &reqwest::Client| {
            client.post(self.url.clone()).header("content-type", "application/json").body(body.to_owned())
        };
        self.source.client.try_send(&self.url, Some(&self.credentials), limit, request).await
    }
}
