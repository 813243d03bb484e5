//! Label selectors.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;

/// A label selector. Empty: it selects everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct LabelSelector {
    pub match_labels: BTreeMap<String, String>,
    pub match_expressions: Vec<SelectorRequirement>,
}

/// An entry of `matchExpressions`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SelectorRequirement {
    pub key: String,
    pub operator: LabelOperator,
    #[serde(default)]
    pub values: Vec<String>,
}

/// The operator of a [`SelectorRequirement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum LabelOperator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

/// The syntax of `kubectl --selector`.
impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = self.match_labels.iter().map(|(name, value)| format!("{name}={value}"));
        let expressions =
            self.match_expressions.iter().map(|SelectorRequirement { key, operator, values }| match operator {
                LabelOperator::In => format!("{key} in ({})", values.join(",")),
                LabelOperator::NotIn => format!("{key} notin ({})", values.join(",")),
                LabelOperator::Exists => key.clone(),
                LabelOperator::DoesNotExist => format!("!{key}"),
            });
        f.write_str(&Vec::from_iter(labels.chain(expressions)).join(","))
    }
}

impl LabelSelector {
    /// `None`: the value is missing, or no selector.
    pub fn read(selector: &Value) -> Option<Self> {
        Self::deserialize(selector).ok()
    }

    /// Reads `matchLabels`, or the selector of a Service. `None`: it has no label with a value.
    pub fn of_labels(labels: &Value) -> Option<Self> {
        let labels = labels.as_object()?.iter().filter_map(|(name, it)| Some((name.clone(), it.as_str()?.to_owned())));
        Some(Self { match_labels: labels.collect(), ..Self::default() }).filter(|it| !it.match_labels.is_empty())
    }

    /// Whether it selects the pods of a pod template.
    pub fn selects_pods_of(&self, template: &Value) -> bool {
        self.matches(|key| Some(template["metadata"]["labels"][key].as_str().map(str::to_owned))) == Some(true)
    }

    /// Whether labels match. `label` returns `None` if it does not know whether there is one.
    pub fn matches(&self, label: impl Fn(&str) -> Option<Option<String>>) -> Option<bool> {
        let of_labels = self.match_labels.iter().map(|(key, value)| Some(label(key)?.as_deref() == Some(value)));
        let of_expressions = self.match_expressions.iter().map(|requirement| {
            let SelectorRequirement { key, operator, values } = requirement;
            let value = label(key)?;
            let is_listed = value.as_ref().is_some_and(|value| values.contains(value));
            Some(match operator {
                LabelOperator::In => is_listed,
                LabelOperator::NotIn => !is_listed,
                LabelOperator::Exists => value.is_some(),
                LabelOperator::DoesNotExist => value.is_none(),
            })
        });
        let results: Vec<Option<bool>> = of_labels.chain(of_expressions).collect();
        if results.contains(&Some(false)) { Some(false) } else { (!results.contains(&None)).then_some(true) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_label_that_a_chart_renders_as_null_does_not_void_the_selector() {
        let labels = json!({"app": "bot", "tier": null});
        let selector = LabelSelector::of_labels(&labels).unwrap();
        assert!(selector.selects_pods_of(&json!({"metadata": {"labels": labels}})));
        assert!(!selector.selects_pods_of(&json!({"metadata": {"labels": {"app": "other"}}})));
    }
}
