//! Tells by their words whether an edit in git shows in the pods.
//!
//! A chart can put a value anywhere into a longer string, as a tag into an image. The words of the
//! value survive that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::{Value, json};

use super::edits::{CommitEdit, FileChange, edits_between, edits_of_value, is_template};
use crate::api::version::content::{checksum_at, without_hash};
use crate::api::version::{Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use crate::ids::TreePath;
use crate::object::Object;
use crate::object::fields::changed_leaves;

static COMMENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?m)(^|\s)#.*$|(?s)\{\{-? ?/\*.*?\*/ ?-?\}\}").expect("a valid pattern"));
static ACTION: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?s)\{\{.*?\}\}").expect("a valid pattern"));

#[derive(Clone, Default)]
struct WordChange {
    lost: BTreeSet<String>,
    gained: BTreeSet<String>,
}

impl WordChange {
    fn between(old: &str, new: &str) -> Self {
        let mut counts = BTreeMap::<String, i64>::new();
        for (text, sign) in [(old, -1), (new, 1)] {
            for word in words(text) {
                *counts.entry(word).or_default() += sign;
            }
        }
        counts.retain(|_, count| *count != 0);
        if counts.is_empty() {
            // Only the order or the punctuation differs.
            return Self { lost: [words(old).join(" ")].into(), gained: [words(new).join(" ")].into() };
        }
        let mut change = Self::default();
        for (word, count) in counts {
            let side = if count < 0 { &mut change.lost } else { &mut change.gained };
            side.insert(word);
        }
        change
    }

    /// The words of an edit, in the parts of its values that `rendered` keeps.
    fn of_edit(edit: &CommitEdit, rendered: impl Fn(&str) -> String) -> Self {
        let leaves = changed_leaves(&edit.old, &edit.new);
        let text = |side: usize| Vec::from_iter(leaves.values().map(|texts| rendered(&texts[side]))).join("\n");
        Self::between(&text(0), &text(1))
    }

    fn and(mut self, other: Self) -> Self {
        self.lost.extend(other.lost);
        self.gained.extend(other.gained);
        self
    }

    fn all(&self) -> impl Iterator<Item = &String> {
        self.lost.iter().chain(&self.gained)
    }

    fn shared_with(&self, other: &Self) -> usize {
        let shared = self.lost.intersection(&other.lost).chain(self.gained.intersection(&other.gained));
        shared.filter(|word| !word.is_empty()).count()
    }

    /// Whether this has all words that `other` adds. Removed words count only if it adds none,
    /// because the added words may come from another repository.
    fn covers(&self, other: &Self) -> bool {
        if other.gained.is_empty() { other.lost.is_subset(&self.lost) } else { other.gained.is_subset(&self.gained) }
    }
}

/// A version number is one word, without its `v`.
fn words(text: &str) -> Vec<String> {
    let text = text.replace("\\n", " ");
    let all = text.split(|letter: char| !letter.is_alphanumeric() && letter != '.').map(|word| word.trim_matches('.'));
    let is_number = |rest: &&str| rest.starts_with(|letter: char| letter.is_ascii_digit());
    let all = all.map(|word| word.strip_prefix('v').filter(is_number).unwrap_or(word));
    all.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

pub(super) fn is_common(word: &str) -> bool {
    word.len() <= 2 || word == "true" || word == "false"
}

/// The same for `maxTokens`, `MAX_TOKENS` and `--max-tokens`.
fn letters(text: &str) -> String {
    text.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "")
}

pub(super) fn without_comments(text: &str) -> String {
    let text = COMMENT.replace_all(text, "");
    Vec::from_iter(text.lines().map(str::trim_end).filter(|line| !line.is_empty())).join("\n")
}

/// One value that differs between two versions.
struct LiveValue {
    words: WordChange,
    /// The [`letters`] of its path and of both texts.
    letters: String,
    /// Whether it changes with the content of a ConfigMap, as a checksum does.
    is_derived: bool,
    /// If it is a YAML or JSON file in a ConfigMap, the edits within that file.
    edits: Vec<CommitEdit>,
}

/// What differs between two versions in the cluster. Its words can be secret.
#[derive(Default)]
pub(crate) struct LiveChange {
    values: Vec<LiveValue>,
    changed: WordChange,
    /// All words of the changed values and of their keys, before and after.
    context: WordChange,
    /// The edits of the pod template.
    edits: Vec<CommitEdit>,
    /// The old and the new texts of the changed ConfigMap entries.
    entries: Vec<FileChange<String>>,
}

impl LiveChange {
    /// `config_maps` has the content of both versions.
    pub(crate) fn between(stable: &Version, failed: &Version, config_maps: &[Arc<Object>]) -> Self {
        let fields = |version: &Version| {
            let items = version.content().into_iter().flat_map(|content| &content.items);
            let data = Value::from_iter(items.filter_map(|item| {
                let config_map = config_maps.iter().find(|config_map| item.is_in(config_map))?;
                Some((without_hash(&item.name), config_map.at("/data")?.clone()))
            }));
            json!({"image": version.get(WORKLOAD_IMAGE), "template": version.get(WORKLOAD_TEMPLATE), "data": data})
        };
        let old = fields(stable);
        let new = fields(failed);
        let has_other_content = old["data"] != new["data"];
        let mut change = Self { edits: edits_of_value(&old["template"], &new["template"]), ..Self::default() };
        for (path, [old, new]) in changed_leaves(&old, &new) {
            let with_keys =
                |text: &str| BTreeSet::from_iter(words(&format!("{path} {} {text}", path.replace('.', " "))));
            let words = WordChange::between(&old, &new);
            let context = WordChange { lost: with_keys(&old), gained: with_keys(&new) };
            change.context = change.context.and(context).and(words.clone());
            change.changed = change.changed.and(words.clone());
            let synonyms = if path.ends_with("image") { "imageTag newTag appVersion" } else { "" };
            let letters = letters(&format!("{path}{synonyms}{old}{new}"));
            let mut edits = Vec::new();
            if path.starts_with("data.") {
                edits = edits_of_entry(&old, &new);
                change.entries.push(FileChange { before: old, after: new });
            }
            change.values.push(LiveValue {
                words,
                letters,
                edits,
                is_derived: has_other_content && follows_content(&path),
            });
        }
        change
    }

    /// How many changed words an `edit` accounts for. 0 if it has a word that the pods lack.
    pub(super) fn overlap(&self, edit: &CommitEdit) -> usize {
        let overlap = |words: WordChange| {
            // A value that has moved to another repository also loses the words that the pods keep.
            let lost = if edit.new.is_null() { &self.changed } else { &self.context };
            let fits = words.lost.is_subset(&lost.lost) && words.gained.is_subset(&self.context.gained);
            if fits && !self.is_coincidence(edit, &words) { words.shared_with(&self.changed) } else { 0 }
        };
        let by_words = overlap(WordChange::of_edit(edit, str::to_owned)).max(overlap(Self::literal_words(edit)));
        // A renamed key or list item keeps the words of its value.
        let mut live_edits = self.values.iter().flat_map(|value| &value.edits).chain(&self.edits);
        by_words.max(live_edits.any(|live| edit.contains(live)).into())
    }

    /// Whether the edit of a template adds or removes only keys whose values differ in the pods.
    pub(super) fn has_keys_of(&self, edit: &CommitEdit) -> bool {
        let words = Self::literal_words(edit);
        is_template(&edit.place.file)
            && words.all().any(|word| !is_common(word))
            && words.lost.is_subset(&self.context.lost)
            && words.gained.is_subset(&self.context.gained)
    }

    /// Whether the changed values have all words that an `edit` adds in both versions.
    pub(super) fn keeps_words_of(&self, edit: &CommitEdit) -> bool {
        let added = WordChange::of_edit(edit, str::to_owned).gained;
        added.is_subset(&self.context.lost) && added.is_subset(&self.context.gained)
    }

    /// Whether a file is a ConfigMap entry of the pods, both before and after its `change`.
    pub(super) fn has_entry(&self, change: &FileChange) -> bool {
        let is_same =
            |file: Option<&[u8]>, entry: &str| file.unwrap_or_default().trim_ascii() == entry.as_bytes().trim_ascii();
        self.entries.iter().any(|entry| {
            is_same(change.before.as_deref(), &entry.before) && is_same(change.after.as_deref(), &entry.after)
        })
    }

    /// Whether an `edit` changes a word that the pods change too, among any others.
    pub(super) fn is_touched_by(&self, edit: &CommitEdit) -> bool {
        let WordChange { lost, gained } = WordChange::of_edit(edit, str::to_owned);
        lost.intersection(&self.changed.lost)
            .chain(gained.intersection(&self.changed.gained))
            .any(|word| !is_common(word))
    }

    /// The words of an edit without comments, and without the actions of a template.
    fn literal_words(edit: &CommitEdit) -> WordChange {
        WordChange::of_edit(edit, |text| {
            let text = without_comments(text);
            if is_template(&edit.place.file) { ACTION.replace_all(&text, " ").into_owned() } else { text }
        })
    }

    /// Many settings are booleans or small numbers. Such a match also needs the rest of the value,
    /// or else its key.
    fn is_coincidence(&self, edit: &CommitEdit, changed: &WordChange) -> bool {
        if !edit.is_scalar() || !changed.all().all(|word| is_common(word)) {
            return false;
        }
        let mut names = words(edit.new.as_str().unwrap_or_default());
        names.retain(|word| !is_common(word));
        if names.is_empty() {
            names.extend(edit.place.keys.iter().rfind(|key| !["enabled", "value"].contains(&key.as_str())).cloned());
        }
        let mut matching = self.values.iter().filter(|value| value.words.shared_with(changed) > 0);
        !matching.any(|value| names.iter().all(|name| value.letters.contains(&letters(name))))
    }

    /// Whether these `edits` have all new words of a changed value, or all edits within it.
    pub(super) fn is_explained_by<'a>(&self, edits: impl IntoIterator<Item = &'a CommitEdit>) -> bool {
        let edits = Vec::from_iter(edits);
        let words = edits.iter().map(|edit| WordChange::of_edit(edit, str::to_owned));
        let words = words.fold(WordChange::default(), WordChange::and);
        let has_edits_of = |value: &LiveValue| {
            !value.edits.is_empty() && value.edits.iter().all(|live| edits.iter().any(|edit| edit.contains(live)))
        };
        self.values.iter().any(|value| !value.is_derived && (words.covers(&value.words) || has_edits_of(value)))
    }
}

/// Empty unless the entry has keys. A bare value would match any edit with the same value.
fn edits_of_entry(old: &str, new: &str) -> Vec<CommitEdit> {
    let file = |text: &str| Some(text.as_bytes().into());
    let mut edits = edits_between(&TreePath::new("entry.yaml"), &file(old), &file(new));
    edits.retain(|edit| !edit.place.keys.is_empty());
    edits
}

fn follows_content(path: &str) -> bool {
    path.strip_prefix("template.").and_then(checksum_at).is_some()
        || ["configMap.name", "configMapRef.name", "configMapKeyRef.name"].iter().any(|end| path.ends_with(end))
}
