//! Finds a revert that points the app at something that is gone, such as a renamed model or host.

use std::collections::{BTreeMap, BTreeSet};

use super::edits::{CommitEdit, FileChange, FileText, PathCommit, edits_between, edits_in, file_name};
use super::words::{edits_of_entry, is_common, without_comments};
use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::fields::changed_leaves;
use serin_base::text::names_prompt;

/// What has one of these words in its path serves models or hosts to others.
const SERVER_WORDS: [&str; 19] = [
    "gateway",
    "inference",
    "ingress",
    "kserve",
    "kubeai",
    "litellm",
    "llm",
    "model",
    "models",
    "nim",
    "ollama",
    "proxy",
    "router",
    "server",
    "serving",
    "sglang",
    "tgi",
    "triton",
    "vllm",
];

/// A key with one of these words gives something its name.
const DEFINING_WORDS: [&str; 3] = ["alias", "host", "name"];

/// The doubt about undoing these `files`, if the same commits remove a restored name `elsewhere`.
/// The app calls these `hosts`. The doubt does not quote the name, because values can be secret.
pub(super) fn restores_removed_name(
    files: &BTreeMap<TreePath, FileChange>,
    elsewhere: &[PathCommit],
    hosts: &BTreeSet<String>,
) -> Option<String> {
    let own_edits = Vec::from_iter(edits_in(files).into_iter().flat_map(within_files));
    for commit in elsewhere {
        let Some(files) = &commit.files else {
            return Some("the commit changes too many manifests outside of `revertPaths` to compare".to_owned());
        };
        for (file, change) in files {
            let removed = &names_in_file(&change.before) - &names_in_file(&change.after);
            let edits = edits_between(file, &change.before, &change.after);
            let edits = Vec::from_iter(edits.into_iter().flat_map(within_files));
            for own in &own_edits {
                let is_gone =
                    |name: &String| edits.iter().any(|edit| mentions(edit, name) && !is_use(edit, own, hosts));
                if restored_names(own).intersection(&removed).any(is_gone) {
                    let place = &own.place;
                    return Some(format!(
                        "the revert of {place} restores a name that the commit has removed from {file}"
                    ));
                }
            }
        }
    }
    None
}

/// The edits within a value that is a YAML or JSON file, or else the `edit` itself.
fn within_files(edit: CommitEdit) -> Vec<CommitEdit> {
    let texts = edit.old.as_str().zip(edit.new.as_str()).filter(|_| !edit.is_scalar() && !is_prompt(&edit));
    let mut inner = texts.map(|(old, new)| edits_of_entry(old, new)).unwrap_or_default();
    for part in &mut inner {
        let keys = std::mem::take(&mut part.place.keys);
        part.place = edit.place.clone();
        part.place.keys.extend(keys);
    }
    if inner.is_empty() { vec![edit] } else { inner }
}

/// Whether an `edit` only switches another user of a name, as the `own` edit does.
fn is_use(edit: &CommitEdit, own: &CommitEdit, hosts: &BTreeSet<String>) -> bool {
    let is_server = |word: &String| {
        SERVER_WORDS.into_iter().chain(hosts.iter().flat_map(|host| host.split('-'))).any(|known| known == word)
    };
    if path_words(edit).difference(&path_words(own)).any(is_server) {
        return false;
    }
    let has_same_file_name = file_name(&edit.place.file) == file_name(&own.place.file);
    let is_same_setting = edit.place.keys == own.place.keys && (!edit.place.keys.is_empty() || has_same_file_name);
    let key = edit.key();
    let is_replacement = edit.is_scalar() && !edit.old.is_null() && !edit.new.is_null();
    // A gateway defines a `model_name` in a list, which is no single value.
    let defines = DEFINING_WORDS.iter().any(|word| key.contains(word)) && !key.starts_with("model");
    is_same_setting || is_replacement && !defines
}

fn path_words(edit: &CommitEdit) -> BTreeSet<String> {
    let path = format!("{} {}", edit.place.file, edit.place.document.name).to_lowercase();
    path.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

fn mentions(edit: &CommitEdit, name: &str) -> bool {
    let is_in_keys = edit.new.is_null() && edit.place.keys.iter().any(|key| key.contains(name));
    is_in_keys || edit.old.to_string().contains(name)
}

fn is_prompt(edit: &CommitEdit) -> bool {
    names_prompt(edit.place.keys.last().map_or(edit.place.file.as_str(), String::as_str))
}

fn restored_names(edit: &CommitEdit) -> BTreeSet<String> {
    if edit.selects_artifact() || is_prompt(edit) && !edit.is_scalar() {
        return BTreeSet::new();
    }
    // Mount paths, and the names of variables and containers, refer to nothing outside of the pod.
    let key = edit.key();
    let list = edit.place.keys.iter().nth_back(2).map(String::as_str);
    if key == "mountpath" || key == "name" && matches!(list, Some("containers" | "env")) {
        return BTreeSet::new();
    }
    let leaves = changed_leaves(&edit.old, &edit.new);
    let old_lines = leaves.values().flat_map(|[old, _]| old.lines()).filter(|line| !is_sentence(line));
    let old = BTreeSet::from_iter(old_lines.flat_map(names));
    let new = BTreeSet::from_iter(leaves.values().flat_map(|[_, new]| names(new)));
    &old - &new
}

/// Whether a `line` has two words in a row, and is no command. Not all scripts have spaces.
fn is_sentence(line: &str) -> bool {
    let is_word = |word: &str| word.trim_end_matches(['.', ',', '!', '?']).chars().all(char::is_alphabetic);
    let words = Vec::from_iter(line.split_whitespace());
    let is_command = words.iter().any(|word| word.starts_with("--"));
    !line.is_ascii() || !is_command && words.windows(2).any(|pair| is_word(pair[0]) && is_word(pair[1]))
}

fn names_in_file(text: &FileText) -> BTreeSet<String> {
    names(&decode_lossy(text.as_deref().unwrap_or_default()))
}

/// Whole names and hosts. The host of a Service begins with its name.
fn names(text: &str) -> BTreeSet<String> {
    let text = without_comments(text);
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !"-._".contains(letter));
    let words = words.map(|word| word.trim_matches(['-', '.']));
    let with_services = words.flat_map(|word| [word, word.split('.').next().unwrap_or(word)]);
    let is_name = |word: &&str| word.starts_with(char::is_alphabetic) && !is_common(word);
    with_services.filter(is_name).map(str::to_owned).collect()
}
