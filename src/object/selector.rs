//! Label selectors.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// A label selector. Empty: it selects everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct LabelSelector {
    pub(crate) match_labels: BTreeMap<String, String>,
    pub(crate) match_expressions: Vec<SelectorRequirement>,
}

/// An entry of `matchExpressions`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SelectorRequirement {
    pub(crate) key: String,
    pub(crate) operator: LabelOperator,
    #[serde(default)]
    pub(crate) values: Vec<String>,
}

/// The operator of a [`SelectorRequirement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum LabelOperator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

impl LabelSelector {
    /// Reads `matchLabels`, or the selector of a Service. `None`: it has no labels, or is invalid.
    pub(crate) fn of_labels(labels: &Value) -> Option<Self> {
        let match_labels = BTreeMap::deserialize(labels).ok().filter(|labels| !labels.is_empty())?;
        Some(Self { match_labels, ..Self::default() })
    }

    /// Whether it selects the pods of a pod template.
    pub(crate) fn selects_pods_of(&self, template: &Value) -> bool {
        self.matches(|key| Some(template["metadata"]["labels"][key].as_str().map(str::to_owned))) == Some(true)
    }

    /// Whether labels match. `label` returns `None` if it does not know whether there is one.
    pub(crate) fn matches(&self, label: impl Fn(&str) -> Option<Option<String>>) -> Option<bool> {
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
