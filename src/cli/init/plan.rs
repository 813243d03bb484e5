//! The files that `serin init` writes, and the commands that it proposes. Pure.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Value, json};

use super::layout::{OWN_DIRECTORY, Packaging, below, from_own_directory};
use super::quality_gate::QualityGate;
use crate::api::Step;
use crate::api::names::HANDED_OVER_ANNOTATION;
use crate::api::workload::{AUTOSCALER_KINDS, WORKLOAD_KINDS, account_of, main_container};
use crate::decision::edit::render_object;
use crate::ids::{AgentKey, Weight};
use crate::manifest::kind_name;
use crate::manifest::rules::Rules;
use crate::object::fields::slot;
use crate::object::{Kind, Object};
use crate::settings::yaml_string;

/// It is hidden, so that no source takes it for a manifest.
pub(super) const VALUES_FILE: &str = ".serin-values.yaml";

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("NAMESPACE|NAME|WORKLOAD|SMOKE|CONDITION|PROTOCOL|TESTS|BACKGROUND\n|SHARE\n").expect("a valid pattern")
});

const DEFAULT_PROTOCOL: &str = r#"protocol: openai # POST /v1/chat/completions
# For another API, see docs/guides/agent-protocols.md in Serin's repository. For example:
# protocol: http
# path: /ask
# http: { body: { question: "{{message}}" }, answerPath: "{.answer}" }"#;

const DEFAULT_TESTS: &str = r"tests:
  - description: answers at all
    turns:
      - message: Hello!
        assert: [{ type: regex, value: '\S' }]";

/// How many pods the steps of an autoscaled agent assume.
pub(super) const SCALED_PODS: u32 = 4;

/// What `serin init` has found.
pub(super) struct FoundDeployment<'a> {
    pub(super) packaging: Packaging,
    /// The directory with the chart, the kustomization or the manifests.
    pub(super) directory: &'a str,
    /// The Deployment, its Service, and the other objects of the agent.
    pub(super) parts: &'a [&'a Object],
    /// `workloadRef.port`.
    pub(super) port: Option<Value>,
    /// All objects that Serin is to apply.
    pub(super) objects: &'a [&'a Object],
    /// The settings of the source, as far as they are known.
    pub(super) source: Value,
    pub(super) quality_gate: &'a QualityGate,
}

/// How Serin follows the repository.
pub(super) struct Setup {
    /// The manifests, by their path in the repository.
    pub(super) files: Vec<(String, String)>,
    /// The values of the chart of Serin.
    pub(super) values: Value,
    pub(super) notes: Vec<String>,
    /// The name of the new source, if the values have others.
    pub(super) added_source: Option<String>,
    pub(super) agent: AgentKey,
}

impl Setup {
    pub(super) fn new(found: FoundDeployment<'_>) -> Self {
        let FoundDeployment { packaging, directory, parts, port, objects, mut source, quality_gate } = found;
        let (deployment, namespace) = (parts[0], parts[0].namespace());
        let is_scaled = parts.iter().any(|part| AUTOSCALER_KINDS.contains(&part.kind()));
        let pods = if is_scaled {
            Some(SCALED_PODS)
        } else {
            deployment.integer("/spec/replicas").and_then(|it| it.try_into().ok())
        };
        let (name, port) =
            (yaml_string(deployment.name()), port.map(|port| format!(", port: {port}")).unwrap_or_default());
        let workload = format!(
            "workloadRef: {{ kind: Deployment, name: {name}, service: {}{port} }}",
            yaml_string(parts[1].name())
        );
        let path = if packaging == Packaging::Plain { directory } else { OWN_DIRECTORY };
        let mut files =
            agent_files("serin-agent.yaml", deployment, &workload, pods.and_then(first_share), quality_gate);
        json_patch::merge(
            &mut source,
            &json!({"name": "agents", "path": path, "defaultNamespace": namespace, "build": packaging.build()}),
        );
        match packaging {
            Packaging::Chart => {
                source["helm"] = without_empty(source["helm"].take());
                source["helm"]["chart"] = from_own_directory(directory).into();
            }
            Packaging::Kustomization => {
                let own = String::from_iter(files.iter().map(|(name, _)| format!("  - {name}\n")));
                let resources = format!("resources:\n  - {}\n{own}", yaml_string(&from_own_directory(directory)));
                files.push(("kustomization.yaml".to_owned(), resources));
            }
            Packaging::Plain => {}
        }
        let accounts = Vec::from_iter(account_of(&deployment.spec()["template"]));
        let kinds_of = |objects: &mut dyn Iterator<Item = &&Object>| BTreeSet::from_iter(objects.map(|it| it.kind()));
        let rules = Rules::default();
        let mut more = kinds_of(&mut objects.iter().filter(|it| !parts.contains(it)));
        more.retain(|kind| !rules.grants_kind(kind));
        let kinds = rules.kinds.iter().map(ToString::to_string).chain(more.iter().map(kind_name));
        let adopted =
            kinds_of(&mut objects.iter()).into_iter().filter(|kind| !rules.adopts(kind)).map(|it| kind_name(&it));
        source["adoptKinds"] = adopted.collect();
        source["kinds"] = kinds.filter(|_| !more.is_empty()).collect();
        source["serviceAccounts"] = accounts.into();
        let rbac = Vec::from_iter(more.iter().filter(|kind| !WORKLOAD_KINDS.contains(kind)).map(rule_for));
        let notes = notes(&source, deployment, &more);
        let mut values = first_values(&[without_empty(source)]);
        values["rbac"]["rules"] = rbac.into();
        let files = files.into_iter().map(|(name, text)| (below(path, &name), text)).collect();
        Self { files, values, notes, added_source: None, agent: deployment.agent_key() }
    }

    /// Adds the new source and its permissions to the values of an `installed` Serin.
    pub(super) fn extend(&mut self, mut installed: Value) {
        let taken =
            Vec::from_iter(installed["settings"]["sources"].as_array().into_iter().flatten().map(|it| &it["name"]));
        let numbered = (2..).map(|number: usize| format!("{}-{number}", self.agent.name));
        self.added_source =
            [self.agent.name.clone()].into_iter().chain(numbered).find(|name| taken.iter().all(|it| *it != name));
        self.values["settings"]["sources"][0]["name"] = self.added_source.clone().into();
        for list in ["/settings/sources", "/rbac/rules"] {
            let [old, new] = [&installed, &self.values]
                .map(|it| it.pointer(list).and_then(Value::as_array).cloned().unwrap_or_default());
            *slot(&mut installed, list) =
                old.iter().chain(new.iter().filter(|it| !old.contains(it))).cloned().collect();
        }
        self.values = installed;
    }

    /// What the user does next. `release` is the name of the release of a chart.
    pub(super) fn next_steps(&self, release: Option<&str>) -> String {
        let (AgentKey { namespace, name }, agent) = (&self.agent, &self.files[0].0);
        let config = self
            .added_source
            .iter()
            .fold(format!("--config {VALUES_FILE}"), |flags, it| format!("{flags} --source {it}"));
        let stop_helm = release.map(|release| format!(
                "If Helm has installed the chart, stop running `helm upgrade`, and remove the release but not its objects:\n     \
                 kubectl delete secret -n {namespace} -l owner=helm,name={release}\n   "));
        let install = install_steps(self.added_source.is_some());
        format!(
            "Next, in the root of the repository:\n\
             1. Adapt the protocol and the tests in {agent} to your agent, and check the result.\n   \
                The diff exits with 1, and its last line says whether git matches what runs. If so, commit and push:\n     \
                  serin check {config}\n     \
                  serin diff . {config}\n\
             2. If Argo CD or Flux applies the Deployment, a wrong order deletes it: follow docs/guides/existing-deployment.md.\n   \
                {}Hand the Deployment over:\n     \
                  kubectl annotate -n {namespace} deployment {name} {HANDED_OVER_ANNOTATION}=true\n\
             3. {install}\n\
             4. Wait until the agent is healthy. Then edit the image or the prompt, preview its rollout, push, and watch:\n     \
                  serin preview {config}\n     \
                  serin status -n {namespace} {name} --watch\n",
            stop_helm.unwrap_or_default()
        )
    }
}

/// The file `name` with the AgentRuntime of a `deployment` and its tests, and the files of the
/// `quality_gate`. `workload` has the first lines of the spec.
pub(super) fn agent_files(
    name: &str,
    deployment: &Object,
    workload: &str,
    share: Option<Weight>,
    quality_gate: &QualityGate,
) -> Vec<(String, String)> {
    let of_conversation = |fields: Option<&Value>, default: &str| {
        fields.map_or_else(|| default.to_owned(), render_object).trim_end().replace('\n', "\n          ")
    };
    let filled = PLACEHOLDER.replace_all(include_str!("agent.yaml"), |found: &Captures<'_>| match &found[0] {
        "NAMESPACE" => yaml_string(deployment.namespace()),
        "NAME" => yaml_string(deployment.name()),
        "WORKLOAD" => workload.to_owned(),
        "SMOKE" => format!("{}-smoke", deployment.name()),
        "CONDITION" => quality_gate.condition().to_owned(),
        "PROTOCOL" => of_conversation(quality_gate.protocol.as_ref(), DEFAULT_PROTOCOL),
        "TESTS" => of_conversation(quality_gate.tests().as_ref(), DEFAULT_TESTS),
        "BACKGROUND\n" => quality_gate
            .background()
            .map(|it| format!("    backgroundAnalysis: [{{ templateName: {it} }}]\n"))
            .unwrap_or_default(),
        _ => {
            share.map(|it| format!("      - setWeight: {it}\n      - pause: {{ duration: 10m }}\n")).unwrap_or_default()
        }
    });
    [(name.to_owned(), filled.into_owned())]
        .into_iter()
        .chain(quality_gate.files(share.map(Step::SetWeight).as_slice()))
        .collect()
}

/// Serin's Helm values for a new installation.
pub(super) fn first_values(sources: &[Value]) -> Value {
    json!({
        "image": {"repository": "registry.example.com/serin"},
        "uninstallCheck": true,
        "settings": {"clusterName": "prod", "sources": sources},
    })
}

pub(super) fn helm_arguments() -> String {
    format!("serin SERIN_CLONE/deploy/helm/serin -n serin --values {VALUES_FILE} --wait")
}

/// How to install Serin with the new values, or to upgrade it.
pub(super) fn install_steps(is_installed: bool) -> String {
    let chart = helm_arguments();
    match is_installed {
        true => format!(
            "Let Serin's token push to this repository too, and use the new values from now on:\n     \
             helm upgrade {chart}"
        ),
        false => format!(
            "Set Serin's image and `repo` in {VALUES_FILE}. Install Serin, with a token that has write access.\n   \
             SERIN_CLONE is your clone of Serin, and docs/guides/installation.md there shows how to build the image.\n   \
             If the git server has a private certificate authority, add --from-file=ca.crt=CA_FILE to the Secret:\n     \
             kubectl create namespace serin\n     \
             kubectl create secret generic serin-git -n serin --from-file=password=TOKEN_FILE\n     \
             helm install {chart}"
        ),
    }
}

/// What `serin check` does not say. `more` are the kinds that `source` allows beyond the default.
pub(super) fn notes(source: &Value, deployment: &Object, more: &BTreeSet<Kind>) -> Vec<String> {
    let (template, mut notes) = (&deployment.spec()["template"], Vec::new());
    if source["helm"].is_object() && source["helm"]["valuesFiles"].is_null() {
        notes.push(
            "Serin will use only the default values; if you install the chart with -f, run `serin init` with it too"
                .to_owned(),
        );
    }
    if !more.is_empty() {
        let kinds = Vec::from_iter(more.iter().map(kind_name)).join(", ");
        notes.push(format!("with {VALUES_FILE}, push access allows applying any object of these kinds: {kinds}"));
    }
    if template.pointer(&format!("{}/lifecycle/preStop", main_container(template))).is_none() {
        notes.push("the pods have no `preStop` hook; so that a replaced pod drops no request, add `lifecycle: {preStop: {sleep: {seconds: 5}}}` and deploy that first".to_owned());
    }
    notes
}

/// The settings refuse an empty list.
fn without_empty(mut object: Value) -> Value {
    object.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| *value != json!([])));
    object
}

/// The weight of a quarter of the pods, rounded up to a whole pod. `None`: there is only one pod.
pub(super) fn first_share(pods: u32) -> Option<Weight> {
    let candidate = pods.div_ceil(4);
    (pods > 1).then(|| Weight::from_pods(candidate, pods - candidate))
}

/// The permissions for a kind. Its plural follows the convention of Kubernetes.
fn rule_for(kind: &Kind) -> Value {
    let name = kind.kind.to_lowercase();
    let plural = match name.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o'])) {
        Some(stem) => format!("{stem}ies"),
        None if name.ends_with('s') => format!("{name}es"),
        None => format!("{name}s"),
    };
    json!({"apiGroups": [kind.group], "resources": [plural], "verbs": ["get", "list", "watch", "create", "patch", "delete"]})
}
