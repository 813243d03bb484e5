//! Finds and undoes the commit behind a version that another tool has rendered.
//!
//! | Evidence | The revert undoes |
//! |---|---|
//! | the edits of one commit account for all that differs from stable | these edits |
//! | they account for some of it, as a chart version does for its label | the commit |
//! | the tool names a revision, and only one commit lies between stable and it | the commit, unless an edit outside of `revertPaths` has the changed values |
//!
//! Edits in several commits count only if the tool has named them all. Successive edits of the same
//! keys count as one.

mod edits;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::parts::with_keys;
use crate::ids::{CommitSha, TreePath};
use crate::text::some_of;
use edits::{CommitEdit, undo};
pub(crate) use edits::{FileText, PathCommit, is_encrypted};
pub(crate) use words::LiveChange;
use words::WordChange;

/// How often the same edit is reverted. With a random value in the template, each push of an image
/// automation is a new version.
const MAX_REPEATS: usize = 2;

const UNCERTAIN: &str = "the commit behind this version is uncertain; revert the right one of these suspects: ";

/// The recent commits that change `revertPaths`, newest first.
pub(crate) struct PathHistory {
    pub(crate) commits: Vec<PathCommit>,
    /// The commits that may have made the version.
    pub(crate) possible: Range<usize>,
    /// The commits that the tool has applied since the Deployment had the stable version.
    pub(crate) deployed: Range<usize>,
}

/// The edits that have made a version.
pub(crate) struct GuiltyEdits {
    /// The index of their newest commit.
    age: usize,
    /// Their commits, newest first.
    pub(crate) commits: Vec<CommitSha>,
    /// Each file without and with them.
    files: BTreeMap<TreePath, [FileText; 2]>,
    words: Vec<WordChange>,
    /// Whether they are all edits of their commits, whose other effects are unknown.
    is_whole: bool,
    repeats: usize,
}

impl PathHistory {
    /// The edits of all commits, newest first.
    fn edits(&self) -> Vec<CommitEdit<'_>> {
        self.commits.iter().enumerate().flat_map(CommitEdit::all_of).collect()
    }

    /// The edits behind a `change`, or a message that lists the suspects.
    pub(crate) fn blame(&self, change: &LiveChange) -> Result<GuiltyEdits, String> {
        let all = self.edits();
        let of_commits = |ages: &BTreeSet<usize>| {
            Vec::from_iter(all.iter().filter(|it| ages.contains(&it.age) && !it.is_scale_to_zero()))
        };
        let (runs, words): (Vec<_>, Vec<_>) = self.matching(&all, change).into_iter().unzip();
        let (heads, explained) =
            (BTreeSet::from_iter(runs.iter().map(|run| run[0].age)), change.explained_by(&WordChange::union(&words)));
        let places = |age: usize| Vec::from_iter(of_commits(&[age].into()).into_iter().map(CommitEdit::place));
        let is_suspect = |age: &usize| self.commits[*age].files.is_none() || !places(*age).is_empty();
        let deployed = BTreeSet::from_iter(self.deployed.clone().filter(is_suspect));
        let guilty = if !explained.contains(&true) {
            let is_one_change = BTreeSet::from_iter(deployed.iter().map(|age| places(*age))).len() == 1
                && (deployed.len() == 1 || of_commits(&deployed).iter().all(|edit| edit.is_single_value()));
            if !is_one_change {
                return Err(self.suspects(if deployed.is_empty() {
                    self.possible.clone().filter(is_suspect).collect()
                } else {
                    deployed
                }));
            }
            of_commits(&deployed)
        } else if heads.len() > 1 && !heads.is_subset(&deployed) {
            return Err(self.suspects(heads));
        } else if explained.contains(&false) {
            of_commits(&runs.iter().flatten().map(|edit| edit.age).collect())
        } else {
            runs.concat()
        };
        let ages = guilty.iter().map(|edit| edit.age).chain(deployed).collect();
        let is_whole = explained.is_empty() || explained.contains(&false);
        self.without(guilty, &all).map(|edits| GuiltyEdits { is_whole, ..edits }).ok_or_else(|| self.suspects(ages))
    }

    /// For each key, the newest run of edits that leads from a stable value to a changed one.
    fn matching<'a>(
        &self,
        all: &'a [CommitEdit<'a>],
        change: &LiveChange,
    ) -> Vec<(Vec<&'a CommitEdit<'a>>, WordChange)> {
        let mut by_place = BTreeMap::<_, Vec<_>>::new();
        for edit in all.iter().filter(|edit| self.possible.contains(&edit.age) && !edit.is_scale_to_zero()) {
            by_place.entry(edit.place()).or_default().push(edit);
        }
        let best_run = |edits: &[&'a CommitEdit<'a>]| {
            let run = |last: usize| {
                (edits[..=last].to_vec(), WordChange::of_values(&edits[last].values[0], &edits[0].values[1]))
            };
            // Of equal runs, the shortest wins.
            (0..edits.len())
                .rev()
                .map(run)
                .max_by_key(|(_, words)| change.overlap(words))
                .filter(|(_, words)| change.overlap(words) > 0)
        };
        by_place.values().filter_map(|edits| (0..edits.len()).find_map(|first| best_run(&edits[first..]))).collect()
    }

    /// Undoes the `guilty` edits among `all`, newest first. `None`: that has a conflict.
    fn without(&self, mut guilty: Vec<&CommitEdit<'_>>, all: &[CommitEdit<'_>]) -> Option<GuiltyEdits> {
        guilty.sort_by_key(|edit| (edit.age, edit.file));
        let (newest, mut files) = (guilty.first()?, BTreeMap::new());
        for edits in guilty.chunk_by(|one, other| (one.age, one.file) == (other.age, other.file)) {
            let CommitEdit { age, file, texts: [before, after], .. } = edits[0];
            let good = if all.iter().filter(|it| it.age == *age && it.file == *file).count() == edits.len() {
                before.clone()
            } else {
                let keys = Vec::from_iter(edits.iter().filter_map(|edit| edit.key.clone()));
                Some(with_keys(file, after.as_deref()?, before.as_deref()?, &keys)?.into())
            };
            let [text, _] = files.entry(TreePath::clone(file)).or_insert_with(|| [after.clone(), after.clone()]);
            *text = undo(file, text, &[good, after.clone()])?;
        }
        let mut commits = Vec::from_iter(guilty.iter().map(|edit| self.commits[edit.age].commit.clone()));
        commits.dedup();
        files.retain(|_, [good, failed]| good != failed);
        (!files.is_empty()).then(|| GuiltyEdits {
            age: newest.age,
            commits,
            files,
            is_whole: false,
            words: guilty.iter().map(|edit| edit.words()).collect(),
            repeats: all.iter().filter(|it| it.place() == newest.place() && it.values == newest.values).count(),
        })
    }

    /// In a history of all files: why another deployed commit is as likely as the `guilty` ones.
    pub(crate) fn rival_of(&self, guilty: &GuiltyEdits, change: &LiveChange) -> Option<String> {
        let deployed = self.deployed.clone().map(|age| (age, &self.commits[age]));
        let mut edits = deployed.filter(|(_, it)| !guilty.commits.contains(&it.commit)).flat_map(CommitEdit::all_of);
        let rival = edits.find(|edit| change.explained_by(&edit.words()).contains(&true))?;
        let suspects = guilty.commits.iter().chain([&self.commits[rival.age].commit]).map(CommitSha::short);
        Some(format!(
            "{} has the new values, but is outside of `revertPaths`, so {UNCERTAIN}{}",
            rival.file,
            some_of(suspects)
        ))
    }

    fn suspects(&self, ages: BTreeSet<usize>) -> String {
        if ages.is_empty() {
            return "no recent commit to `revertPaths` accounts for this version; undo the change where it was made"
                .to_owned();
        }
        let commits = some_of(ages.into_iter().map(|age| self.commits[age].commit.short()));
        format!("{UNCERTAIN}{commits}, or a change outside of `revertPaths`")
    }

    /// Whether the branch no longer had the `edits` after the commit with this index.
    fn is_undone_at(&self, age: usize, edits: &GuiltyEdits) -> bool {
        edits.files.iter().all(|(file, change)| {
            let text = self.commits[age..].iter().find_map(|commit| commit.files.as_ref()?.get(file));
            text.is_some_and(|[_, text]| undo(file, text, change).as_ref() == Some(text))
        })
    }

    pub(crate) fn is_undone(&self, edits: &GuiltyEdits) -> bool {
        self.is_undone_at(0, edits)
    }

    /// The first commit that restores a value which the newest `possible` commit has changed.
    pub(crate) fn first_revert(&self) -> Option<&CommitSha> {
        let all = self.edits();
        let restores = |edit: &&CommitEdit<'_>| {
            let mut earlier = all.iter().filter(|it| self.possible.contains(&it.age) && it.place() == edit.place());
            let is_changed_by_newest = earlier.clone().any(|it| it.age == self.possible.start);
            let has_earlier_value = earlier.any(|it| it.values[0] == edit.values[1]);
            is_changed_by_newest && has_earlier_value
        };
        let revert = all.iter().filter(|edit| edit.age < self.possible.start).rfind(restores)?;
        Some(&self.commits[revert.age].commit)
    }

    /// Whether the `edits` have come back after a revert.
    pub(crate) fn have_returned(&self, edits: &GuiltyEdits) -> bool {
        edits.repeats > MAX_REPEATS || (1..edits.age).any(|age| self.is_undone_at(age, edits))
    }
}

impl GuiltyEdits {
    pub(crate) fn files(&self) -> impl Iterator<Item = &TreePath> {
        self.files.keys()
    }

    /// One of its [`Self::files`] without the edits. `None`: a later edit conflicts with that.
    pub(crate) fn undo(&self, file: &TreePath, now: &FileText) -> Option<FileText> {
        undo(file, now, &self.files[file])
    }

    /// Whether some of them may be unrelated to the failure.
    pub(crate) fn may_include_others(&self) -> bool {
        self.is_whole && self.words.len() > 1
    }

    /// Whether only their place in the history links them to a `change`, and none of their values.
    pub(crate) fn are_inferred(&self, change: &LiveChange) -> bool {
        !change.explained_by(&WordChange::union(&self.words)).contains(&true)
    }

    /// Whether they include the `change` that one of their commits has made in another agent.
    pub(crate) fn account_for(&self, change: &LiveChange) -> bool {
        self.is_whole
            || change
                .explained_by(&WordChange::union(self.words.iter().filter(|it| change.overlap(it) > 0)))
                .contains(&true)
    }
}
