//! Finds a revert that points the app at something that is gone, such as a renamed model or host.

use std::collections::{BTreeMap, BTreeSet};

use super::edits::{CommitEdit, FileChange, FileText, PathCommit, edits_in};
use super::words::{is_common, without_comments};
use crate::ids::TreePath;
use crate::object::fields::changed_leaves;

/// The doubt about undoing these `files`, if the same commits remove a restored name `elsewhere`.
/// It does not quote the name, because values can be secret.
pub(super) fn restores_removed_name(
    files: &BTreeMap<TreePath, FileChange>,
    elsewhere: &[PathCommit],
) -> Option<String> {
    let mut removed = BTreeMap::new();
    for commit in elsewhere {
        let Some(files) = &commit.files else {
            return Some("the commit changes too many manifests outside of `revertPaths` to compare".to_owned());
        };
        for (file, change) in files {
            let names = &names_in_file(&change.before) - &names_in_file(&change.after);
            removed.extend(names.into_iter().map(|name| (name, file)));
        }
    }
    edits_in(files).iter().find_map(|edit| {
        let file = restored_names(edit).iter().find_map(|name| removed.get(name))?;
        Some(format!("the revert of {} restores a name that the commit has removed from {file}", edit.place))
    })
}

fn restored_names(edit: &CommitEdit) -> BTreeSet<String> {
    // An old image stays in its registry, whichever files still name it.
    let key = edit.place.keys.last().map(|key| key.to_lowercase()).unwrap_or_default();
    if ["digest", "image", "tag", "version"].iter().any(|end| key.ends_with(end)) {
        return BTreeSet::new();
    }
    // Mount paths, and the names of variables and containers, refer to nothing outside of the pod.
    let list = edit.place.keys.iter().nth_back(2).map(String::as_str);
    if key == "mountpath" || key == "name" && matches!(list, Some("containers" | "env")) {
        return BTreeSet::new();
    }
    let leaves = changed_leaves(&edit.old, &edit.new);
    let old = BTreeSet::from_iter(leaves.values().flat_map(|[old, _]| names(old)));
    let new = BTreeSet::from_iter(leaves.values().flat_map(|[_, new]| names(new)));
    &old - &new
}

fn names_in_file(text: &FileText) -> BTreeSet<String> {
    names(&String::from_utf8_lossy(text.as_deref().unwrap_or_default()))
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
