//! Finds Prometheus queries that do not measure what they seem to. Only `serin check` and `serin
//! preview` need this.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::SignedDuration;

use serin_api::analysis::placeholders::fill_with_any;
use serin_api::analysis::promql::selectors;
use serin_api::analysis::rollout_analysis::check_background;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::duration::{parse_duration, render_duration};
use serin_api::workload::{RolloutMode, workload_kind};
use serin_api::{AgentRuntime, AnalysisStep, Pause, Rollout, Step};
use serin_base::object::{Kind, Object, ObjectKey};

use super::omnia_images::{has_facade, lacks_agent_metrics};
use super::other_agents::{self, AgentNamespaces};
use super::references::of_kind;
use crate::assemble::Desired;
use crate::file::about_field;
use crate::kinds::analysis_template::metrics_of_step;
use crate::kinds::rollout::{NO_PODS, analyses_at_weight_zero};
use crate::syntax::{CheckRule, Diagnostic};

/// Labels that series of Omnia do not have, although others do.
const MISSING_LABELS: [(&str, &str); 3] = [
    ("omnia_agent_requests_total", "variant"),
    ("omnia_agent_requests_total", "agentruntime"),
    ("omnia_agent_requests_total", "promptpack_name"),
];

/// How a query selects the candidate of the agent that is measured.
const SELECTOR_HINT: &str = "select the candidate with `namespace=\"{{args.namespace}}\", agent=\"{{args.agent}}\", \
    track=\"canary\"`; deploy/monitoring/podmonitor.yaml adds `track`";

/// The WebSocket facade counts a failed message when its client disconnects, or after this time.
const ERROR_DELAY: SignedDuration = SignedDuration::from_mins(2);

/// Checks the queries of templates, and the analysis steps of agents.
pub(super) fn check(desired: &Desired, is_checked: impl Fn(&ObjectKey) -> bool) -> Vec<Diagnostic> {
    let mut templates = BTreeMap::new();
    let mut found = Vec::new();
    for (key, manifest) in desired.objects.iter().filter(|(key, _)| key.kind == Kind::ROLLOUT_ANALYSIS) {
        let Ok(template) = RolloutAnalysis::read(&manifest.object()) else { continue };
        let missing = missing_labels(&template).into_iter();
        for (i, series, label) in missing.filter(|_| is_checked(key) && !measures_only_standalone(desired, key)) {
            let field = format!("spec.metrics[{i}].provider.prometheus.query");
            let message = format!("{series} has no label `{label}`, so the query finds nothing");
            let warning = about_field(key, manifest, CheckRule::MissingLabel, &field, message);
            found.push(warning.hint(SELECTOR_HINT));
        }
        templates.insert(key, template);
    }
    let mut agents = AgentNamespaces::new();
    for key in desired.objects.keys().filter(|key| key.kind == Kind::AGENT_RUNTIME) {
        agents.entry(&key.name).or_default().insert(&key.namespace);
    }
    let is_agent = |key: &ObjectKey| key.kind == Kind::AGENT_RUNTIME && is_checked(key);
    for (key, manifest) in desired.objects.iter().filter(|(key, _)| is_agent(key)) {
        let rollout = AgentRuntime::read(&manifest.object()).ok().and_then(|agent| agent.rollout);
        let metrics_of = |step: &AnalysisStep| {
            let template = templates.get(&ObjectKey::new(Kind::ROLLOUT_ANALYSIS, &key.namespace, &step.template));
            template.and_then(|template| metrics_of_step(template, step, key).ok()).unwrap_or_default()
        };
        let steps = rollout.as_ref().map(|rollout| rollout.steps.as_slice()).unwrap_or_default();
        for (field, step) in rollout.iter().flat_map(Rollout::analyses) {
            let metrics = metrics_of(step);
            if let Some(message) = metrics.iter().find_map(|metric| other_agents::find(metric, key, &agents)) {
                found.push(about_field(key, manifest, CheckRule::OtherAgent, &field, message).hint(SELECTOR_HINT));
            }
            let mode = RolloutMode::of(&manifest.object());
            if let Some(why) = metrics.clone().iter_mut().find_map(|metric| metric.adapt_to(mode).err()) {
                let hint = "the rollout would wait for it; use a `successCondition` without a comparison";
                found.push(about_field(key, manifest, CheckRule::Suspicious, &field, why.to_owned()).hint(hint));
            }
            if let Some(why) = unknown_protocol(&metrics, &manifest.object()) {
                let hint = "the rollout would wait for it; set `protocol` in the template";
                found.push(about_field(key, manifest, CheckRule::Suspicious, &field, why).hint(hint));
            }
        }
        for (field, analysis) in rollout.iter().flat_map(Rollout::in_background) {
            let warning = |(rule, message, hint)| about_field(key, manifest, rule, &field, message).hint(hint);
            found.extend(background_problem(&metrics_of(analysis)).map(warning));
        }
        // Test conversations get a pod of their own.
        for (i, step) in analyses_at_weight_zero(&manifest.object()) {
            // Without the template, its metrics are not known.
            let metrics = metrics_of(&step);
            if !metrics.is_empty() && metrics.iter().all(|metric| metric.query.conversation().is_none()) {
                let (rule, field) = (CheckRule::NothingToMeasure, format!("spec.rollout.steps[{i}].analysis"));
                found.push(about_field(key, manifest, rule, &field, NO_PODS.0.to_owned()).hint(NO_PODS.1));
            }
        }
        for analysis in analyses(steps, metrics_of) {
            let field = format!("spec.rollout.steps[{}].analysis", analysis.step);
            let problems = analysis.long_window().into_iter().chain(analysis.missed_requests(&manifest.object()));
            let warning = |(rule, message, hint)| about_field(key, manifest, rule, &field, message).hint(hint);
            found.extend(problems.map(warning));
        }
    }
    found
}

/// Whether all agents with this template are containers of the user, which choose their own labels.
fn measures_only_standalone(desired: &Desired, template: &ObjectKey) -> bool {
    let uses_template = |agent: &Arc<Object>| {
        let rollout = AgentRuntime::read(agent).ok().and_then(|agent| agent.rollout);
        rollout.iter().flat_map(Rollout::analyses).any(|(_, analysis)| analysis.template == template.name)
    };
    let kind = Kind::AGENT_RUNTIME;
    let beside = of_kind(desired, &kind).filter(|(key, _)| key.namespace == template.namespace);
    let mut agents = beside.map(|(_, manifest)| manifest.object()).filter(uses_template).peekable();
    agents.peek().is_some() && agents.all(|agent| !workload_kind(&agent).runs_omnia())
}

/// The queries that select a label which their series does not have: the index of the metric, the
/// series and the label.
fn missing_labels(template: &RolloutAnalysis) -> Vec<(usize, &'static str, &'static str)> {
    let queries = template.metrics.iter().enumerate().filter_map(|(i, metric)| Some((i, metric.query.promql()?)));
    let missing = queries.filter_map(|(i, query)| {
        let (series, label) = MISSING_LABELS.into_iter().find(|(series, label)| selects(query, series, label))?;
        Some((i, series, label))
    });
    missing.collect()
}

/// Whether a query has a selector such as `series{label="value"}`.
fn selects(query: &str, series: &str, label: &str) -> bool {
    let query = fill_with_any(query).unwrap_or_default();
    selectors(&query).iter().any(|it| it.series == series && it.matchers.iter().any(|matcher| matcher.label == label))
}

/// An analysis step, with the metrics of its template.
struct Analysis {
    /// The index of the step.
    step: usize,
    metrics: Vec<Metric>,
    /// How long the candidate has had traffic at the start of the step. `None`: a person decides.
    traffic: Option<SignedDuration>,
}

/// The rule, the message and the hint of a warning.
type Problem = (CheckRule, String, &'static str);

impl Analysis {
    fn duration(&self) -> SignedDuration {
        self.metrics.iter().map(Metric::duration).max().unwrap_or_default()
    }

    fn reads(&self, series: &str) -> bool {
        self.metrics.iter().filter_map(|metric| metric.query.promql()).any(|query| query.contains(series))
    }

    /// A query looks further back than the candidate has had traffic.
    fn long_window(&self) -> Option<Problem> {
        let at_start = self.traffic?;
        let windows = self.metrics.iter().map(|it| (longest_window(it), at_start.saturating_add(it.initial_delay)));
        windows.filter(|(window, traffic)| window > traffic).max().map(|(window, traffic)| {
            let [window, traffic] = [window, traffic].map(render_duration);
            let message = format!("a query covers {window}, but the candidate has had traffic for {traffic} only");
            (
                CheckRule::LongWindow,
                message,
                "add a `pause` before it, so that requests to an earlier candidate do not count",
            )
        })
    }

    /// A query reads series in which the facade of `agent` does not count its requests in time.
    fn missed_requests(&self, agent: &Object) -> Option<Problem> {
        let hint = "measure `omnia_provider_requests_total` of the runtime instead";
        if lacks_agent_metrics(agent) && self.reads("omnia_agent_") {
            let message = "a query reads a series `omnia_agent_*`, which only a WebSocket facade exports";
            return Some((CheckRule::RuntimeLimit, message.to_owned(), hint));
        }
        let is_early = self.traffic?.saturating_add(self.duration()) <= ERROR_DELAY;
        (is_early && has_facade(agent, "websocket") && self.reads("omnia_agent_requests_total")).then(|| {
            let delay = render_duration(ERROR_DELAY);
            let message =
                format!("the facade counts a failed message up to {delay} late, and this analysis ends before");
            (CheckRule::RuntimeLimit, message, "add a `pause` before it, or measure `omnia_provider_requests_total`")
        })
    }
}

/// Why the test conversations of these metrics cannot talk to `agent`.
fn unknown_protocol(metrics: &[Metric], agent: &Object) -> Option<String> {
    let why = |metric: &Metric| metric.query.conversation()?.protocol_of(agent).err();
    metrics.iter().find_map(|metric| Some(format!("{}: {}", metric.name, why(metric)?)))
}

/// The first problem of the metrics of a background analysis.
fn background_problem(metrics: &[Metric]) -> Option<Problem> {
    if let Err(why) = check_background(metrics) {
        return Some((CheckRule::Suspicious, why, "the rollout would wait for it; use another template"));
    }
    let analysis = Analysis { step: 0, metrics: metrics.to_vec(), traffic: Some(SignedDuration::ZERO) };
    let (rule, message, _) = analysis.long_window()?;
    Some((rule, message, "set `initialDelay` of the metric, so that requests to an earlier candidate do not count"))
}

/// The analysis steps after the first weight.
fn analyses(steps: &[Step], metrics_of: impl Fn(&AnalysisStep) -> Vec<Metric>) -> Vec<Analysis> {
    let has_traffic = |step: &Step| matches!(step, Step::SetWeight(weight) if weight.percent() > 0);
    let (mut found, mut traffic) = (Vec::new(), Some(SignedDuration::ZERO));
    for (i, step) in steps.iter().enumerate().skip_while(|(_, step)| !has_traffic(step)) {
        let duration = match step {
            Step::SetWeight(_) => continue,
            Step::Pause(Pause::For(duration)) => Some(*duration),
            Step::Pause(Pause::Indefinite) => None,
            Step::Analysis(analysis) => {
                found.push(Analysis { step: i, metrics: metrics_of(analysis), traffic });
                found.last().map(Analysis::duration)
            }
        };
        traffic = traffic.zip(duration).map(|(traffic, duration)| traffic.saturating_add(duration));
    }
    found
}

/// The longest time range in the query of a metric, such as `[5m]`.
fn longest_window(metric: &Metric) -> SignedDuration {
    let ranges = metric.query.promql().into_iter().flat_map(|query| query.split('[').skip(1));
    ranges.filter_map(|rest| time_range(rest.split([']', ':']).next()?.trim())).max().unwrap_or_default()
}

/// Reads a duration of Prometheus. Unlike those in manifests, it can have days and weeks.
fn time_range(text: &str) -> Option<SignedDuration> {
    let hours = |number: &str, hours: i32| Some(SignedDuration::from_hours(number.parse::<i32>().ok()?.into()) * hours);
    match (text.strip_suffix('d'), text.strip_suffix('w')) {
        (Some(days), _) => hours(days, 24),
        (_, Some(weeks)) => hours(weeks, 7 * 24),
        _ => parse_duration(text).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_is_found_by_its_label() {
        let selects = |query: &str| selects(query, "requests_total", "variant");
        assert!(selects("sum(rate(requests_total{status=\"error\", variant=\"candidate\"}[5m]))"));
        assert!(selects("requests_total / requests_total { variant !~ \"stable\" }"));
        assert!(selects("requests_total{agent=\"{{args.agent}}\", variant=\"candidate\"}"));
        assert!(!selects("requests_total / scores{variant=\"candidate\"}"));
        assert!(!selects("requests_total{status=\"variant\"}"));
    }
}
