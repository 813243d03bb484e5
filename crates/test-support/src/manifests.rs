//! Manifests with comments, as people write them.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::site::AGENT;

/// The manifest of an agent.
#[derive(Clone, Debug)]
pub struct Manifest {
    pub name: String,
    /// The pack version of the spec.
    pub version: String,
    /// The pack version of the candidate.
    pub candidate: Option<String>,
    /// Whether an edit of the version is rolled out.
    pub rolls_out_edits: bool,
    /// The value of the annotation that resumes a rollout.
    pub resume: Option<String>,
    pub replicas: u64,
    /// The items of `steps`, in YAML.
    pub steps: Vec<String>,
    pub rollback: &'static str,
    pub cooldown: &'static str,
    pub progress_deadline: &'static str,
    /// `trafficRouting.mode`.
    pub routing: &'static str,
}

impl Manifest {
    /// An agent on version 1.0.0 with four pods. Of the steps, `25` is a weight, `1s` a pause, and
    /// `forever` a pause without an end.
    pub fn new(steps: &[&str]) -> Self {
        let step = |step: &&str| match *step {
            "forever" => "pause: {}".to_owned(),
            text if text.bytes().all(|byte| byte.is_ascii_digit()) => format!("setWeight: {text}"),
            text => format!("pause: {{ duration: {text} }}"),
        };
        Self {
            name: AGENT.to_owned(),
            version: "1.0.0".to_owned(),
            candidate: None,
            rolls_out_edits: false,
            resume: None,
            replicas: 4,
            steps: steps.iter().map(step).collect(),
            rollback: "automatic",
            cooldown: "1s",
            progress_deadline: "10m",
            routing: "replicaWeighted",
        }
    }

    /// With this pack version in the spec.
    pub fn version(&self, version: &str) -> Self {
        Self { version: version.to_owned(), ..self.clone() }
    }

    /// With a candidate of this pack version.
    pub fn candidate(&self, version: &str) -> Self {
        Self { candidate: Some(version.to_owned()), ..self.clone() }
    }

    /// With the annotation that resumes a rollout.
    pub fn resume(&self, token: &str) -> Self {
        Self { resume: Some(token.to_owned()), ..self.clone() }
    }

    /// The text of the file.
    pub fn render(&self, namespace: &str) -> String {
        let Self { name, version, candidate, resume, replicas, steps, rollback, cooldown, .. } = self;
        let Self { rolls_out_edits, progress_deadline, routing, .. } = self;
        let mut rollout = String::new();
        for step in steps {
            let _ = writeln!(rollout, "      - {step}");
        }
        let candidate = candidate.as_ref().map_or_else(String::new, |version| {
            format!("    candidate:\n      promptPackRef:\n        name: pack\n        version: {version} # on trial\n")
        });
        let resume = resume.as_ref().map_or_else(String::new, |token| format!("    serin.dev/resume: {token}\n"));
        let on_edit = if *rolls_out_edits { "    serin.dev/on-edit: rollout\n" } else { "" };
        format!(
            "# Owned by the team of the shop.\n\
             apiVersion: omnia.altairalabs.ai/v1alpha1\n\
             kind: AgentRuntime\n\
             metadata:\n\
             \x20 name: {name}\n\
             \x20 namespace: {namespace}\n\
             \x20 annotations:\n\
             {on_edit}\
             {resume}\
             \x20   serin.dev/progress-deadline: {progress_deadline}\n\
             spec:\n\
             \x20 facades:\n\
             \x20   - type: websocket\n\
             \x20     port: 8080\n\
             \x20 promptPackRef:\n\
             \x20   name: pack\n\
             \x20   version: {version} # what everybody talks to\n\
             \x20 runtime:\n\
             \x20   replicas: {replicas}\n\
             \x20 rollout:\n\
             {candidate}\
             \x20   trafficRouting:\n\
             \x20     mode: {routing}\n\
             \x20   steps:\n\
             {rollout}\
             \x20   rollback:\n\
             \x20     mode: {rollback}\n\
             \x20     cooldown: {cooldown}\n"
        )
    }

    /// The manifest as an object, to apply it without git.
    pub fn object(&self, namespace: &str) -> serde_json::Value {
        serde_saphyr::from_str(&self.render(namespace)).expect("YAML")
    }
}

/// A ConfigMap with `data.key`.
pub fn config_map(namespace: &str, name: &str, value: &str) -> String {
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\n  namespace: {namespace}\ndata:\n  key: {value}\n"
    )
}

/// A version of the pack `pack`, with its ConfigMap.
pub fn pack(namespace: &str, version: &str) -> String {
    let name = format!("pack-{}", version.replace('.', "-"));
    format!(
        "apiVersion: v1\n\
         kind: ConfigMap\n\
         metadata:\n\
         \x20 name: {name}\n\
         \x20 namespace: {namespace}\n\
         data:\n\
         \x20 pack.json: |\n\
         \x20   {{\"id\": \"pack\", \"name\": \"Pack\", \"version\": \"{version}\", \
         \"template_engine\": {{\"version\": \"v1\", \"syntax\": \"{{{{variable}}}}\"}}, \
         \"prompts\": {{\"default\": {{\"id\": \"default\", \"name\": \"Default\", \"version\": \"{version}\", \
         \"system_template\": \"Be brief.\"}}}}}}\n\
         ---\n\
         apiVersion: omnia.altairalabs.ai/v1alpha1\n\
         kind: PromptPack\n\
         metadata:\n\
         \x20 name: {name}\n\
         \x20 namespace: {namespace}\n\
         \x20 labels:\n\
         \x20   omnia.altairalabs.ai/promptpack: pack\n\
         spec:\n\
         \x20 packName: pack\n\
         \x20 version: {version}\n\
         \x20 source:\n\
         \x20   type: configmap\n\
         \x20   configMapRef:\n\
         \x20     name: {name}\n"
    )
}

/// An example with the settings that its preset stands for, but whose versions include no content.
pub fn without_preset(example: &str) -> String {
    let Some(preset) = example.lines().find(|line| line.contains("preset: safe")) else { return example.to_owned() };
    example
        .replace(preset, "    trafficRouting:\n      mode: replicaWeighted\n    rollback:\n      mode: automatic")
        .replacen("  annotations:\n", "  annotations:\n    serin.dev/on-edit: rollout-all\n", 1)
}

/// The Deployment, the Service and the ConfigMap of an app, each with the path of its collection.
pub fn app(namespace: &str, name: &str, tag: &str) -> [(String, Value); 3] {
    let (metadata, labels) = (json!({"name": name, "namespace": namespace}), json!({"app": name}));
    let container =
        json!({"name": "bot", "image": format!("bot:{tag}"), "envFrom": [{"configMapRef": {"name": name}}]});
    let template = json!({"metadata": {"labels": labels}, "spec": {"automountServiceAccountToken": false, "containers": [container]}});
    let deployment = json!({"replicas": 0, "selector": {"matchLabels": labels}, "template": template});
    [
        ("apis", "apps/v1", "Deployment", "spec", deployment),
        ("api", "v1", "Service", "spec", json!({"selector": labels, "ports": [{"port": 80}]})),
        ("api", "v1", "ConfigMap", "data", json!({"PROMPT": "Be brief."})),
    ]
    .map(|(root, version, kind, field, value)| {
        let object = json!({"apiVersion": version, "kind": kind, "metadata": metadata, field: value});
        (format!("/{root}/{version}/namespaces/{namespace}/{}s", kind.to_lowercase()), object)
    })
}
