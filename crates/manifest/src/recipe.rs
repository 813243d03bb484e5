//! The settings `build` and `helm` of a source.

use serde::{Deserialize, Serialize};

/// The tool that renders the manifests of a source, with its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recipe {
    Kustomize,
    Helm(ChartSettings),
}

/// A program that builds a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BuildTool {
    /// `kustomize build`.
    Kustomize,
}

/// Scenario files and the status branch store a recipe without settings as a [`BuildTool`].
impl From<BuildTool> for Recipe {
    fn from(BuildTool::Kustomize: BuildTool) -> Self {
        Self::Kustomize
    }
}

impl Recipe {
    pub fn as_tool(&self) -> Option<BuildTool> {
        matches!(self, Self::Kustomize).then_some(BuildTool::Kustomize)
    }

    pub fn chart(&self) -> Option<&ChartSettings> {
        let Self::Helm(chart) = self else { return None };
        Some(chart)
    }
}

/// How a chart is rendered. Its release has the default namespace of the source. Paths are relative
/// to the directory of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ChartSettings {
    /// The directory of the chart. `None`: the only one in the source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart: Option<String>,
    /// `None`: the name of the chart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release_name: Option<String>,
    /// Each overrides the chart's `values.yaml` and the files before it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub values_files: Vec<String>,
    pub kube_version: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub api_versions: Vec<String>,
    /// The kinds that another tool applies, as `Kind` or `Kind.group`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skip_kinds: Vec<String>,
    /// The arguments of `helm --set`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<String>,
    /// In a record on the status branch, the keys of `set` whose values are left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withheld_keys: Vec<String>,
    /// Whether a violation of `values.schema.json` refuses the commit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub enforce_schema: bool,
}

/// The value that `serin init` writes to `set` in place of a real one.
pub const PLACEHOLDER: &str = "placeholder";

impl ChartSettings {
    /// The settings for git, which gets no value of `set`.
    pub fn without_values(mut self) -> Self {
        for assignment in std::mem::take(&mut self.set) {
            match assignment.split_once('=') {
                Some((key, value)) if value != PLACEHOLDER => self.withheld_keys.push(key.to_owned()),
                Some(_) | None => self.set.push(assignment),
            }
        }
        self
    }

    /// The keys of the settings with their values, as flags would give them.
    pub fn as_given(&self) -> [(&'static str, Option<String>); 8] {
        let list = |items: &[String]| Some(items.join(",")).filter(|text| !text.is_empty());
        [
            ("sources[].helm.chart", self.chart.clone()),
            ("sources[].helm.releaseName", self.release_name.clone()),
            ("sources[].helm.valuesFiles", list(&self.values_files)),
            ("sources[].helm.kubeVersion", Some(self.kube_version.clone())),
            ("sources[].helm.apiVersions", list(&self.api_versions)),
            ("sources[].helm.skipKinds", list(&self.skip_kinds)),
            ("sources[].helm.set", list(&self.set)),
            ("sources[].helm.enforceSchema", (!self.enforce_schema).then(|| "false".to_owned())),
        ]
    }
}
