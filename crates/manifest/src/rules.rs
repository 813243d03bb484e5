//! Which objects a source may apply.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use super::recipe::Recipe;
use serin_api::names::{CONTENT_ANNOTATION, EDIT_ANNOTATION, facade_account};
use serin_api::neighbours::TestTraffic;
use serin_api::other_tools::HookTime;
use serin_api::preset;
use serin_api::preset::Preset;
use serin_api::version::content::without_hash;
use serin_api::version::{OnEdit, annotate_pods};
use serin_api::workload::VersionSource;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object};

/// The default size limit of a file. Much larger than a single object can be.
pub const DEFAULT_MAX_FILE_BYTES: usize = 4 << 20;

/// The namespace that Serin runs in, unless its pod says otherwise.
pub const DEFAULT_OWN_NAMESPACE: &str = "serin";

/// What a source may apply, from its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The allowed kinds.
    pub kinds: Vec<KindRule>,
    /// The allowed namespaces. [`Namespaces::Any`] includes neither `kube-*` nor `own_namespace`.
    pub namespaces: Namespaces,
    /// The namespace that Serin runs in.
    pub own_namespace: String,
    /// Whether test conversations go through the API server.
    pub forwards_ports: bool,
    /// The ServiceAccounts that the pods of agents may run as, besides the one of each agent.
    pub service_accounts: Vec<String>,
    /// The kinds whose existing objects are taken over, besides those of `omnia.altairalabs.ai`.
    pub adopt_kinds: Vec<KindRule>,
    /// The objects that Serin neither applies nor deletes.
    pub skip: Vec<SkipRule>,
    /// What an edit of an agent's versions does, unless the agent has an annotation that says so.
    pub on_edit: OnEdit,
    /// The preset of the agents that name none.
    pub preset: Preset,
    /// The namespace of manifests without one.
    pub default_namespace: String,
    pub max_file_bytes: usize,
    /// Whether this cluster promotes candidates. If not, it ignores candidates.
    pub decides: bool,
    /// The program that makes the manifests. `None`: they are the files.
    pub build: Option<Recipe>,
    /// The files and directories outside of the source that a rollback may edit.
    pub revert_paths: Vec<TreePath>,
    /// The namespaces with the Applications, Kustomizations and HelmReleases of followed apps.
    pub tool_namespaces: Vec<String>,
    /// Whether `rollout.after` counts. A simulation has no other cluster.
    pub waits_for_others: bool,
}

impl Default for Rules {
    /// The API group `omnia.altairalabs.ai` and ConfigMaps, in the namespaces of users.
    fn default() -> Self {
        Self {
            kinds: vec![KindRule::Group(Kind::AGENT_RUNTIME.group.to_string()), KindRule::one(&Kind::CONFIG_MAP)],
            namespaces: Namespaces::Any,
            own_namespace: DEFAULT_OWN_NAMESPACE.to_owned(),
            forwards_ports: false,
            service_accounts: Vec::new(),
            adopt_kinds: Vec::new(),
            skip: Vec::new(),
            on_edit: OnEdit::Apply,
            preset: Preset::None,
            default_namespace: "default".to_owned(),
            max_file_bytes: DEFAULT_MAX_FILE_BYTES,
            decides: true,
            build: None,
            revert_paths: Vec::new(),
            tool_namespaces: Vec::new(),
            waits_for_others: true,
        }
    }
}

impl Rules {
    /// Where the test conversations of its agents enter the pod network.
    pub fn test_traffic(&self) -> TestTraffic<'_> {
        if self.forwards_ports { TestTraffic::None } else { TestTraffic::From(&self.own_namespace) }
    }

    /// Whether the settings leave an object to another tool.
    pub fn skips(&self, kind: &Kind, name: &str) -> bool {
        let chart = self.build.as_ref().and_then(Recipe::chart);
        self.skip.iter().any(|rule| rule.matches(kind, name))
            || chart.is_some_and(|it| it.skip_kinds.contains(&kind_name(kind)))
    }

    /// Whether a document is not loaded, because of the settings or because it is an unneeded hook.
    pub fn leaves_out(&self, kind: &Kind, name: &str, hook: Option<HookTime>) -> bool {
        hook == Some(HookTime::OtherEvent) || self.skips(kind, name)
    }

    /// The hint for leaving `more` objects to another tool. The flag replaces the setting.
    ///
    /// It never proposes to remove a manifest, because Argo CD or Flux would prune the object.
    pub fn how_to_skip(&self, more: impl IntoIterator<Item = SkipRule>) -> String {
        let all = SkipRule::list(self.skip.iter().cloned().chain(more));
        format!("skip it with `--skip {all}`, or `skip` in the settings")
    }

    /// Whether `kind` is allowed. AgentRollouts never are, because only Serin writes them.
    pub fn grants_kind(&self, kind: &Kind) -> bool {
        !KindRule::one(&Kind::AGENT_ROLLOUT).matches(kind) && self.kinds.iter().any(|rule| rule.matches(kind))
    }

    /// Whether `namespace` is allowed. With access to the namespace of Serin or to those of
    /// Kubernetes, a manifest could take over the cluster, so the settings must name them.
    pub fn grants_namespace(&self, namespace: &str) -> bool {
        match &self.namespaces {
            Namespaces::Any => !namespace.starts_with("kube-") && namespace != self.own_namespace,
            named @ Namespaces::Only(_) => named.permit(namespace),
        }
    }

    /// Whether the pods of `agent` may run as the ServiceAccount `account`.
    pub fn grants_account(&self, agent: &str, account: &str) -> bool {
        account == facade_account(agent) || self.service_accounts.iter().any(|allowed| allowed == account)
    }

    /// The object that the cluster gets for a valid manifest. Without decisions, no candidate in it
    /// starts a rollout.
    pub fn translate(&self, mut manifest: Object) -> Object {
        let is_agent = manifest.is_of(&Kind::AGENT_RUNTIME);
        if is_agent {
            self.preset.set_default(&mut manifest);
            preset::resolve(&mut manifest);
            let on_edit = match VersionSource::of(&manifest) {
                VersionSource::Cluster => OnEdit::RolloutAll,
                VersionSource::Git => self.on_edit,
            };
            on_edit.set_default(&mut manifest);
            // The manifest may be a copy of a live object.
            manifest.remove_annotation(EDIT_ANNOTATION);
            manifest.remove_annotation(CONTENT_ANNOTATION);
            annotate_pods(&mut manifest);
        }
        if is_agent
            && let Some(spec) = manifest.fields_mut().get_mut("spec")
            && let Some(Value::Object(rollout)) = spec.get_mut("rollout")
        {
            rollout.retain(|field, _| match field.as_str() {
                "candidate" | "trigger" => self.decides,
                "after" => self.waits_for_others,
                _ => true,
            });
        }
        manifest
    }

    /// Whether an existing object of this kind is taken over if it belongs to no source.
    pub fn adopts(&self, kind: &Kind) -> bool {
        kind.group == Kind::AGENT_RUNTIME.group || self.adopt_kinds.iter().any(|rule| rule.matches(kind))
    }
}

/// An entry of `skip`: `Kind.group` for all objects of a kind, or `Kind.group/name` for one.
/// Without a group, a kind matches in any group, as in `kubectl`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SkipRule(pub String);

impl SkipRule {
    pub fn of_kind(kind: &Kind) -> Self {
        Self(kind_name(kind))
    }

    pub fn of_object(kind: &Kind, name: &str) -> Self {
        Self(format!("{}/{}", kind_name(kind), generator_of(name)))
    }

    /// The value of the flag.
    pub fn list(rules: impl IntoIterator<Item = Self>) -> String {
        Vec::from_iter(BTreeSet::from_iter(rules).into_iter().map(|rule| rule.0)).join(",")
    }

    fn matches(&self, kind: &Kind, name: &str) -> bool {
        let (of_kind, named) = self.0.split_once('/').unwrap_or((&self.0, name));
        (named == name || named == generator_of(name))
            && of_kind.split_once('.').unwrap_or((of_kind, &kind.group)) == (&kind.kind, &kind.group)
    }
}

/// A name without the hash of a kustomize generator, which changes with each edit.
fn generator_of(name: &str) -> &str {
    let rest = without_hash(name);
    if name[rest.len()..].chars().all(|c| "-2456789bcdfghkmt".contains(c)) { rest } else { name }
}

/// In a list of namespaces, this stands for all of them.
pub const ALL_NAMESPACES: &str = "*";

/// A set of namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Namespaces {
    /// Every namespace.
    Any,
    /// These namespaces, in the order of the settings. Never empty.
    Only(Vec<String>),
}

impl Namespaces {
    /// The set of these names, without duplicates. `None`: there are none.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut unique: Vec<String> = Vec::new();
        for name in names {
            if name == ALL_NAMESPACES {
                return Some(Self::Any);
            }
            if !unique.iter().any(|known| known == name) {
                unique.push(name.to_owned());
            }
        }
        (!unique.is_empty()).then_some(Self::Only(unique))
    }

    /// The set as the settings write it.
    pub fn names(&self) -> Vec<&str> {
        match self {
            Self::Any => vec![ALL_NAMESPACES],
            Self::Only(names) => names.iter().map(String::as_str).collect(),
        }
    }

    /// Whether `namespace` is in the set.
    pub fn permit(&self, namespace: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Only(names) => names.iter().any(|name| name == namespace),
        }
    }
}

/// A set of kinds, in all versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KindRule {
    /// `*`: every kind.
    Any,
    /// `*.group`: all kinds of an API group.
    Group(String),
    /// `Kind.group`, or `Kind` for the core group.
    Kind {
        kind: String,
        /// Its group; empty for the core group.
        group: String,
    },
}

impl KindRule {
    /// The set with only `kind`.
    pub(crate) fn one(kind: &Kind) -> Self {
        Self::Kind { kind: kind.kind.to_string(), group: kind.group.to_string() }
    }

    /// Whether `kind` is in the set.
    pub fn matches(&self, kind: &Kind) -> bool {
        match self {
            Self::Any => true,
            Self::Group(group) => *group == kind.group,
            Self::Kind { kind: name, group } => *name == kind.kind && *group == kind.group,
        }
    }
}

/// A kind as the settings write it, such as `Job.batch`.
pub fn kind_name(kind: &Kind) -> String {
    KindRule::one(kind).to_string()
}

impl fmt::Display for KindRule {
    /// The notation of the settings.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("*"),
            Self::Group(group) => write!(f, "*.{group}"),
            Self::Kind { kind, group } if group.is_empty() => f.write_str(kind),
            Self::Kind { kind, group } => write!(f, "{kind}.{group}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn kinds_are_allowed_by_group_and_name() {
        let rules = Rules::default();
        assert!(rules.grants_kind(&Kind::AGENT_RUNTIME));
        assert!(rules.grants_kind(&Kind::from_api_version("omnia.altairalabs.ai/v1beta1", "Provider")));
        assert!(rules.grants_kind(&Kind::CONFIG_MAP));
        assert!(!rules.grants_kind(&Kind::from_api_version("v1", "Secret")));
        assert!(!rules.grants_kind(&Kind::from_api_version("example.com/v1", "ConfigMap")));
        let all = Rules { kinds: vec![KindRule::Any], ..Rules::default() };
        assert!(all.grants_kind(&Kind::DEPLOYMENT) && !all.grants_kind(&Kind::AGENT_ROLLOUT));
    }

    #[test]
    fn kind_rules_have_the_notation_of_the_settings() {
        let shown: Vec<String> = [
            KindRule::Any,
            KindRule::Group("apps".to_owned()),
            KindRule::one(&Kind::DEPLOYMENT),
            KindRule::one(&Kind::CONFIG_MAP),
        ]
        .iter()
        .map(ToString::to_string)
        .collect();
        assert_eq!(shown, ["*", "*.apps", "Deployment.apps", "ConfigMap"]);
        assert!(KindRule::Any.matches(&Kind::DEPLOYMENT));
    }

    #[test]
    fn without_decisions_nothing_in_a_manifest_starts_a_rollout() {
        let agent = |rollout: Value| {
            let manifest = json!({
                "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime", "metadata": {"name": "a"},
                "spec": {"promptPackRef": {"name": "p", "version": "1.0.0"}, "rollout": rollout},
            });
            Object::from_value(manifest).unwrap()
        };
        let steps = json!([{"setWeight": 50}]);
        let written = agent(json!({"steps": steps, "candidate": {"promptPackRef": {"name": "p"}}, "trigger": {}}));
        let rules = Rules { decides: false, ..Rules::default() };
        assert_eq!(rules.translate(written.clone()), agent(json!({"steps": steps})));
        assert_eq!(Rules::default().translate(written.clone()), written);
        let rolled_out = Rules { on_edit: OnEdit::Rollout, ..Rules::default() }.translate(written.clone());
        assert_eq!(rolled_out.annotation("serin.dev/on-edit"), Some("rollout"));
        let without_rollout = agent(Value::Null);
        assert_eq!(rules.translate(without_rollout.clone()), without_rollout);
    }

    #[test]
    fn the_namespaces_of_kubernetes_and_of_serin_are_allowed_only_by_name() {
        let mut rules = Rules { own_namespace: "gitops".to_owned(), ..Rules::default() };
        assert!(rules.grants_namespace("prod") && rules.grants_namespace("serin"));
        for namespace in ["kube-system", "kube-public", "gitops"] {
            assert!(!rules.grants_namespace(namespace), "{namespace}");
        }
        rules.namespaces = Namespaces::Only(["kube-system".to_owned(), "gitops".to_owned()].into());
        assert!(rules.grants_namespace("kube-system") && rules.grants_namespace("gitops"));
        assert!(!rules.grants_namespace("prod"));
    }

    #[test]
    fn pods_run_as_the_account_of_their_agent_or_as_one_in_the_settings() {
        let rules = Rules { service_accounts: ["cloud".to_owned()].into(), ..Rules::default() };
        assert!(rules.grants_account("bot", "bot-facade") && rules.grants_account("bot", "cloud"));
        assert!(!rules.grants_account("bot", "other-facade") && !rules.grants_account("bot", "serin"));
    }
}
