//! Checks test conversations against the ConfigMaps, the judges and the agents that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::test_files::cases::{JUDGE_HINT, NO_JUDGE, file_notes, lacks_judge, read_cases, read_config_map};
use serin_api::analysis::conversation::recorded::{check_draws, fit_to_protocol};
use serin_api::analysis::conversation::support::NO_TOKENS;
use serin_api::analysis::conversation::{JudgeModel, Pricing, TestCase, TestSource};
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::{AgentRuntime, ConversationQuery, Rollout};
use serin_base::encoding::decode;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::spelling::did_you_mean;

use super::embedded_file::place_in_config_map;
use super::references::{ELSEWHERE, FileFields, add_positions, ignores, names_beside, not_found, of_kind};
use crate::assemble::Desired;
use crate::file::about_field;
use crate::kinds::analysis_template::metrics_of_step;
use crate::syntax::{CheckRule, Diagnostic, MAX_DIAGNOSTICS};
use crate::test_files::{NOT_UTF_8, file_text, is_binary};

/// Checks the ConfigMaps and the judges that templates name, if the manifests have them.
pub(crate) fn check_references(
    desired: &Desired,
    is_checked: impl Fn(&ObjectKey) -> bool,
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let (mut of_templates, mut of_files) = (Vec::new(), Vec::new());
    for (key, manifest) in of_kind(desired, &Kind::ROLLOUT_ANALYSIS) {
        for used in queries_of(desired, key, &manifest.object()) {
            let UsedQuery { index, query, agents, .. } = &used;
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
                of_files.extend(check_config_map(desired, &used, &wanted, &mut report, &mut read));
            }
            for why in lacks_prices(desired, query, &key.namespace, agents) {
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

/// The [`file_notes`] of all tests that the template `key` uses.
pub(super) fn test_file_notes(desired: &Desired, key: &ObjectKey, template: &Object) -> BTreeSet<String> {
    let mut notes = BTreeSet::new();
    // Finding the agents of each template is slow.
    if template.texts("/spec/metrics/*/provider/conversation/testsFrom/key").next().is_none() {
        return notes;
    }
    for used in queries_of(desired, key, template) {
        if let Some(manifest) = used.query.config_map(&key.namespace).and_then(|wanted| desired.objects.get(&wanted)) {
            let config_map = manifest.object();
            notes.extend(file_notes(&used.query, &config_map));
            let cases = read_cases(&used.query, Some(&config_map)).unwrap_or_default();
            notes.extend(used.history_notes(&cases).unwrap_or_default().iter().map(|note| format!("{key}: {note}")));
        }
    }
    notes
}

/// Returns the problems in the ConfigMap `key`, and passes problems of the template to `report`.
fn check_config_map(
    desired: &Desired,
    used: &UsedQuery,
    key: &ObjectKey,
    mut report: impl FnMut(CheckRule, &str, String, Option<&str>),
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let query = &used.query;
    let (Some(manifest), TestSource::ConfigMap { key: file, .. }) = (desired.objects.get(key), &query.tests) else {
        return Vec::new();
    };
    let config_map = manifest.object();
    if file_text(&config_map, file).is_none() {
        let keys = config_map.at("/data").and_then(|data| data.as_object()).into_iter().flat_map(|data| data.keys());
        let (message, hint) = (format!("{key} has no key {file:?}"), did_you_mean(file, keys.map(String::as_str)));
        let hint = is_binary(&config_map, file).then_some(NOT_UTF_8).or(hint.as_deref());
        report(CheckRule::InvalidField, ".testsFrom.key", message, hint);
        return Vec::new();
    }
    let found = match read_config_map(query, &config_map, file) {
        Ok((cases, _)) if lacks_judge(query, &cases) => {
            report(CheckRule::MissingField, "", NO_JUDGE.to_owned(), Some(JUDGE_HINT));
            return Vec::new();
        }
        Ok((cases, found)) => {
            if let Err(why) = used.check_recorded(&cases) {
                report(CheckRule::InvalidField, "", why, None);
            }
            found
        }
        Err(found) => found,
    };
    if found.is_empty() {
        return found;
    }
    let contents = read(&manifest.file);
    let text = contents.as_deref().and_then(|contents| decode(contents).ok());
    let fields = text.as_deref().and_then(|text| FileFields::read(&manifest.file, text));
    let place = |found: Diagnostic| {
        let file = found.file.as_str().to_owned();
        place_in_config_map(vec![found], manifest, (&file, file_text(&config_map, &file).as_deref()), fields.as_ref())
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
    has_verdict: bool,
}

impl UsedQuery {
    /// Checks that the metric can run its recorded conversations.
    fn check_recorded(&self, cases: &[TestCase]) -> Result<(), String> {
        self.history_notes(cases)?;
        if self.has_verdict { check_draws(cases) } else { Ok(()) }
    }

    /// What becomes of recorded histories with the protocol of the metric, or of each agent.
    fn history_notes(&self, cases: &[TestCase]) -> Result<Vec<String>, String> {
        if cases.iter().all(|case| case.history().is_empty()) {
            return Ok(Vec::new());
        }
        let protocols = match &self.query.protocol {
            Some(protocol) => vec![protocol.clone()],
            None => self.agents.iter().filter_map(|agent| self.query.protocol_of(agent).ok()).collect(),
        };
        protocols.iter().filter_map(|protocol| fit_to_protocol(&mut cases.to_vec(), protocol).transpose()).collect()
    }
}

/// The conversations of a template: with its own arguments, and with those of each agent that uses
/// it.
fn queries_of(desired: &Desired, key: &ObjectKey, template: &Object) -> Vec<UsedQuery> {
    let template = Some(template).filter(|template| ConversationQuery::is_in(template));
    let Some(template) = template.and_then(|template| RolloutAnalysis::read(template).ok()) else { return Vec::new() };
    let mut found: Vec<UsedQuery> = Vec::new();
    let mut add = |metrics: Vec<Metric>, agent: Option<&Arc<Object>>| {
        for (index, metric) in metrics.iter().enumerate() {
            let Some(query) = metric.query.conversation() else { continue };
            match found.iter_mut().find(|known| known.index == index && known.query == *query) {
                Some(known) => known.agents.extend(agent.cloned()),
                None => found.push(UsedQuery {
                    index,
                    query: query.clone(),
                    agents: Vec::from_iter(agent.cloned()),
                    has_verdict: metric.verdict.is_some(),
                }),
            }
        }
    };
    add(template.resolved_metrics(&BTreeMap::new(), BuiltInArguments::default()).unwrap_or_default(), None);
    for (agent, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME).filter(|(it, _)| it.namespace == key.namespace) {
        let object = manifest.object();
        let rollout = AgentRuntime::read(&object).ok().and_then(|agent| agent.rollout);
        for (_, step) in rollout.iter().flat_map(Rollout::analyses).filter(|(_, step)| step.template == key.name) {
            add(metrics_of_step(&template, step, agent).unwrap_or_default(), Some(&object));
        }
    }
    found
}
