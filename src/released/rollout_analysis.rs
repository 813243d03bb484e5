//! RolloutAnalysis, whose provider `web` has no parameters, body or count.

use std::collections::BTreeMap;

use jiff::SignedDuration;

use crate::api::analysis::metric_providers::web;
use crate::api::analysis::placeholders::BuiltInArguments;
use crate::api::{ConversationQuery, FieldError, SuccessCondition, VerdictRule, analysis};
use crate::object::Object;

pub use crate::api::analysis::metric_providers::web::WebMethod;

/// A read-only view of a RolloutAnalysis.
#[derive(Clone, Debug, PartialEq)]
pub struct RolloutAnalysis {
    /// `spec.args`: the arguments and their default values.
    pub arguments: BTreeMap<String, Option<String>>,
    /// `spec.metrics`, at least one.
    pub metrics: Vec<Metric>,
}

/// An entry of `spec.metrics`.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// Its name.
    pub name: String,
    /// The time between two measurements.
    pub interval: SignedDuration,
    /// The time before the first measurement.
    pub initial_delay: SignedDuration,
    /// Whether the metric is only reported, and never decides.
    pub is_dry_run: bool,
    /// The number of measurements. In the background: how many of the last ones count.
    pub count: u32,
    /// How many of them may fail.
    pub failure_limit: u32,
    /// What each measurement has to meet.
    pub condition: SuccessCondition,
    /// Where the value comes from.
    pub query: MetricQuery,
    /// If set, the samples decide. `count` is then 1, and `failure_limit` is 0.
    pub verdict: Option<VerdictRule>,
}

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

impl RolloutAnalysis {
    /// Reads the view from an object.
    ///
    /// # Errors
    /// All invalid fields.
    pub fn read(object: &Object) -> Result<Self, Vec<FieldError>> {
        let analysis::RolloutAnalysis { arguments, metrics } = analysis::RolloutAnalysis::read(object)?;
        Ok(Self { arguments, metrics: metrics.iter().map(Metric::of).collect() })
    }

    /// The metrics with the arguments of a step in the place of `{{args.<name>}}`. The built-in
    /// arguments have no values.
    ///
    /// # Errors
    /// The name of an argument that has no value or that the template does not use, or a
    /// placeholder that is not replaced.
    pub fn resolve(&self, of_step: &BTreeMap<String, String>) -> Result<Vec<Metric>, String> {
        let metrics = self.metrics.iter().map(Metric::to_successor).collect();
        let template = analysis::RolloutAnalysis { arguments: self.arguments.clone(), metrics };
        let resolved = template.resolved_metrics(of_step, BuiltInArguments::default());
        Ok(resolved.map_err(|error| error.to_string())?.iter().map(Metric::of).collect())
    }
}

impl Metric {
    /// The time from the start of an analysis to the last measurement.
    pub fn duration(&self) -> SignedDuration {
        self.to_successor().duration()
    }

    fn of(metric: &analysis::Metric) -> Self {
        convert!(metric into Metric {
            name, interval, initial_delay, is_dry_run, count, failure_limit, condition, verdict;
            query: MetricQuery::of(&metric.query)
        })
    }

    fn to_successor(&self) -> analysis::Metric {
        convert!(self into analysis::Metric {
            name, interval, initial_delay, is_dry_run, count, failure_limit, condition, verdict;
            query: self.query.to_successor()
        })
    }
}

impl MetricQuery {
    /// The query or URL for people. It ends up in commits, so URLs are shown without secrets.
    pub fn describe(&self) -> String {
        self.to_successor().describe()
    }

    pub(super) fn of(query: &analysis::MetricQuery) -> Self {
        match query.clone() {
            analysis::MetricQuery::Prometheus { address, query } => Self::Prometheus { address, query },
            analysis::MetricQuery::Web(web) => Self::Web(WebQuery::of(&web)),
            analysis::MetricQuery::ArenaEval { evaluation } => Self::ArenaEval { evaluation },
            analysis::MetricQuery::PrometheusShare { address, events, total } => {
                Self::PrometheusShare { address, events, total }
            }
            analysis::MetricQuery::Conversation(query) => Self::Conversation(query),
        }
    }

    pub(super) fn to_successor(&self) -> analysis::MetricQuery {
        match self.clone() {
            Self::Prometheus { address, query } => analysis::MetricQuery::Prometheus { address, query },
            Self::Web(web) => analysis::MetricQuery::Web(Box::new(web.to_successor())),
            Self::ArenaEval { evaluation } => analysis::MetricQuery::ArenaEval { evaluation },
            Self::PrometheusShare { address, events, total } => {
                analysis::MetricQuery::PrometheusShare { address, events, total }
            }
            Self::Conversation(query) => analysis::MetricQuery::Conversation(query),
        }
    }
}

impl WebQuery {
    fn of(query: &web::WebQuery) -> Self {
        convert!(query into WebQuery { url, method, headers, json_path, timeout })
    }

    fn to_successor(&self) -> web::WebQuery {
        convert!(self into web::WebQuery {
            url, method, headers, json_path, timeout; params: BTreeMap::new(), body: None, total: None
        })
    }
}
