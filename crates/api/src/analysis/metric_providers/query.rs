//! What Serin asks a server for the value of a metric.

use jiff::Timestamp;

use super::web::{TIME_ARGUMENTS, WebQuery};
use crate::analysis::conversation::ConversationQuery;
use crate::analysis::pairwise::settings::PairwiseSettings;
use crate::analysis::placeholders::argument_names;
use crate::analysis::provider_text::{ProviderText, without_secrets};
use serin_base::text::one_line;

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
        query: String,
    },
    /// A number in the response of an HTTP endpoint.
    Web(Box<WebQuery>),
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
            Self::Web(web) => without_secrets(&web.url).unwrap_or_else(|| "invalid URL".to_owned()),
            Self::ArenaEval { evaluation } => one_line(evaluation),
            Self::PrometheusShare { events, total, .. } => one_line(&format!("({events}) / ({total})")),
            Self::Conversation(conversation) => one_line(&conversation.describe()),
        }
    }

    /// `provider.conversation`, if that is the provider.
    pub fn conversation(&self) -> Option<&ConversationQuery> {
        if let Self::Conversation(conversation) = self { Some(conversation) } else { None }
    }

    /// Whether a judge compares the answers of both versions.
    pub fn is_pairwise(&self) -> bool {
        self.conversation().is_some_and(ConversationQuery::is_pairwise)
    }

    pub fn pairwise(&self) -> Option<&PairwiseSettings> {
        self.conversation()?.pairwise.as_ref()
    }

    /// Whether it reads a mean and a count from a store of scores.
    pub fn reads_scores(&self) -> bool {
        matches!(self, Self::Web(web) if web.total.is_some())
    }

    /// `query` of the provider `prometheus`.
    pub fn promql(&self) -> Option<&str> {
        match self {
            Self::Prometheus { query, .. } | Self::PrometheusShare { events: query, .. } => Some(query),
            Self::Web(_) | Self::ArenaEval { .. } | Self::Conversation(_) => None,
        }
    }

    /// The query for a measurement at `now`, in an analysis that began at `since`. The range is
    /// rounded down, so that it includes no sample from before the analysis.
    pub fn at(&self, since: Timestamp, now: Timestamp) -> Self {
        match self {
            Self::PrometheusShare { address, events, total } => {
                let range = format!("{}s", now.duration_since(since).as_secs().max(1));
                let [events, total] = [events, total].map(|query| query.replace(RANGE_VARIABLE, &range));
                Self::PrometheusShare { address: address.clone(), events, total }
            }
            Self::Web(web) => Self::Web(Box::new(web.at(since, now))),
            Self::Prometheus { .. } | Self::ArenaEval { .. } | Self::Conversation(_) => self.clone(),
        }
    }

    /// The arguments that only [`Self::at`] replaces.
    pub(crate) fn time_arguments(&self) -> &'static [&'static str] {
        if matches!(self, Self::Web(_)) { &TIME_ARGUMENTS } else { &[] }
    }

    /// The fields with a count or a mean that depends on none of the `arguments`.
    pub fn fields_without(&self, arguments: &[&str]) -> Vec<&'static str> {
        let fields = match self {
            Self::PrometheusShare { events, total, .. } => {
                vec![("prometheus.query", events.clone()), ("prometheus.totalQuery", total.clone())]
            }
            Self::Web(web) => web.sample_texts(),
            Self::Prometheus { .. } | Self::ArenaEval { .. } | Self::Conversation(_) => Vec::new(),
        };
        let has_any = |text: &str| argument_names(text).any(|name| arguments.contains(&name));
        fields.into_iter().filter(|(_, text)| !has_any(text)).map(|(field, _)| field).collect()
    }

    /// The texts that can have placeholders.
    pub fn texts_mut(&mut self) -> Vec<(ProviderText, &mut String)> {
        match self {
            Self::Prometheus { address, query } => vec![(ProviderText::Url, address), (ProviderText::Query, query)],
            Self::Web(web) => web.texts_mut(),
            Self::ArenaEval { evaluation } => vec![(ProviderText::Name, evaluation)],
            Self::PrometheusShare { address, events, total } => {
                vec![(ProviderText::Url, address), (ProviderText::Query, events), (ProviderText::Query, total)]
            }
            Self::Conversation(query) => query.texts_mut(),
        }
    }
}
