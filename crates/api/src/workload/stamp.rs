//! The fields of a pod template that only name the release, and that can change with each commit.

use serde::{Deserialize, Serialize};
use serde_json::Value;

const CHART_LABEL: &str = "/metadata/labels/helm.sh~1chart";

/// Kustomize also writes its common annotations into pod templates.
const REVISION: &str = "/metadata/annotations/serin.dev~1revision";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReleaseStamp {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub chart: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    revision: String,
}

impl ReleaseStamp {
    pub fn of(template: &Value) -> Self {
        let text = |pointer| template.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        Self { chart: text(CHART_LABEL), revision: text(REVISION) }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Replaces the values of the fields that a `template` has.
    pub fn write_to(&self, template: &mut Value) {
        for (pointer, text) in [(CHART_LABEL, &self.chart), (REVISION, &self.revision)] {
            if let Some(field) = template.pointer_mut(pointer) {
                *field = text.as_str().into();
            }
        }
    }
}
