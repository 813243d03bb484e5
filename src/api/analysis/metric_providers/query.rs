//! What Serin asks a server for the value of a metric.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};

use crate::api::analysis::conversation::ConversationQuery;
use crate::api::analysis::provider_text::{ProviderText, without_secrets};
use crate::text::one_line;

/// In the queries of a share: the time since the start of the analysis. Grafana uses the same name
/// for the time range of a dashboard.
pub(super) const RANGE_VARIABLE: &str = "$__range";

/// Where the value of a metric comes from. Several providers can share a variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetricQuery {
    /// The first sample of an instant query.
    Prometheus {
        /// The address of the server.
        address: String,
        /// The query.
        query: String,
    },
    /// A number in the response of an HTTP endpoint.
    Web(WebQuery),
    /// The average score of an evaluation of the candidate's sessions.
    ArenaEval {
        /// The id of the evaluation definition.
        evaluation: String,
    },
    /// The share of events since the start of the analysis, from two instant queries.
    PrometheusShare {
        /// The address of the server.
        address: String,
        /// The query that counts the events.
        events: String,
        /// The query that counts all samples.
        total: String,
    },
    /// The share of test conversations that the candidate passes.
    Conversation(Box<ConversationQuery>),
}

impl MetricQuery {
    /// The query or URL for people. It ends up in commits, so URLs are shown without secrets.
    pub fn describe(&self) -> String {
        match self {
            Self::Prometheus { query, .. } => one_line(query),
            Self::Web(WebQuery { url, .. }) => without_secrets(url).unwrap_or_else(|| "invalid URL".to_owned()),
            Self::ArenaEval { evaluation } => one_line(evaluation),
            Self::PrometheusShare { events, total, .. } => one_line(&format!("({events}) / ({total})")),
            Self::Conversation(conversation) => one_line(&conversation.describe()),
        }
    }

    /// `provider.conversation`, if that is the provider.
    pub(crate) fn conversation(&self) -> Option<&ConversationQuery> {
        if let Self::Conversation(conversation) = self { Some(conversation) } else { None }
    }

    /// Whether a judge compares the answers of both versions.
    pub(crate) fn is_pairwise(&self) -> bool {
        self.conversation().is_some_and(ConversationQuery::is_pairwise)
    }

    /// `query` of the provider `prometheus`.
    pub(crate) fn promql(&self) -> Option<&str> {
        match self {
            Self::Prometheus { query, .. } | Self::PrometheusShare { events: query, .. } => Some(query),
            Self::Web(_) | Self::ArenaEval { .. } | Self::Conversation(_) => None,
        }
    }

    /// The query for a measurement at `now`, in an analysis that began at `since`. The range is
    /// rounded down, so that it includes no sample from before the analysis.
    pub(crate) fn at(&self, since: Timestamp, now: Timestamp) -> Self {
        let Self::PrometheusShare { address, events, total } = self else { return self.clone() };
        let range = format!("{}s", now.duration_since(since).as_secs().max(1));
        let [events, total] = [events, total].map(|query| query.replace(RANGE_VARIABLE, &range));
        Self::PrometheusShare { address: address.clone(), events, total }
    }

    /// The texts that can have placeholders.
    pub(crate) fn texts_mut(&mut self) -> Vec<(ProviderText, &mut String)> {
        match self {
            Self::Prometheus { address, query } => vec![(ProviderText::Url, address), (ProviderText::Query, query)],
            Self::Web(WebQuery { url, headers, json_path, .. }) => {
                let headers = headers.values_mut().map(|value| (ProviderText::HeaderValue, value));
                let path = json_path.iter_mut().map(|path| (ProviderText::JsonPath, path));
                headers.chain([(ProviderText::Url, url)]).chain(path).collect()
            }
            Self::ArenaEval { evaluation } => vec![(ProviderText::Name, evaluation)],
            Self::PrometheusShare { address, events, total } => {
                vec![(ProviderText::Url, address), (ProviderText::Query, events), (ProviderText::Query, total)]
            }
            Self::Conversation(query) => query.texts_mut(),
        }
    }
}

/// `provider.web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebQuery {
    /// The URL.
    pub url: String,
    /// The request method.
    pub method: WebMethod,
    /// The request headers.
    pub headers: BTreeMap<String, String>,
    /// The path of the number in a JSON response. `None`: the response is the number.
    pub json_path: Option<String>,
    /// How long the request may take.
    pub timeout: SignedDuration,
}

/// `provider.web.method`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum WebMethod {
    Get,
    Post,
}

impl fmt::Display for WebMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Get => "GET",
            Self::Post => "POST",
        })
    }
}
