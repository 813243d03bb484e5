//! The settings of a source with `build: helm`.

use serde::{Deserialize, Serialize};

/// How a chart is rendered. Its release has the default namespace of the source. Paths are relative
/// to the directory of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ChartSettings {
    /// The directory of the chart. `None`: the only one in the source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chart: Option<String>,
    /// `None`: the name of the chart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) release_name: Option<String>,
    /// Each overrides the chart's `values.yaml` and the files before it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) values_files: Vec<String>,
    pub(crate) kube_version: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) api_versions: Vec<String>,
    /// The kinds that another tool applies, as `Kind` or `Kind.group`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) skip_kinds: Vec<String>,
}

impl ChartSettings {
    /// The keys of the settings with their values, as flags would give them.
    pub(crate) fn as_given(&self) -> [(&'static str, Option<String>); 6] {
        let list = |items: &[String]| Some(items.join(",")).filter(|text| !text.is_empty());
        [
            ("sources[].helm.chart", self.chart.clone()),
            ("sources[].helm.releaseName", self.release_name.clone()),
            ("sources[].helm.valuesFiles", list(&self.values_files)),
            ("sources[].helm.kubeVersion", Some(self.kube_version.clone())),
            ("sources[].helm.apiVersions", list(&self.api_versions)),
            ("sources[].helm.skipKinds", list(&self.skip_kinds)),
        ]
    }
}
