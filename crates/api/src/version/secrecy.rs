//! Hides the values of a followed Deployment in the messages of webhooks and kubelets.
//!
//! Its tool may have decrypted them, and these messages reach git and notifications.

use std::cmp::Reverse;

use serde_json::Value;

use super::Edit;
use crate::workload::{VersionSource, WORKLOAD};
use serin_base::object::Object;
use serin_base::object::fields::changed_leaves;

/// Shorter values, such as `true` or `8080`, would hide ordinary words.
const MIN_CHARS: usize = 6;

/// `text` without the variables, arguments and annotations of both versions of a followed `agent`.
pub fn without_pod_values(agent: &Object, text: &str) -> String {
    if VersionSource::of(agent) == VersionSource::Git {
        return text.to_owned();
    }
    let is_free_text = |path: &str| {
        path.starts_with("metadata.annotations")
            || [".value", ".args", ".command"].iter().any(|end| path.ends_with(end))
    };
    let leaves = [agent, &Edit::with_edited_pods(agent)]
        .map(|it| changed_leaves(&Value::Null, &it.spec()[WORKLOAD]["template"]));
    hide(text, leaves.iter().flatten().filter(|(path, _)| is_free_text(path)).map(|(_, [_, value])| value.as_str()))
}

/// `text` without the values of a ConfigMap.
pub fn without_data(config_map: &Object, text: &str) -> String {
    let maps = ["/data", "/binaryData"].into_iter().filter_map(|field| config_map.at(field)?.as_object());
    hide(text, maps.flat_map(|map| map.values().filter_map(Value::as_str)))
}

/// A message may quote only one line or one argument of a value, and may escape its quotes.
fn hide<'a>(text: &str, values: impl Iterator<Item = &'a str>) -> String {
    let mut parts = Vec::from_iter(
        values.flat_map(|value| value.split(['\n', '"', '=', '\\'])).map(str::trim).filter(|it| it.len() >= MIN_CHARS),
    );
    parts.sort_by_key(|part| Reverse(part.len()));
    parts.into_iter().fold(text.to_owned(), |text, part| text.replace(part, "***"))
}
