//! Finds the commits that have made a failed version. The first rule with a result applies:
//!
//! | Rule | Evidence |
//! |---|---|
//! | [`PathHistory::by_values`] | a commit has set a value that the failed pods have |
//! | [`PathHistory::by_other_repository`] | the tool has also deployed something else, so no commit is blamed |
//! | [`PathHistory::by_revision`] | the tool has deployed only one change since stable |
//!
//! Only commits after stable count. Successive edits of the same values count as one change.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::edits::{CommitEdit, EditPlace, FileChange, PathCommit, edits_in};
use super::files::may_be_deployed;
use super::undo::undo;
use super::words::LiveChange;
use crate::ids::{CommitSha, TreePath};
use crate::text::some_of;

const UNCERTAIN: &str = "the commit behind this version is uncertain; revert the right one of these suspects: ";

/// Indexes into [`PathHistory::commits`].
type Ages = BTreeSet<usize>;

/// The guilty commits, or a message for a person.
type Finding = Result<Ages, Suspects>;

/// No commit can be blamed with certainty.
#[derive(Debug)]
pub(crate) struct Suspects {
    pub(crate) commits: Vec<CommitSha>,
    pub(crate) message: String,
}

/// The recent commits that change `revertPaths`, newest first.
pub(crate) struct PathHistory {
    pub(crate) commits: Vec<PathCommit>,
    /// The commits after stable that may have made the version.
    pub(crate) possible: Range<usize>,
    /// The commits that the tool has applied since the Deployment had the stable version.
    pub(crate) deployed: Range<usize>,
    /// The revisions that it has applied since then, and that are no commits of the branch.
    pub(crate) foreign: Vec<String>,
}

/// The commits that have made a version.
pub(crate) struct GuiltyCommits {
    /// The index of the newest one.
    pub(super) age: usize,
    /// Newest first.
    pub(crate) commits: Vec<CommitSha>,
    /// Each file without and with them.
    pub(super) files: BTreeMap<TreePath, FileChange>,
    /// Their edits that show in the pods, or else all of them.
    pub(super) evidence: Vec<CommitEdit>,
    /// Whether only their place in the history links them to the version.
    pub(crate) is_inferred: bool,
    /// Whether each overwrites the values of the one before, so that only the newest is left.
    pub(crate) is_one_change: bool,
}

impl GuiltyCommits {
    pub(crate) fn files(&self) -> impl Iterator<Item = &TreePath> {
        self.files.keys()
    }
}

/// Successive edits of one value, as a single edit.
struct EditRun {
    ages: Ages,
    edit: CommitEdit,
}

impl PathHistory {
    /// The commits behind a `change`, or the suspects.
    pub(crate) fn blame(&self, change: &LiveChange) -> Result<GuiltyCommits, Suspects> {
        let by_values = self.by_values(change);
        let is_inferred = by_values.is_none();
        let ages = by_values.or_else(|| self.by_other_repository()).unwrap_or_else(|| self.by_revision())?;
        let Some((files, &age)) = self.net_change(&ages).zip(ages.first()) else { return Err(self.uncertain(&ages)) };
        let (shown, others): (Vec<_>, _) = edits_in(&files).into_iter().partition(|edit| change.overlap(edit) > 0);
        let evidence = if shown.is_empty() { others } else { shown };
        if evidence.is_empty() {
            return Err(self.uncertain(&ages));
        }
        let commits = self.commits_at(&ages);
        Ok(GuiltyCommits { age, commits, files, evidence, is_inferred, is_one_change: self.is_one_change(&ages) })
    }

    /// Values from several commits count only if the tool has named them all.
    fn by_values(&self, change: &LiveChange) -> Option<Finding> {
        let mut by_place = BTreeMap::<EditPlace, Vec<(usize, CommitEdit)>>::new();
        for age in self.possible.clone() {
            for edit in self.suspected_edits(age) {
                by_place.entry(edit.place.clone()).or_default().push((age, edit));
            }
        }
        let runs = Vec::from_iter(by_place.values().filter_map(|edits| best_run(edits, change)));
        if !change.is_explained_by(runs.iter().map(|run| &run.edit)) {
            return None;
        }
        let heads = Ages::from_iter(runs.iter().filter_map(|run| run.ages.first().copied()));
        if heads.len() > 1 && !heads.iter().all(|age| self.deployed.contains(age)) {
            return Some(Err(self.uncertain(&heads)));
        }
        Some(Ok(runs.into_iter().flat_map(|run| run.ages).collect()))
    }

    fn by_other_repository(&self) -> Option<Finding> {
        if self.foreign.is_empty() {
            return None;
        }
        let commits = self.commits_at(&self.suspects(&self.deployed));
        let others = if commits.is_empty() { String::new() } else { format!(", or in {}", names(&commits)) };
        let message = format!(
            "this version came with revision {}, which is from another repository, branch or artifact; \
             undo the change in its source{others}",
            some_of(&self.foreign)
        );
        Some(Err(Suspects { commits, message }))
    }

    fn by_revision(&self) -> Finding {
        let deployed = self.suspects(&self.deployed);
        if deployed.is_empty() {
            return Err(self.uncertain(&self.suspects(&self.possible)));
        }
        if self.is_one_change(&deployed) { Ok(deployed) } else { Err(self.uncertain(&deployed)) }
    }

    fn is_one_change(&self, ages: &Ages) -> bool {
        let edits = Vec::from_iter(ages.iter().map(|age| self.suspected_edits(*age)));
        let places =
            BTreeSet::from_iter(edits.iter().map(|edits| Vec::from_iter(edits.iter().map(|edit| &edit.place))));
        edits.len() == 1 || places.len() == 1 && edits.iter().flatten().all(CommitEdit::is_scalar)
    }

    /// In a history of all files: why another deployed edit is as likely as the `guilty` ones.
    pub(crate) fn rival_of(&self, guilty: &GuiltyCommits, change: &LiveChange) -> Option<Suspects> {
        let is_rival = |edit: &CommitEdit| {
            may_be_deployed(&edit.place.file)
                && !guilty.files.contains_key(&edit.place.file)
                && change.is_explained_by([edit])
        };
        self.deployed.clone().map(|age| &self.commits[age]).find_map(|other| {
            let file = other.edits().into_iter().find(is_rival)?.place.file;
            let suspects = guilty.commits.iter().filter(|commit| **commit != other.commit).chain([&other.commit]);
            let commits = Vec::from_iter(suspects.cloned());
            let suspects = names(&commits);
            let message =
                format!("{file} has the new values, but is outside of `revertPaths`, so {UNCERTAIN}{suspects}");
            Some(Suspects { commits, message })
        })
    }

    /// What these commits change together. `None`: one is unread, or a commit in between conflicts.
    fn net_change(&self, ages: &Ages) -> Option<BTreeMap<TreePath, FileChange>> {
        let mut files = BTreeMap::<TreePath, FileChange>::new();
        for age in ages {
            for (file, change) in self.commits[*age].files.as_ref()? {
                match files.get_mut(file) {
                    Some(net) => net.before = undo(file, &net.before, change)?,
                    None => files.extend([(file.clone(), change.clone())]),
                }
            }
        }
        files.retain(|_, change| change.before != change.after);
        Some(files)
    }

    fn suspected_edits(&self, age: usize) -> Vec<CommitEdit> {
        self.commits[age].edits().into_iter().filter(|edit| !edit.is_scale_to_zero()).collect()
    }

    fn suspects(&self, ages: &Range<usize>) -> Ages {
        ages.clone()
            .filter(|age| self.commits[*age].files.is_none() || !self.suspected_edits(*age).is_empty())
            .collect()
    }

    fn commits_at(&self, ages: &Ages) -> Vec<CommitSha> {
        ages.iter().map(|age| self.commits[*age].commit.clone()).collect()
    }

    fn uncertain(&self, suspects: &Ages) -> Suspects {
        let commits = self.commits_at(suspects);
        let message = if commits.is_empty() {
            "no recent commit to `revertPaths` accounts for this version; undo the change where it was made".to_owned()
        } else {
            format!("{UNCERTAIN}{}, or a change outside of `revertPaths`", names(&commits))
        };
        Suspects { commits, message }
    }
}

fn names(commits: &[CommitSha]) -> String {
    some_of(commits.iter().map(CommitSha::short))
}

/// Among the `edits` of one value, the run that best leads from a stable value to a failed one.
fn best_run(edits: &[(usize, CommitEdit)], change: &LiveChange) -> Option<EditRun> {
    let run = |newest: usize, oldest: usize| EditRun {
        ages: edits[newest..=oldest].iter().map(|(age, _)| *age).collect(),
        edit: CommitEdit { old: edits[oldest].1.old.clone(), ..edits[newest].1.clone() },
    };
    // Of equal runs, the shortest wins, and then the newest.
    let bounds = (0..edits.len()).flat_map(|newest| (newest..edits.len()).map(move |oldest| (newest, oldest)));
    let runs = bounds.rev().map(|(newest, oldest)| run(newest, oldest));
    runs.max_by_key(|run| (change.overlap(&run.edit), Reverse(run.ages.len())))
        .filter(|run| change.overlap(&run.edit) > 0)
}
