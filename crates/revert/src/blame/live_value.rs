//! One value that differs between two versions, and whether the blamed edits contain it.

use std::collections::BTreeSet;

use super::edits::CommitEdit;
use super::words::{WordChange, is_common, letters, words};

pub(super) struct LiveValue {
    /// Where it is, for a person. Unlike the words, this is not secret.
    pub(super) field: String,
    /// The [`letters`] of its last key.
    pub(super) key: String,
    pub(super) words: WordChange,
    /// All words of its path and of its text, before and after.
    pub(super) context: WordChange,
    /// The [`letters`] of its path and of both texts.
    pub(super) letters: String,
    /// Whether somebody has written it, unlike a value that a tool computes.
    pub(super) is_literal: bool,
    /// Whether it changes with the content of a ConfigMap, as a checksum does.
    pub(super) follows_content: bool,
    /// Whether it differs only because another value or the commit does.
    pub(super) is_consequence: bool,
    /// Whether it is the image or in a ConfigMap, so that the subject of a revert names it.
    pub(super) is_in_subject: bool,
    /// If it is a YAML or JSON file in a ConfigMap, the edits within that file.
    pub(super) edits: Vec<CommitEdit>,
}

impl LiveValue {
    /// Whether these `edits` account for each word that it has gained or lost.
    pub(super) fn is_traced_to(&self, edits: &[&CommitEdit]) -> bool {
        if self.has_only(edits) {
            return true;
        }
        let mut known = WordChange::default();
        let mut replaces_default = false;
        for edit in edits {
            let changed = edit.words();
            if !self.may_come_from(edit, changed) {
                continue;
            }
            replaces_default |= edit.old.is_null() && changed.shared_with(&self.words) > 0;
            // A chart can turn a key into the name of a variable.
            let keys = BTreeSet::from_iter(edit.place.keys.iter().flat_map(|key| words(key)));
            known = known.and(changed.clone()).and(WordChange { lost: keys.clone(), gained: keys });
        }
        self.words.gained.is_subset(&known.gained) && (replaces_default || self.words.lost.is_subset(&known.lost))
    }

    /// Whether an `edit` with these `changed` words can have set it. A prompt has many words, and
    /// another value can have one of them by chance.
    fn may_come_from(&self, edit: &CommitEdit, changed: &WordChange) -> bool {
        let has_all_words =
            changed.lost.is_subset(&self.context.lost) && changed.gained.is_subset(&self.context.gained);
        if edit.is_scalar() {
            let is_distinct = !self.words.all().all(|word| is_common(word));
            return has_all_words && (is_distinct || self.has_name_of(edit));
        }
        // A list, a template or a file of variables sets several values, each under its own key.
        has_all_words || letters(&format!("{}{}{}", edit.place.keys.concat(), edit.old, edit.new)).contains(&self.key)
    }

    /// Whether it is a file, and each edit within it is one of these `edits`.
    pub(super) fn has_only(&self, edits: &[&CommitEdit]) -> bool {
        !self.edits.is_empty() && self.edits.iter().all(|live| edits.iter().any(|edit| edit.contains(live)))
    }

    /// Whether it has the other words of an edited value, or else its key.
    pub(super) fn has_name_of(&self, edit: &CommitEdit) -> bool {
        let mut names = words(edit.new.as_str().unwrap_or_default());
        names.retain(|word| !is_common(word));
        if names.is_empty() {
            names.extend(edit.place.keys.iter().rfind(|key| !["enabled", "value"].contains(&key.as_str())).cloned());
        }
        names.iter().all(|name| self.letters.contains(&letters(name)))
    }
}

/// The differences between two versions that the blamed edits do not account for.
pub(super) struct UntracedChange<'a>(pub(super) Vec<&'a LiveValue>);

impl UntracedChange<'_> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_touched_by(&self, edit: &CommitEdit) -> bool {
        let changed = edit.words();
        self.0.iter().any(|value| value.words.shared_with(changed) > 0)
    }

    /// The fields whose values somebody has written, but not in the blamed edits.
    pub(super) fn literal_fields(&self) -> Vec<String> {
        self.0.iter().filter(|value| value.is_literal).map(|value| value.field.clone()).collect()
    }
}
