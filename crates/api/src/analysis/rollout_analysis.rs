//! RolloutAnalysis: a template of measurements for `analysis` steps.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use serde_json::Value;

use crate::analysis::metric_providers::MetricQuery;
use crate::analysis::placeholders::{BuiltInArguments, MAX_FILLED, argument_names, check_filled, fill, fill_known};
use crate::analysis::provider_text::ProviderText;
use crate::analysis::success_condition::SuccessCondition;
use crate::analysis::verdict::VerdictRule;
use crate::analysis::verdict::comparison::{STABLE_SUFFIX, StableComparison};
use crate::reader::{FieldError, InvalidFields, SpecReader};
use crate::workload::RolloutMode;
use serin_base::object::{Object, non_null};

/// A read-only view of a RolloutAnalysis.
#[derive(Clone, Debug, PartialEq)]
pub struct RolloutAnalysis {
    /// `spec.args`: the arguments and their default values.
    pub(crate) arguments: BTreeMap<String, Option<String>>,
    /// `spec.metrics`, at least one.
    pub metrics: Vec<Metric>,
}

/// An entry of `spec.metrics`.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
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

/// Why the arguments do not fit a template.
#[derive(Debug, thiserror::Error)]
pub enum ArgumentError {
    #[error("unknown argument {0:?}")]
    Unknown(String),
    #[error("missing argument {0:?}; set it in `args` of the step")]
    Missing(String),
    #[error("metric {metric:?} has more than {MAX_FILLED} bytes with its arguments")]
    TooLong { metric: String },
    #[error("metric {metric:?}: {why}")]
    NotReplaced { metric: String, why: String },
}

/// The maximum number of metrics. The state of a rollout stores some measurements of each.
const MAX_METRICS: usize = 100;

/// The maximum number of metrics of one background analysis. An agent can have ten analyses.
const MAX_IN_BACKGROUND: usize = 20;

/// The maximum `failureLimit` in the background. The state stores an entry for each failure.
const MAX_BACKGROUND_FAILURES: u32 = 100;

/// The maximum number of metrics with test conversations. The state stores their failed cases.
const MAX_CONVERSATION_METRICS: usize = 5;

/// The maximum length of a metric's name, as for names of objects.
const MAX_NAME: usize = 253;

impl RolloutAnalysis {
    /// Reads the view from an object.
    ///
    /// # Errors
    /// All invalid fields.
    pub fn read(object: &Object) -> Result<Self, Vec<FieldError>> {
        Self::read_with_hints(object).map_err(|invalid| invalid.errors)
    }

    pub fn read_with_hints(object: &Object) -> Result<Self, InvalidFields> {
        let mut reader = SpecReader::default();
        let spec = object.at("/spec").unwrap_or(&Value::Null);
        let arguments = reader.arguments("spec.args", non_null(spec, "/args"));
        let metrics = spec.get("metrics").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        if metrics.is_empty() {
            reader.error("spec.metrics", "must have at least one metric");
        }
        if metrics.len() > MAX_METRICS {
            reader.error("spec.metrics", format!("must have at most {MAX_METRICS} metrics, got {}", metrics.len()));
        }
        let mut names = BTreeSet::new();
        let mut read = Vec::new();
        for (i, metric) in metrics.iter().enumerate() {
            let path = format!("spec.metrics[{i}]");
            if let Some(name) = metric.get("name").and_then(Value::as_str)
                && !names.insert(name)
            {
                reader.error(format!("{path}.name"), format!("duplicate name {name:?}"));
            }
            read.extend(reader.metric(&path, metric));
        }
        let of_stable = read.iter().filter(|it| it.comparison().is_some()).map(|it| it.name.clone() + STABLE_SUFFIX);
        for name in of_stable.filter(|name| names.contains(name.as_str())) {
            reader
                .error("spec.metrics", format!("duplicate name {name:?}: `compareWithStable` records stable under it"));
        }
        if read.iter().filter_map(|metric| metric.query.conversation()).count() > MAX_CONVERSATION_METRICS {
            let why = format!("must have at most {MAX_CONVERSATION_METRICS} metrics with the provider `conversation`");
            reader.error("spec.metrics", why);
        }
        reader.finish(Self { arguments, metrics: read })
    }

    /// The metrics with their arguments in the place of `{{args.<name>}}`.
    /// The step overrides the template, and both override `built_in`.
    pub fn resolved_metrics(
        &self,
        of_step: &BTreeMap<String, String>,
        built_in: BuiltInArguments<'_>,
    ) -> Result<Vec<Metric>, ArgumentError> {
        let mut resolved = self.metrics.clone();
        let texts = resolved.iter_mut().flat_map(|metric| metric.query.texts_mut());
        let used: BTreeSet<&str> = texts.flat_map(|(_, text)| argument_names(text)).collect();
        let is_unknown = |name: &&String| !self.arguments.contains_key(*name) && !used.contains(name.as_str());
        if let Some(name) = of_step.keys().find(is_unknown) {
            return Err(ArgumentError::Unknown(name.clone()));
        }
        let value_of = |name: &str| {
            let set = of_step.get(name).or_else(|| self.arguments.get(name)?.as_ref());
            set.map(String::as_str).or_else(|| built_in.get(name))
        };
        for metric in &mut resolved {
            metric.fill_arguments(value_of)?;
        }
        Ok(resolved)
    }
}

/// Checks that the state of a rollout can hold these metrics of a background analysis.
pub fn check_background(metrics: &[Metric]) -> Result<(), String> {
    if metrics.len() > MAX_IN_BACKGROUND {
        return Err(format!("a background analysis can have at most {MAX_IN_BACKGROUND} metrics"));
    }
    match metrics.iter().find(|metric| metric.failure_limit > MAX_BACKGROUND_FAILURES) {
        Some(Metric { name, .. }) => {
            Err(format!("metric {name:?}: failureLimit must be at most {MAX_BACKGROUND_FAILURES} in the background"))
        }
        None => Ok(()),
    }
}

impl Metric {
    /// Replaces the placeholders. Those for times remain, unless they have a value.
    fn fill_arguments<'a>(&mut self, value_of: impl Fn(&str) -> Option<&'a str>) -> Result<(), ArgumentError> {
        let Self { name, query, verdict, .. } = self;
        let times = query.time_arguments();
        let any_value = |name: &str| value_of(name).or_else(|| times.contains(&name).then_some("0"));
        let comparison = verdict.iter_mut().flat_map(|rule| &mut rule.comparison);
        let of_stable = comparison.flat_map(|comparison| &mut comparison.live_query);
        for (kind, text) in of_stable.chain([query]).flat_map(MetricQuery::texts_mut) {
            if let Some(missing) = argument_names(text).find(|name| any_value(name).is_none()) {
                return Err(ArgumentError::Missing(missing.to_owned()));
            }
            let example = fill(text, any_value).ok_or_else(|| ArgumentError::TooLong { metric: name.clone() })?;
            if kind != ProviderText::Request {
                check_filled(&example).map_err(|why| ArgumentError::NotReplaced { metric: name.clone(), why })?;
            }
            *text = fill_known(text, &value_of);
        }
        Ok(())
    }

    /// `verdict.compareWithStable`.
    pub fn comparison(&self) -> Option<&StableComparison> {
        self.verdict.as_ref()?.comparison.as_ref()
    }

    /// What measures stable, if the metric compares live traffic.
    pub fn query_of_stable(&self) -> Option<&MetricQuery> {
        self.comparison()?.live_query.as_ref()
    }

    /// Adapts it to the `mode`. Of a version that runs alone, each case decides for itself.
    pub fn adapt_to(&mut self, mode: RolloutMode) -> Result<(), &'static str> {
        if mode.runs_pods() {
            return Ok(());
        }
        if self.query_of_stable().is_some() {
            return Err("`compareWithStable` is not allowed with `follow.inPlace`, because only one version runs");
        }
        if let MetricQuery::Conversation(query) = &mut self.query {
            query.pairwise = None;
            if self.verdict.take().is_some() {
                self.count = 1;
            }
        }
        Ok(())
    }

    /// What the candidate has to meet, for people.
    pub fn requirement(&self) -> SuccessCondition {
        self.verdict.as_ref().map_or_else(|| self.condition.clone(), |rule| rule.requirement(&self.condition))
    }

    /// The time from the start of an analysis to the last measurement.
    pub fn duration(&self) -> SignedDuration {
        let intervals = i32::try_from(self.count.saturating_sub(1)).unwrap_or(i32::MAX);
        self.interval.saturating_mul(intervals).saturating_add(self.initial_delay)
    }
}

impl SpecReader {
    fn metric(&mut self, path: &str, value: &Value) -> Option<Metric> {
        let name = self.name(path, value, "/name");
        if name.len() > MAX_NAME {
            self.error(
                format!("{path}.name"),
                format!("must be no more than {MAX_NAME} characters, got {}", name.len()),
            );
        }
        let interval = self.duration(format!("{path}.interval"), value.get("interval").unwrap_or(&Value::Null));
        let initial_delay = match non_null(value, "/initialDelay") {
            Some(delay) => self.duration(format!("{path}.initialDelay"), delay),
            None => Some(SignedDuration::ZERO),
        };
        let verdict = non_null(value, "/verdict");
        let count = verdict.map_or_else(|| self.count(format!("{path}.count"), value.get("count"), 1), |_| Some(1));
        let failure_limit = match non_null(value, "/failureLimit").filter(|_| verdict.is_none()) {
            None => Some(0),
            limit => self.count(format!("{path}.failureLimit"), limit, 0),
        };
        let condition = value.get("successCondition").and_then(Value::as_str).unwrap_or_default();
        let condition = SuccessCondition::parse(condition).map_err(|why| {
            self.error(format!("{path}.successCondition"), format!("invalid value {condition:?}: {why}"));
        });
        let query = self.query(&format!("{path}.provider"), value.get("provider").unwrap_or(&Value::Null));
        let (condition, mut query) = (condition.ok()?, query?);
        let verdict = self.verdict(path, value, &condition, &mut query);
        if query.is_pairwise() && (count > Some(1) || failure_limit > Some(0)) {
            self.error(
                format!("{path}.count"),
                "`pairwise` runs each case once; set `count: 1`, and no `failureLimit`",
            );
        }
        Some(Metric {
            name,
            interval: interval?,
            initial_delay: initial_delay?,
            is_dry_run: value["dryRun"] == true,
            count: count?,
            failure_limit: failure_limit?,
            condition,
            query,
            verdict,
        })
    }

    fn count(&mut self, path: String, value: Option<&Value>, min: u32) -> Option<u32> {
        let count = value.and_then(Value::as_i64).and_then(|count| i32::try_from(count).ok());
        let count = count.and_then(|count| u32::try_from(count).ok()).filter(|count| *count >= min);
        if count.is_none() {
            self.error(path, format!("must be an integer of at least {min}"));
        }
        count
    }

    /// An optional integer from 1 to `most`.
    pub(super) fn bounded(&mut self, path: String, value: Option<&Value>, default: u32, most: u32) -> Option<u32> {
        let number = value.map_or(Some(default), |_| self.count(path.clone(), value, 1))?;
        if number > most {
            self.error(path, format!("must be at most {most}, got {number}"));
        }
        Some(number)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use serin_base::ids::AgentKey;

    fn template(arguments: Value, query: &str) -> RolloutAnalysis {
        let object = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1",
            "kind": "RolloutAnalysis",
            "metadata": {"name": "errors", "namespace": "shop"},
            "spec": {
                "args": arguments,
                "metrics": [{
                    "name": "errors", "interval": "1m", "count": 5, "successCondition": "result[0] < 1",
                    "provider": {"prometheus": {"address": "http://prometheus:9090", "query": query}},
                }],
            },
        });
        RolloutAnalysis::read(&Object::from_value(object).unwrap()).unwrap()
    }

    /// The query with the arguments of a step, given as `name=value`.
    fn resolve(arguments: Value, query: &str, of_step: &[&str]) -> Result<String, String> {
        let of_step = of_step.iter().filter_map(|text| text.split_once('='));
        let of_step = of_step.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let agent = AgentKey::new("shop", "bot");
        let metrics =
            template(arguments, query).resolved_metrics(&of_step, BuiltInArguments::with_any_versions(&agent));
        let metrics = metrics.map_err(|error| error.to_string())?;
        let MetricQuery::Prometheus { query, .. } = &metrics[0].query else { panic!("{metrics:?}") };
        Ok(query.clone())
    }

    #[test]
    fn arguments_of_a_step_override_the_defaults_and_add_to_them() {
        let window = || json!([{"name": "window", "value": "5m"}]);
        let found = |query, of_step: &[&str]| resolve(window(), query, of_step).unwrap();
        assert_eq!(found("rate(x[{{args.window}}])", &[]), "rate(x[5m])");
        assert_eq!(found("rate(x[{{args.window}}])", &["window=10m"]), "rate(x[10m])");
        assert_eq!(found("{{args.a}}{{args.window}}{{args.a}}", &["a=x"]), "x5mx");
        assert_eq!(found("sum(x)", &[]), "sum(x)");
        assert_eq!(found("x[{{ args.window }}:{{args.window\t}}]", &[]), "x[5m:5m]");
        assert_eq!(found("x{{{args.labels}}}", &["labels=a='b'"]), "x{a='b'}");
    }

    #[test]
    fn a_placeholder_that_is_left_is_an_error() {
        for (query, of_step, left) in [
            ("x{a='{{ .Values.a }}'}", &[][..], "{{ .Values.a }}"),
            ("x{a='{{args.a}'}", &[], "{{"),
            ("{{args.a}} {{args.b}}", &["a={{args.b}}", "b=1"], "{{args.b}}"),
        ] {
            assert_eq!(resolve(json!([]), query, of_step), Err(format!("metric \"errors\": `{left}` is not replaced")));
        }
    }

    #[test]
    fn built_in_arguments_count_unless_the_template_or_the_step_sets_them() {
        let query = "{{args.namespace}} {{args.agent}} {{args.stableVersion}} {{args.candidateVersion}}";
        assert_eq!(resolve(json!([]), query, &[]).unwrap(), "shop bot 1.0.0 2.0.0");
        let declared = json!([{"name": "agent"}, {"name": "namespace", "value": "bank"}]);
        assert_eq!(resolve(declared, query, &["stableVersion=x"]).unwrap(), "bank bot x 2.0.0");
    }

    #[test]
    fn all_texts_of_a_provider_have_arguments() {
        let providers = |a: &str| {
            [
                json!({"prometheus": {"address": format!("http://{a}"), "query": a}}),
                json!({"web": {"url": format!("http://{a}"), "headers": {"A": a}, "jsonPath": format!("{{.{a}}}")}}),
                json!({"arenaEval": {"evalDef": a}}),
            ]
            .map(|provider| SpecReader::default().query("provider", &provider).unwrap())
        };
        for (written, filled) in providers("{{ args.a }}").into_iter().zip(providers("b")) {
            let mut template = template(json!([{"name": "a", "value": "b"}]), "x");
            template.metrics[0].query = written;
            assert_eq!(
                template.resolved_metrics(&BTreeMap::new(), BuiltInArguments::default()).unwrap()[0].query,
                filled
            );
        }
    }

    #[test]
    fn arguments_cannot_make_a_query_huge() {
        let long = format!("a={}", "x".repeat(10_000));
        assert!(resolve(json!([]), &"{{args.a}}".repeat(6), &[&long]).is_ok());
        let why = "metric \"errors\" has more than 65536 bytes with its arguments".to_owned();
        assert_eq!(resolve(json!([]), &"{{args.a}}".repeat(1_000_000), &[&long]), Err(why));
    }

    #[test]
    fn a_missing_or_unknown_argument_is_named() {
        let missing = r#"missing argument "window"; set it in `args` of the step"#;
        assert_eq!(resolve(json!([]), "{{args.window}}", &[]), Err(missing.to_owned()));
        assert_eq!(resolve(json!([{"name": "window"}]), "{{args.window}}", &[]), Err(missing.to_owned()));
        let defaults = json!([{"name": "window", "value": "5m"}]);
        assert_eq!(resolve(defaults, "{{args.window}}", &["windw=1m"]), Err(r#"unknown argument "windw""#.to_owned()));
    }

    fn describe_url(url: &str) -> String {
        let web = json!({"web": {"url": url}});
        SpecReader::default().query("provider", &web).unwrap().describe()
    }

    #[test]
    fn a_description_shows_no_secrets() {
        for (url, shown) in [
            ("https://h:8443/score?window=5m#a", "https://h:8443/score?window=5m"),
            ("http://[::1]:80/a:b?q=a=b&c", "http://[::1]:80/a:b?q=a=b&c"),
            ("https://ann:hush@h/x", "https://h/x"),
            ("https://hu@sh@h", "https://h"),
            ("HTTP:ann:hush@h/@me", "http://h/@me"),
            ("ht\ntp:\\\\hush@h\\x", "http://h\\x"),
            ("http://h?api_key=hush&a=1&X-Amz-Signature=hush==", "http://h?api_key=***&a=1&X-Amz-Signature=***"),
            ("http://h/?a=1;%74oken=hush;b=2", "http://h/?a=1;%74oken=***;b=2"),
            ("http://ann:hu/sh@h/x", "invalid URL"),
            ("http://ann:hu#sh@h/x", "invalid URL"),
            ("hush@h/x", "invalid URL"),
            ("ftp://h/hush", "invalid URL"),
        ] {
            assert_eq!(describe_url(url), shown);
        }
        let query =
            MetricQuery::Prometheus { address: "http://ann:hush@h".to_owned(), query: "sum(\n  x\n)\n".to_owned() };
        assert_eq!(query.describe(), "sum( x )");
        assert_eq!(MetricQuery::ArenaEval { evaluation: "quality".to_owned() }.describe(), "quality");
    }
}
