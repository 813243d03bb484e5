//! Finds the template of `serin eval`, its tests and its judge in the files of a working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use serde_json::Value;

use super::{EvalArgs, invalid};
use crate::cli::common::conversations::judge_model;
use crate::cli::common::manifest_files::readable_manifests_below;
use crate::cli::common::rendered::read_rendered;
use crate::cli::exit::{ExitStatus, Failure, not_found};
use crate::cli::output::print_note;
use serin_api::ConversationQuery;
use serin_api::analysis::conversation::{JudgeModel, Pricing, TestCase};
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_api::analysis::rollout_analysis::ArgumentError;
use serin_api::analysis::{Metric, RolloutAnalysis};
use serin_api::references::references;
use serin_base::encoding::decode_lossy;
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::spelling::did_you_mean;
use serin_git::working_tree::read_file;
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_manifest::{CheckRule, Desired, Diagnostic, assemble, file_notes, read_cases};

/// The conversations of a template.
pub(super) struct FoundTests {
    pub(super) template: String,
    pub(super) agent: AgentKey,
    pub(super) metrics: Vec<MetricTests>,
}

/// The conversations of one metric.
pub(super) struct MetricTests {
    pub(super) metric: Metric,
    pub(super) query: ConversationQuery,
    pub(super) cases: Vec<TestCase>,
    /// `None`: no case needs one.
    pub(super) judge: Option<JudgeModel>,
    pub(super) judge_provider: Option<Arc<Object>>,
    /// `None`: no case has `cost`.
    pub(super) pricing: Option<Pricing>,
}

/// Whom the tests are for.
pub(super) struct TestScope {
    pub(super) agent: AgentKey,
    pub(super) has_baseline: bool,
}

/// A template among the files of a working tree.
pub(super) struct LocalTemplate {
    files: ObjectsByFile,
    place: PathBuf,
    key: ObjectKey,
    /// `--arg agent`, and the other arguments.
    agent: Option<String>,
    arguments: BTreeMap<String, String>,
}

/// The objects of each file. Several environments can have objects with the same names.
struct ObjectsByFile(BTreeMap<PathBuf, LazyFile>);

/// A repository can have 50 000 manifests, so only those that mention an object are parsed.
struct LazyFile {
    name: TreePath,
    contents: Vec<u8>,
    objects: OnceLock<Desired>,
}

impl LazyFile {
    fn objects(&self) -> &Desired {
        self.objects.get_or_init(|| assemble([load_file(&self.name, &self.contents, &Rules::default())]))
    }
}

impl LocalTemplate {
    /// Among templates with the same name, it prefers that in `namespace`.
    pub(super) fn find(args: &EvalArgs, namespace: Option<&str>, here: &Path) -> Result<Self, Failure> {
        let named = here.join(&args.template).canonicalize().ok().filter(|path| path.is_file());
        let files = ObjectsByFile::read([Some(here), named.as_deref().and_then(Path::parent)].into_iter().flatten())?;
        let in_namespace = namespace
            .and_then(|namespace| files.template(&format!("{namespace}/{}", args.template), named.as_deref()).ok());
        let (place, key) = in_namespace.map_or_else(|| files.template(&args.template, named.as_deref()), Ok)?;
        let pairs =
            args.arguments.iter().map(|text| text.split_once('=').map(|(name, value)| (name.into(), value.into())));
        let mut arguments: BTreeMap<String, String> =
            pairs.collect::<Option<_>>().ok_or_else(|| invalid("--arg", "must be NAME=VALUE"))?;
        Ok(Self { place: place.to_owned(), files, key, agent: arguments.remove("agent"), arguments })
    }

    pub(super) fn namespace(&self) -> &str {
        &self.key.namespace
    }

    pub(super) fn named_agent(&self) -> AgentKey {
        AgentKey::new(self.namespace(), self.agent.as_deref().unwrap_or("agent"))
    }

    /// The agent of `--arg`, or else those that use the template.
    pub(super) fn agent_names(&self) -> BTreeSet<String> {
        match &self.agent {
            Some(name) => BTreeSet::from([name.clone()]),
            None => self.agents().map(|agent| agent.name().to_owned()).collect(),
        }
    }

    /// `workloadRef` of an agent that uses the template, or null.
    pub(super) fn workload_ref(&self, name: &str) -> Value {
        self.agents()
            .find(|agent| agent.name() == name)
            .map(|agent| agent.spec()["workloadRef"].clone())
            .unwrap_or_default()
    }

    /// The agents that use the template. Parses their files again without validation, because the
    /// default settings reject `revertPaths`.
    fn agents(&self) -> impl Iterator<Item = Object> {
        let has_agent =
            |file: &Desired| file.objects.keys().chain(&file.invalid).any(|key| key.kind == Kind::AGENT_RUNTIME);
        let places = self
            .files
            .mentioning(&Kind::AGENT_RUNTIME, "")
            .filter(move |(_, file)| has_agent(file))
            .map(|(place, _)| place);
        let objects =
            places.flat_map(|place| read_rendered(Path::new(""), place, self.namespace()).unwrap_or_default());
        let uses_template = |object: &Arc<Object>| {
            references(object, object.namespace()).iter().any(|reference| reference.key == self.key)
        };
        objects.filter(uses_template).map(Arc::unwrap_or_clone)
    }

    /// Reads the cases of the metrics that `args` select.
    pub(super) fn tests(&self, args: &EvalArgs, scope: &TestScope) -> Result<FoundTests, Failure> {
        let Self { files, place, key, arguments, .. } = self;
        let object = files.nearest(key, place)?.ok_or_else(|| not_found(format!("{key} not found")))?;
        let usage = |why: String| Failure::message(ExitStatus::Usage, format!("{key}: {why}"));
        let mut template = RolloutAnalysis::read(&object).map_err(|errors| usage(errors[0].to_string()))?;
        let is_selected = |metric: &Metric| args.metric.as_ref().is_none_or(|name| *name == metric.name);
        template.metrics.retain(|metric| metric.query.conversation().is_some() && is_selected(metric));
        if template.metrics.is_empty() {
            let name = args.metric.as_ref().map(|name| format!(" {name:?}")).unwrap_or_default();
            return Err(not_found(format!("{key} has no metric{name} with the provider `conversation`")));
        }
        let metrics = template.resolved_metrics(arguments, BuiltInArguments::with_any_versions(&scope.agent));
        let metrics = metrics.map_err(|error| match error {
            ArgumentError::Missing(name) => usage(format!("missing argument {name:?}; set it with --arg")),
            other => usage(other.to_string()),
        })?;
        let in_files = AgentKey::new(&key.namespace, &scope.agent.name);
        let mut found = Vec::new();
        for metric in metrics {
            let Some(query) = metric.query.conversation().cloned() else { continue };
            let object = |key: Option<ObjectKey>| key.map_or(Ok(None), |key| files.nearest(&key, place));
            let wanted = query.config_map(&key.namespace);
            let config_map = object(wanted.clone())?;
            if let (Some(wanted), None) = (&wanted, &config_map) {
                files.check_syntax(&wanted.kind, &wanted.name)?;
            }
            let cases = read_cases(&query, config_map.as_deref()).map_err(|why| {
                let may_lack_agent = wanted.is_some() && config_map.is_none() && args.arguments.is_empty();
                if may_lack_agent {
                    usage(why).hint("if its name has an argument, add --arg NAME=VALUE")
                } else {
                    usage(why)
                }
            })?;
            for note in config_map.iter().flat_map(|config_map| file_notes(&query, config_map)) {
                print_note(&format!("warning: {note}"));
            }
            let needs_judge = query.is_pairwise() && scope.has_baseline || cases.iter().any(TestCase::needs_judge);
            let judge_provider = if needs_judge { object(query.judge_provider(&key.namespace))? } else { None };
            let judge = needs_judge
                .then(|| judge_model(judge_provider.as_deref(), args.judge_url.as_deref(), args.judge_model.as_deref()))
                .transpose()?;
            let pricing =
                cases.iter().any(TestCase::needs_prices).then(|| files.pricing(&in_files, place)).transpose()?;
            found.push(MetricTests { metric, query, cases, judge, judge_provider, pricing });
        }
        Ok(FoundTests { template: key.name.clone(), agent: scope.agent.clone(), metrics: found })
    }
}

impl ObjectsByFile {
    fn read<'a>(directories: impl Iterator<Item = &'a Path>) -> Result<Self, Failure> {
        let (rules, mut files) = (Rules::default(), BTreeMap::new());
        for directory in directories {
            for (name, place) in readable_manifests_below(directory)? {
                // It can belong to another program. A test that needs it reports what is missing.
                let Ok(contents) = read_file(&place, rules.max_file_bytes) else { continue };
                files
                    .insert(place, LazyFile { name, contents: contents.unwrap_or_default(), objects: OnceLock::new() });
            }
        }
        Ok(Self(files))
    }

    /// The objects of the files that have both words.
    fn mentioning<'a>(&'a self, kind: &Kind, name: &str) -> impl Iterator<Item = (&'a PathBuf, &'a Desired)> + use<'a> {
        let has_words = |file: &LazyFile| {
            let text = decode_lossy(&file.contents);
            text.contains(&*kind.kind) && text.contains(name)
        };
        let found = Vec::from_iter(self.0.iter().filter(|(_, file)| has_words(file)));
        found.into_iter().map(|(place, file)| (place, file.objects()))
    }

    /// The only template with this name, or in the file `named`.
    fn template(&self, name: &str, named: Option<&Path>) -> Result<(&Path, ObjectKey), Failure> {
        let all = self
            .mentioning(&Kind::ROLLOUT_ANALYSIS, "")
            .flat_map(|(place, file)| file.objects.keys().chain(&file.invalid).map(move |key| (place, key)));
        let templates: Vec<_> = all.filter(|(_, key)| key.kind == Kind::ROLLOUT_ANALYSIS).collect();
        let has_tests = |place: &PathBuf, key: &ObjectKey| {
            self.0[place].objects().objects.get(key).is_none_or(|it| ConversationQuery::is_in(&it.object()))
        };
        let is_meant = |(place, key): &&(&PathBuf, &ObjectKey)| match named {
            Some(named) => *place == named && has_tests(place, key),
            None => name == key.name || name == format!("{}/{}", key.namespace, key.name),
        };
        match templates.iter().filter(is_meant).collect::<Vec<_>>()[..] {
            [(place, key)] => Ok((place, (*key).clone())),
            [] if named.is_some() => {
                named.and_then(|named| self.0.get(named)).map_or(Ok(()), |file| errors(file.objects(), None))?;
                Err(not_found(format!("{name} has no RolloutAnalysis with the provider `conversation`")))
            }
            [] => {
                self.check_syntax(&Kind::ROLLOUT_ANALYSIS, name.rsplit('/').next().unwrap_or(name))?;
                let hint = did_you_mean(name, templates.iter().map(|(_, key)| key.name.as_str()));
                let failure = not_found(format!("RolloutAnalysis {name:?} not found below the current directory"));
                Err(failure.hint(hint.as_deref().unwrap_or("`serin check` shows files that cannot be read")))
            }
            ref several => {
                let places: Vec<String> =
                    several.iter().map(|(place, key)| format!("{key} in {}", place.display())).collect();
                let failure =
                    Failure::message(ExitStatus::Usage, format!("several templates match: {}", places.join(", ")));
                Err(failure.hint(if named.is_some() { "name one of them" } else { "name the file of one of them" }))
            }
        }
    }

    /// Fails with the errors of a file that cannot be parsed, and seems to have this object.
    fn check_syntax(&self, kind: &Kind, name: &str) -> Result<(), Failure> {
        let mut found = self.mentioning(kind, name).flat_map(|(_, file)| &file.diagnostics);
        let error = found.find(|found| matches!(found.rule, CheckRule::Syntax | CheckRule::File));
        error.map_or(Ok(()), |error| Err(Failure::message(ExitStatus::Usage, error.render())))
    }

    /// The prices of the Provider of `agent`, or of the only agent in its namespace.
    fn pricing(&self, agent: &AgentKey, near: &Path) -> Result<Pricing, Failure> {
        let find = |key: ObjectKey| {
            let missing = || {
                not_found(format!("`cost` needs the prices of the agent's Provider, and {key} is not in these files"))
            };
            self.nearest(&key, near)?.ok_or_else(missing)
        };
        let usage = |why| Failure::message(ExitStatus::Usage, why);
        let all = self.mentioning(&Kind::AGENT_RUNTIME, "").flat_map(|(_, file)| file.objects.keys());
        let agents =
            BTreeSet::from_iter(all.filter(|key| key.kind == Kind::AGENT_RUNTIME && key.namespace == agent.namespace));
        let only = agents.first().filter(|_| agents.len() == 1).map(|key| (*key).clone());
        let agent = find(only.unwrap_or_else(|| ObjectKey::agent(agent)));
        let agent = agent.map_err(|failure| failure.hint("name the agent with --arg agent=NAME"))?;
        Pricing::read(&*find(Pricing::provider_of(&agent).map_err(usage)?)?).map_err(usage)
    }

    /// The object from the file whose path has most in common with `near`.
    fn nearest(&self, key: &ObjectKey, near: &Path) -> Result<Option<Arc<Object>>, Failure> {
        let with_key = self
            .mentioning(&key.kind, &key.name)
            .filter(|(_, file)| file.objects.contains_key(key) || file.invalid.contains(key));
        let common = |place: &Path| place.components().zip(near.components()).take_while(|(a, b)| a == b).count();
        let rank = |place: &Path| (common(place), std::cmp::Reverse(place.components().count()));
        let Some((_, file)) = with_key.max_by_key(|(place, _)| rank(place)) else { return Ok(None) };
        errors(file, Some(key))?;
        Ok(file.objects.get(key).map(|manifest| manifest.object()))
    }
}

/// Fails with the errors of one object of a file, or with all.
fn errors(file: &Desired, object: Option<&ObjectKey>) -> Result<(), Failure> {
    let is_relevant =
        |found: &&Diagnostic| found.is_error() && object.is_none_or(|key| found.object.as_ref() == Some(key));
    let errors: Vec<String> = file.diagnostics.iter().filter(is_relevant).map(Diagnostic::render).collect();
    if errors.is_empty() { Ok(()) } else { Err(Failure::message(ExitStatus::Usage, errors.join("\n"))) }
}
