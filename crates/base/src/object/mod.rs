//! Kubernetes objects as JSON.
//!
//! An object stays JSON from its manifest to the API server, so fields that Serin does not know are
//! not lost. The types in the crate `api` are only for reading.

pub mod fields;
mod image;
pub mod quantity;
mod selector;
mod write;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::ids::{AgentKey, Uid};
use crate::text::hex;

pub use image::ImageRef;
pub use selector::{LabelOperator, LabelSelector, SelectorRequirement};
pub use write::{Apply, EventRecord, EventType, Expect, FieldManager, MergePatch, Part, merge_patch_between};

/// Group, version and kind, as in the fields `apiVersion` and `kind`.
///
/// Comparisons ignore the version: an object is the same object in each version of its API.
#[derive(Clone, Debug, Eq)]
pub struct Kind {
    /// The API group. Empty for the core group.
    pub group: Cow<'static, str>,
    /// The version of the group.
    pub version: Cow<'static, str>,
    /// The kind, such as `Deployment`.
    pub kind: Cow<'static, str>,
}

impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind && self.group == other.group
    }
}

impl Ord for Kind {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.group, &self.kind).cmp(&(&other.group, &other.kind))
    }
}

impl PartialOrd for Kind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Kind {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.group, &self.kind).hash(state);
    }
}

macro_rules! known_kind {
    ($($(#[$doc:meta])* $name:ident = $group:literal / $version:literal, $kind:literal;)*) => {
        impl Kind {
            $($(#[$doc])* pub const $name: Self = Self::known($group, $version, $kind);)*

            /// All kinds that have a constant.
            pub const KNOWN: &'static [Self] = &[$(Self::$name),*];
        }
    };
}

known_kind! {
    /// An agent. Serin rolls out changes of it.
    AGENT_RUNTIME = "omnia.altairalabs.ai" / "v1alpha1", "AgentRuntime";
    /// The state of the rollouts of one agent. Only Serin writes it.
    AGENT_ROLLOUT = "serin.dev" / "v1alpha1", "AgentRollout";
    /// The metrics of an analysis step.
    ROLLOUT_ANALYSIS = "omnia.altairalabs.ai" / "v1alpha1", "RolloutAnalysis";
    /// One immutable version of a prompt pack.
    PROMPT_PACK = "omnia.altairalabs.ai" / "v1alpha1", "PromptPack";
    /// A model provider.
    PROVIDER = "omnia.altairalabs.ai" / "v1alpha1", "Provider";
    /// A set of tools.
    TOOL_REGISTRY = "omnia.altairalabs.ai" / "v1alpha1", "ToolRegistry";
    /// What Omnia provides for a namespace, such as session-api. Its CRD is not part of Serin.
    WORKSPACE = "omnia.altairalabs.ai" / "v1alpha1", "Workspace";
    DEPLOYMENT = "apps" / "v1", "Deployment";
    POD_DISRUPTION_BUDGET = "policy" / "v1", "PodDisruptionBudget";
    HORIZONTAL_POD_AUTOSCALER = "autoscaling" / "v2", "HorizontalPodAutoscaler";
    /// The autoscaler of KEDA. Its CRD is not part of Serin.
    SCALED_OBJECT = "keda.sh" / "v1alpha1", "ScaledObject";
    /// Pod. Pods are not watched.
    POD = "" / "v1", "Pod";
    SERVICE = "" / "v1", "Service";
    SERVICE_ACCOUNT = "" / "v1", "ServiceAccount";
    CONFIG_MAP = "" / "v1", "ConfigMap";
    /// Secret. Serin stores only digests of its values.
    SECRET = "" / "v1", "Secret";
    ROLE = "rbac.authorization.k8s.io" / "v1", "Role";
    /// Lease, for the leader election.
    LEASE = "coordination.k8s.io" / "v1", "Lease";
    NAMESPACE = "" / "v1", "Namespace";
    /// The routes to the pods of an agent in an Istio mesh.
    VIRTUAL_SERVICE = "networking.istio.io" / "v1", "VirtualService";
    /// The subsets that routes refer to.
    DESTINATION_RULE = "networking.istio.io" / "v1", "DestinationRule";
    /// The routes to the Services of an agent in Gateway API.
    HTTP_ROUTE = "gateway.networking.k8s.io" / "v1", "HTTPRoute";
    /// The pods behind a Service.
    ENDPOINT_SLICE = "discovery.k8s.io" / "v1", "EndpointSlice";
    ROLE_BINDING = "rbac.authorization.k8s.io" / "v1", "RoleBinding";
}

impl Kind {
    pub const fn known(group: &'static str, version: &'static str, kind: &'static str) -> Self {
        Self { group: Cow::Borrowed(group), version: Cow::Borrowed(version), kind: Cow::Borrowed(kind) }
    }

    /// The kind that `apiVersion` (`group/version`, or `version` for the core group) and `kind`
    /// name.
    pub fn from_api_version(api_version: &str, kind: &str) -> Self {
        let (group, version) = split_api_version(api_version);
        // Known kinds need no allocation.
        let is_known = |known: &&Self| known.kind == kind && known.group == group && known.version == version;
        Self::KNOWN.iter().find(is_known).cloned().unwrap_or_else(|| Self {
            group: group.to_owned().into(),
            version: version.to_owned().into(),
            kind: kind.to_owned().into(),
        })
    }

    /// Whether its values must not be shown.
    pub fn is_secret(&self) -> bool {
        self.group.is_empty() && self.kind == "Secret"
    }

    /// The value of the field `apiVersion`.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.to_string() } else { [&*self.group, &*self.version].join("/") }
    }
}

/// Group and version. The core group is empty.
fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.group.is_empty() { f.write_str(&self.kind) } else { write!(f, "{}.{}", self.kind, self.group) }
    }
}

/// Kind, namespace and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey {
    pub kind: Kind,
    /// Its namespace. Empty for a cluster-scoped object.
    pub namespace: String,
    pub name: String,
}

impl ObjectKey {
    /// The object `name` of `kind` in `namespace`.
    pub fn new(kind: Kind, namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self { kind, namespace: namespace.into(), name: name.into() }
    }

    /// The AgentRuntime `agent`.
    pub fn agent(agent: &AgentKey) -> Self {
        Self::new(Kind::AGENT_RUNTIME, &agent.namespace, &agent.name)
    }

    /// The agent, if this is the key of an AgentRuntime.
    pub fn as_agent(&self) -> Option<AgentKey> {
        (self.kind == Kind::AGENT_RUNTIME).then(|| AgentKey::new(&self.namespace, &self.name))
    }

    /// The AgentRollout with the state of the rollouts of `agent`.
    pub fn agent_rollout(agent: &AgentKey) -> Self {
        Self::new(Kind::AGENT_ROLLOUT, &agent.namespace, &agent.name)
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() {
            write!(f, "{} {}", self.kind.kind, self.name)
        } else {
            write!(f, "{} {}/{}", self.kind.kind, self.namespace, self.name)
        }
    }
}

/// The same as [`Value::pointer`], without allocations for names without escapes. The rollout
/// engine reads hundreds of fields in each evaluation.
fn value_at<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    if pointer.is_empty() {
        return Some(value);
    }
    let (name, rest) = split_pointer(pointer)?;
    match value {
        Value::Object(map) if !name.contains('~') => value_at(map.get(name)?, rest),
        _ => value.pointer(pointer),
    }
}

/// The first name of a JSON pointer, and the pointer into that field.
fn split_pointer(pointer: &str) -> Option<(&str, &str)> {
    let path = pointer.strip_prefix('/')?;
    Some(path.split_at(path.bytes().position(|byte| byte == b'/').unwrap_or(path.len())))
}

/// The annotation with the uid of the agent that controls an object, if the object must outlive the
/// agent. With an owner reference, Kubernetes would delete it.
pub const CONTROLLER_ANNOTATION: &str = "serin.dev/controller";

/// The value at a JSON pointer, unless it is null.
pub fn non_null<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    value_at(value, pointer).filter(|value| !value.is_null())
}

/// The first 16 hex digits of the SHA-256 of a text.
pub fn short_hash(text: &[u8]) -> String {
    hex(&Sha256::digest(text)[..8])
}

/// Fields of `metadata` that only the API server sets. They are not in git, and never applied.
pub const SERVER_METADATA: [&str; 8] = [
    "uid",
    "resourceVersion",
    "generation",
    "selfLink",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
];

/// An object: a JSON map with `apiVersion`, `kind` and `metadata.name`.
#[derive(Clone, PartialEq, Eq)]
pub struct Object(Map<String, Value>);

impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Value::Object(self.0.clone()))
    }
}

impl Object {
    /// Checks that `value` has `apiVersion`, `kind` and `metadata.name`. The error names what is
    /// missing.
    pub fn from_value(value: Value) -> Result<Self, &'static str> {
        let Value::Object(map) = value else { return Err("not an object") };
        let object = Self(map);
        if object.field("apiVersion").is_empty() {
            return Err("no apiVersion");
        }
        if object.field("kind").is_empty() {
            return Err("no kind");
        }
        if object.name().is_empty() {
            return Err("no metadata.name");
        }
        Ok(object)
    }

    /// An object without any fields besides those of `key`.
    pub fn bare(key: &ObjectKey) -> Self {
        let mut metadata = Map::new();
        metadata.insert("name".into(), key.name.clone().into());
        if !key.namespace.is_empty() {
            metadata.insert("namespace".into(), key.namespace.clone().into());
        }
        let mut map = Map::new();
        map.insert("apiVersion".into(), key.kind.api_version().into());
        map.insert("kind".into(), key.kind.kind.clone().into());
        map.insert("metadata".into(), metadata.into());
        Self(map)
    }

    /// Its key.
    pub fn key(&self) -> ObjectKey {
        ObjectKey::new(self.kind(), self.namespace(), self.name())
    }

    /// Its namespace and name, for an AgentRuntime.
    pub fn agent_key(&self) -> AgentKey {
        AgentKey::new(self.namespace(), self.name())
    }

    /// Its kind.
    pub fn kind(&self) -> Kind {
        Kind::from_api_version(self.field("apiVersion"), self.field("kind"))
    }

    /// Whether it is of `kind`, in any version.
    pub fn is_of(&self, kind: &Kind) -> bool {
        self.field("kind") == kind.kind && split_api_version(self.field("apiVersion")).0 == kind.group
    }

    /// Whether `key` names this object.
    pub fn is_named_by(&self, key: &ObjectKey) -> bool {
        self.is_of(&key.kind) && self.name() == key.name && self.namespace() == key.namespace
    }

    /// `metadata.name`.
    pub fn name(&self) -> &str {
        self.metadata("name").and_then(Value::as_str).unwrap_or_default()
    }

    /// `metadata.namespace`, or an empty string.
    pub fn namespace(&self) -> &str {
        self.metadata("namespace").and_then(Value::as_str).unwrap_or_default()
    }

    /// `metadata.uid`, which the API server sets.
    pub fn uid(&self) -> Option<Uid> {
        self.metadata("uid")?.as_str().map(Uid::new)
    }

    /// `metadata.generation`, or 0.
    pub fn generation(&self) -> i64 {
        self.metadata("generation").and_then(Value::as_i64).unwrap_or(0)
    }

    /// `metadata.resourceVersion`.
    pub fn resource_version(&self) -> Option<&str> {
        self.metadata("resourceVersion")?.as_str()
    }

    /// `metadata.finalizers`.
    pub fn finalizers(&self) -> impl Iterator<Item = &str> {
        self.metadata("finalizers").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
    }

    /// Whether it is being deleted.
    pub fn is_terminating(&self) -> bool {
        self.metadata("deletionTimestamp").is_some()
    }

    /// The label `name`.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.metadata("labels")?.get(name)?.as_str()
    }

    /// The annotation `name`.
    pub fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata("annotations")?.get(name)?.as_str()
    }

    /// Removes the annotation `name`, and the whole field if it was the last one.
    pub fn remove_annotation(&mut self, name: &str) {
        let Some(Value::Object(metadata)) = self.0.get_mut("metadata") else { return };
        let Some(Value::Object(annotations)) = metadata.get_mut("annotations") else { return };
        if annotations.remove(name).is_some() && annotations.is_empty() {
            metadata.remove("annotations");
        }
    }

    /// Whether its controller owner reference or the annotation `serin.dev/controller` names `uid`.
    pub fn is_controlled_by(&self, uid: &Uid) -> bool {
        let owners = self.metadata("ownerReferences").and_then(Value::as_array);
        self.annotation(CONTROLLER_ANNOTATION) == Some(uid.as_str())
            || owners.is_some_and(|owners| {
                owners.iter().any(|owner| {
                    owner.get("uid").and_then(Value::as_str) == Some(uid.as_str())
                        && owner.get("controller").and_then(Value::as_bool) == Some(true)
                })
            })
    }

    /// The entry of `status.conditions` with this type.
    pub fn condition(&self, kind: &str) -> Option<&Value> {
        self.at("/status/conditions")?.as_array()?.iter().find(|condition| condition["type"] == kind)
    }

    /// `apiVersion` or `kind`, or an empty string.
    fn field(&self, name: &str) -> &str {
        self.0.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// A field of `metadata`.
    fn metadata(&self, field: &str) -> Option<&Value> {
        self.0.get("metadata")?.get(field)
    }

    /// The value at a JSON pointer (RFC 6901).
    pub fn at(&self, pointer: &str) -> Option<&Value> {
        let (first, rest) = split_pointer(pointer)?;
        value_at(self.0.get(first)?, rest)
    }

    /// `spec`, or null.
    pub fn spec(&self) -> &Value {
        self.0.get("spec").unwrap_or(&Value::Null)
    }

    /// The string at a JSON pointer, or the strings in a list there. A `*` in the pointer stands
    /// for each item or field.
    pub fn texts(&self, pointer: &str) -> impl Iterator<Item = &str> + use<'_> {
        let mut parts = pointer.split("/*");
        let mut found = Vec::from_iter(parts.next().and_then(|start| self.at(start)));
        for part in parts {
            found = found.into_iter().flat_map(children).filter_map(|child| child.pointer(part)).collect();
        }
        let values =
            found.into_iter().flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
        // A watch can index a flag too.
        values.filter_map(|value| value.as_str().or((*value == true).then_some("true")))
    }

    /// The string at a JSON pointer.
    pub fn text(&self, pointer: &str) -> Option<&str> {
        self.at(pointer)?.as_str()
    }

    /// The integer at a JSON pointer.
    pub fn integer(&self, pointer: &str) -> Option<i64> {
        self.at(pointer)?.as_i64()
    }

    /// The fields.
    pub fn fields(&self) -> &Map<String, Value> {
        &self.0
    }

    /// The fields, to change them. `apiVersion`, `kind` and `metadata.name` must stay.
    pub fn fields_mut(&mut self) -> &mut Map<String, Value> {
        &mut self.0
    }

    /// The object as a JSON value.
    pub fn into_value(self) -> Value {
        Value::Object(self.0)
    }

    /// Removes all fields that are null. The API server does not store them.
    pub fn remove_nulls(&mut self) {
        self.0.retain(|_, value| !value.is_null());
        self.0.values_mut().for_each(remove_nulls);
    }

    /// Applies a JSON merge patch (RFC 7396), which leaves `apiVersion`, `kind` and `metadata.name`
    /// as they are.
    pub fn merge(&mut self, patch: &Value) {
        if !patch.is_object() {
            return;
        }
        let mut value = Value::Object(std::mem::take(&mut self.0));
        json_patch::merge(&mut value, patch);
        if let Value::Object(fields) = value {
            self.0 = fields;
        }
    }

    /// Sets the field at a path, and creates its parents.
    pub fn set(&mut self, path: &[&str], value: impl Into<Value>) {
        let Some((last, parents)) = path.split_last() else { return };
        let mut map = &mut self.0;
        for parent in parents {
            let entry = map.entry((*parent).to_owned()).or_insert_with(|| Value::Object(Map::new()));
            if !entry.is_object() {
                *entry = Value::Object(Map::new());
            }
            let Value::Object(next) = entry else { return };
            map = next;
        }
        map.insert((*last).to_owned(), value.into());
    }
}

/// The items of a list. Any other value has none.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    items(value).chain(value.as_object().into_iter().flat_map(Map::values))
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(map) => {
            map.retain(|_, value| !value.is_null());
            map.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pointer_finds_the_same_value_as_in_serde_json() {
        let value = json!({"a": {"b": [1, {"c": null}], "d/e": 2, "f~g": 3, "": 4}, "0": 5});
        let pointers = [
            "",
            "/",
            "a",
            "/a",
            "/a/",
            "/a/b",
            "/a/b/0",
            "/a/b/00",
            "/a/b/+1",
            "/a/b/-",
            "/a/b/1/c",
            "/a/b/1/c/d",
            "/a/b/2",
            "/a/d~1e",
            "/a/d/e",
            "/a/f~0g",
            "/a/f~g",
            "/0",
            "/0/0",
            "//",
        ];
        for pointer in pointers {
            assert_eq!(value_at(&value, pointer), value.pointer(pointer), "{pointer:?}");
        }
    }

    #[test]
    fn an_object_is_named_by_its_own_key_alone() {
        let value = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "namespace": "n"}});
        let object = Object::from_value(value).unwrap();
        let key = ObjectKey::new(Kind::DEPLOYMENT, "n", "a");
        assert_eq!(object.key(), key);
        assert!(object.is_named_by(&key) && object.is_of(&Kind::DEPLOYMENT));
        assert_eq!(key, ObjectKey::new(Kind::from_api_version("apps/v1beta1", "Deployment"), "n", "a"));
        let others = [
            ObjectKey::new(Kind::SERVICE, "n", "a"),
            ObjectKey::new(Kind::from_api_version("v1", "Deployment"), "n", "a"),
            ObjectKey::new(Kind::DEPLOYMENT, "m", "a"),
            ObjectKey::new(Kind::DEPLOYMENT, "n", "b"),
        ];
        assert!(others.iter().all(|other| !object.is_named_by(other)));
    }
}
