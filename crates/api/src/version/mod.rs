//! A version of an agent: the fields of its spec that a rollout tries before all pods get them.
//!
//! `fields` has the table of these fields. [`Version::with_candidate`] is the only overlay, and
//! [`Version::changes`] the only comparison. `content` has what the pods get from other objects.
//! `title` is for people, and is never compared.

pub mod content;
mod edit;
mod fields;
mod pod_template;
mod secrecy;
#[cfg(test)]
mod tests;
pub mod title;
mod with_content;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::reader::SpecReader;
use crate::references::of_version::{DEFAULT_ROLE, PackTrack, PromptPackRef, ProviderRef, ToolRegistryRef};
use crate::references::prompt_pack::canonical_version;
use crate::version::content::VersionContent;
use crate::workload::facade::{facade_type, primary_facade};
use crate::workload::{PodSource, WORKLOAD, kind_in};
use serin_base::ids::Digest;
use serin_base::object::{Object, short_hash};

pub use edit::OnEdit;
pub use edit::{Edit, SkippedEdit, annotate_pods, has_steps, maintains_stable, skipped_edit};
pub use fields::{ACCOUNT, FIELDS, PACK, PROVIDERS, REGISTRY, VersionField, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
pub use secrecy::{without_data, without_pod_values};

/// The key of the pods in a stored version. The other keys are those of 0.1.0.
const PODS: &str = "pods";

/// The key of the content in a stored version.
const CONTENT: &str = "content";

/// The key among the fields of the pods that says which containers they have.
const LAYOUT: &str = "layout";

/// A version of an agent, as a manifest writes it. `==` compares the stored form: to compare what
/// runs, use [`Self::is_same`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The references that are set, by their path.
    references: Map<String, Value>,
    pods: Pods,
    content: Option<VersionContent>,
}

/// What a version says about the other fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Pods {
    /// Nothing, so it is the same version with any pods.
    #[default]
    Any,
    /// Only their digest, which reveals no value of a variable.
    Digest(String),
    /// The fields that are set, by their path, and [`LAYOUT`].
    Fields(Map<String, Value>),
}

impl Version {
    /// The references in a spec, with any pods.
    pub fn references_of(spec: &Value) -> Self {
        Self { references: read_fields(spec, |field| field.in_candidate().is_some()), ..Self::default() }
    }

    /// All fields in a spec.
    pub fn whole_of(spec: &Value) -> Self {
        let mut pods = read_fields(spec, |field| field.in_candidate().is_none());
        let layout = match kind_in(spec).pods(spec) {
            PodSource::Omnia => primary_facade(spec).map_or("", |i| facade_type(&spec["facades"][i])),
            PodSource::Container(_) => "standalone",
            PodSource::Template(workload) => workload.map_or("", |_| WORKLOAD),
        };
        pods.insert(LAYOUT.to_owned(), layout.into());
        Self { pods: Pods::Fields(pods), ..Self::references_of(spec) }
    }

    /// The version in the spec of an agent. The pods are part of it if their edits are rolled out,
    /// and so is the content that the agent is annotated with.
    pub fn of(agent: &Object) -> Self {
        Self::as_rolled_out(agent.spec(), OnEdit::of(agent)).with_content(VersionContent::of(agent))
    }

    /// The fields in a spec that make a version with this `on_edit`.
    pub fn as_rolled_out(spec: &Value, on_edit: OnEdit) -> Self {
        match on_edit {
            OnEdit::RolloutAll => Self::whole_of(spec),
            OnEdit::Rollout | OnEdit::Apply => Self::references_of(spec),
        }
    }

    /// Reads what [`Self::to_value`] has written.
    pub fn read(stored: &Value) -> Self {
        let pods = match stored.get(PODS) {
            Some(Value::String(digest)) => Pods::Digest(digest.clone()),
            Some(Value::Object(fields)) => Pods::Fields(fields.clone()),
            _ => Pods::Any,
        };
        let content = stored.get(CONTENT).and_then(|content| VersionContent::deserialize(content).ok());
        Self { pods, content, ..Self::references_of(stored) }
    }

    /// The version as states and annotations have it.
    pub fn to_value(&self) -> Value {
        let mut stored = self.references.clone();
        match &self.pods {
            Pods::Any => {}
            Pods::Digest(digest) => drop(stored.insert(PODS.to_owned(), digest.as_str().into())),
            Pods::Fields(fields) => drop(stored.insert(PODS.to_owned(), fields.clone().into())),
        }
        stored.extend(self.content.iter().map(|content| (CONTENT.to_owned(), json!(content))));
        stored.into()
    }

    /// This version with the overrides of a `spec.rollout.candidate`.
    pub fn with_candidate(mut self, candidate: &Value) -> Self {
        let overrides = FIELDS.iter().filter_map(|field| Some((field, normal(candidate.get(field.in_candidate()?)?)?)));
        self.references.extend(overrides.map(|(field, value)| (field.path.to_owned(), value)));
        self
    }

    /// The `spec.rollout.candidate` that gives `stable` the references of this version. It cannot
    /// remove one.
    pub fn as_candidate(&self, stable: &Self, namespace: &str) -> Value {
        let changes = self.changes(stable, namespace).into_iter();
        changes.filter_map(|field| Some((field.in_candidate()?, self.get(field)?.clone()))).collect()
    }

    /// This version with the pods of `other`.
    pub fn with_pods_of(self, other: &Self) -> Self {
        Self { pods: other.pods.clone(), ..self }
    }

    /// This version, with the pods of `spec` unless it has its own.
    pub fn or_pods_in(self, spec: &Value) -> Self {
        if self.has_pod_fields() { self } else { self.with_pods_of(&Self::whole_of(spec)) }
    }

    /// The images that it sets.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        FIELDS
            .iter()
            .filter(|field| field.kind == fields::FieldKind::Image)
            .filter_map(|field| self.get(field)?.as_str())
    }

    /// This version with any pods and any content.
    pub fn without_pods(self) -> Self {
        Self { pods: Pods::Any, content: None, ..self }
    }

    /// This version with only the digest of its pods.
    pub fn without_values(self) -> Self {
        Self { pods: self.pods_digest().map_or(Pods::Any, Pods::Digest), ..self }
    }

    /// This version without the references that `other` lacks.
    pub fn without_removed(mut self, other: &Self) -> Self {
        self.references.retain(|path, _| other.references.contains_key(path));
        self
    }

    /// This version with the version of the PromptPack that its reference selects.
    pub fn pinned_to(mut self, pack_version: Option<&str>) -> Self {
        if let (Some(Value::Object(pack)), Some(version)) = (self.references.get_mut(PACK.path), pack_version) {
            pack.remove("track");
            pack.insert("version".to_owned(), version.into());
        }
        self
    }

    /// Gives the spec of `agent` these fields of the version.
    pub fn write<'f>(&self, agent: &mut Object, fields: impl IntoIterator<Item = &'f VersionField>) {
        let spec = agent.fields_mut().entry("spec").or_insert_with(|| Map::new().into());
        for field in fields.into_iter().filter(|field| field.in_candidate().is_some() || self.has_pod_fields()) {
            if field.get(spec).and_then(normal).as_ref() != self.get(field) {
                field.set(spec, self.get(field));
            }
        }
    }

    /// The value of a field, if it is set and known.
    pub fn get(&self, field: &VersionField) -> Option<&Value> {
        match (field.in_candidate(), &self.pods) {
            (Some(_), _) => self.references.get(field.path),
            (None, Pods::Fields(fields)) => fields.get(field.path),
            (None, Pods::Any | Pods::Digest(_)) => None,
        }
    }

    /// The entries of `providers`.
    pub fn providers(&self) -> &[Value] {
        self.get(PROVIDERS).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
    }

    pub fn pack_ref(&self) -> PromptPackRef {
        SpecReader::default().pack_ref("", self.get(PACK).unwrap_or(&Value::Null))
    }

    pub fn provider_refs(&self) -> Vec<ProviderRef> {
        SpecReader::default().provider_refs("", self.get(PROVIDERS))
    }

    pub fn registry_ref(&self) -> Option<ToolRegistryRef> {
        SpecReader::default().registry_ref("", self.get(REGISTRY))
    }

    /// Whether all references can be read.
    pub(crate) fn is_valid(&self) -> bool {
        let mut reader = SpecReader::default();
        if self.get(WORKLOAD_IMAGE).is_none() {
            reader.pack_ref("", self.get(PACK).unwrap_or(&Value::Null));
        }
        reader.provider_refs("", self.get(PROVIDERS));
        reader.registry_ref("", self.get(REGISTRY));
        reader.errors.is_empty()
    }

    /// Whether the pods are part of this version.
    pub fn has_pods(&self) -> bool {
        !matches!(self.pods, Pods::Any)
    }

    /// Whether the fields of its pods are known, and not only their digest.
    pub fn has_pod_fields(&self) -> bool {
        matches!(self.pods, Pods::Fields(_))
    }

    /// Whether one spec can run the pods of both versions. They share its facades, so they need the
    /// same containers.
    pub fn can_run_beside(&self, other: &Self) -> bool {
        matches!((&self.pods, &other.pods), (Pods::Fields(a), Pods::Fields(b)) if a.get(LAYOUT) == b.get(LAYOUT))
    }

    /// The fields that are known to differ from `other`. `namespace` is that of the agent.
    pub fn changes(&self, other: &Self, namespace: &str) -> Vec<&'static VersionField> {
        let are_pods_known = self.has_pod_fields() && other.has_pod_fields();
        let differs = |field: &&VersionField| match field.in_candidate() {
            _ if self.get(field) == other.get(field) => false,
            Some(_) => self.meaning(field, namespace) != other.meaning(field, namespace),
            None => are_pods_known,
        };
        FIELDS.iter().filter(differs).collect()
    }

    /// Whether both are the same version.
    pub fn is_same(&self, other: &Self, namespace: &str) -> bool {
        self.has_pods_of(other) && self.changes(other, namespace).is_empty() && self.has_content_of(other, namespace)
    }

    /// Whether nothing is known to differ in the pods.
    pub fn has_pods_of(&self, other: &Self) -> bool {
        match (&self.pods, &other.pods) {
            (Pods::Any, _) | (_, Pods::Any) => true,
            (Pods::Fields(a), Pods::Fields(b)) => a == b,
            (Pods::Digest(_), _) | (_, Pods::Digest(_)) => self.pods_digest() == other.pods_digest(),
        }
    }

    /// Whether both versions have the same values in these fields.
    pub fn agrees_with(&self, other: &Self, fields: &[&VersionField], namespace: &str) -> bool {
        !self.changes(other, namespace).iter().any(|field| fields.contains(field))
    }

    /// Identifies a version whose PromptPack is [pinned](Self::pinned_to). It is recorded in the
    /// cluster, so it must not change between versions of Serin.
    pub fn digest(&self, namespace: &str) -> Digest {
        let PromptPackRef { name, version, track } = self.pack_ref();
        let mut content = json!({
            "pack": name,
            "version": version.as_deref().map(canonical_version),
            "track": track.filter(|_| version.is_none()).map(PackTrack::as_str),
            "providers": self.meaning(PROVIDERS, namespace),
            "registry": self.meaning(REGISTRY, namespace),
        });
        if let Some(pods) = self.pods_digest() {
            content[PODS] = pods.into();
        }
        if let Some(identity) = self.content_identity(namespace) {
            content[CONTENT] = json!(identity);
        }
        // serde_json sorts the keys of objects, so equal values have equal texts.
        Digest::new(short_hash(content.to_string().as_bytes()))
    }

    /// [`Self::digest`], unless it depends on the PromptPacks in a cluster.
    pub fn known_digest(&self, namespace: &str) -> Option<Digest> {
        self.pack_ref().version.map(|_| self.digest(namespace))
    }

    fn pods_digest(&self) -> Option<String> {
        match &self.pods {
            Pods::Any => None,
            Pods::Digest(digest) => Some(digest.clone()),
            Pods::Fields(fields) => Some(short_hash(&serde_json::to_vec(fields).expect("string keys"))),
        }
    }

    /// What a reference selects. The order of Providers, explicit defaults and the spelling of a
    /// version make no difference.
    fn meaning(&self, field: &VersionField, own: &str) -> Value {
        if field == PACK {
            let PromptPackRef { name, version, track } = self.pack_ref();
            let track = version.is_none().then(|| track.unwrap_or(PackTrack::Stable).as_str());
            return json!([name, version.as_deref().map(canonical_version), track]);
        }
        if field == REGISTRY {
            return self.registry_ref().map(|it| json!([it.name, it.namespace.as_deref().unwrap_or(own)])).into();
        }
        let provider = |ProviderRef { name, provider, namespace, role, mut required_capabilities }| {
            required_capabilities.sort();
            let (namespace, role) = (namespace.as_deref().unwrap_or(own), role.as_deref().unwrap_or(DEFAULT_ROLE));
            json!([name, provider, namespace, role, required_capabilities])
        };
        let mut providers: Vec<Value> = self.provider_refs().into_iter().map(provider).collect();
        providers.sort_by_key(ToString::to_string);
        providers.into()
    }
}

impl Serialize for Version {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Version {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(|stored| Self::read(&stored))
    }
}

fn read_fields(spec: &Value, is_read: fn(&VersionField) -> bool) -> Map<String, Value> {
    let fields = FIELDS.iter().filter(|field| is_read(field));
    fields.filter_map(|field| Some((field.path.to_owned(), normal(field.get(spec)?)?))).collect()
}

/// A value as the API server returns it from a status, so that a recorded version equals itself.
/// `None`: it sets nothing.
fn normal(value: &Value) -> Option<Value> {
    Some(stored(value)).filter(|value| !value.is_null() && value.as_array().is_none_or(|items| !items.is_empty()))
}

fn stored(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, stored(value))).collect()
        }
        Value::Array(items) => items.iter().map(stored).collect(),
        // YAML may say 25.0, which is stored as 25.
        Value::Number(number) => {
            let whole = number.to_string().strip_suffix(".0").and_then(|whole| whole.parse::<i64>().ok());
            whole.map_or_else(|| value.clone(), Value::from)
        }
        Value::Null | Value::Bool(_) | Value::String(_) => value.clone(),
    }
}
