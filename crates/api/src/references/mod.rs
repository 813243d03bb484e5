//! All fields of the custom resources that name another object or an image.
//!
//! The list decides which objects a sync keeps for an agent, what a rollback restores, and what
//! `serin check` expects of an overlay. A test derives `examples/kustomize/base/references.yaml`
//! from it, and another one compares it with the CRDs.

pub(crate) mod of_version;
pub mod prompt_pack;

use std::sync::LazyLock;

use serde_json::Value;

use crate::workload::{CONTAINER_LISTS, WORKLOAD, pod_source};
use serin_base::object::{Kind, Object, ObjectKey};

/// The fields of an AgentRuntime with an image, as kustomize writes paths.
pub(crate) const IMAGE_FIELDS: [&str; 2] = ["spec/framework/image", "spec/facades/image"];

/// Who reads the object that a field names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadBy {
    /// A version cannot run without it.
    Pods,
    /// Only a rollout needs it, or nothing does at the start of a pod.
    Others,
}

/// A field that names an object.
#[derive(Debug)]
pub struct ReferenceField {
    pub owner: Kind,
    /// As kustomize writes it: with slashes, and without the indexes of lists.
    pub path: String,
    pub target: Kind,
    pub reader: ReadBy,
}

/// What one field of an object names.
#[derive(Clone, Debug)]
pub struct Reference {
    /// Such as `spec.providers[0].providerRef.name`.
    pub place: String,
    pub key: ObjectKey,
    /// Whether pods also start without the object.
    pub is_optional: bool,
    pub field: &'static ReferenceField,
}

impl Reference {
    /// The JSON pointer to its field, within the spec.
    fn pointer(&self) -> String {
        self.place.trim_start_matches("spec").replace(['.', '['], "/").replace(']', "")
    }

    /// The keys of the data that it selects in `object`. Empty if it takes all of them.
    pub fn data_keys<'a>(&self, object: &'a Object) -> Vec<&'a str> {
        let pointer = self.pointer();
        let Some(selector) = pointer.rsplit_once('/').and_then(|(parent, _)| object.spec().pointer(parent)) else {
            return Vec::new();
        };
        let items = selector["items"].as_array().into_iter().flatten();
        items.chain([selector]).filter_map(|item| item["key"].as_str()).collect()
    }

    /// Writes another name into its field of `object`.
    pub fn rename(&self, object: &mut Object, name: String) {
        let pointer = self.pointer();
        if let Some(field) = object.fields_mut().get_mut("spec").and_then(|spec| spec.pointer_mut(&pointer)) {
            *field = name.into();
        }
    }
}

/// All fields that name an object by `metadata.name`. `promptPackRef` names `spec.packName`.
pub static FIELDS: LazyLock<Vec<ReferenceField>> = LazyLock::new(|| {
    use ReadBy::{Others, Pods};
    let (map, secret) = (&Kind::CONFIG_MAP, &Kind::SECRET);
    let claim = &Kind::from_api_version("v1", "PersistentVolumeClaim");
    let gateway = &Kind { kind: "Gateway".into(), ..Kind::HTTP_ROUTE };
    let privacy = &Kind { kind: "SessionPrivacyPolicy".into(), ..Kind::AGENT_RUNTIME };
    let mut all = Vec::new();
    let mut add = |owner: Kind, reader, parents: &[&str], fields: &[(&str, &Kind)]| {
        for (parent, (path, target)) in parents.iter().flat_map(|it| fields.iter().map(move |field| (it, field))) {
            let (owner, path, target) = (owner.clone(), format!("spec/{parent}{path}"), Kind::clone(target));
            all.push(ReferenceField { owner, path, target, reader });
        }
    };
    let mut of_agent =
        |reader, parents: &[&str], fields: &[(&str, &Kind)]| add(Kind::AGENT_RUNTIME, reader, parents, fields);
    of_agent(Pods, &["providers/", "rollout/candidate/providerRefs/"], &[("providerRef/name", &Kind::PROVIDER)]);
    of_agent(Pods, &["", "rollout/candidate/"], &[("toolRegistryRef/name", &Kind::TOOL_REGISTRY)]);
    of_agent(
        Pods,
        &["facades/", "runtime/", "podOverrides/", "evals/podOverrides/"],
        &[("extraEnv/valueFrom/configMapKeyRef/name", map), ("extraEnv/valueFrom/secretKeyRef/name", secret)],
    );
    of_agent(
        Pods,
        &["podOverrides/", "evals/podOverrides/"],
        &[
            ("extraEnvFrom/configMapRef/name", map),
            ("extraEnvFrom/secretRef/name", secret),
            ("imagePullSecrets/name", secret),
            ("serviceAccountName", &Kind::SERVICE_ACCOUNT),
        ],
    );
    of_agent(
        Pods,
        &["runtime/volumes/", "podOverrides/extraVolumes/", "evals/podOverrides/extraVolumes/"],
        &[
            ("configMap/name", map),
            ("projected/sources/configMap/name", map),
            ("secret/secretName", secret),
            ("projected/sources/secret/name", secret),
            ("csi/nodePublishSecretRef/name", secret),
            ("persistentVolumeClaim/claimName", claim),
        ],
    );
    of_agent(
        Pods,
        &["context/storeRef", "media/storage/secretRef", "facades/a2a/taskStore/redisSecretRef"],
        &[("/name", secret)],
    );
    of_agent(Pods, &["facades/a2a/clients/"], &[("authentication/secretRef/name", secret)]);
    of_agent(Others, &["facades/a2a/clients/"], &[("agentRuntimeRef/name", &Kind::AGENT_RUNTIME)]);
    of_agent(Others, &[""], &[("privacyPolicyRef/name", privacy)]);
    of_agent(
        Others,
        &["rollout/steps/analysis/", "rollout/backgroundAnalysis/"],
        &[("templateName", &Kind::ROLLOUT_ANALYSIS)],
    );
    of_agent(
        Others,
        &["rollout/trafficRouting/"],
        &[
            ("gateway/httpRoute/name", &Kind::HTTP_ROUTE),
            ("gateway/parentRefs/name", gateway),
            ("istio/virtualService/name", &Kind::VIRTUAL_SERVICE),
            ("istio/destinationRule/name", &Kind::DESTINATION_RULE),
        ],
    );
    add(Kind::PROMPT_PACK, Pods, &["source/"], &[("configMapRef/name", map)]);
    add(Kind::PROVIDER, Pods, &["credential/secretRef", "auth/credentialsSecretRef"], &[("/name", secret)]);
    add(
        Kind::TOOL_REGISTRY,
        Pods,
        &["handlers/auth/secretRef", "handlers/httpConfig/authSecretRef", "handlers/openAPIConfig/authSecretRef"],
        &[("/name", secret)],
    );
    add(
        Kind::ROLLOUT_ANALYSIS,
        Others,
        &["metrics/provider/conversation/"],
        &[("testsFrom/configMap", map), ("judge/providerRef/name", &Kind::PROVIDER), ("secretRef/name", secret)],
    );
    all
});

/// The same for the template of a `workloadRef`. No manifest of an agent has these fields, so
/// kustomize needs no rules for them.
static OF_WORKLOAD: LazyLock<Vec<ReferenceField>> = LazyLock::new(|| {
    let in_container = [
        ("env/valueFrom/configMapKeyRef/name", Kind::CONFIG_MAP),
        ("env/valueFrom/secretKeyRef/name", Kind::SECRET),
        ("envFrom/configMapRef/name", Kind::CONFIG_MAP),
        ("envFrom/secretRef/name", Kind::SECRET),
    ];
    let of_list = |list| in_container.clone().map(|(path, kind)| (format!("{list}/{path}"), kind));
    let of_volumes = FIELDS.iter().filter_map(|field| {
        Some((format!("volumes/{}", field.path.strip_prefix("spec/runtime/volumes/")?), field.target.clone()))
    });
    let of_pod = [("imagePullSecrets/name", Kind::SECRET), ("serviceAccountName", Kind::SERVICE_ACCOUNT)];
    let all = CONTAINER_LISTS.into_iter().flat_map(of_list).chain(of_volumes);
    let field = |(path, target): (String, Kind)| ReferenceField {
        owner: Kind::AGENT_RUNTIME,
        path: format!("spec/{WORKLOAD}/template/spec/{path}"),
        target,
        reader: ReadBy::Pods,
    };
    all.chain(of_pod.map(|(path, kind)| (path.to_owned(), kind))).map(field).collect()
});

/// The objects that `object` names, if it is in `namespace`.
pub fn references(object: &Object, namespace: &str) -> Vec<Reference> {
    let of_field = |field: &'static ReferenceField| {
        texts_at(object, &field.path).into_iter().map(move |FieldText { place, text, parent, .. }| Reference {
            place,
            key: ObjectKey::new(field.target.clone(), parent["namespace"].as_str().unwrap_or(namespace), text),
            is_optional: parent["optional"] == true,
            field,
        })
    };
    let of_workload = OF_WORKLOAD.iter().filter(|_| pod_source(object).template().is_some());
    FIELDS.iter().chain(of_workload).filter(|field| object.is_of(&field.owner)).flat_map(of_field).collect()
}

/// Those of the [`references`] that pods read.
pub fn read_by_pods(object: &Object, namespace: &str) -> impl Iterator<Item = Reference> + use<> {
    references(object, namespace).into_iter().filter(|reference| reference.field.reader == ReadBy::Pods)
}

/// The images that an agent sets.
pub fn images(agent: &Object) -> impl Iterator<Item = FieldText<'_>> {
    IMAGE_FIELDS.iter().flat_map(|path| texts_at(agent, path))
}

/// A string in an object.
pub struct FieldText<'a> {
    /// As in [`ReferenceField`].
    pub path: &'a str,
    /// As in [`Reference`].
    pub place: String,
    pub text: &'a str,
    parent: &'a Value,
}

/// The strings at a path below `spec`, in all items of the lists on the way.
fn texts_at<'a>(object: &'a Object, path: &'a str) -> Vec<FieldText<'a>> {
    let (keys, last) = path.rsplit_once('/').unwrap_or_default();
    let mut parents = vec![("spec".to_owned(), object.spec())];
    for key in keys.split('/').skip(1) {
        let inner = |(place, parent): (String, &'a Value)| match &parent[key] {
            Value::Null => Vec::new(),
            Value::Array(items) => {
                items.iter().enumerate().map(|(i, it)| (format!("{place}.{key}[{i}]"), it)).collect()
            }
            value => vec![(format!("{place}.{key}"), value)],
        };
        parents = parents.into_iter().flat_map(inner).collect();
    }
    let text = |(place, parent): (String, &'a Value)| {
        Some(FieldText {
            path,
            text: parent[last].as_str().filter(|it| !it.is_empty())?,
            place: format!("{place}.{last}"),
            parent,
        })
    };
    parents.into_iter().filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use serde_json::json;

    use super::*;
    use crate::crds;

    #[test]
    fn references_are_found_in_lists_and_in_other_namespaces() {
        let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "", "bot"));
        let from = json!([{"secretRef": {"name": "key"}}, {"configMapRef": {"name": "settings", "optional": true}}]);
        let providers = json!([{"providerRef": {"name": "small", "namespace": "models"}}]);
        agent.set(&["spec"], json!({"providers": providers, "podOverrides": {"extraEnvFrom": from}, "runtime": 5}));
        let show = |it: Reference| format!("{} {} {}", it.place, it.key, it.is_optional);
        let expected = [
            "spec.providers[0].providerRef.name Provider models/small false",
            "spec.podOverrides.extraEnvFrom[1].configMapRef.name ConfigMap shop/settings true",
            "spec.podOverrides.extraEnvFrom[0].secretRef.name Secret shop/key false",
        ];
        assert_eq!(references(&agent, "shop").into_iter().map(show).collect::<Vec<_>>(), expected);
    }

    /// Adds the paths of all fields in a schema.
    fn paths(schema: &Value, path: &str, found: &mut Vec<String>) {
        for (name, inner) in schema.get("items").unwrap_or(schema)["properties"].as_object().into_iter().flatten() {
            found.push(format!("{path}/{name}"));
            paths(inner, &format!("{path}/{name}"), found);
        }
    }

    #[test]
    fn each_reference_and_each_image_of_the_crds_is_in_the_list() {
        for (kind, schema) in
            crds::all().iter().chain(&crds::optional()).flat_map(|(_, crd)| crds::schemas::<Value>(crd).unwrap())
        {
            let mut found = Vec::new();
            paths(&schema["properties"]["spec"], "spec", &mut found);
            let endings = ["Ref", "Refs", "/image", "/templateName", "/configMap", "Secrets", "Route", "Rule"];
            for path in found.iter().filter(|path| endings.iter().any(|it| path.ends_with(it))) {
                let is_listed = FIELDS.iter().any(|field| field.owner == kind && field.path.starts_with(path));
                assert!(
                    is_listed
                        || IMAGE_FIELDS.contains(&path.as_str())
                        || path.ends_with("/promptPackRef")
                        || path.starts_with("spec/workload"),
                    "{path}"
                );
            }
        }
    }

    #[test]
    fn the_configuration_for_kustomize_has_the_whole_list() {
        let mut text =
            "# Tells kustomize the images and the references of these resources. Name it in `configurations`.\n\
                        replicas:\n  - { kind: AgentRuntime, path: spec/runtime/replicas, create: true }\nimages:\n"
                .to_owned();
        IMAGE_FIELDS.iter().for_each(|path| writeln!(text, "  - {{ kind: AgentRuntime, path: {path} }}").unwrap());
        text += "nameReference:\n";
        let mut fields: Vec<_> = FIELDS.iter().collect();
        fields.sort_by_key(|field| &field.target.kind);
        for fields in fields.chunk_by(|a, b| a.target == b.target) {
            // With the version, it adds to the entry that kustomize has for the kind.
            let Kind { kind, group, version } = &fields[0].target;
            let version = if group.is_empty() { format!("\n    version: {version}") } else { String::new() };
            writeln!(text, "  - kind: {kind}{version}\n    fieldSpecs:").unwrap();
            for ReferenceField { owner, path, .. } in fields {
                writeln!(text, "      - {{ kind: {}, path: {path} }}", owner.kind).unwrap();
            }
        }
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/kustomize/base/references.yaml");
        if std::env::var_os("UPDATE_MANIFESTS").is_some() {
            std::fs::write(file, &text).unwrap();
        }
        assert_eq!(std::fs::read_to_string(file).unwrap(), text, "set UPDATE_MANIFESTS=1 to write it");
    }
}
