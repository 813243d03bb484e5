//! The values of a pod template that a tool or Kubernetes computes. No commit contains them.
//!
//! Each function takes the path of a value in a `LiveChange`, and its old and new text. A missing
//! value has an empty text.

use serin_api::names::REVISION_ANNOTATION;
use serin_api::version::content::{checksum_at, without_hash};

/// Helm charts copy these from `Chart.yaml`. `chart` is the convention before Helm 3.
const CHART_LABELS: [&str; 3] = ["app.kubernetes.io/version", "chart", "helm.sh/chart"];

/// The length of the output of Helm's `sha256sum`.
const CHECKSUM_CHARS: usize = 64;

/// The defaults that the API server adds to a new container, port, probe, variable or volume.
const DEFAULTS: [(&str, &str); 15] = [
    ("Probe.failureThreshold", "3"),
    ("Probe.periodSeconds", "10"),
    ("Probe.successThreshold", "1"),
    ("Probe.timeoutSeconds", "1"),
    (".defaultMode", "420"),
    (".fieldRef.apiVersion", "v1"),
    (".httpGet.path", "/"),
    (".httpGet.scheme", "HTTP"),
    (".imagePullPolicy", "Always"),
    (".imagePullPolicy", "IfNotPresent"),
    (".protocol", "TCP"),
    (".resourceFieldRef.divisor", "0"),
    (".serviceAccountToken.expirationSeconds", "3600"),
    (".terminationMessagePath", "/dev/termination-log"),
    (".terminationMessagePolicy", "File"),
];

/// Whether it is a checksum, the hashed name of a Secret, or a label of the chart. Such a value
/// shows that something has changed, but not what.
pub(super) fn is_derived(path: &str, old: &str, new: &str) -> bool {
    let is_checksum = |text: &str| text.len() == CHECKSUM_CHARS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_annotation = path.starts_with("template.metadata.annotations.");
    let label = path.strip_prefix("template.metadata.labels.");
    checksum_name(path).is_some()
        || is_annotation && is_checksum(old) && is_checksum(new)
        || is_secret_name(path) && without_hash(old) == without_hash(new)
        || label.is_some_and(|label| CHART_LABELS.contains(&label))
}

/// Whether it only comes or goes with another of the `changed` paths: it is a default, or the name
/// of a list item.
pub(super) fn is_implied(path: &str, old: &str, new: &str, changed: &[String]) -> bool {
    let (("", text) | (text, "")) = (old, new) else { return false };
    if !path.starts_with("template.") {
        return false;
    }
    if let Some(item) = path.strip_suffix(".name").filter(|item| item.ends_with(']')) {
        return changed.iter().any(|other| other != path && other.starts_with(item));
    }
    DEFAULTS.iter().any(|(field, default)| path.ends_with(field) && text == *default)
}

pub(super) fn checksum_name(path: &str) -> Option<&str> {
    path.strip_prefix("template.").and_then(checksum_at)
}

pub(super) fn is_config_checksum(path: &str) -> bool {
    checksum_name(path).is_some_and(|name| !name.contains("secret"))
}

pub(super) fn is_config_map_name(path: &str) -> bool {
    ["configMap.name", "configMapRef.name", "configMapKeyRef.name"].iter().any(|end| path.ends_with(end))
}

fn is_secret_name(path: &str) -> bool {
    ["secret.name", "secret.secretName", "secretRef.name", "secretKeyRef.name"].iter().any(|end| path.ends_with(end))
}

/// Whether the value only names the deployed commit. Flux appends that to the version of a chart.
pub(super) fn is_stamp(path: &str, old: &str, new: &str) -> bool {
    let has_same_chart = old.split('_').next() == new.split('_').next();
    path.ends_with(REVISION_ANNOTATION) || path.ends_with("helm.sh/chart") && has_same_chart
}
