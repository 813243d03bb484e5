//! Tells by their words whether an edit in git shows in the pods.
//!
//! A chart can put a value anywhere into a longer string, as a tag into an image. The words of the
//! value survive that.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::{Map, Value, json};

use super::derived::{checksum_name, is_config_checksum, is_config_map_name, is_derived, is_implied, is_stamp};
use super::edits::{CommitEdit, FileChange, edits_between, edits_of_value, is_template};
use super::live_value::{LiveValue, UntracedChange};
use serin_api::version::content::without_hash;
use serin_api::version::{Version, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_base::object::fields::changed_leaves;
use serin_base::text::inert;

static COMMENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?m)(^|\s)#.*$|(?s)\{\{-? ?/\*.*?\*/ ?-?\}\}").expect("a valid pattern"));
static HOST: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"://([a-z0-9-]+)").expect("a valid pattern"));
static ACTION: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?s)\{\{.*?\}\}").expect("a valid pattern"));

#[derive(Clone, Default)]
pub(super) struct WordChange {
    pub(super) lost: BTreeSet<String>,
    pub(super) gained: BTreeSet<String>,
}

impl WordChange {
    pub(super) fn between(old: &str, new: &str) -> Self {
        let (old_text, new_text) = (without_escapes(old), without_escapes(new));
        let removed = borrowed_words(&old_text).map(|word| (word, -1));
        let mut signed = Vec::from_iter(removed.chain(borrowed_words(&new_text).map(|word| (word, 1))));
        signed.sort_unstable();
        let (mut lost, mut gained) = (Vec::new(), Vec::new());
        for uses in signed.chunk_by(|one, other| one.0 == other.0) {
            match uses.iter().map(|(_, sign)| sign).sum::<i64>() {
                0 => {}
                ..0 => lost.push(uses[0].0.to_owned()),
                1.. => gained.push(uses[0].0.to_owned()),
            }
        }
        if lost.is_empty() && gained.is_empty() {
            // Only the order or the punctuation differs.
            return Self { lost: [words(old).join(" ")].into(), gained: [words(new).join(" ")].into() };
        }
        Self { lost: BTreeSet::from_iter(lost), gained: BTreeSet::from_iter(gained) }
    }

    /// The words of an edit, in the parts of its values that `rendered` keeps.
    pub(super) fn of_edit(edit: &CommitEdit, rendered: impl Fn(&str) -> String) -> Self {
        let leaves = changed_leaves(&edit.old, &edit.new);
        let text = |side: usize| Vec::from_iter(leaves.values().map(|texts| rendered(&texts[side]))).join("\n");
        Self::between(&text(0), &text(1))
    }

    pub(super) fn and(mut self, other: Self) -> Self {
        add_all(&mut self.lost, other.lost);
        add_all(&mut self.gained, other.gained);
        self
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &String> {
        self.lost.iter().chain(&self.gained)
    }

    pub(super) fn shared_with(&self, other: &Self) -> usize {
        let shared = self.lost.intersection(&other.lost).chain(self.gained.intersection(&other.gained));
        shared.filter(|word| !word.is_empty()).count()
    }

    /// Whether this has all words that `other` adds. Removed words count only if it adds none,
    /// because the added words may come from another repository.
    fn covers(&self, other: &Self) -> bool {
        if other.gained.is_empty() { other.lost.is_subset(&self.lost) } else { other.gained.is_subset(&self.gained) }
    }
}

/// Adds `others` to a `set`, in a time that depends on the smaller of the two.
fn add_all(set: &mut BTreeSet<String>, mut others: BTreeSet<String>) {
    if others.len() > set.len() {
        std::mem::swap(set, &mut others);
    }
    set.extend(others);
}

pub(super) fn words(text: &str) -> Vec<String> {
    borrowed_words(&without_escapes(text)).map(str::to_owned).collect()
}

fn without_escapes(text: &str) -> String {
    text.replace("\\n", " ")
}

/// A version number is one word, without its `v`.
fn borrowed_words(text: &str) -> impl Iterator<Item = &str> {
    let all = text.split(|letter: char| !letter.is_alphanumeric() && letter != '.').map(|word| word.trim_matches('.'));
    let is_number = |rest: &&str| rest.starts_with(|letter: char| letter.is_ascii_digit());
    let all = all.map(move |word| word.strip_prefix('v').filter(is_number).unwrap_or(word));
    all.filter(|word| !word.is_empty())
}

pub(super) fn is_common(word: &str) -> bool {
    word.len() <= 2 || word == "true" || word == "false"
}

/// The same for `maxTokens`, `MAX_TOKENS` and `--max-tokens`.
pub(super) fn letters(text: &str) -> String {
    text.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "")
}

pub(super) fn without_comments(text: &str) -> String {
    let text = COMMENT.replace_all(text, "");
    Vec::from_iter(text.lines().map(str::trim_end).filter(|line| !line.is_empty())).join("\n")
}

/// What differs between two versions in the cluster. Its words can be secret.
#[derive(Default)]
pub struct LiveChange {
    values: Vec<LiveValue>,
    changed: WordChange,
    /// All words of the changed values and of their keys, before and after.
    context: WordChange,
    /// The edits of the pod template.
    edits: Vec<CommitEdit>,
    /// The old and the new texts of the changed ConfigMap entries.
    entries: Vec<FileChange<String>>,
    /// The first label of each host in the URLs of the failed version.
    pub(super) hosts: BTreeSet<String>,
}

impl LiveChange {
    /// `config_maps` has the content of both versions.
    pub fn between(stable: &Version, failed: &Version, config_maps: &[Arc<Object>]) -> Self {
        let failed_data = data_of(failed, config_maps);
        let stable_data = with_names_of(data_of(stable, config_maps), &failed_data);
        let fields = |version: &Version, data: Map<String, Value>| json!({"image": version.get(WORKLOAD_IMAGE), "template": version.get(WORKLOAD_TEMPLATE), "data": data});
        let old = fields(stable, stable_data);
        let new = fields(failed, failed_data);
        let has_other_content = old["data"] != new["data"];
        let mut change = Self { edits: edits_of_value(&old["template"], &new["template"]), ..Self::default() };
        change.hosts = HOST.captures_iter(&new.to_string()).map(|found| found[1].to_owned()).collect();
        let leaves = changed_leaves(&old, &new);
        // Each edited ConfigMap accounts for one checksum. Any other may be that of a Secret.
        let names = BTreeSet::from_iter(
            [&old, &new].into_iter().filter_map(|side| side["data"].as_object()).flat_map(Map::keys),
        );
        let edited = names.iter().filter(|name| old["data"][name] != new["data"][name]).count();
        let checksums = leaves.keys().filter(|path| is_config_checksum(path)).count();
        let paths = Vec::from_iter(leaves.keys().cloned());
        for (path, [old, new]) in leaves {
            let is_consequence = is_stamp(&path, &old, &new)
                || is_implied(&path, &old, &new, &paths)
                || has_other_content && is_config_map_name(&path)
                || checksums <= edited && is_config_checksum(&path);
            let with_keys =
                |text: &str| BTreeSet::from_iter(words(&format!("{path} {} {text}", path.replace('.', " "))));
            let words = WordChange::between(&old, &new);
            let context = WordChange { lost: with_keys(&old), gained: with_keys(&new) }.and(words.clone());
            change.context = change.context.and(context.clone());
            change.changed = change.changed.and(words.clone());
            let synonyms = if path.ends_with("image") { "imageTag newTag appVersion" } else { "" };
            let letters = letters(&format!("{path}{synonyms}{old}{new}"));
            let is_literal = !is_derived(&path, &old, &new);
            let mut edits = Vec::new();
            if path.starts_with("data.") {
                edits = edits_of_entry(&old, &new);
                change.entries.push(FileChange { before: old, after: new });
            }
            change.values.push(LiveValue {
                field: field_name(&path, &names),
                key: key_of(&path),
                words,
                context,
                letters,
                edits,
                is_literal,
                follows_content: has_other_content && (checksum_name(&path).is_some() || is_config_map_name(&path)),
                is_consequence,
                is_in_subject: !path.starts_with("template."),
            });
        }
        change
    }

    /// How many changed words an `edit` accounts for. 0 if it has a word that the pods lack.
    pub(super) fn overlap(&self, edit: &CommitEdit) -> usize {
        let overlap = |words: &WordChange| {
            // A value that has moved to another repository also loses the words that the pods keep.
            let lost = if edit.new.is_null() { &self.changed } else { &self.context };
            let fits = words.lost.is_subset(&lost.lost) && words.gained.is_subset(&self.context.gained);
            if fits && !self.is_coincidence(edit, words) { words.shared_with(&self.changed) } else { 0 }
        };
        let mut by_words = overlap(edit.words());
        if edit.may_have_remarks() {
            by_words = by_words.max(overlap(&Self::literal_words(edit)));
        }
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
        let added = &edit.words().gained;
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
        let WordChange { lost, gained } = edit.words();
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
        !self.values.iter().any(|value| value.words.shared_with(changed) > 0 && value.has_name_of(edit))
    }

    /// Whether these `edits` have all new words of one changed value, or all edits within it.
    pub(super) fn is_explained_by<'a>(&self, edits: impl IntoIterator<Item = &'a CommitEdit>) -> bool {
        let edits = Vec::from_iter(edits);
        let words = edits.iter().map(|edit| edit.words().clone());
        let words = words.fold(WordChange::default(), WordChange::and);
        self.values.iter().any(|value| !value.follows_content && (words.covers(&value.words) || value.has_only(&edits)))
    }

    pub(super) fn without(&self, edits: &[CommitEdit]) -> UntracedChange<'_> {
        let shown = Vec::from_iter(edits.iter().filter(|edit| self.overlap(edit) > 0));
        let untraced = self.values.iter().filter(|value| !value.is_consequence && !value.is_traced_to(&shown));
        UntracedChange(untraced.collect())
    }

    /// Whether these `edits` show in the changed image, and in each changed entry of a ConfigMap.
    pub(super) fn has_subject_from(&self, edits: &[CommitEdit]) -> bool {
        let shown = Vec::from_iter(edits.iter().map(|edit| edit.words()));
        let edits = Vec::from_iter(edits);
        let mut named = self.values.iter().filter(|value| value.is_in_subject);
        named.all(|value| value.has_only(&edits) || shown.iter().any(|words| words.shared_with(&value.words) > 0))
    }
}

/// The entries of the ConfigMaps of a `version`, by their names without a hash.
fn data_of(version: &Version, config_maps: &[Arc<Object>]) -> Map<String, Value> {
    let mut data = Map::new();
    for item in version.content().into_iter().flat_map(|content| &content.items) {
        let Some(config_map) = config_maps.iter().find(|config_map| item.is_in(config_map)) else { continue };
        let maps = ["/data", "/binaryData"].into_iter().filter_map(|field| config_map.at(field)?.as_object());
        data.insert(without_hash(&item.name).to_owned(), Value::Object(maps.flat_map(Map::clone).collect()));
    }
    data
}

/// Gives the ConfigMaps in `old` their `new` names. A chart can put any hash into a name, and the
/// entries of a renamed ConfigMap have not all changed.
fn with_names_of(mut old: Map<String, Value>, new: &Map<String, Value>) -> Map<String, Value> {
    let removed = BTreeSet::from_iter(old.keys().filter(|name| !new.contains_key(*name)).cloned());
    let added = BTreeSet::from_iter(new.keys().filter(|name| !old.contains_key(*name)).cloned());
    if removed.len() == added.len() {
        for (old_name, new_name) in removed.iter().zip(added) {
            let entries = old.remove(old_name).unwrap_or_default();
            old.insert(new_name, entries);
        }
    }
    old
}

/// Names the field at a `path` for a person.
fn field_name(path: &str, config_maps: &BTreeSet<&String>) -> String {
    let entry = |name: &&String| {
        let key = path.strip_prefix("data.")?.strip_prefix(name.as_str())?.strip_prefix('.')?;
        Some(format!("`{key}` of ConfigMap {name}"))
    };
    let of_template = || format!("`{}`", path.trim_start_matches("template."));
    inert(&config_maps.iter().rev().find_map(entry).unwrap_or_else(of_template))
}

/// The [`letters`] of the last key in a `path`. A variable has its name as its key.
fn key_of(path: &str) -> String {
    let path = path.strip_suffix("].value").unwrap_or(path);
    letters(path.rsplit(['.', '[']).next().unwrap_or(path))
}

impl CommitEdit {
    /// Whether it can have a comment, or an action of a template.
    fn may_have_remarks(&self) -> bool {
        fn has_mark(value: &Value) -> bool {
            match value {
                Value::String(text) => text.contains('#') || text.contains("{{"),
                Value::Array(items) => items.iter().any(has_mark),
                Value::Object(fields) => fields.values().any(has_mark),
                Value::Null | Value::Bool(_) | Value::Number(_) => false,
            }
        }
        has_mark(&self.old) || has_mark(&self.new)
    }

    /// Whether it takes back exactly the words of an `earlier` edit.
    pub(super) fn is_inverse_of(&self, earlier: &Self) -> bool {
        let own = self.words();
        let other = earlier.words();
        own.gained == other.lost && own.lost == other.gained
    }

    /// Whether it has added each word that a `run` of edits adds, so that none of the others shows.
    pub(super) fn has_all_words_of(&self, run: &Self) -> bool {
        self.words().covers(run.words())
    }
}

/// Empty unless the entry has keys. A bare value would match any edit with the same value.
pub(super) fn edits_of_entry(old: &str, new: &str) -> Vec<CommitEdit> {
    let file = |text: &str| Some(text.as_bytes().into());
    let mut edits = edits_between(&TreePath::new("entry.yaml"), &file(old), &file(new));
    edits.retain(|edit| !edit.place.keys.is_empty() || edit.old.is_object() && edit.new.is_object());
    edits
}
