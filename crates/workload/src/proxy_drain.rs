//! Keeps a classic Istio sidecar running while its pod finishes its streams. By default, the proxy
//! exits five seconds after SIGTERM. A native sidecar outlives the app, and ignores the setting.

use serde_json::{Map, Value};

use super::Facades;
use serin_api::preset::Preset;
use serin_base::object::Object;

const ANNOTATION: &str = "proxy.istio.io/config";
const FIELD: &str = "terminationDrainDuration";

/// Adds the field to the annotations of a pod of an `agent`, unless the user has set it.
/// The user's text stays as it is, so that [`remove`] restores it exactly.
pub(super) fn add(agent: &Object, facades: &Facades<'_>, annotations: &mut Map<String, Value>) {
    let written = annotations.get(ANNOTATION).and_then(Value::as_str).unwrap_or_default();
    let drains = facades.has_drain_timeout() || Preset::of(agent).safeguards().drains_sidecar;
    if !drains || written.contains(FIELD) {
        return;
    }
    let config = match written.strip_prefix('{') {
        Some(rest) => json_start(facades) + rest,
        None => yaml_start(facades) + written,
    };
    if serde_saphyr::from_str::<Map<String, Value>>(&config).is_ok() {
        annotations.insert(ANNOTATION.to_owned(), config.into());
    }
}

/// Undoes [`add`]. `None`: it has added nothing.
pub(super) fn remove(facades: &Facades<'_>, annotations: &mut Map<String, Value>) -> Option<Value> {
    let config = annotations.get(ANNOTATION)?.as_str()?;
    let written = match config.strip_prefix(&json_start(facades)) {
        Some(rest) => format!("{{{rest}"),
        None => config.strip_prefix(&yaml_start(facades))?.to_owned(),
    };
    if written.is_empty() {
        annotations.remove(ANNOTATION)
    } else {
        annotations.insert(ANNOTATION.to_owned(), written.into())
    }
}

fn json_start(facades: &Facades<'_>) -> String {
    format!("{{\"{FIELD}\": \"{}s\", ", facades.grace_period_seconds())
}

fn yaml_start(facades: &Facades<'_>) -> String {
    format!("{FIELD}: {}s\n", facades.grace_period_seconds())
}
