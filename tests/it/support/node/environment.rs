//! The variables of a container, and the ConfigMaps, Secrets and fields that they come from.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::Api;
use regex::{Captures, Regex};
use serde_json::Value;

use super::container::Container;
use super::pod::LocalPod;
use super::{items, text};

pub(super) type Variables = BTreeMap<String, String>;

/// A kind of object with keys and values.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    ConfigMap,
    Secret,
}

/// The variables of a container, or why it has to wait.
pub(super) async fn variables(container: &Container<'_>) -> Result<Variables, String> {
    let Container { pod, spec, .. } = *container;
    let api_server = pod.host.plane.address();
    let mut variables = Variables::from([
        ("KUBERNETES_SERVICE_HOST".to_owned(), api_server.ip().to_string()),
        ("KUBERNETES_SERVICE_PORT".to_owned(), api_server.port().to_string()),
    ]);
    for from in items(&spec["envFrom"]) {
        let data = match from.get("secretRef") {
            Some(reference) => data(pod, Source::Secret, reference).await?,
            None => data(pod, Source::ConfigMap, &from["configMapRef"]).await?,
        };
        variables.extend(data.iter().map(|(key, value)| (format!("{}{key}", text(&from["prefix"])), lossy(value))));
    }
    for variable in items(&spec["env"]) {
        let from = variable["valueFrom"].as_object().and_then(|from| from.iter().next());
        let value = match from.map(|(kind, reference)| (kind.as_str(), reference)) {
            None => Some(expand(text(&variable["value"]), &variables)),
            Some(("fieldRef", reference)) => Some(field(&pod.object, text(&reference["fieldPath"]))),
            Some(("secretKeyRef", reference)) => key(pod, Source::Secret, reference).await?,
            Some(("configMapKeyRef", reference)) => key(pod, Source::ConfigMap, reference).await?,
            Some((other, _)) => return Err(format!("`{other}` is not supported")),
        };
        variables.extend(value.map(|value| (text(&variable["name"]).to_owned(), value)));
    }
    Ok(variables)
}

/// Replaces `$(NAME)` by its value and `$$` by `$`. An unknown name stays as it is.
pub(super) fn expand(input: &str, variables: &Variables) -> String {
    static REFERENCE: std::sync::LazyLock<Regex> =
        std::sync::LazyLock::new(|| Regex::new(r"\$\$|\$\(([^)]*)\)").unwrap());
    let replace = |found: &Captures<'_>| match found.get(1) {
        None => "$".to_owned(),
        Some(name) => variables.get(name.as_str()).map_or(&found[0], String::as_str).to_owned(),
    };
    REFERENCE.replace_all(input, replace).into_owned()
}

/// A field of the downward API, such as `metadata.name` or `metadata.labels['app']`.
pub(super) fn field(pod: &Value, path: &str) -> String {
    let (path, key) =
        path.strip_suffix("']").and_then(|it| it.split_once("['")).map_or((path, None), |(a, b)| (a, Some(b)));
    match path.split('.').chain(key).fold(pod, |value, name| &value[name]) {
        Value::Object(all) => all.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join("\n"),
        value => text(value).to_owned(),
    }
}

/// The data of the object that `reference` names. Empty if it is optional and not found.
pub(super) async fn data(
    pod: &LocalPod,
    source: Source,
    reference: &Value,
) -> Result<BTreeMap<String, Vec<u8>>, String> {
    let name = text(reference.get("secretName").unwrap_or(&reference["name"]));
    let client = pod.host.client.clone();
    let found = match source {
        Source::Secret => Api::<Secret>::namespaced(client, pod.namespace()).get_opt(name).await.map(|secret| {
            secret.map(|secret| secret.data.into_iter().flatten().map(|(key, bytes)| (key, bytes.0)).collect())
        }),
        Source::ConfigMap => Api::<ConfigMap>::namespaced(client, pod.namespace()).get_opt(name).await.map(|map| {
            map.map(|map| {
                let texts = map.data.into_iter().flatten().map(|(key, text)| (key, text.into_bytes()));
                texts.chain(map.binary_data.into_iter().flatten().map(|(key, bytes)| (key, bytes.0))).collect()
            })
        }),
    };
    match found.map_err(|error| error.to_string())? {
        Some(data) => Ok(data),
        None if reference["optional"] == true => Ok(BTreeMap::new()),
        None => Err(format!("{source:?} \"{name}\" not found")),
    }
}

/// The value of the key that `reference` names. `None` if it is optional and not found.
async fn key(pod: &LocalPod, source: Source, reference: &Value) -> Result<Option<String>, String> {
    match data(pod, source, reference).await?.get(text(&reference["key"])) {
        None if reference["optional"] != true => {
            Err(format!("key {} not found in {source:?} {}", reference["key"], reference["name"]))
        }
        value => Ok(value.map(|value| lossy(value))),
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
