//! The rules of a source without `preset` and `helm`, and the functions that name them.

use crate::ids::TreePath;
use crate::manifest::checks::references;
use crate::manifest::{
    BuildTool, Desired, Diagnostic, KindRule, LoadedFile, Manifest, Namespaces, OnEdit, Recipe, Schemas, load, rules,
};
use crate::object::{Kind, Object, ObjectKey};

/// What a source may apply, from its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The allowed kinds.
    pub kinds: Vec<KindRule>,
    /// The allowed namespaces. [`Namespaces::Any`] includes neither `kube-*` nor `own_namespace`.
    pub namespaces: Namespaces,
    /// The namespace that Serin runs in.
    pub own_namespace: String,
    /// The ServiceAccounts that the pods of agents may run as, besides the one of each agent.
    pub service_accounts: Vec<String>,
    /// The kinds whose existing objects are taken over, besides those of `omnia.altairalabs.ai`.
    pub adopt_kinds: Vec<KindRule>,
    /// What an edit of an agent's versions does, unless the agent has an annotation that says so.
    pub on_edit: OnEdit,
    /// The namespace of manifests without one.
    pub default_namespace: String,
    /// The size limit of a file in bytes.
    pub max_file_bytes: usize,
    /// Whether this cluster promotes candidates. If not, it ignores candidates.
    pub decides: bool,
    /// The program that makes the manifests. `None`: they are the files.
    pub build: Option<BuildTool>,
    /// Whether `rollout.after` counts. A simulation has no other cluster.
    pub waits_for_others: bool,
}

impl Default for Rules {
    /// The API group `omnia.altairalabs.ai` and ConfigMaps, in the namespaces of users.
    fn default() -> Self {
        Self::of(&rules::Rules::default())
    }
}

impl Rules {
    /// Whether `kind` is allowed.
    pub fn grants_kind(&self, kind: &Kind) -> bool {
        self.to_successor().grants_kind(kind)
    }

    /// Whether `namespace` is allowed.
    pub fn grants_namespace(&self, namespace: &str) -> bool {
        self.to_successor().grants_namespace(namespace)
    }

    /// Whether the pods of `agent` may run as the ServiceAccount `account`.
    pub fn grants_account(&self, agent: &str, account: &str) -> bool {
        self.to_successor().grants_account(agent, account)
    }

    /// The object that the cluster gets for a valid manifest.
    pub fn translate(&self, manifest: Object) -> Object {
        self.to_successor().translate(manifest)
    }

    /// Whether an existing object of this kind is adopted if it belongs to no source.
    pub fn adopts(&self, kind: &Kind) -> bool {
        self.to_successor().adopts(kind)
    }

    pub(super) fn of(rules: &rules::Rules) -> Self {
        convert!(rules into Self {
            kinds, namespaces, own_namespace, service_accounts, adopt_kinds, on_edit, default_namespace, max_file_bytes,
            decides, waits_for_others; build: rules.build.as_ref().and_then(Recipe::as_tool)
        })
    }

    pub(super) fn to_successor(&self) -> rules::Rules {
        convert!(self into rules::Rules {
            kinds, namespaces, own_namespace, service_accounts, adopt_kinds, on_edit, default_namespace, max_file_bytes,
            decides, waits_for_others; build: self.build.map(Recipe::from), ..rules::Rules::default()
        })
    }
}

/// Loads one file. [`Schemas::embedded`] are the only schemas.
pub fn load_file(path: &TreePath, bytes: &[u8], rules: &Rules, _schemas: &Schemas) -> LoadedFile {
    load::load_file(path, bytes, &rules.to_successor())
}

/// The error for a change of the PromptPack `version`, which agents use. `command` makes a new one.
pub fn changed_in_use(key: &ObjectKey, manifest: &Manifest, version: &str, command: &str) -> Diagnostic {
    references::changed_in_use(key, manifest, version, Some(command))
}

impl Desired {
    /// Whether there are no errors. There may be warnings.
    pub fn is_clean(&self) -> bool {
        !self.diagnostics.iter().any(Diagnostic::is_error)
    }
}
