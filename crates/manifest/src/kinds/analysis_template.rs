//! Checks of RolloutAnalysis templates that a schema cannot express.

use std::collections::{BTreeMap, BTreeSet};

use serin_api::AnalysisStep;
use serin_api::analysis::metric_providers::{MetricProvider, PROVIDERS, prometheus, web};
use serin_api::analysis::placeholders::{BuiltInArguments, argument_names, check_filled, fill, fill_with_any};
use serin_api::analysis::promql::{returns_range, selectors};
use serin_api::analysis::provider_text::{ProviderText, is_header_name, parse_url};
use serin_api::analysis::verdict::comparison::VERSION_ARGUMENTS;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey};
use serin_base::spelling::did_you_mean;

use crate::syntax::{CheckRule, Content, Diagnostic, MAX_DIAGNOSTICS, Node, quote};
use crate::test_files::cases;

const CONDITION_HINT: &str = "write a condition such as `result[0] <= 0.05`; operators: >= <= > < == !=";

const PLACEHOLDER_HINT: &str = "only `{{args.<name>}}` is replaced";

/// Checks the RolloutAnalysis `object`, whose document is `root`.
pub(crate) fn check(object: &Object, root: &Node) -> Vec<Diagnostic> {
    let (metrics, mut found) = match RolloutAnalysis::read_with_hints(object) {
        Ok(template) => (template.metrics, Vec::new()),
        Err(invalid) => (Vec::new(), root.diagnostics(invalid)),
    };
    for error in found.iter_mut().filter(|error| error.field.ends_with("successCondition")) {
        error.hint = Some(CONDITION_HINT.to_owned());
    }
    let Some(spec) = root.get("spec") else { return found };
    let arguments = spec.items("args").iter().filter_map(|item| Some((item.text("name")?, item.text("value"))));
    let agent = AgentKey::new(object.namespace(), "agent");
    let mut check = Check { root, arguments: arguments.collect(), agent, of_metric: Vec::new(), found };
    for (i, metric) in spec.items("metrics").iter().enumerate() {
        check.metric(&format!("spec.metrics[{i}]"), metric);
    }
    for (i, metric) in metrics.iter().enumerate() {
        check.valid_metric(&format!("spec.metrics[{i}]"), metric);
    }
    check.found
}

/// The metrics of a step of `agent`, with their arguments.
pub(crate) fn metrics_of_step(
    template: &RolloutAnalysis,
    step: &AnalysisStep,
    agent: &ObjectKey,
) -> Result<Vec<Metric>, String> {
    let agent = AgentKey::new(&agent.namespace, &agent.name);
    template
        .resolved_metrics(&step.arguments, BuiltInArguments::with_any_versions(&agent))
        .map_err(|error| error.to_string())
}

/// Refuses a step that lacks arguments, or whose arguments make a request invalid.
pub(crate) fn check_arguments(
    template: &RolloutAnalysis,
    step: &AnalysisStep,
    agent: &ObjectKey,
) -> Result<(), String> {
    for Metric { name, mut query, .. } in metrics_of_step(template, step, agent)? {
        let checked = query.texts_mut().into_iter().try_for_each(|(kind, text)| kind.check(text));
        checked.map_err(|why| format!("metric {name:?} with these arguments: {why}"))?;
    }
    Ok(())
}

struct Check<'a> {
    root: &'a Node,
    /// `spec.args`, with the default values.
    arguments: BTreeMap<&'a str, Option<&'a str>>,
    /// An example of an agent that uses the template.
    agent: AgentKey,
    /// The built-in arguments of the metric in progress.
    of_metric: Vec<&'static str>,
    found: Vec<Diagnostic>,
}

impl Check<'_> {
    fn warn(&mut self, field: &str, message: String, hint: &str) {
        self.found.push(self.root.diagnostic(CheckRule::Suspicious, field, message).hint(hint));
    }

    /// Checks the tests and the verdict of a metric.
    fn valid_metric(&mut self, path: &str, metric: &Metric) {
        if let Some(query) = metric.query.conversation() {
            let path = format!("{path}.provider.conversation");
            self.found.extend(cases::check_inline(query, &path, self.root));
        }
        let Some(rule) = &metric.verdict else { return };
        let needed = rule.samples_needed(rule.perfect_mean());
        if needed > rule.max_samples {
            let message = format!("even a candidate without a fault needs {needed} samples to pass");
            let hint =
                format!("set `maxSamples` to {} or more", rule.samples_needed(rule.good_mean()).saturating_mul(3));
            self.warn(&format!("{path}.verdict.maxSamples"), message, &hint);
        }
    }

    fn metric(&mut self, path: &str, metric: &Node) {
        if let Some(condition) = metric.text("successCondition")
            && let Some((index, _)) = condition.trim().strip_prefix("result[").and_then(|rest| rest.split_once(']'))
            && !index.trim_start_matches('0').is_empty()
        {
            let message = format!("result[{index}] is the same as result[0]: a metric has one value");
            self.warn(&format!("{path}.successCondition"), message, "write a query that returns this value alone");
        }
        let has_verdict = metric.is_set("verdict");
        self.of_metric = BuiltInArguments::NAMES.to_vec();
        if metric.get("verdict").is_some_and(|verdict| verdict.is_set("compareWithStable")) {
            self.of_metric.extend(VERSION_ARGUMENTS.map(|(name, _)| name));
        }
        if !has_verdict && !metric.is_set("count") {
            // The schema cannot require it only without a verdict.
            let field = format!("{path}.count");
            self.found.retain(|found| found.field != field);
            self.found.push(self.root.diagnostic(CheckRule::MissingField, &field, "this field is required"));
        }
        let number = |field: &str| {
            metric.get(field).filter(|_| !has_verdict).and_then(|node| match &node.content {
                Content::Number(number) => number.as_i64(),
                _ => None,
            })
        };
        if let (Some(limit), Some(count)) = (number("failureLimit"), number("count"))
            && (1..=limit).contains(&count)
        {
            let message = "this metric never fails: all its measurements may fail".to_owned();
            self.warn(&format!("{path}.failureLimit"), message, "use a number below `count`");
        }
        // One measurement of conversations has many cases.
        let has_cases = metric.get("provider").is_some_and(|provider| provider.is_set("conversation"));
        if number("count").is_some() && !metric.is_set("failureLimit") && !has_cases {
            let message = "the analysis fails if one measurement does not meet the condition";
            let hint = "set `failureLimit` to the number of measurements that may fail; 0 if none";
            self.found.push(self.root.diagnostic(CheckRule::SingleFailure, path, message).hint(hint));
        }
        let Some(provider) = metric.get("provider").filter(|node| matches!(node.content, Content::Map(_))) else {
            return;
        };
        let field = format!("{path}.provider");
        let mut set = PROVIDERS.iter().filter(|known| provider.is_set(known.name));
        let Some(used) = set.next() else { return };
        let others: Vec<&str> = set.map(|other| other.name).collect();
        if !others.is_empty() {
            self.warn(&field, format!("only {} is used", used.name), &format!("remove {}", others.join(" and ")));
        }
        if let Some(settings) = provider.get(used.name) {
            self.provider(&format!("{field}.{}", used.name), used, settings);
        }
    }

    fn provider(&mut self, path: &str, provider: &MetricProvider, settings: &Node) {
        if provider.name == web::PROVIDER.name {
            self.of_metric.extend(web::TIME_ARGUMENTS);
            for key in ["params", "body", "totalBody"] {
                if let Some(node) = settings.get(key) {
                    self.nested_texts(&format!("{path}.{key}"), node);
                }
            }
        }
        for &(key, kind) in provider.texts {
            if let Some(text) = settings.text(key).filter(|text| !text.is_empty()) {
                self.text(&format!("{path}.{key}"), kind, text);
            }
        }
        for header in settings.entries("headers").iter().take(MAX_DIAGNOSTICS) {
            let field = format!("{path}.headers.{}", header.key);
            if !is_header_name(&header.key) {
                self.error(&field, "invalid header: the name must consist of letters, digits and signs such as '-'");
            } else if let Content::String(text) = &header.value.content {
                self.text(&field, ProviderText::HeaderValue, text);
            }
        }
        if provider.name == prometheus::PROVIDER.name {
            self.prometheus(path, settings);
        }
    }

    fn nested_texts(&mut self, field: &str, node: &Node) {
        if self.found.len() >= MAX_DIAGNOSTICS {
            return;
        }
        match &node.content {
            Content::String(text) => self.text(field, ProviderText::Name, text),
            Content::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.nested_texts(&format!("{field}[{index}]"), item);
                }
            }
            Content::Map(entries) => {
                for entry in entries {
                    self.nested_texts(&format!("{field}.{}", entry.key), &entry.value);
                }
            }
            _ => {}
        }
    }

    fn prometheus(&mut self, path: &str, settings: &Node) {
        let address = settings.text("address").and_then(|address| parse_url(&fill_with_any(address)?).ok());
        if address.is_some_and(|url| url.path().trim_end_matches('/').trim_end_matches("/query").ends_with("/api/v1")) {
            let message = "Serin adds /api/v1/query to the address".to_owned();
            self.warn(&format!("{path}.address"), message, "remove /api/v1 and what follows");
        }
        if let Some(query) = settings.text("query").and_then(fill_with_any) {
            self.query(&format!("{path}.query"), &query);
        }
    }

    /// Reports only the first error of a field.
    fn error(&mut self, field: &str, message: &str) {
        if !self.found.iter().any(|found| found.is_error() && found.field == field) {
            self.found.push(self.root.diagnostic(CheckRule::InvalidField, field, message));
        }
    }

    /// Checks the placeholders of a text, and its syntax as far as the arguments allow.
    fn text(&mut self, field: &str, kind: ProviderText, text: &str) {
        self.argument_names(field, text);
        let Some(filled) = fill_with_any(text) else { return };
        if let Err(why) = check_filled(&filled) {
            return self.warn(field, why, PLACEHOLDER_HINT);
        }
        if kind != ProviderText::JsonPath && filled.contains("{args.") {
            self.warn(field, "a placeholder with one brace is not replaced".to_owned(), PLACEHOLDER_HINT);
        }
        // An argument can be any part of a URL or of a path, and each step can set another value.
        if matches!(kind, ProviderText::Url | ProviderText::JsonPath) && filled != text {
            let built_in = BuiltInArguments::with_any_versions(&self.agent);
            let default = |name: &str| self.arguments.get(name).copied().flatten().or_else(|| built_in.get(name));
            if let Some(Err(why)) = fill(text, default).map(|text| kind.check(&text)) {
                self.warn(field, why, "correct it, or the default values in `spec.args`");
            }
        } else if let Err(why) = kind.check(&filled) {
            self.error(field, &why);
        }
    }

    fn argument_names(&mut self, field: &str, text: &str) {
        let is_known = |name: &&str| self.arguments.contains_key(name) || self.of_metric.contains(name);
        let unknown: BTreeSet<&str> = argument_names(text).filter(|name| !is_known(name)).collect();
        for name in unknown.into_iter().take(MAX_DIAGNOSTICS.saturating_sub(self.found.len())) {
            let hint = did_you_mean(name, self.arguments.keys().copied().chain(self.of_metric.iter().copied()));
            let hint =
                hint.as_deref().unwrap_or("add it to `spec.args`, or set it in each step that uses this template");
            self.warn(field, format!("argument {name:?} not found in spec.args"), hint);
        }
    }

    /// Finds valid queries that have no useful result.
    fn query(&mut self, field: &str, query: &str) {
        if returns_range(query) {
            let message = "the query returns several samples of each series".to_owned();
            self.warn(field, message, "use a function such as rate, or remove the range");
        }
        let is_variable = |value: &&str| {
            value.strip_prefix('$').is_some_and(|name| name.starts_with(|c: char| c.is_alphabetic() || c == '{'))
        };
        let selectors = selectors(query);
        if let Some(variable) = selectors.iter().flat_map(|it| &it.matchers).map(|it| it.value).find(is_variable) {
            self.warn(field, format!("the variable {} is not replaced", quote(variable)), PLACEHOLDER_HINT);
        }
    }
}
