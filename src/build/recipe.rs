//! Which program builds a source.

use crate::manifest::{AddedSettings, BuildTool, ChartSettings, Rules};

/// A program with its settings.
#[derive(Clone, Debug)]
pub(crate) enum Recipe {
    Kustomize,
    Helm { settings: ChartSettings, namespace: String },
}

impl Recipe {
    /// `None`: the files of the source are its manifests.
    pub(crate) fn of(rules: &Rules, added: &AddedSettings) -> Option<Self> {
        let helm =
            added.chart.clone().map(|settings| Self::Helm { settings, namespace: rules.default_namespace.clone() });
        helm.or(rules.build.map(|BuildTool::Kustomize| Self::Kustomize))
    }
}
