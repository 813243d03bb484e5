//! Questions about the YAML files of the team's repository. Pure.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use serde_json::Value;

use super::layout::{YamlFiles, bases, below, is_in, mentioning};
use serin_api::workload::{as_agent, pod_source};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::fields::changed_leaves;
use serin_base::object::{Object, items};
use serin_revert::render::{CHART_FILE, KUSTOMIZATION_FILES, resolve, yaml_values};

pub(super) const RELEASE_KINDS: [&str; 3] = ["Application", "HelmRelease", "Kustomization"];

pub(crate) struct TeamRepository<'a> {
    pub(crate) root: &'a Path,
    pub(crate) yaml: &'a YamlFiles,
    /// The directory that the user has named, or is in.
    pub(crate) named: &'a str,
    /// The values files that the user has named.
    pub(crate) values: &'a [String],
    /// The searches ask for the same files again and again.
    parsed: BTreeMap<&'a TreePath, OnceLock<Vec<Value>>>,
    bases: OnceLock<BTreeMap<String, Vec<String>>>,
}

impl<'a> TeamRepository<'a> {
    pub(crate) fn new(root: &'a Path, yaml: &'a YamlFiles, named: &'a str, values: &'a [String]) -> Self {
        let parsed = yaml.keys().map(|file| (file, OnceLock::new())).collect();
        Self { root, yaml, named, values, parsed, bases: OnceLock::new() }
    }

    /// See [`bases`].
    pub(crate) fn bases(&self) -> &BTreeMap<String, Vec<String>> {
        self.bases.get_or_init(|| bases(self.yaml))
    }

    pub(crate) fn is_chart(&self, directory: &str) -> bool {
        self.yaml.contains_key(&TreePath::new(below(directory, CHART_FILE)))
    }

    /// The file of the kustomization in a `directory`.
    pub(crate) fn kustomization_in(&self, directory: &str) -> Option<TreePath> {
        let mut files = KUSTOMIZATION_FILES.iter().map(|name| TreePath::new(below(directory, name)));
        files.find(|file| self.yaml.contains_key(file))
    }

    /// The directory of the chart or the kustomization that has a `file`, or else the file.
    pub(crate) fn unit_of(&self, file: &TreePath) -> String {
        let is_unit = |directory: &&str| {
            KUSTOMIZATION_FILES
                .iter()
                .chain(&[CHART_FILE])
                .any(|name| self.yaml.contains_key(&TreePath::new(below(directory, name))))
        };
        file.as_str()
            .rsplit_once('/')
            .map(|(directory, _)| directory)
            .filter(is_unit)
            .unwrap_or(file.as_str())
            .to_owned()
    }

    /// A `path` from the root of the repository, if it has manifests.
    pub(crate) fn existing(&self, path: &str) -> Option<String> {
        let path = resolve(&TreePath::new(""), path)?.to_string();
        let first_inside = self.yaml.range(TreePath::new(format!("{path}/"))..).next();
        let has_files = first_inside.is_some_and(|(file, _)| is_in(file.as_str(), &path));
        (!path.is_empty() && (has_files || self.yaml.contains_key(&TreePath::new(&path)))).then_some(path)
    }

    pub(crate) fn mentioning(&self, word: &str) -> impl Iterator<Item = &TreePath> {
        mentioning(self.yaml, word).map(|(file, _)| file)
    }

    /// The files that may define an Application, a HelmRelease or a Kustomization with this `name`.
    pub(crate) fn with_release(&self, name: &str) -> impl Iterator<Item = &TreePath> {
        self.mentioning(name).filter(|file| {
            let text = decode_lossy(&self.yaml[*file]);
            RELEASE_KINDS.iter().any(|kind| text.contains(kind))
        })
    }

    /// The files with a `word` outside of their comments, which fill most of a chart's values.
    pub(crate) fn with_value(&self, word: &str) -> impl Iterator<Item = &TreePath> {
        let has_word = move |line: &str| line.contains(word) && !line.trim_start().starts_with('#');
        self.mentioning(word).filter(move |file| decode_lossy(&self.yaml[*file]).lines().any(has_word))
    }

    pub(crate) fn documents(&self, file: &TreePath) -> Vec<Value> {
        self.parsed[file].get_or_init(|| yaml_values(file, &self.yaml[file])).clone()
    }

    pub(crate) fn leaves(&self, file: &TreePath) -> Vec<(String, String)> {
        self.documents(file)
            .iter()
            .flat_map(|it| changed_leaves(&Value::Null, it))
            .map(|(key, [_, value])| (key, value))
            .collect()
    }
}

/// Whether a `document` is a manifest or a patch of a `deployment`, with its image. Kustomize can
/// add a prefix and a suffix to its name.
pub(crate) fn has_live_image(document: &Value, deployment: &Object) -> bool {
    let mut containers = items(&document["spec"]["template"]["spec"]["containers"]);
    document["kind"] == *deployment.kind().kind
        && document["metadata"]["name"].as_str().is_some_and(|name| deployment.name().contains(name))
        && containers.any(|container| container["image"] == image_of(deployment))
}

/// The image of the app's container.
pub(crate) fn image_of(deployment: &Object) -> String {
    pod_source(&as_agent(deployment)).template().and_then(|workload| workload.image()).unwrap_or_default().to_owned()
}
