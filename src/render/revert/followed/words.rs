//! Tells by their words whether an edit in git has caused a change in the cluster.
//!
//! A chart can put a value anywhere into a longer string, as a tag into an image. The words of the
//! value survive that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use crate::api::version::content::{checksum_at, without_hash};
use crate::api::version::{Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use crate::object::Object;
use crate::object::fields::changed_leaves;

/// The words that a value has lost, and those that it has gained.
#[derive(Default)]
pub(super) struct WordChange([BTreeSet<String>; 2]);

impl WordChange {
    pub(super) fn of_values(old: &Value, new: &Value) -> Self {
        Self::union(&Vec::from_iter(changed_leaves(old, new).values().map(Self::of_texts)))
    }

    fn of_texts(texts: &[String; 2]) -> Self {
        let mut counts = BTreeMap::<String, i64>::new();
        for (text, sign) in texts.iter().zip([-1, 1]) {
            words(text).into_iter().for_each(|word| *counts.entry(word).or_default() += sign);
        }
        if counts.values().all(|count| *count == 0) {
            // Only the order or the punctuation differs.
            return Self(texts.each_ref().map(|text| [text.trim().to_owned()].into()));
        }
        Self([-1, 1].map(|sign| {
            counts.iter().filter(|(_, count)| count.signum() == sign).map(|(word, _)| word.clone()).collect()
        }))
    }

    pub(super) fn union<'a>(all: impl IntoIterator<Item = &'a Self> + Clone) -> Self {
        Self([0, 1].map(|side| all.clone().into_iter().flat_map(|it| it.0[side].iter().cloned()).collect()))
    }

    /// One side is enough, because the other value may be a default of the chart.
    fn covers(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).any(|(own, other)| !other.is_empty() && other.is_subset(own))
    }
}

/// A version number is one word, without its `v`.
fn words(text: &str) -> Vec<String> {
    let text = text.replace("\\n", " ");
    let all = text.split(|it: char| !it.is_alphanumeric() && it != '.').map(|word| word.trim_matches('.'));
    let all = all.map(|word| {
        word.strip_prefix('v').filter(|rest| rest.starts_with(|it: char| it.is_ascii_digit())).unwrap_or(word)
    });
    all.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// What differs between two versions in the cluster. Its words can be secret.
pub(crate) struct LiveChange {
    /// One for each changed value that does not follow from the others.
    values: Vec<WordChange>,
    changed: WordChange,
    /// All words of the changed values and of their keys, before and after.
    context: WordChange,
}

impl LiveChange {
    /// `config_maps` has the content of both versions.
    pub(crate) fn between(versions: [&Version; 2], config_maps: &[Arc<Object>]) -> Self {
        let [old, new] = versions.map(|version| {
            let items = version.content().into_iter().flat_map(|content| &content.items);
            let data = items.filter_map(|item| {
                Some((without_hash(&item.name), config_maps.iter().find(|it| item.is_in(it))?.at("/data")?.clone()))
            });
            let [image, template] = [WORKLOAD_IMAGE, WORKLOAD_TEMPLATE].map(|field| version.get(field));
            json!({"image": image, "template": template, "data": Value::from_iter(data)})
        });
        let (mut leaves, has_content) = (changed_leaves(&old, &new), old["data"] != new["data"]);
        let changes_with_content = |path: &str| {
            path.strip_prefix("template.").and_then(checksum_at).is_some()
                || ["configMap.name", "configMapRef.name", "configMapKeyRef.name"].iter().any(|it| path.ends_with(it))
        };
        leaves.retain(|path, _| !(has_content && changes_with_content(path)));
        let values = Vec::from_iter(leaves.values().map(WordChange::of_texts));
        let all = WordChange([0, 1].map(|side| {
            leaves
                .iter()
                .flat_map(|(path, texts)| words(&format!("{} {}", path.replace('.', " "), texts[side])))
                .collect()
        }));
        let changed = WordChange::union(&values);
        Self { context: WordChange::union([&all, &changed]), changed, values }
    }

    /// How many changed words an `edit` accounts for. 0 if it has a word that the cluster lacks.
    pub(super) fn overlap(&self, edit: &WordChange) -> usize {
        let fits = edit.0.iter().zip(&self.context.0).all(|(edited, live)| edited.is_subset(live));
        edit.0
            .iter()
            .zip(&self.changed.0)
            .filter(|_| fits)
            .map(|(edited, live)| edited.intersection(live).count())
            .sum()
    }

    /// For each changed value, whether these `edits` account for it.
    pub(super) fn explained_by(&self, edits: &WordChange) -> Vec<bool> {
        self.values.iter().map(|value| edits.covers(value)).collect()
    }
}
