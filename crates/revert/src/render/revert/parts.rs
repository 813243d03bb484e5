//! The small edits of files from which a revert is put together.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use serde_json::Value;
use similar::{Algorithm, DiffTag, capture_diff_slices};

use crate::render::inputs::BuildInputs;
use crate::render::output::values;
use serin_base::ids::TreePath;
use serin_base::object::fields::{changed_keys, put, slot};
use serin_manifest::decision::edit::edit_document;

/// How many changed lines or blocks are tried one by one. Each try parses the file.
const MAX_HUNKS: usize = 20;

#[derive(Clone, PartialEq)]
pub(super) struct RevertPart {
    file: TreePath,
    edit: PartEdit,
}

#[derive(Clone, PartialEq)]
enum PartEdit {
    /// A key gets its `earlier` value. `None`: it was missing, which to Helm is not null.
    Key {
        document: usize,
        pointer: String,
        earlier: Option<Value>,
    },
    Lines {
        range: Range<usize>,
        earlier: Vec<u8>,
    },
    /// `None` deletes the file.
    File(Option<Arc<[u8]>>),
}

impl RevertPart {
    pub(super) fn file(file: &TreePath, earlier: Option<&Arc<[u8]>>) -> Self {
        Self { file: file.clone(), edit: PartEdit::File(earlier.cloned()) }
    }

    /// One part for each key of a YAML file that differs.
    pub(super) fn keys(file: &TreePath, now: &[u8], earlier: &[u8]) -> Vec<Self> {
        let now = values(file, now);
        let mut earlier = values(file, earlier);
        if earlier.is_empty() {
            earlier.push(Value::Object(Default::default()));
        }
        let mut parts = Vec::new();
        if now.len() != earlier.len() {
            return parts;
        }
        for (document, (now, earlier)) in now.iter().zip(&earlier).enumerate() {
            for key in changed_keys(now, earlier) {
                let edit = PartEdit::Key { document, pointer: key.pointer, earlier: key.new };
                parts.push(Self { file: file.clone(), edit });
            }
        }
        parts
    }

    /// One part for each replaced line, and for each block that was added or removed.
    pub(super) fn lines(file: &TreePath, now: &[u8], earlier: &[u8]) -> Vec<Self> {
        let (now, earlier, mut parts) = (lines(now), lines(earlier), Vec::new());
        let part = |range, earlier| Self { file: file.clone(), edit: PartEdit::Lines { range, earlier } };
        for (tag, from, to) in capture_diff_slices(Algorithm::Myers, &now, &earlier).iter().map(|it| it.as_tag_tuple())
        {
            match tag {
                DiffTag::Equal => {}
                _ if from.len() == to.len() => {
                    parts.extend(from.zip(to).map(|(from, to)| part(from..from + 1, earlier[to].to_vec())));
                }
                _ => parts.push(part(from, earlier[to].concat())),
            }
        }
        parts
    }

    /// The value of its key in a version of its file.
    fn value_in<'a>(&self, documents: &'a [Value]) -> Option<&'a Value> {
        let PartEdit::Key { document, pointer, .. } = &self.edit else { return None };
        documents.get(*document)?.pointer(pointer)
    }

    pub(super) fn is_key(&self) -> bool {
        matches!(self.edit, PartEdit::Key { .. })
    }

    /// Whether both may be an anchor and its alias, which can only change together.
    pub(super) fn is_twin_of(&self, other: &Self) -> bool {
        self.file == other.file
            && match (&self.edit, &other.edit) {
                (PartEdit::Key { earlier, .. }, PartEdit::Key { earlier: other, .. }) => earlier == other,
                (one, other) => one == other,
            }
    }
}

/// `now` with these parts, which are sorted by their place. `None`: a file cannot be edited so.
pub(super) fn apply_parts(now: &BuildInputs, good: &BuildInputs, parts: &[RevertPart]) -> Option<BuildInputs> {
    let mut inputs = now.clone();
    for parts in parts.chunk_by(|one, other| one.file == other.file) {
        let RevertPart { file, edit } = &parts[0];
        let edited = match edit {
            PartEdit::File(earlier) => earlier.clone(),
            PartEdit::Lines { .. } => Some(with_lines(&now.files[file], parts).into()),
            PartEdit::Key { .. } => Some(with_keys(file, &now.files[file], &good.files[file], parts)?.into()),
        };
        inputs.files = inputs.files.alter(|_| edited, file.clone());
    }
    Some(inputs)
}

/// Whether a `partial` revert has a list that is neither as it is `now`, nor as in the `whole` one.
pub(super) fn splits_list(now: &BuildInputs, partial: &BuildInputs, whole: &BuildInputs) -> bool {
    whole.files.iter().any(|(file, whole)| {
        let Some((now, partial)) = now.files.get(file).zip(partial.files.get(file)) else { return false };
        if partial == now || partial == whole {
            return false;
        }
        let versions = [now, partial, whole].map(|text| values(file, text));
        RevertPart::keys(file, now, whole).iter().any(|key| {
            let [now, partial, whole] = versions.each_ref().map(|documents| key.value_in(documents));
            partial.is_some_and(Value::is_array) && partial != now && partial != whole
        })
    })
}

/// `text` with these `hunks`, in any order. `None`: two of them change the same place.
pub(super) fn with_separate_lines(text: &[u8], mut hunks: Vec<RevertPart>) -> Option<Vec<u8>> {
    let range = |hunk: &RevertPart| match &hunk.edit {
        PartEdit::Lines { range, .. } => range.clone(),
        PartEdit::Key { .. } | PartEdit::File(_) => 0..usize::MAX,
    };
    hunks.sort_by_key(|hunk| (range(hunk).start, range(hunk).end));
    hunks.dedup();
    let is_separate = hunks.is_sorted_by(|one, next| range(one).end <= range(next).start && range(one) != range(next));
    is_separate.then(|| with_lines(text, &hunks))
}

fn with_lines(now: &[u8], parts: &[RevertPart]) -> Vec<u8> {
    let mut lines = lines(now);
    for part in parts.iter().rev() {
        if let PartEdit::Lines { range, earlier } = &part.edit {
            lines.splice(range.clone(), [earlier.as_slice()]);
        }
    }
    lines.concat()
}

/// Edits all keys of a document at once, so that an alias can follow its anchor.
fn with_keys(file: &TreePath, now: &[u8], good: &[u8], parts: &[RevertPart]) -> Option<Vec<u8>> {
    let (before, good_documents) = (values(file, now), values(file, good));
    let mut documents = before.clone();
    for part in parts {
        match &part.edit {
            PartEdit::Key { document, pointer, earlier: Some(value) } => {
                slot(&mut documents[*document], pointer).clone_from(value);
            }
            PartEdit::Key { document, pointer, earlier: None } => {
                remove_key(&mut documents[*document], pointer, good_documents.get(*document).unwrap_or(&Value::Null));
            }
            PartEdit::Lines { .. } | PartEdit::File(_) => {}
        }
    }
    if let Some(text) = with_earlier_lines(file, now, good, &documents) {
        return Some(text);
    }
    let mut changed = documents.into_iter().enumerate().filter(|(index, new)| before[*index] != *new);
    changed.try_fold(now.to_vec(), |text, (index, new)| edit_document(file, &text, index, |it| *it = new).ok())
}

/// `now` with lines of `good`, which have the spelling and the comments of the restored keys.
/// `None`: that does not result in these `documents`, or loses a comment.
fn with_earlier_lines(file: &TreePath, now: &[u8], good: &[u8], documents: &[Value]) -> Option<Vec<u8>> {
    let wanted = Value::from(documents);
    let wrong_keys = |text: &[u8]| changed_keys(&values(file, text).into(), &wanted).len();
    let mut hunks = RevertPart::lines(file, now, good);
    let before = wrong_keys(now);
    if wrong_keys(good) > 0 || !comments(now).eq(comments(good)) {
        hunks.truncate(MAX_HUNKS);
        hunks.retain(|hunk| wrong_keys(&with_lines(now, std::slice::from_ref(hunk))) < before);
    }
    let text = with_lines(now, &hunks);
    let kept = BTreeSet::from_iter(comments(&text));
    (wrong_keys(&text) == 0 && comments(now).all(|comment| kept.contains(comment))).then_some(text)
}

/// Also removes the maps that become empty, unless the `good` document has them.
fn remove_key(document: &mut Value, pointer: &str, good: &Value) {
    put(document, pointer, &Value::Null);
    let (parent, _) = pointer.rsplit_once('/').unwrap_or_default();
    if good.pointer(parent).is_none()
        && document.pointer(parent).and_then(Value::as_object).is_some_and(|it| it.is_empty())
    {
        remove_key(document, parent, good);
    }
}

pub(super) fn lines(text: &[u8]) -> Vec<&[u8]> {
    text.split_inclusive(|byte| *byte == b'\n').collect()
}

/// All that may be a comment.
fn comments(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    lines(text).into_iter().filter_map(|line| Some(&line[line.iter().position(|byte| *byte == b'#')?..]))
}
