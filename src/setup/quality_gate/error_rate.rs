//! `--prometheus`: the error rate, from the request counter that the pods export. Pure.
//!
//! The queries tell the versions apart by the names of their pods, which needs no relabelling.

use serde_json::{Value, json};

use serin_api::analysis::verdict::comparison::POD_SUFFIXES;
use serin_base::ids::AgentKey;

/// The ends of the names of request counters, the most specific first.
pub(crate) const COUNTERS: [&str; 12] = [
    "http_server_request_duration_seconds_count", // OpenTelemetry
    "http_server_duration_milliseconds_count",    // its earlier conventions
    "http_server_request_duration_count",         // both, from exporters that add no unit
    "http_server_duration_count",
    "http_server_requests_seconds_count",                      // Micrometer
    "django_http_responses_total_by_status_view_method_total", // django-prometheus
    "starlette_responses_total",                               // starlette-prometheus
    "starlette_requests_total",                                // starlette_exporter
    "flask_http_request_total",                                // prometheus-flask-exporter
    "http_requests_total",                                     // prometheus-fastapi-instrumentator
    "http_request_duration_seconds_count",                     // express-prom-bundle, fastify-metrics
    "omnia_agent_requests_total",
];

pub(crate) const POD_LABELS: [&str; 4] = ["pod", "kubernetes_pod_name", "k8s_pod_name", "pod_name"];
const NAMESPACE_LABELS: [&str; 3] = ["namespace", "kubernetes_namespace", "k8s_namespace_name"];
const STATUS_LABELS: [&str; 6] =
    ["http_response_status_code", "http_status_code", "status_code", "http_status", "code", "status"];
const METHOD_LABELS: [&str; 3] = ["http_request_method", "http_method", "method"];

/// Kubernetes cuts the name of a pod after 58 characters, and `-canary-` has to remain.
pub(crate) const MAX_AGENT_NAME: usize = 50;

/// A counter of the requests of an agent's pods.
pub(crate) struct RequestCounter {
    pub(crate) name: String,
    pub(crate) has_method: bool,
    /// The matchers for all counted requests, without that for the pods.
    matchers: String,
    pod: &'static str,
    status: &'static str,
}

/// The query for the known counters of the running pods, if the label `pod` has their names.
pub(crate) fn search_by_suffix(agent: &AgentKey, pod: &str) -> String {
    let names = COUNTERS.join("|");
    format!(
        "count by (__name__, {}) ({{__name__=~\"[a-zA-Z0-9_]*({names})\", {}}})",
        known_labels(),
        of_pods(agent, pod)
    )
}

/// The same for one counter.
pub(crate) fn search_by_name(agent: &AgentKey, pod: &str, name: &str) -> String {
    format!("count by ({}) ({name}{{{}}})", known_labels(), of_pods(agent, pod))
}

fn known_labels() -> String {
    [&NAMESPACE_LABELS[..], &STATUS_LABELS, &METHOD_LABELS].concat().join(", ")
}

fn of_pods(agent: &AgentKey, pod: &str) -> String {
    let namespaces = NAMESPACE_LABELS.map(|label| format!("{label}=~\"{}|\"", agent.namespace)).join(", ");
    format!("{pod}=~\"{}{}\", {namespaces}", agent.name, POD_SUFFIXES[1])
}

impl RequestCounter {
    /// The best counter among the `series` that a search has returned.
    pub(crate) fn among(series: &[Value], pod: &'static str) -> Option<Self> {
        let read = |labels: &Value, end: &str| {
            let name = labels["__name__"].as_str().filter(|it| it.ends_with(end) && !it.contains("client"))?.to_owned();
            let first = |names: &[&'static str]| names.iter().copied().find(|name| labels[name].is_string());
            let namespace = first(&NAMESPACE_LABELS).map(|label| format!("{label}=\"{{{{args.namespace}}}}\", "));
            // Probes and scrapes would dilute the errors.
            let method = first(&METHOD_LABELS).map(|label| format!("{label}=~\"POST|post\", "));
            let status = STATUS_LABELS.into_iter().find(|label| labels[label].as_str().is_some_and(is_status))?;
            Some(Self {
                name,
                has_method: method.is_some(),
                matchers: namespace.into_iter().chain(method).collect(),
                pod,
                status,
            })
        };
        COUNTERS.iter().find_map(|end| series.iter().find_map(|labels| read(labels, end)))
    }

    /// The metric for a rollout in which both versions share the traffic.
    pub(crate) fn comparison(&self, address: &str) -> Value {
        let mut metric = self.metric(address, "{{args.trackPodSuffix}}");
        metric["verdict"]["compareWithStable"] = json!({"margin": 0.1});
        metric
    }

    /// The metric for a rollout in which the candidate gets all traffic at once.
    pub(crate) fn threshold(&self, address: &str) -> Value {
        self.metric(address, POD_SUFFIXES[0])
    }

    fn metric(&self, address: &str, suffix: &str) -> Value {
        let Self { name, matchers, pod, status, .. } = self;
        let count = |more: &str| {
            let series = format!("{name}{{{matchers}{pod}=~\"{{{{args.agent}}}}{suffix}\"{more}}}");
            // Most libraries create a series with its first request, and `increase` misses that
            // first value. The second `unless` covers a failed scrape at the start of the range.
            let earlier = format!("{series} offset $__range unless max_over_time({series}[$__range] offset $__range)");
            format!("sum((max_over_time({series}[$__range]) unless {earlier}) or increase({series}[$__range]))")
        };
        let errors = count(&format!(", {status}=~\"5..|error\"")) + " or vector(0)";
        json!({
            "name": "errors",
            "interval": "1m",
            "successCondition": "result[0] <= 0.15",
            "verdict": {"confidence": 0.99, "maxSamples": 300, "onUndecided": "pass"},
            "provider": {"prometheus": {"address": address, "query": errors, "totalQuery": count("")}},
        })
    }
}

/// With other values, the query would never find an error.
fn is_status(value: &str) -> bool {
    matches!(value.as_bytes(), [b'1'..=b'5', _, _] | b"success" | b"error")
}
