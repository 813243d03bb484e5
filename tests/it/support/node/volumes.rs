//! The volumes of a pod, as directories.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{Api, PostParams};
use serde_json::{Value, json};

use super::environment::{Source, data, field};
use super::pod::LocalPod;
use super::{Host, items, text};

/// The contents of files, by their paths in the volume.
type Files = BTreeMap<String, Vec<u8>>;

/// The directory of a volume.
pub(super) fn directory(pod: &LocalPod, volume: &str) -> PathBuf {
    pod.directory.join("volumes").join(volume)
}

/// Mounts the token of the ServiceAccount, unless that is turned off. In a cluster, an admission
/// plugin does this.
pub(super) async fn add_service_account(host: &Host, pod: &mut Value) {
    let accounts = Api::<ServiceAccount>::namespaced(host.client.clone(), text(&pod["metadata"]["namespace"]));
    let of_account = accounts.get(account(pod)).await.ok().and_then(|it| it.automount_service_account_token);
    if pod["spec"]["automountServiceAccountToken"].as_bool().or(of_account) == Some(false) {
        return;
    }
    let namespace = text(&pod["metadata"]["namespace"]);
    let authority = json!({"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": host.plane.certificate()}});
    host.plane.create(&format!("/api/v1/namespaces/{namespace}/configmaps"), &authority).await;
    let volume = json!({"name": "kube-api-access", "projected": {"sources": [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3600}},
        {"configMap": {"name": "kube-root-ca.crt"}},
        {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
    ]}});
    let mount =
        json!({"name": volume["name"], "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount", "readOnly": true});
    let add = |list: &mut Value, item: &Value| *list = [items(list), std::slice::from_ref(item)].concat().into();
    add(&mut pod["spec"]["volumes"], &volume);
    for list in ["initContainers", "containers"] {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            add(&mut container["volumeMounts"], &mount);
        }
    }
}

fn account(pod: &Value) -> &str {
    pod["spec"]["serviceAccountName"].as_str().unwrap_or("default")
}

/// Writes or updates the files of all volumes. An error says why the pod has to wait.
pub(super) async fn write(pod: &LocalPod) -> Result<(), String> {
    for volume in items(&pod.object["spec"]["volumes"]) {
        let directory = directory(pod, text(&volume["name"]));
        fs::create_dir_all(&directory).unwrap();
        if volume["emptyDir"].is_object() {
            continue;
        }
        let sources = volume.get("projected").map_or(std::slice::from_ref(volume), |it| items(&it["sources"]));
        let mut all = Files::new();
        for source in sources {
            all.extend(files(pod, source).await.map_err(|error| format!("volume {}: {error}", volume["name"]))?);
        }
        replace(&directory, &all);
    }
    Ok(())
}

/// The files of a volume, or of one source of a projected volume.
async fn files(pod: &LocalPod, source: &Value) -> Result<Files, String> {
    let (kind, spec) = source.as_object().unwrap().iter().find(|(field, _)| *field != "name").unwrap();
    let path = |item: &Value| text(&item["path"]).to_owned();
    let data = match kind.as_str() {
        "configMap" => data(pod, Source::ConfigMap, spec).await?,
        "secret" => data(pod, Source::Secret, spec).await?,
        "serviceAccountToken" => return Ok(Files::from([(path(spec), token(pod, spec).await?.into_bytes())])),
        "downwardAPI" => {
            let file = |item: &Value| (path(item), field(&pod.object, text(&item["fieldRef"]["fieldPath"])).into());
            return Ok(items(&spec["items"]).iter().map(file).collect());
        }
        other => return Err(format!("`{other}` is not supported")),
    };
    if spec["items"].is_null() {
        return Ok(data);
    }
    let selected = items(&spec["items"]).iter().filter_map(|item| match data.get(text(&item["key"])) {
        Some(value) => Some(Ok((path(item), value.clone()))),
        None => (spec["optional"] != true).then(|| Err(format!("key {} not found", item["key"]))),
    });
    selected.collect()
}

/// A token of the pod's ServiceAccount, which is valid as long as the pod exists.
async fn token(pod: &LocalPod, spec: &Value) -> Result<String, String> {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": pod.name(), "uid": pod.object["metadata"]["uid"]});
    let request = json!({"spec": {
        "audiences": Vec::from_iter(spec.get("audience")),
        "expirationSeconds": spec["expirationSeconds"],
        // The API server binds a token only to a pod that names its account.
        "boundObjectRef": pod.object["spec"].get("serviceAccountName").map(|_| owner),
    }});
    let accounts = Api::<ServiceAccount>::namespaced(pod.host.client.clone(), pod.namespace());
    let parameters = PostParams::default();
    let answer = accounts.create_subresource::<_, Value>("token", account(&pod.object), &parameters, &request).await;
    Ok(text(&answer.map_err(|error| error.to_string())?["status"]["token"]).to_owned())
}

/// Replaces the files of a directory. A reader sees each file either old or new.
fn replace(directory: &Path, files: &Files) {
    for old in fs::read_dir(directory).unwrap().flatten() {
        if old.path().is_file() && !files.contains_key(&*old.file_name().to_string_lossy()) {
            fs::remove_file(old.path()).unwrap();
        }
    }
    let new = directory.with_extension("new");
    for (path, contents) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&new, contents).unwrap();
        fs::rename(&new, path).unwrap();
    }
}
