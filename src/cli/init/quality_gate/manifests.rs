//! The manifests for what `serin init` has discovered. Pure.

use serde_json::{Value, json};

use super::error_rate::RequestCounter;
use crate::api::Step;
use crate::cli::init::detection::DetectedProtocol;
use crate::cli::init::files::PlannedFile;
use crate::decision::edit::render_object;
use crate::ids::{AgentKey, Weight};
use crate::object::{Kind, Object, ObjectKey};

const QUESTIONS_KEY: &str = "questions.csv";

const QUESTIONS_HEADER: &str = "\
# A model has drafted these questions. Review them: each rollout sends them to both versions, which may call real tools.\n";

/// What the flags add to an agent.
pub(crate) struct QualityGate {
    pub(super) agent: AgentKey,
    pub(in crate::cli::init) protocol: Option<DetectedProtocol>,
    /// With the address of Prometheus.
    pub(super) errors: Option<(String, RequestCounter)>,
    pub(super) questions: Option<QuestionSet>,
}

pub(super) struct QuestionSet {
    /// The name of its Provider.
    pub(super) judge: String,
    /// `None`: the repository has it.
    pub(super) provider: Option<Object>,
    pub(super) purpose: String,
    pub(super) csv: String,
}

impl QualityGate {
    pub(crate) fn guess_note(&self) -> Option<String> {
        let note = "the test is a guess, because no answer has confirmed its protocol; \
                    correct it in the RolloutAnalysis, and try it with `serin eval` before you push";
        self.protocol.is_none().then(|| note.to_owned())
    }

    /// A few of many questions can fail by chance, as by an error of the model's vendor.
    pub(crate) fn condition(&self) -> &'static str {
        if self.questions.is_some() { "result[0] >= 0.85" } else { "result[0] >= 1" }
    }

    /// The field of the metric that says how many cases run.
    pub(crate) fn extent(&self) -> Value {
        if self.questions.is_some() { json!({"verdict": {"onUndecided": "pass"}}) } else { json!({"count": 1}) }
    }

    /// The fields of `conversation` that compare the answers.
    pub(crate) fn tests(&self) -> Option<Value> {
        let QuestionSet { judge, purpose, .. } = self.questions.as_ref()?;
        Some(json!({
            "testsFrom": {"configMap": format!("{}-questions", self.agent.name), "key": QUESTIONS_KEY},
            "judge": {"providerRef": {"name": judge}},
            "pairwise": {"purpose": purpose},
        }))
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

    /// A template with one metric.
    pub(crate) fn template(&self, suffix: &str, metric: &Value) -> Object {
        own_object(&self.agent, Kind::ROLLOUT_ANALYSIS, suffix, "spec", json!({"metrics": [metric]}))
    }

    /// The files beside that of an agent with these `steps`.
    pub(crate) fn files(&self, steps: &[Step]) -> Vec<PlannedFile> {
        let mut files = Vec::new();
        if let Some(QuestionSet { provider, csv, .. }) = &self.questions {
            let map = own_object(&self.agent, Kind::CONFIG_MAP, "questions", "data", json!({QUESTIONS_KEY: csv}));
            let file = Self::file(&map);
            files.push(PlannedFile::new(file.path, [QUESTIONS_HEADER.as_bytes(), &file.text].concat()));
            files.extend(provider.as_ref().map(Self::file));
        }
        if let Some((address, counter)) = &self.errors {
            let is_split = steps
                .iter()
                .any(|step| matches!(step, Step::SetWeight(weight) if ![Weight::ZERO, Weight::FULL].contains(weight)));
            let metric = if is_split { counter.comparison(address) } else { counter.threshold(address) };
            files.push(Self::file(&self.template("errors", &metric)));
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

/// An object with one `field`, whose name begins with that of the `agent`.
pub(super) fn own_object(agent: &AgentKey, kind: Kind, suffix: &str, field: &str, value: Value) -> Object {
    let mut object = Object::bare(&ObjectKey::new(kind, &agent.namespace, format!("{}-{suffix}", agent.name)));
    object.set(&[field], value);
    object
}
