//! The manifests for what `serin init` has discovered. Pure.

use serde_json::{Value, json};

use super::default_test::DefaultTest;
use super::error_rate::RequestCounter;
use super::rule_file::{RULES_KEY, RuleFile};
use crate::setup::files::PlannedFile;
use serin_api::Step;
use serin_api::analysis::conversation::MAX_CONCURRENCY;
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::decision::edit::render_object;
use serin_measure::detection::MESSAGE;

pub(crate) const QUESTIONS_KEY: &str = "questions.csv";

const QUESTIONS_HEADER: &str = "\
# A model has drafted these questions. Review them: each rollout sends them to both versions, which may call real tools.\n";

const RULES_HEADER: &str = "\
# A model has drafted these tests for the rules of the prompt. Review and edit them: each rollout sends them to both versions.
# After the prompt changes, run `serin init` again. It keeps your edits, and reads the sentences that seen-passages.txt lacks.\n";

/// A few of many cases can fail by chance, as by an error of the model's vendor.
const MOST_CASES: &str = "result[0] >= 0.85";

/// The fields of `conversation` that say what to ask, and not how.
const TEST_FIELDS: [&str; 3] = ["tests", "testsFrom", "pairwise"];

/// What the flags add to an agent.
pub struct QualityGate {
    pub(crate) agent: AgentKey,
    /// The fields of `conversation` that an answer has confirmed.
    pub(crate) protocol: Option<Value>,
    /// With the address of Prometheus.
    pub(crate) errors: Option<(String, RequestCounter)>,
    pub(crate) questions: Option<QuestionSet>,
    /// The cases of a new agent without `questions`.
    pub(crate) default_test: DefaultTest,
}

pub(crate) struct QuestionSet {
    /// The name of its Provider.
    pub(crate) judge: String,
    /// `None`: the repository has it.
    pub(crate) provider: Option<Object>,
    pub(crate) purpose: String,
    pub(crate) csv: String,
    /// `None`: the prompt is unknown, or has no rule with a test.
    pub(crate) rules: Option<RuleFile>,
}

impl QualityGate {
    pub(crate) fn guess_note(&self) -> Option<String> {
        let note = "the test is a guess, because no answer has confirmed its protocol; \
                    before you push, try it with `serin eval`, correct the RolloutAnalysis, and remove the messages that your app refuses";
        self.protocol.is_none().then(|| note.to_owned())
    }

    pub(crate) fn condition(&self) -> &'static str {
        if self.questions.is_some() { MOST_CASES } else { "result[0] >= 1" }
    }

    /// The field of the metric that says how many cases run.
    pub(crate) fn extent(&self) -> Value {
        if self.questions.is_some() { json!({"verdict": {"onUndecided": "pass"}}) } else { json!({"count": 1}) }
    }

    /// The fields of `conversation` that compare the answers.
    pub(crate) fn tests(&self) -> Option<Value> {
        let QuestionSet { judge, purpose, .. } = self.questions.as_ref()?;
        let mut fields = json!({
            "testsFrom": {"configMap": questions_key(&self.agent).name, "key": QUESTIONS_KEY},
            "judge": {"providerRef": {"name": judge}},
            "pairwise": {"purpose": purpose},
            "concurrency": MAX_CONCURRENCY,
        });
        // An agent that refuses the message would look broken.
        if self.protocol.is_some() {
            fields["checkMessage"] = MESSAGE.into();
        }
        Some(fields)
    }

    /// The metric for the tests of the rules, with the settings of this `protocol`.
    pub(crate) fn rules_metric(&self, protocol: &Value) -> Option<Value> {
        self.questions.as_ref()?.rules.as_ref()?;
        Some(rules_metric(&self.agent, &self.conversation(protocol)?))
    }

    /// The fields of a `protocol` and of the tests. A person's own `concurrency` stays.
    pub(crate) fn conversation(&self, protocol: &Value) -> Option<Value> {
        let mut conversation = protocol.clone();
        json_patch::merge(&mut conversation, &self.tests()?);
        if let Some(own) = protocol.get("concurrency") {
            conversation["concurrency"] = own.clone();
        }
        Some(conversation)
    }

    /// The step after the first weight. The error rate is measured once a minute.
    pub(crate) fn pause(&self) -> &'static str {
        if self.errors.is_some() {
            "pause: { duration: 5m } # for five measurements of the error rate"
        } else {
            "pause: { duration: 1m } # without a live metric, this finds only crashes"
        }
    }

    /// The name of the template for `backgroundAnalysis`.
    pub(crate) fn background(&self) -> Option<String> {
        self.errors.as_ref().map(|_| format!("{}-errors", self.agent.name))
    }

    pub(crate) fn template(&self, suffix: &str, metrics: &[Value]) -> Object {
        own_object(&self.agent, Kind::ROLLOUT_ANALYSIS, suffix, "spec", json!({"metrics": metrics}))
    }

    /// The files beside that of an agent with these `steps`.
    pub(crate) fn files(&self, steps: &[Step]) -> Vec<PlannedFile> {
        let mut files = Vec::new();
        if let Some(QuestionSet { provider, csv, rules, .. }) = &self.questions {
            let map = own_object(&self.agent, Kind::CONFIG_MAP, "questions", "data", json!({QUESTIONS_KEY: csv}));
            files.push(with_header(QUESTIONS_HEADER, Self::file(&map)));
            files.extend(rules.as_ref().map(|rules| new_rule_file(&self.agent, rules)));
            files.extend(provider.as_ref().map(Self::file));
        }
        if let Some((address, counter)) = &self.errors {
            let is_split = steps
                .iter()
                .any(|step| matches!(step, Step::SetWeight(weight) if ![Weight::ZERO, Weight::FULL].contains(weight)));
            let metric = if is_split { counter.comparison(address) } else { counter.threshold(address) };
            files.push(Self::file(&self.template("errors", &[metric])));
        }
        files
    }

    pub(crate) fn file(object: &Object) -> PlannedFile {
        let fields = json!(object.fields());
        let ordered = ["apiVersion", "kind", "metadata", "spec", "data"].into_iter();
        let text = ordered.filter_map(|field| Some(render_object(&json!({field: fields.get(field)?}))));
        PlannedFile::new(format!("{}.yaml", object.name()), String::from_iter(text))
    }
}

fn with_header(header: &str, file: PlannedFile) -> PlannedFile {
    PlannedFile::new(file.path, [header.as_bytes(), &file.text].concat())
}

pub(crate) fn new_rule_file(agent: &AgentKey, rules: &RuleFile) -> PlannedFile {
    with_header(RULES_HEADER, QualityGate::file(&own_object(agent, Kind::CONFIG_MAP, "rules", "data", rules.data())))
}

pub(crate) fn questions_key(agent: &AgentKey) -> ObjectKey {
    own_key(agent, Kind::CONFIG_MAP, "questions")
}

pub(crate) fn rules_key(agent: &AgentKey) -> ObjectKey {
    own_key(agent, Kind::CONFIG_MAP, "rules")
}

/// Whether a `metric` takes its tests from a ConfigMap.
pub(crate) fn reads_tests_from(metric: &Value, config_map: &ObjectKey) -> bool {
    metric["provider"]["conversation"]["testsFrom"]["configMap"] == *config_map.name
}

/// A `conversation` without its cases.
pub(crate) fn without_tests(conversation: &Value) -> Value {
    let fields = conversation.as_object().into_iter().flatten();
    fields
        .filter(|(name, _)| !TEST_FIELDS.contains(&name.as_str()))
        .map(|(name, value)| (name, value.clone()))
        .collect()
}

/// A metric that tests the rules, with the protocol and the judge of another `conversation`.
pub(crate) fn rules_metric(agent: &AgentKey, conversation: &Value) -> Value {
    let mut conversation = without_tests(conversation);
    conversation["testsFrom"] = json!({"configMap": rules_key(agent).name, "key": RULES_KEY});
    json!({
        "name": "rules", "interval": "1m", "count": 1, "successCondition": MOST_CASES,
        "provider": {"conversation": conversation},
    })
}

fn own_key(agent: &AgentKey, kind: Kind, suffix: &str) -> ObjectKey {
    ObjectKey::new(kind, &agent.namespace, format!("{}-{suffix}", agent.name))
}

/// An object with one `field`, whose name begins with that of the `agent`.
pub(crate) fn own_object(agent: &AgentKey, kind: Kind, suffix: &str, field: &str, value: Value) -> Object {
    let mut object = Object::bare(&own_key(agent, kind, suffix));
    object.set(&[field], value);
    object
}
