//! The fields of a spec that make a version. `docs/reference/versions.md` lists them too.

use serde_json::{Map, Value};

use crate::workload::facade::primary_facade;

/// A field of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionField {
    /// Its path below `spec`. `facades[]` is the primary facade.
    pub path: &'static str,
    /// What titles call it.
    pub(super) noun: &'static str,
    pub(super) kind: FieldKind,
}

/// What a field of a version holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldKind {
    /// A reference to other objects, which `spec.rollout.candidate.<candidate>` overrides.
    Reference { candidate: &'static str },
    /// An image of the pods. Titles show it.
    Image,
    /// Another part of the pod template. Its value can be secret, so nothing shows it.
    Template,
}

pub const PACK: &VersionField = &FIELDS[0];
pub const PROVIDERS: &VersionField = &FIELDS[1];
pub const REGISTRY: &VersionField = &FIELDS[2];
pub const ACCOUNT: &VersionField = &template("podOverrides.serviceAccountName", "pod settings");
pub const WORKLOAD_IMAGE: &VersionField = &image("workload.image", "image");
pub const WORKLOAD_TEMPLATE: &VersionField = &template("workload.template", "pod settings");

/// All fields of a version. An edit of any other field reaches all pods at once.
pub const FIELDS: [VersionField; 31] = [
    reference("promptPackRef", "promptPackRef", "prompts"),
    reference("providers", "providerRefs", "providers"),
    reference("toolRegistryRef", "toolRegistryRef", "tools"),
    image("framework.image", "image"),
    image("facades[].image", "facade image"),
    template("framework.type", "framework settings"),
    template("framework.version", "framework settings"),
    template("framework.standalone", "framework settings"),
    template("facades[].extraEnv", "variables"),
    template("runtime.extraEnv", "variables"),
    template("podOverrides.extraEnv", "variables"),
    template("podOverrides.extraEnvFrom", "variables"),
    template("podOverrides.enableServiceLinks", "variables"),
    template("runtime.resources", "resources"),
    template("runtime.volumes", "volumes"),
    template("runtime.volumeMounts", "volumes"),
    template("podOverrides.extraVolumes", "volumes"),
    template("podOverrides.extraVolumeMounts", "volumes"),
    template("runtime.nodeSelector", "pod settings"),
    template("runtime.affinity", "pod settings"),
    template("runtime.tolerations", "pod settings"),
    template("podOverrides.nodeSelector", "pod settings"),
    template("podOverrides.tolerations", "pod settings"),
    template("podOverrides.priorityClassName", "pod settings"),
    *ACCOUNT,
    template("podOverrides.imagePullSecrets", "pod settings"),
    template("podOverrides.labels", "pod settings"),
    template("podOverrides.annotations", "pod settings"),
    template("extraPodAnnotations", "pod settings"),
    *WORKLOAD_IMAGE,
    *WORKLOAD_TEMPLATE,
];

const fn reference(path: &'static str, candidate: &'static str, noun: &'static str) -> VersionField {
    VersionField { path, noun, kind: FieldKind::Reference { candidate } }
}

const fn image(path: &'static str, noun: &'static str) -> VersionField {
    VersionField { path, noun, kind: FieldKind::Image }
}

const fn template(path: &'static str, noun: &'static str) -> VersionField {
    VersionField { path, noun, kind: FieldKind::Template }
}

const PRIMARY_FACADE: &str = "facades[]";

impl VersionField {
    /// Its name in `spec.rollout.candidate`. `None`: it is a field of the pods.
    pub const fn in_candidate(&self) -> Option<&'static str> {
        match self.kind {
            FieldKind::Reference { candidate } => Some(candidate),
            FieldKind::Image | FieldKind::Template => None,
        }
    }

    /// Its path in `spec`, for a message: `spec.facades[1].image`.
    pub fn path_in(&self, spec: &Value) -> String {
        format!("spec.{}", self.path.replace("[]", &format!("[{}]", primary_facade(spec).unwrap_or(0))))
    }

    pub(super) fn get<'a>(&self, spec: &'a Value) -> Option<&'a Value> {
        match self.path.split_once('.') {
            None => spec.get(self.path),
            Some((PRIMARY_FACADE, name)) => spec["facades"][primary_facade(spec)?].get(name),
            Some((parent, name)) => spec.get(parent)?.get(name),
        }
    }

    /// Sets the field. Without a value, removes it, and also its parent if that is empty then.
    pub(super) fn set(&self, spec: &mut Value, value: Option<&Value>) {
        let set = |parent: Option<&mut Value>, name: &str| match (parent.and_then(Value::as_object_mut), value) {
            (Some(parent), Some(value)) => drop(parent.insert(name.to_owned(), value.clone())),
            (Some(parent), None) => drop(parent.remove(name)),
            (None, _) => {}
        };
        match self.path.split_once('.') {
            None => set(Some(spec), self.path),
            Some((PRIMARY_FACADE, name)) => set(primary_facade(spec).map(|i| &mut spec["facades"][i]), name),
            Some((parent, name)) => {
                let Some(spec) = spec.as_object_mut() else { return };
                let mut fields = spec.remove(parent).filter(Value::is_object).unwrap_or_else(|| Map::new().into());
                set(Some(&mut fields), name);
                if fields.as_object().is_some_and(|fields| !fields.is_empty()) {
                    spec.insert(parent.to_owned(), fields);
                }
            }
        }
    }
}
