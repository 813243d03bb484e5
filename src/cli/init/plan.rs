//! The files that `serin init` writes, and the commands that it proposes. Pure.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Value, json};

use super::layout::{OWN_DIRECTORY, Packaging, below, from_own_directory};
use crate::api::names::HANDED_OVER_ANNOTATION;
use crate::api::workload::{WORKLOAD_KINDS, account_of};
use crate::ids::Weight;
use crate::manifest::rules::Rules;
use crate::manifest::{DeploymentLinks, find_parts, kind_name};
use crate::object::{Kind, Object, ObjectKey};
use crate::settings::yaml_string;

/// It is hidden, so that no source takes it for a manifest.
pub(super) const VALUES_FILE: &str = ".serin-values.yaml";

static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("NAMESPACE|NAME|SERVICE|SMOKE|SHARE\n").expect("a valid pattern"));

/// What `serin init` has found.
pub(super) struct FoundDeployment<'a> {
    pub(super) packaging: Packaging,
    /// The directory with the chart, the kustomization or the manifests.
    pub(super) directory: &'a str,
    pub(super) deployment: &'a Object,
    /// All objects that Serin is to apply.
    pub(super) objects: &'a [&'a Object],
    /// `helm` of the source, without `chart`.
    pub(super) helm: Value,
    pub(super) repo: &'a str,
    pub(super) branch: &'a str,
}

/// How Serin follows the repository.
pub(super) struct Setup {
    /// The manifests, by their path in the repository.
    pub(super) files: Vec<(String, String)>,
    /// The values of the chart of Serin.
    pub(super) values: Value,
    /// The kinds that these values allow beyond the default.
    pub(super) more_kinds: Vec<String>,
    agent: ObjectKey,
}

impl Setup {
    /// # Errors
    /// Why no agent can refer to the Deployment, and a hint.
    pub(super) fn new(found: &FoundDeployment<'_>) -> Result<Self, (String, String)> {
        let FoundDeployment { packaging, directory, deployment, objects, .. } = *found;
        let (name, namespace) = (deployment.name(), deployment.namespace());
        let beside = Vec::from_iter(objects.iter().copied().filter(|it| it.namespace() == namespace));
        let beside = DeploymentLinks::among(&beside);
        let services = Vec::from_iter(beside.linked_to(name, Kind::SERVICE));
        let service = services.iter().find(|it| it.name() == name).or(services.first()).map(|it| it.name());
        let mut agent = Object::bare(&ObjectKey::agent(&deployment.agent_key()));
        agent.set(&["spec", "workloadRef", "service"], service);
        let parts = find_parts(&agent, &beside).map_err(|error| (error.message, error.hint))?;

        let manifests = PLACEHOLDER.replace_all(include_str!("agent.yaml"), |found: &Captures<'_>| match &found[0] {
            "NAMESPACE" => yaml_string(namespace),
            "NAME" => yaml_string(name),
            "SERVICE" => yaml_string(service.unwrap_or(name)),
            "SMOKE" => format!("{name}-smoke"),
            _ => first_share(&parts)
                .map(|it| format!("      - setWeight: {it}\n      - pause: {{ duration: 10m }}\n"))
                .unwrap_or_default(),
        });
        let path = if packaging == Packaging::Plain { directory } else { OWN_DIRECTORY };
        let mut files = vec![(below(path, "serin-agent.yaml"), manifests.into_owned())];
        let mut source = json!({"name": "agents", "repo": found.repo, "branch": found.branch, "path": path, "defaultNamespace": namespace});
        match packaging {
            Packaging::Chart => {
                (source["build"], source["helm"]) = ("helm".into(), without_empty(found.helm.clone()));
                source["helm"]["chart"] = from_own_directory(directory).into();
            }
            Packaging::Kustomization => {
                source["build"] = "kustomize".into();
                let resources =
                    format!("resources:\n  - {}\n  - serin-agent.yaml\n", yaml_string(&from_own_directory(directory)));
                files.push((below(path, "kustomization.yaml"), resources));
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
        let values = json!({
            "image": {"repository": "registry.example.com/serin"},
            "rbac": {"rules": rbac},
            "settings": {"clusterName": "prod", "sources": [without_empty(source)]},
        });
        Ok(Self { files, values, more_kinds: more.iter().map(kind_name).collect(), agent: agent.key() })
    }

    /// What the user does next. `release` is the name of the release of a chart.
    pub(super) fn next_steps(&self, release: Option<&str>) -> String {
        let ObjectKey { namespace, name, .. } = &self.agent;
        let agent = &self.files[0].0;
        let stop = match release {
            Some(release) => format!(
                "If Helm has installed the chart, remove the release but not its objects, and hand them over:\n     \
                 kubectl delete secret -n {namespace} -l owner=helm,name={release}"
            ),
            None => {
                "If Argo CD or Flux applies the Deployment, stop that without deleting it, and hand it over:".to_owned()
            }
        };
        format!(
            "Next, in the root of the repository:\n\
             1. Fit the protocol and the tests in {agent} to your agent. Check the result, and compare it with what runs.\n   \
             What differs will reach all pods without a test. Then commit and push:\n     \
             serin check --config {VALUES_FILE}\n     \
             serin diff . --config {VALUES_FILE}\n\
             2. {stop}\n     \
             kubectl annotate -n {namespace} deployment {name} {HANDED_OVER_ANNOTATION}=true\n\
             3. Set the image of Serin and `repo` in {VALUES_FILE}. Install Serin from its clone, with a token that may push:\n     \
             kubectl create namespace serin\n     \
             kubectl create secret generic serin-git -n serin --from-file=password=TOKEN_FILE\n     \
             helm install serin SERIN_CLONE/deploy/helm/serin -n serin --values {VALUES_FILE} --wait\n\
             4. Wait until the agent is healthy. Then edit the image or the prompt, preview its rollout, push, and watch:\n     \
             serin preview --config {VALUES_FILE}\n     \
             serin status -n {namespace} {name} --watch\n"
        )
    }
}

/// The settings refuse an empty list.
fn without_empty(mut object: Value) -> Value {
    object.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| *value != json!([])));
    object
}

/// The weight of a quarter of the pods, rounded up to a whole pod. `None`: there is only one pod.
fn first_share(parts: &[&Object]) -> Option<Weight> {
    let is_scaled = parts.iter().any(|part| part.is_of(&Kind::HORIZONTAL_POD_AUTOSCALER));
    let pods: u32 = if is_scaled { 4 } else { parts.first()?.integer("/spec/replicas")?.try_into().ok()? };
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
