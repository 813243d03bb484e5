//! Which object a document describes, whether its source may apply it, and which fields are left to
//! the cluster.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::rules::SkipRule;
use serin_api::switches::SWITCHES;
use serin_base::object::{Kind, Object, ObjectKey, SERVER_METADATA};
use serin_base::spelling::{did_you_mean, nearest};

use super::foreign::not_an_object;
use crate::file::POLICY_FILE;
use crate::rules::{KindRule, Namespaces, Rules};
use crate::schema::Schemas;
use crate::schema::validate::prune_nulls;
use crate::syntax::{CheckRule, Content, Diagnostic, Node, QUOTE_IT, names, quote};

/// Each hint repeats the list of all missing kinds, so its length is limited.
const MAX_PROPOSED_KINDS: usize = 30;

/// Which object a document describes. With any errors, it may not be applied.
#[derive(Default)]
pub(crate) struct Identity {
    /// The kind to validate as: with a typo in the kind or version, the one that was most likely
    /// meant. `None` if the document is not a Kubernetes object.
    pub(crate) kind: Option<Kind>,
    /// `None` if the kind, namespace or name is invalid.
    pub(crate) key: Option<ObjectKey>,
    pub(crate) errors: Vec<Diagnostic>,
}

impl From<Diagnostic> for Identity {
    fn from(error: Diagnostic) -> Self {
        Self { errors: vec![error], ..Self::default() }
    }
}

/// Finds out which object `root` describes.
pub(crate) fn identify(root: &Node, rules: &Rules, schemas: &Schemas) -> Identity {
    if !matches!(root.content, Content::Map(_)) {
        // Without the value: it may be part of a Secret.
        let message = format!("not a Kubernetes object: expected an object, got {}", root.type_name());
        return root.diagnostic(CheckRule::NotAnObject, "", message).into();
    }
    let text = |key: &str| root.text(key).filter(|text| !text.is_empty());
    let (Some(api_version), Some(kind)) = (text("apiVersion"), text("kind")) else {
        return Identity { errors: not_an_object(root), ..Identity::default() };
    };
    let kind = Kind::from_api_version(api_version, kind);
    if kind.group == "kustomize.config.k8s.io" {
        return kustomization(root).into();
    }
    if let Some(metadata) = root.get("metadata").filter(|node| !matches!(node.content, Content::Map(_))) {
        let message = format!("expected an object, got {}", metadata.type_name());
        return root.diagnostic(CheckRule::InvalidField, "metadata", message).into();
    }
    let mut errors = Vec::new();
    let name = name(root).map_err(|error| errors.push(error));
    let namespace = namespace(root, rules).map_err(|error| errors.push(error));
    errors.extend(check_kind(root, &kind, rules, schemas));
    if let Ok(namespace) = namespace
        && !rules.grants_namespace(namespace)
    {
        // A status shows no hint.
        let message = format!("{namespace:?} is not allowed for this source; add it to the source's `namespaces`");
        let error = root.diagnostic(CheckRule::NotGranted, "metadata.namespace", message);
        errors.push(error.hint(allow_namespace(rules, namespace)));
    }
    let known = schemas.kinds().filter(|known| known.group == kind.group);
    let meant = meant_kind(&kind.kind, known).unwrap_or(&kind).clone();
    if meant == Kind::AGENT_RUNTIME
        && let Ok(name) = name
    {
        errors.extend(check_account(root, name, rules));
    }
    // With another version, it is still the same live object.
    let kind = known_kind(&kind, schemas).cloned().unwrap_or(kind);
    // Reports show the key, so it has no text that the API server would refuse.
    let names = name.ok().zip(namespace.ok()).filter(|_| is_valid_kind(&kind));
    let key = names.map(|(name, namespace)| ObjectKey::new(kind, namespace, name));
    Identity { kind: Some(meant), key, errors }
}

fn is_valid_kind(kind: &Kind) -> bool {
    kind.kind.chars().all(|c| c.is_ascii_alphanumeric())
}

/// The hint for kinds that are not allowed. The flag replaces the default.
fn allow_kinds(rules: &Rules, missing: &BTreeSet<KindRule>) -> String {
    let allowed: Vec<String> = rules.kinds.iter().chain(missing).map(ToString::to_string).collect();
    format!(
        "allow it with `--allow-kind '{}'`, or `kinds` in the settings file, \
         and give Serin the permissions for it, with `rbac.rules` in the Helm chart",
        allowed.join(",")
    )
}

/// Lets the hint for each kind that is not allowed propose one list with all of these kinds.
pub fn propose_all_kinds(found: &mut [Diagnostic], rules: &Rules) {
    let missing_kind = |found: &Diagnostic| {
        let kind = KindRule::one(&found.object.as_ref().filter(|_| found.rule == CheckRule::NotGranted)?.kind);
        (found.hint == Some(allow_kinds(rules, &[kind.clone()].into()))).then_some(kind)
    };
    let missing: BTreeSet<KindRule> = found.iter().filter_map(missing_kind).collect();
    if missing.len() > MAX_PROPOSED_KINDS {
        return;
    }
    let hint = allow_kinds(rules, &missing);
    for found in found.iter_mut().filter(|found| missing_kind(found).is_some()) {
        found.hint = Some(hint.clone());
    }
}

/// The hint for a namespace that is not allowed. The flag replaces the default.
fn allow_namespace(rules: &Rules, namespace: &str) -> String {
    let (allowed, others) = match &rules.namespaces {
        Namespaces::Any => (namespace.to_owned(), ", together with all other namespaces of the source"),
        Namespaces::Only(names) => (format!("{},{namespace}", names.join(",")), ""),
    };
    format!("set `namespaces: [{allowed}]` in Serin's values, or `--allow-namespace {allowed}`{others}")
}

/// The kind that has this name, or almost.
fn meant_kind<'a>(name: &str, mut known: impl Iterator<Item = &'a Kind>) -> Option<&'a Kind> {
    known.find(|kind| kind.kind == name || nearest(name, [kind.kind.as_ref()]).is_some())
}

/// The known kind with the group and name of `kind`. Its version may be another one.
fn known_kind<'a>(kind: &Kind, schemas: &'a Schemas) -> Option<&'a Kind> {
    schemas.kinds().find(|known| known.group == kind.group && known.kind == kind.kind)
}

/// Checks the ServiceAccount that an agent names. Its pods get all rights of this account.
fn check_account(root: &Node, agent: &str, rules: &Rules) -> Option<Diagnostic> {
    let account = root.get("spec")?.get("podOverrides")?.text("serviceAccountName")?;
    if account.is_empty() || rules.grants_account(agent, account) {
        return None;
    }
    let message = format!("ServiceAccount {} is not allowed for this source", quote(account));
    let error = root.diagnostic(CheckRule::NotGranted, "spec.podOverrides.serviceAccountName", message);
    Some(error.hint("remove it, or add it to the setting `serviceAccounts` of the source"))
}

fn name(root: &Node) -> Result<&str, Diagnostic> {
    const FIELD: &str = "metadata.name";
    let metadata = root.get("metadata");
    let Some(node) = metadata.and_then(|metadata| metadata.get("name")).filter(|node| node.content != Content::Null)
    else {
        if metadata.is_some_and(|metadata| metadata.is_set("generateName")) {
            let message = "not supported in git: each sync would create another object";
            return Err(root.diagnostic(CheckRule::NotAnObject, "metadata.generateName", message).hint("use `name`"));
        }
        return Err(root.diagnostic(CheckRule::MissingField, FIELD, "this field is required"));
    };
    string(root, FIELD, node, names::check_subdomain)
}

/// The namespace of the object, or of the source if the document has none.
fn namespace<'a>(root: &'a Node, rules: &'a Rules) -> Result<&'a str, Diagnostic> {
    let namespace = root.get("metadata").and_then(|metadata| metadata.get("namespace"));
    match namespace.filter(|node| node.content != Content::Null) {
        Some(node) => string(root, "metadata.namespace", node, names::check_label),
        None => Ok(&rules.default_namespace),
    }
}

fn string<'a>(
    root: &Node,
    field: &str,
    node: &'a Node,
    check: fn(&str) -> Result<(), String>,
) -> Result<&'a str, Diagnostic> {
    let error = |message| root.diagnostic(CheckRule::InvalidField, field, message);
    match &node.content {
        Content::String(text) if text.is_empty() => Err(error("must not be empty".to_owned())),
        Content::String(text) => match check(text) {
            Ok(()) => Ok(text),
            Err(why) => Err(error(format!("invalid value {}: {why}", quote(text)))),
        },
        _ => Err(error(format!("expected a string, got {}", node.type_name())).hint(QUOTE_IT)),
    }
}

pub(super) const LFS_POINTER: &str = "version https://git-lfs.github.com/spec/";

const POLICY_GROUP: &str = "admissionregistration.k8s.io";

/// Cluster-scoped kinds that people keep beside their applications. The API server knows the
/// others, and Serin does not apply them either.
const CLUSTER_SCOPED: [(&str, &str); 10] = [
    ("", "Namespace"),
    ("", "PersistentVolume"),
    (POLICY_GROUP, "ValidatingAdmissionPolicy"),
    (POLICY_GROUP, "ValidatingAdmissionPolicyBinding"),
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
    ("networking.k8s.io", "IngressClass"),
    ("rbac.authorization.k8s.io", "ClusterRole"),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"),
    ("scheduling.k8s.io", "PriorityClass"),
    ("storage.k8s.io", "StorageClass"),
];

fn check_kind(root: &Node, kind: &Kind, rules: &Rules, schemas: &Schemas) -> Option<Diagnostic> {
    if CLUSTER_SCOPED.contains(&(&kind.group, &kind.kind)) {
        let message = format!("{kind} is cluster-scoped, which is not supported");
        let error = root.diagnostic(CheckRule::Unsupported, "kind", message);
        let hint = format!("apply it with kubectl, and {}", rules.how_to_skip([SkipRule::of_kind(kind)]));
        return Some(error.hint(match &*kind.group {
            POLICY_GROUP => format!("{hint}; Serin evaluates the policies in {POLICY_FILE}"),
            _ => hint,
        }));
    }
    let kinds: Vec<&str> = schemas.kinds_of(&kind.group).collect();
    let hint = did_you_mean(&kind.kind, kinds.iter().copied()).filter(|_| !kinds.contains(&kind.kind.as_ref()));
    if hint.is_some() || !is_valid_kind(kind) {
        return Some(unknown_kind(root, &kind.api_version(), &kind.kind, hint));
    }
    // A misspelt API group must not be proposed for the settings.
    let is_meant = |known: &&Kind| known.kind == kind.kind && nearest(&kind.group, [&*known.group]).is_some();
    let misspelt_group = schemas.kinds().filter(|known| !known.group.is_empty()).find(is_meant);
    if misspelt_group.is_none() && !rules.grants_kind(kind) {
        let message = format!("{kind} is not allowed for this source");
        let error = root.diagnostic(CheckRule::NotGranted, "kind", message);
        if KindRule::one(&Kind::AGENT_ROLLOUT).matches(kind) {
            return Some(error.hint("remove it; only Serin writes AgentRollouts"));
        }
        return Some(error.hint(allow_kinds(rules, &[KindRule::one(kind)].into())));
    }
    let known = misspelt_group.or_else(|| known_kind(kind, schemas).filter(|known| known.version != kind.version))?;
    let message = format!("no matches for kind {:?} in version {:?}", kind.kind, kind.api_version());
    let error = root.diagnostic(CheckRule::InvalidField, "apiVersion", message);
    Some(error.hint(format!("use `apiVersion: {}`", known.api_version())))
}

pub(crate) fn unknown_kind(root: &Node, api_version: &str, kind: &str, hint: Option<String>) -> Diagnostic {
    let message = format!("no matches for kind {} in version {api_version:?}", quote(kind));
    Diagnostic { hint, ..root.diagnostic(CheckRule::InvalidField, "kind", message) }
}

/// The error for a kustomization in a file with another name.
fn kustomization(root: &Node) -> Diagnostic {
    let message = "a kustomization is not an object of a cluster";
    let error = Diagnostic::new(root.locate("kind"), CheckRule::Unsupported, "", message);
    error.hint("name the file kustomization.yaml and set `build: kustomize`, or add it to .serinignore")
}

/// Makes the object that is applied: with a namespace, and without fields that the cluster sets.
/// Warns of those.
pub(crate) fn to_object(root: &Node, key: &ObjectKey, schemas: &Schemas) -> (Option<Object>, Vec<Diagnostic>) {
    let Value::Object(mut fields) = root.clone().into_value() else { return (None, Vec::new()) };
    let mut warnings = Vec::new();
    let mut warn = |field: &str, removed: Option<Value>| {
        if removed.is_some_and(|value| !value.is_null() && value != Value::Object(Map::new())) {
            let message = "this field is set by the cluster and is not applied";
            warnings.push(root.diagnostic(CheckRule::Suspicious, field, message).hint("remove it"));
        }
    };
    warn("status", fields.remove("status"));
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        // Finalizers are those of controllers, in manifests from `kubectl get`.
        for name in SERVER_METADATA.into_iter().chain(["finalizers"]) {
            warn(&format!("metadata.{name}"), metadata.remove(name));
        }
        // No later commit could undo a suspension from git. The check of annotations warns of it.
        if let Some(Value::Object(annotations)) = metadata.get_mut("annotations").filter(|_| key.as_agent().is_some()) {
            annotations.retain(|name, _| !SWITCHES.contains(&name.as_str()));
        }
        metadata.insert("namespace".to_owned(), Value::String(key.namespace.clone()));
    }
    for (name, value) in &mut fields {
        let schema = schemas.find(&key.kind).and_then(|(_, schema)| schema.properties.get(name));
        if let Some(schema) = if name == "metadata" { Some(&schemas.metadata) } else { schema } {
            prune_nulls(value, schema);
        }
    }
    (Object::from_value(Value::Object(fields)).ok(), warnings)
}

/// Checks labels, annotations, and the place of the namespace.
pub(crate) fn check_metadata(root: &Node) -> Vec<Diagnostic> {
    let Some(metadata) = root.get("metadata") else { return Vec::new() };
    let mut errors = Vec::new();
    if let Some(entry) = root.entry("namespace") {
        let error = Diagnostic::new(entry.key_at, CheckRule::UnknownField, "namespace", "unknown field `namespace`");
        errors.push(error.hint("`namespace` is a field of `metadata`: indent it further"));
    }
    for (map, what) in [("labels", "label"), ("annotations", "annotation")] {
        for entry in metadata.entries(map) {
            let mut error = |at, message: String| {
                let field = format!("metadata.{map}[{}]", entry.key);
                errors.push(Diagnostic::new(at, CheckRule::InvalidField, field, message));
            };
            if let Err(why) = names::check_qualified_name(&entry.key) {
                error(entry.key_at, format!("invalid {what} key {}: {why}", quote(&entry.key)));
            } else if let ("label", Content::String(text)) = (what, &entry.value.content)
                && let Err(why) = names::check_label_value(text)
            {
                error(entry.value.at, format!("invalid label value {}: {why}", quote(text)));
            }
        }
    }
    errors
}

/// Checks the keys of a ConfigMap.
pub(crate) fn check_config_map(root: &Node) -> Vec<Diagnostic> {
    let mut errors = Vec::new();
    let data: std::collections::HashSet<&str> = root.entries("data").iter().map(|entry| entry.key.as_str()).collect();
    for map in ["data", "binaryData"] {
        for entry in root.entries(map) {
            let key = entry.key.as_str();
            let message = if !is_config_map_key(key) {
                format!("invalid key {}: must consist of alphanumeric characters, '-', '_' or '.'", quote(key))
            } else if matches!(&entry.value.content, Content::String(text) if text.starts_with(LFS_POINTER)) {
                "this is a pointer of Git LFS, which is not supported; commit the file without LFS".to_owned()
            } else if map == "binaryData" && data.contains(key) {
                "duplicate key, already set in `data`".to_owned()
            } else {
                continue;
            };
            errors.push(Diagnostic::new(entry.key_at, CheckRule::InvalidField, format!("{map}[{key}]"), message));
        }
    }
    errors
}

/// Whether a ConfigMap can have a file with this name.
pub fn is_config_map_key(key: &str) -> bool {
    (1..=253).contains(&key.len())
        && !matches!(key, "." | "..")
        && key.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}
