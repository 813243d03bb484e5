//! What Flux or Argo CD renders a release from. A path can be of any of its repositories.

use serde_json::Value;

use super::ToolStatus;
use serin_base::object::{items, short_hash};

impl ToolStatus<'_> {
    pub fn source_paths(self) -> Vec<String> {
        let spec = self.0.spec();
        let mut paths = local_paths(spec);
        paths.extend(spec["path"].as_str().map(str::to_owned));
        paths
    }

    /// Changes with the values, parameters and patches that the release itself has.
    pub fn spec_digest(self) -> String {
        let mut spec = self.0.spec().clone();
        spec.sort_all_objects();
        short_hash(spec.to_string().as_bytes())
    }
}

/// The charts and values files in the `spec` of an Application or a HelmRelease.
pub fn local_paths(spec: &Value) -> Vec<String> {
    let chart = &spec["chart"]["spec"];
    let mut paths = Vec::new();
    if chart["sourceRef"]["kind"] == "GitRepository" {
        paths.extend(texts(&chart["valuesFiles"]).chain(chart["chart"].as_str()).map(str::to_owned));
    }
    for source in items(&spec["sources"]).chain([&spec["source"]]) {
        let directory = source["path"].as_str();
        let files = texts(&source["helm"]["valueFiles"]).filter_map(|file| from_root(directory, file));
        paths.extend(files.chain(directory.map(str::to_owned)));
    }
    paths
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    items(list).filter_map(Value::as_str)
}

/// `$name/file` and `/file` start at the root of a repository.
fn from_root(directory: Option<&str>, file: &str) -> Option<String> {
    if file.starts_with(['$', '/']) {
        return Some(file.split_once('/')?.1.to_owned());
    }
    Some(match directory? {
        "" => file.to_owned(),
        directory => format!("{directory}/{file}"),
    })
}
