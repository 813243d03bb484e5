//! Takes the measurements of RolloutAnalysis templates over HTTP.
//!
//! | File | Contents |
//! |---|---|
//! | `prometheus`, `web`, `arena_eval`, `conversation` | the kinds of queries; `api/analysis/metric_providers` says how to add a provider |
//! | `access` | what a measurement gets from the cluster |
//! | `discovery` | what `serin init` reads from Prometheus |
//! | `oidc` | the signing keys of an OIDC issuer |
//! | `connections` | the open connections of pods |
//! | `logs` | the kinds of errors in the logs of pods |
//! | `client` | sends a request, with limits on time, size and number |
//! | `port_forward` | sends a request to a pod through the API server |
//! | `addresses` | which addresses a template may name |
//! | `credentials` | the Secret for a server |
//!
//! [`detection`] finds the login and the protocol of a running agent.

pub mod detection;

mod access;
mod addresses;
mod arena_eval;
mod client;
mod connections;
pub mod conversation;
mod credentials;
mod discovery;
pub mod logs;
mod no_value;
mod oidc;
mod places;
pub mod port_forward;
mod prometheus;
mod simulated;
pub mod source;
#[cfg(test)]
mod tests;
mod web;

use std::sync::Arc;

use async_trait::async_trait;
use client::HttpClient;
use jiff::Timestamp;
use serin_io::forwarding::PortForwarder;

use crate::no_value::NoValue;
use crate::source::{MeasurementAttempt, into_attempt};
use serin_api::analysis::MetricQuery;
use serin_base::ids::MetricValue;
use serin_base::text::{one_line, shorten};
use serin_measurement::request::{MeasuredDetails, MeasuredQuantity, MeasuredValue, MeasurementRequest};

pub use access::MeasurementAccess;
pub use addresses::MetadataServices;
pub use arena_eval::SessionApiError;
pub use connections::open_connections;
pub use conversation::FinishedConversations;
pub use credentials::Credentials;
pub use places::Places;
pub use simulated::SimulatedMetrics;

/// The maximum length of errors and warnings. They end up in statuses and commit messages.
const MAX_TEXT: usize = 300;

/// The maximum number of warnings of a measurement.
const MAX_WARNINGS: usize = 5;

/// Where the sessions of an agent are recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionApi {
    /// The address of session-api.
    pub url: String,
    /// A token that it accepts.
    pub token: String,
    /// The namespace of the agent.
    pub namespace: String,
    /// The name of the agent.
    pub agent: String,
    /// The start of the rollout. Earlier sessions do not count.
    pub since: Timestamp,
}

/// A value, and what is behind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The value.
    pub measured: MeasuredValue,
    /// Its samples or cases.
    pub(crate) details: MeasuredDetails,
}

impl From<MeasuredValue> for Observation {
    fn from(measured: MeasuredValue) -> Self {
        Self { measured, details: MeasuredDetails::default() }
    }
}

/// Takes measurements over HTTP.
pub struct HttpMetricSource {
    pub(crate) client: Arc<HttpClient>,
    explanations: Explanations,
    /// The free places for test conversations, by namespace.
    conversations: Places,
    /// `None`: requests go to the addresses of pods.
    forwarder: Option<Arc<dyn PortForwarder>>,
    oauth_tokens: Arc<conversation::OAuthTokens>,
    earlier_logins: Arc<conversation::EarlierLogins>,
}

/// Whether the explanations of failed evaluations are quoted. They can contain personal data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Explanations {
    /// Only the ids of the sessions are named.
    #[default]
    Omitted,
    /// They appear in commits and on the status branch.
    Quoted,
}

impl HttpMetricSource {
    /// A source without open connections.
    pub fn new(metadata_services: MetadataServices) -> Self {
        Self {
            client: Arc::new(HttpClient::new(metadata_services)),
            explanations: Explanations::default(),
            conversations: Places::new(conversation::MAX_OF_NAMESPACE),
            forwarder: None,
            oauth_tokens: Arc::default(),
            earlier_logins: Arc::default(),
        }
    }

    /// The same source, with or without the explanations of failed evaluations.
    #[must_use]
    pub fn with_explanations(self, explanations: Explanations) -> Self {
        Self { explanations, ..self }
    }

    /// The same source, which reaches pods through port forwarding.
    pub fn with_forwarder(self, forwarder: Arc<dyn PortForwarder>) -> Self {
        Self { forwarder: Some(forwarder), ..self }
    }

    pub async fn ask_session_api(&self, api: &SessionApi) -> Result<(), SessionApiError> {
        arena_eval::check(&self.client, api).await.map_err(|error| match error {
            SessionApiError::Other(why) => SessionApiError::Other(shorten(&one_line(&api.mask(&why)), MAX_TEXT)),
            denied @ SessionApiError::Denied(_) => denied,
        })
    }

    pub(crate) async fn take(
        &self,
        request: &MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<Observation, NoValue> {
        match &request.quantity {
            MeasuredQuantity::Metric { query: MetricQuery::ArenaEval { evaluation }, .. } => {
                self.scores(evaluation, &access.session_api().await?).await
            }
            MeasuredQuantity::Metric { query, credentials } => {
                self.ask(query, access::credentials(access, credentials.as_deref()).await?.as_ref()).await
            }
            MeasuredQuantity::Conversations(conversations) => {
                let tests = Box::pin(conversation::measure(self, &request.target, conversations, access));
                let observed = conversation::logged_errors::reviewed(conversations.logs.as_ref(), access, tests).await;
                clean(observed, str::to_owned)
            }
            MeasuredQuantity::Logs(logs) => Ok(logs::measure(logs, access).await),
            MeasuredQuantity::Connections(side) => {
                Ok(connections::of_pods(self, &access.pods(*side).await?).await?.into())
            }
        }
    }

    /// Asks the server that a query names.
    pub(crate) async fn ask(
        &self,
        query: &MetricQuery,
        credentials: Option<&Credentials>,
    ) -> Result<Observation, NoValue> {
        let observed = match query {
            MetricQuery::Prometheus { address, query } => {
                prometheus::measure(&self.client, address, query, credentials).await.map(Observation::from)
            }
            MetricQuery::PrometheusShare { address, events, total } => {
                prometheus::measure_share(&self.client, address, [events, total], credentials).await
            }
            MetricQuery::Web(query) => web::measure(&self.client, query, credentials).await,
            MetricQuery::ArenaEval { .. } | MetricQuery::Conversation(_) => {
                Err("it needs the cluster".to_owned().into())
            }
        };
        clean(observed, |text| mask(credentials, text))
    }

    pub(crate) async fn scores(&self, evaluation: &str, api: &SessionApi) -> Result<Observation, NoValue> {
        clean(arena_eval::measure(&self.client, evaluation, api, self.explanations).await, |text| api.mask(text))
    }
}

/// `text` without the secrets of `credentials`.
fn mask(credentials: Option<&Credentials>, text: &str) -> String {
    credentials.map_or_else(|| text.to_owned(), |credentials| credentials.mask(text))
}

/// Shortens the error and the warnings of a server to one line each. `mask` hides credentials in
/// them. It runs first, because it would not recognize a secret that was cut off.
fn clean(observed: Result<Observation, NoValue>, mask: impl Fn(&str) -> String) -> Result<Observation, NoValue> {
    let clean = |text: String| shorten(&one_line(&mask(&text)), MAX_TEXT);
    let mut observed = observed.map_err(|error| error.reworded(clean))?;
    observed.measured.warnings = observed.measured.warnings.into_iter().take(MAX_WARNINGS).map(clean).collect();
    Ok(observed)
}

#[async_trait]
impl source::MetricSource for HttpMetricSource {
    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt {
        into_attempt(self.take(request, access).await)
    }

    async fn signing_keys(&self, issuer: &str) -> Result<String, String> {
        let keys = oidc::signing_keys(&self.client, issuer).await;
        keys.map_err(|why| shorten(&one_line(&why), MAX_TEXT))
    }
}

/// Why a count of requests can be 0. Most programs count a request when it ends.
const NO_FINISHED_REQUEST: &str = "the candidate may get no requests, or finish none";

/// The value that a server sent as text.
fn parse_value(text: &str) -> Result<MetricValue, NoValue> {
    let value: f64 = text.trim().parse().map_err(|_| "the result is not a number".to_owned())?;
    MetricValue::new(value).ok_or_else(|| {
        let shown = if value.is_nan() { "NaN" } else { "infinite" };
        NoValue::without_data(format!(
            "the result is {shown}, usually because of a division by zero; {NO_FINISHED_REQUEST}"
        ))
    })
}
