//! `serin init --agent`: adds analyses to an agent that the repository has.

use std::sync::Arc;

use serde_json::{Value, json};

use super::InitArgs;
use super::plan::{InitPlan, PlannedCheck};
use super::quality_gate::{AgentTests, RunningApp, TestSubject};
use super::rerun;
use super::surroundings::read_live;
use crate::cli::common::connect::connection;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::setup::files::{PlannedFile, file_with, in_directory, plain_objects, refuse_existing};
use crate::setup::layout::{YamlFiles, below, directory_of};
use crate::setup::quality_gate::QualityGate;
use crate::setup::quality_gate::manifests::without_tests;
use crate::setup::repository::TeamRepository;
use serin_api::preset::rollout_of;
use serin_api::workload::{account_of, followed_deployment, stable_name};
use serin_api::{AgentRuntime, Rollout, Step};
use serin_base::ids::{AgentKey, TreePath, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_controller::settings::{Environment, GivenSettings};
use serin_manifest::decision::edit::{Blocked, edit_document};
use serin_manifest::rules::Rules;
use serin_manifest::workload::followed::join;

const NEXT_STEPS: &str =
    "Next, review these files, run `serin check`, and push. New steps restart a rollout in progress.\n";

/// The `repository` has only the files below `PATH`.
pub(super) fn plan(
    name: &str,
    args: &InitArgs,
    repository: &TeamRepository<'_>,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<InitPlan, Failure> {
    let TeamRepository { root, yaml, .. } = *repository;
    if !args.quality_gate.has_judge() && !args.quality_gate.has_prometheus() {
        return Err(usage("--agent needs a judge or --prometheus"));
    }
    // 1. Find the agent, and what has its prompt.
    let (namespace, name) = name.split_once('/').unwrap_or((&args.namespace, name));
    let key = AgentKey::new(namespace, name);
    let wanted = ObjectKey::agent(&key);
    let (path, manifest) = file_with(yaml, &wanted)?.ok_or_else(|| {
        not_found(format!("{wanted} not found in a plain manifest"))
            .hint("write the name as NAMESPACE/NAME, and run the command in a directory above its manifest")
    })?;
    let directory = directory_of(path.as_str());
    let mut agent = manifest.object().clone();
    agent.set(&["metadata", "namespace"], namespace);
    let rollout = AgentRuntime::read(&agent).ok().and_then(|spec| spec.rollout);
    let rollout = rollout
        .ok_or_else(|| usage(format!("{wanted} has no valid `rollout`")).hint("add `rollout: {preset: safe}`"))?;
    let mut suffixes = Vec::new();
    let is_rerun = rerun::is_rerun(args, yaml, &key)?;
    if args.quality_gate.has_judge() {
        suffixes.extend(["questions", "answers", "rules"]);
    }
    if args.quality_gate.has_prometheus() {
        suffixes.push("errors");
    }
    if !is_rerun {
        refuse_existing(root, suffixes.iter().map(|suffix| below(directory, &format!("{name}-{suffix}.yaml"))))?;
    }
    let mut objects = plain_objects(yaml, namespace);
    let deployment = |objects: &[Arc<Object>], name: &str| {
        let kind = followed_deployment(&agent).map_or(Kind::DEPLOYMENT, |key| key.kind);
        let key = ObjectKey::new(kind, namespace, name);
        objects.iter().find(|object| object.is_named_by(&key)).cloned()
    };
    let mut owner = deployment(&objects, name);
    if owner.is_none() && args.quality_gate.searches_prompt() && agent.at("/spec/workloadRef").is_some() {
        let live = read_live(namespace, given, environment);
        objects.extend(live.map_err(|failure| failure.hint("without a cluster, use --purpose or --prompt"))?.objects);
        owner = deployment(&objects, &stable_name(&agent)).or_else(|| deployment(&objects, name));
    }

    let subject = TestSubject { agent: &key, owner: owner.as_deref().unwrap_or(&agent), objects: &objects, app: None };
    if is_rerun {
        let joined = owner.as_deref().and_then(|deployment| with_pods(&agent, deployment, &objects));
        let app = joined.as_ref().map(|agent| RunningApp { connection: connection(given, environment), agent });
        return rerun::plan(&TestSubject { app: app.as_ref(), ..subject }, args, yaml);
    }

    // 2. Add the templates to its rollout.
    let discovered = args.quality_gate.discover(&subject, AgentTests::Existing)?;
    let quality_gate = discovered.gate;
    let answers = answers_template(&quality_gate, known_protocol(&rollout, namespace, &objects));
    let mut files = quality_gate.files(&rollout.steps);
    files.extend(answers.as_ref().map(QualityGate::file));
    let edited =
        with_analyses(manifest.object(), &rollout, answers.as_ref().map(Object::name), quality_gate.background());
    let mut edited_files =
        vec![PlannedFile::new(path.as_str(), manifest.replace(&edited).map_err(|why| blocked(&why))?)];
    edited_files.extend(listed_in_kustomization(yaml, directory, &files)?);
    Ok(InitPlan {
        agent: key,
        directory: directory.to_owned(),
        new_files: in_directory(directory, files),
        edited_files,
        notes: Vec::new(),
        check: PlannedCheck::ByUser,
        next_steps: NEXT_STEPS.to_owned(),
        trial: discovered.trial,
    })
}

fn blocked(why: &Blocked) -> Failure {
    Failure::message(ExitStatus::Findings, why.to_string())
}

/// The kustomization of a `directory` with the new `files`, if it has one.
pub(super) fn listed_in_kustomization(
    yaml: &YamlFiles,
    directory: &str,
    files: &[PlannedFile],
) -> Result<Option<PlannedFile>, Failure> {
    let Some((path, text)) = yaml.get_key_value(&TreePath::new(below(directory, "kustomization.yaml"))) else {
        return Ok(None);
    };
    let list = |document: &mut Value| {
        document["resources"] = with_items(&document["resources"], files.iter().map(|file| json!(file.path)));
    };
    Ok(Some(PlannedFile::new(path.as_str(), edit_document(path, text, 0, list).map_err(|why| blocked(&why))?)))
}

/// A followed `agent` with the template of its Deployment, by which its pods are found.
fn with_pods(agent: &Object, deployment: &Object, objects: &[Arc<Object>]) -> Option<Object> {
    let followed = followed_deployment(agent)?;
    let followed = objects.iter().find(|object| object.key() == followed).map_or(deployment, AsRef::as_ref);
    let service_accounts = Vec::from_iter(account_of(&followed.spec()["template"]).map(str::to_owned));
    join(agent, followed, objects, &Rules { service_accounts, ..Rules::default() }).ok()
}

/// The settings of the agent's first test conversations, without their cases.
fn known_protocol(rollout: &Rollout, namespace: &str, objects: &[Arc<Object>]) -> Option<Value> {
    let keys = rollout.analyses().map(|(_, step)| ObjectKey::new(Kind::ROLLOUT_ANALYSIS, namespace, &step.template));
    let templates = keys.filter_map(|key| objects.iter().find(|it| it.key() == key));
    let mut metrics = templates.filter_map(|it| it.spec()["metrics"].as_array()).flatten();
    metrics.find_map(|metric| metric["provider"].get("conversation")).map(without_tests)
}

/// `known` has the settings of the agent's present tests.
fn answers_template(quality_gate: &QualityGate, known: Option<Value>) -> Option<Object> {
    let known = known.unwrap_or_default();
    let mut protocol = quality_gate.protocol.clone().unwrap_or_else(|| known.clone());
    if known["compareResponses"] == false {
        protocol["compareResponses"] = false.into();
    }
    let rules = quality_gate.rules_metric(&protocol);
    let conversation = quality_gate.conversation(&protocol)?;
    let mut metric = json!({
        "name": "answers", "interval": "1m", "successCondition": quality_gate.condition(),
        "provider": {"conversation": conversation},
    });
    json_patch::merge(&mut metric, &quality_gate.extent());
    Some(quality_gate.template("answers", &Vec::from_iter([metric].into_iter().chain(rules))))
}

/// The `agent` with a template for its `answers` before the first traffic, and one for `errors`.
fn with_analyses(agent: &Object, rollout: &Rollout, answers: Option<&str>, errors: Option<String>) -> Object {
    let (written, mut edited) = (rollout_of(agent.spec()).unwrap_or_default(), agent.clone());
    if let Some(name) = answers {
        let mut steps = written["steps"].as_array().cloned().unwrap_or_default();
        let is_test = |step: &&Step| matches!(step, Step::Analysis(_)) || **step == Step::SetWeight(Weight::ZERO);
        steps.insert(rollout.steps.iter().take_while(is_test).count(), json!({"analysis": {"templateName": name}}));
        if steps[0]["setWeight"] != 0 {
            steps.insert(0, json!({"setWeight": 0}));
        }
        edited.set(&["spec", "rollout", "steps"], steps);
    }
    if let Some(name) = errors {
        let all = with_items(&written["backgroundAnalysis"], [json!({"templateName": name})]);
        edited.set(&["spec", "rollout", "backgroundAnalysis"], all);
    }
    edited
}

fn with_items(list: &Value, new: impl IntoIterator<Item = Value>) -> Value {
    list.as_array().into_iter().flatten().cloned().chain(new).collect()
}
