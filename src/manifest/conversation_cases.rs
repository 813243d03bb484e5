//! Reads test conversations from the files of a ConfigMap, and checks them with their lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::api::analysis::conversation::support::{NO_TOKENS, unproven_tool_calls, unsupported};
use crate::api::analysis::conversation::{
    JudgeModel, Pricing, TestCase, TestSource, TestsError, read_file, read_inline,
};
use crate::api::{AgentRuntime, ConversationQuery, Metric, Rollout, RolloutAnalysis};
use crate::ids::TreePath;
use crate::object::{Kind, Object, ObjectKey};
use crate::spelling::did_you_mean;

use super::analysis_template::metrics_of_step;
use super::assemble::Desired;
use super::diagnostic::{CheckRule, Diagnostic, MAX_DIAGNOSTICS};
use super::embedded_file::place_in_config_map;
use super::node::Node;
use super::references::{ELSEWHERE, FileFields, about_field, add_positions, ignores, names_beside, not_found, of_kind};
use super::test_files::{self, file_text};

const NO_JUDGE: &str = "`llm-rubric` needs a judge";

const JUDGE_HINT: &str = "add `judge: {providerRef: {name: NAME}}` with a Provider in this namespace";

/// The cases of a metric. `config_map` is the one that it names.
///
/// # Errors
/// The first problem, for a status.
pub(crate) fn read_cases(query: &ConversationQuery, config_map: Option<&Object>) -> Result<Vec<TestCase>, String> {
    let cases = match (&query.tests, config_map) {
        (TestSource::Inline(tests), _) => supported(query, read_inline("tests", tests))
            .map_err(|errors| format!("invalid {}: {}", errors[0].path, errors[0].why))?,
        (TestSource::ConfigMap { name, .. }, None) => return Err(format!("ConfigMap {name:?} not found")),
        (TestSource::ConfigMap { name, key }, Some(config_map)) => {
            let invalid = |found: Vec<Diagnostic>| format!("invalid tests in ConfigMap {name:?}: {}", found[0]);
            read_config_map(query, config_map, key).map_err(invalid)?.0
        }
    };
    if lacks_judge(query, &cases) { Err(format!("{NO_JUDGE}; {JUDGE_HINT}")) } else { Ok(cases) }
}

/// Refuses the cases that the protocol of `query` cannot grade.
fn supported(
    query: &ConversationQuery,
    cases: Result<Vec<TestCase>, Vec<TestsError>>,
) -> Result<Vec<TestCase>, Vec<TestsError>> {
    let cases = cases?;
    let mut errors = unsupported(&cases, query.protocol.as_ref());
    errors.truncate(MAX_DIAGNOSTICS);
    if errors.is_empty() { Ok(cases) } else { Err(errors) }
}

fn lacks_judge(query: &ConversationQuery, cases: &[TestCase]) -> bool {
    query.judge.is_none() && cases.iter().any(TestCase::needs_judge)
}

/// Reads the cases in the file `key`, and the warnings about them. Each diagnostic has the key of
/// its file, and its position in that file.
fn read_config_map(
    query: &ConversationQuery,
    config_map: &Object,
    key: &str,
) -> Result<(Vec<TestCase>, Vec<Diagnostic>), Vec<Diagnostic>> {
    let nodes = test_files::read(config_map, key)?;
    let files = nodes.iter().map(|(key, node)| (key.clone(), node.clone().into_value())).collect();
    let located = |rule, error: TestsError| Diagnostic {
        file: TreePath::new(&error.file),
        ..diagnostic(&nodes[&error.file], rule, error)
    };
    match supported(query, read_file(key, &files)) {
        Ok(cases) => {
            let found = warnings(&cases).map(|warning| located(CheckRule::Suspicious, warning)).collect();
            Ok((cases, found))
        }
        Err(errors) => Err(errors.into_iter().map(|error| located(CheckRule::InvalidField, error)).collect()),
    }
}

/// One test can make many cases.
fn warnings(cases: &[TestCase]) -> impl Iterator<Item = TestsError> + use<> {
    cases
        .iter()
        .filter_map(TestCase::warning)
        .chain(unproven_tool_calls(cases))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .take(MAX_DIAGNOSTICS)
}

fn diagnostic(root: &Node, rule: CheckRule, TestsError { path, why, hint, .. }: TestsError) -> Diagnostic {
    Diagnostic { hint, ..root.diagnostic(rule, &path, why) }
}

/// Checks the tests in a template. `path` is that of `query` in the document `root`.
pub(super) fn check_inline(query: &ConversationQuery, path: &str, root: &Node) -> Vec<Diagnostic> {
    let TestSource::Inline(tests) = &query.tests else { return Vec::new() };
    match supported(query, read_inline(&format!("{path}.tests"), tests)) {
        Ok(cases) if lacks_judge(query, &cases) => {
            vec![root.diagnostic(CheckRule::MissingField, path, NO_JUDGE).hint(JUDGE_HINT)]
        }
        Ok(cases) => warnings(&cases).map(|warning| diagnostic(root, CheckRule::Suspicious, warning)).collect(),
        Err(errors) => errors.into_iter().map(|error| diagnostic(root, CheckRule::InvalidField, error)).collect(),
    }
}

/// Checks the ConfigMaps and the judges that templates name, if the manifests have them.
pub(super) fn check_references(
    desired: &Desired,
    is_checked: impl Fn(&ObjectKey) -> bool,
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let (mut of_templates, mut of_files) = (Vec::new(), Vec::new());
    for (key, manifest) in of_kind(desired, &Kind::ROLLOUT_ANALYSIS) {
        for UsedQuery { index, query, agents } in queries_of(desired, key, &manifest.object()) {
            let providers =
                agents.iter().flat_map(|agent| Pricing::provider_of(agent).into_iter().chain([agent.key()]));
            if !is_checked(key) && !query.references(&key.namespace).chain(providers).any(|other| is_checked(&other)) {
                continue;
            }
            let mut report = |rule, field: &str, message: String, hint: Option<&str>| {
                let field = format!("spec.metrics[{index}].provider.conversation{field}");
                let hint = hint.map(str::to_owned);
                of_templates.push(Diagnostic { hint, ..about_field(key, manifest, rule, &field, message) });
            };
            if let Some(wanted) = query.config_map(&key.namespace) {
                of_files.extend(check_config_map(desired, &query, &wanted, &mut report, &mut read));
            }
            for why in lacks_prices(desired, &query, &key.namespace, &agents) {
                report(CheckRule::InvalidField, "", why, None);
            }
            for wanted in query.references(&key.namespace) {
                let is_judge = wanted.kind == Kind::PROVIDER;
                let field = if is_judge { ".judge.providerRef.name" } else { ".testsFrom.configMap" };
                let (beside, name) = (names_beside(desired, &wanted), wanted.name.as_str());
                if !beside.is_empty() && !beside.contains(&name) {
                    let (message, hint) = (not_found(&wanted), did_you_mean(name, beside));
                    report(CheckRule::UnresolvedReference, field, message, Some(hint.as_deref().unwrap_or(ELSEWHERE)));
                }
                let judge = desired.objects.get(&wanted).filter(|_| is_judge);
                if let Some(Err(why)) = judge.map(|judge| JudgeModel::read(&judge.object())) {
                    report(CheckRule::InvalidField, field, why, None);
                }
            }
        }
    }
    of_templates.retain(|warning| !ignores(desired, warning));
    add_positions(&mut of_templates, read);
    of_templates.append(&mut of_files);
    of_templates.sort();
    of_templates.dedup();
    of_templates
}

/// Returns the problems in the ConfigMap `key`, and passes problems of the template to `report`.
fn check_config_map(
    desired: &Desired,
    query: &ConversationQuery,
    key: &ObjectKey,
    mut report: impl FnMut(CheckRule, &str, String, Option<&str>),
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let (Some(manifest), TestSource::ConfigMap { key: file, .. }) = (desired.objects.get(key), &query.tests) else {
        return Vec::new();
    };
    let config_map = manifest.object();
    if file_text(&config_map, file).is_none() {
        let keys = config_map.at("/data").and_then(|data| data.as_object()).into_iter().flat_map(|data| data.keys());
        let (message, hint) = (format!("{key} has no key {file:?}"), did_you_mean(file, keys.map(String::as_str)));
        let is_binary = config_map.at("/binaryData").is_some_and(|data| data.get(file).is_some());
        let hint = is_binary.then_some("it is in binaryData; save the file as UTF-8").or(hint.as_deref());
        report(CheckRule::InvalidField, ".testsFrom.key", message, hint);
        return Vec::new();
    }
    let found = match read_config_map(query, &config_map, file) {
        Ok((cases, _)) if lacks_judge(query, &cases) => {
            report(CheckRule::MissingField, "", NO_JUDGE.to_owned(), Some(JUDGE_HINT));
            return Vec::new();
        }
        Ok((_, found)) if found.is_empty() => return found,
        Ok((_, found)) | Err(found) => found,
    };
    let contents = read(&manifest.file);
    let fields = contents.as_deref().and_then(|contents| FileFields::read(&manifest.file, contents));
    let place = |found: Diagnostic| {
        let file = found.file.as_str().to_owned();
        place_in_config_map(vec![found], manifest, (&file, file_text(&config_map, &file)), fields.as_ref())
    };
    found.into_iter().flat_map(place).collect()
}

/// Why `cost` cannot be graded for some of these agents. A Provider that git lacks may have prices.
fn lacks_prices(desired: &Desired, query: &ConversationQuery, namespace: &str, agents: &[Arc<Object>]) -> Vec<String> {
    let object = |key: &ObjectKey| desired.objects.get(key).map(|manifest| manifest.object());
    let check = |agent: &Object| {
        query.protocol_of(agent).map_or(true, |protocol| protocol.shows_tokens()).then_some(()).ok_or(NO_TOKENS)?;
        object(&Pricing::provider_of(agent)?).map_or(Ok(()), |provider| Pricing::read(&provider).map(drop))
    };
    let problem =
        |agent: &Arc<Object>| check(agent).err().map(|why: String| format!("agent {:?}: {why}", agent.name()));
    let problems = Vec::from_iter(agents.iter().filter_map(problem).take(MAX_DIAGNOSTICS));
    let needs_prices = || {
        let cases = read_cases(query, query.config_map(namespace).and_then(|key| object(&key)).as_deref());
        cases.is_ok_and(|cases| cases.iter().any(TestCase::needs_prices))
    };
    if !problems.is_empty() && needs_prices() { problems } else { Vec::new() }
}

/// The conversations of a metric, with one set of arguments.
struct UsedQuery {
    /// The index of the metric.
    index: usize,
    query: ConversationQuery,
    /// The agents that have these arguments.
    agents: Vec<Arc<Object>>,
}

/// The conversations of a template: with its own arguments, and with those of each agent that uses
/// it.
fn queries_of(desired: &Desired, key: &ObjectKey, template: &Object) -> Vec<UsedQuery> {
    let template = Some(template).filter(|template| ConversationQuery::is_in(template));
    let Some(template) = template.and_then(|template| RolloutAnalysis::read(template).ok()) else { return Vec::new() };
    let mut found: Vec<UsedQuery> = Vec::new();
    let mut add = |metrics: Vec<Metric>, agent: Option<&Arc<Object>>| {
        for (index, query) in metrics.iter().enumerate().filter_map(|(i, it)| Some((i, it.query.conversation()?))) {
            match found.iter_mut().find(|known| known.index == index && known.query == *query) {
                Some(known) => known.agents.extend(agent.cloned()),
                None => found.push(UsedQuery { index, query: query.clone(), agents: Vec::from_iter(agent.cloned()) }),
            }
        }
    };
    add(template.resolve(&BTreeMap::new()).unwrap_or_default(), None);
    for (agent, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME).filter(|(it, _)| it.namespace == key.namespace) {
        let object = manifest.object();
        let rollout = AgentRuntime::read(&object).ok().and_then(|agent| agent.rollout);
        for (_, step) in rollout.iter().flat_map(Rollout::analyses).filter(|(_, step)| step.template == key.name) {
            add(metrics_of_step(&template, step, agent).unwrap_or_default(), Some(&object));
        }
    }
    found
}
