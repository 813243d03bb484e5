//! Finds the commits that have made a failed version. The first rule with a result applies:
//!
//! | Rule | Evidence |
//! |---|---|
//! | [`PathHistory::by_values`] | a commit has set a value that the failed pods have |
//! | [`PathHistory::by_revision`] | the tool has deployed only one change since stable |
//!
//! Only commits after stable count, and no commit counts together with its revert. `explain` then
//! decides whether anything else can have made the version.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::edits::{CommitEdit, EditPlace, FileChange, PathCommit, edits_between, edits_in};
use super::inputs::AppInputs;
use super::undo::undo;
use super::words::LiveChange;
use serin_base::ids::{CommitSha, TreePath};

/// Indexes into [`PathHistory::commits`].
type Ages = BTreeSet<usize>;

/// The guilty commits, or else the suspects.
type Finding = Result<Ages, Ages>;

/// The recent commits that change `revertPaths`, newest first.
#[derive(Default)]
pub struct PathHistory {
    pub commits: Vec<PathCommit>,
    /// The commits after stable that may have made the version.
    pub possible: Range<usize>,
    /// The commits that the tool has applied since the Deployment had the stable version.
    pub deployed: Range<usize>,
    /// The same, or all that it may have applied if it reports no commit.
    pub released: Range<usize>,
    /// The newest commit that existed when the version appeared.
    pub appeared: usize,
    /// The revisions that it has applied since then, and that are no commits of the branch.
    pub foreign: Vec<String>,
}

/// The commits that have made a version.
pub struct GuiltyCommits {
    /// The index of the newest one.
    pub(super) age: usize,
    /// Newest first.
    pub commits: Vec<CommitSha>,
    /// The same without the reverted commits and their reverts.
    pub lasting: Vec<CommitSha>,
    /// Each file without and with them.
    pub(super) files: BTreeMap<TreePath, FileChange>,
    /// The edits in these files.
    pub(super) edits: Vec<CommitEdit>,
    /// Their edits that show in the pods, or else all of them.
    pub(super) evidence: Vec<CommitEdit>,
    /// Their files that nothing reads.
    pub(super) unread: BTreeSet<TreePath>,
    /// Whether only their place in the history links them to the version.
    pub is_inferred: bool,
    pub succession: Succession,
}

impl GuiltyCommits {
    /// A failed value that their revert would not return to that of the last good release. `good`
    /// has the changes from that release to the failed one.
    pub fn unrestored_value(&self, good: &PathCommit) -> Option<&EditPlace> {
        let since_good = good.files.as_ref()?;
        let unrestored = self.files.iter().flat_map(|(file, own)| {
            let good_text = since_good.get(file).map_or(&own.after, |change| &change.before);
            edits_between(file, good_text, &own.before)
        });
        let unrestored = Vec::from_iter(unrestored.map(|edit| edit.place));
        self.evidence.iter().map(|edit| &edit.place).find(|place| unrestored.iter().any(|other| other.overlaps(place)))
    }
}

/// What several guilty commits have to do with each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Succession {
    /// The failed version has a part of each.
    Combined,
    /// The newest has replaced the values of the others.
    Overwritten,
    /// They make the same edit in several places, or select one image or chart after another. Git
    /// has nothing of them that could be good.
    OneChange,
}

/// Successive edits of one value, as a single edit.
struct EditRun {
    ages: Ages,
    edit: CommitEdit,
}

impl PathHistory {
    /// The commits behind a `change`, or the suspects.
    pub fn blame(&self, change: &LiveChange, inputs: &AppInputs) -> Result<GuiltyCommits, Vec<CommitSha>> {
        // A value that only an unread file has shows that something unknown renders the app.
        let all = AppInputs::all();
        let by_values = [inputs, &all].into_iter().find_map(|inputs| Some((self.by_values(change, inputs)?, inputs)));
        let is_inferred = by_values.is_none();
        let (finding, inputs) = by_values.unwrap_or_else(|| (self.by_revision(inputs), inputs));
        let ages = finding.map_err(|suspects| self.commits_at(&suspects))?;
        let guilty = self.guilty(&ages, change, inputs).ok_or_else(|| self.commits_at(&ages))?;
        Ok(GuiltyCommits { is_inferred, ..guilty })
    }

    /// Some of the `guilty` commits. `None`: they cannot be reverted without the others.
    pub fn part_of(&self, guilty: &GuiltyCommits, part: &[CommitSha], change: &LiveChange) -> Option<GuiltyCommits> {
        let ages = Ages::from_iter((0..self.commits.len()).filter(|age| part.contains(&self.commits[*age].commit)));
        let part = self.guilty(&ages, change, &AppInputs::all())?;
        let can_undo = |(file, own): (&TreePath, &FileChange)| {
            guilty.files.get(file).is_some_and(|all| undo(file, &all.after, own).is_some())
        };
        part.files.iter().all(can_undo).then(|| GuiltyCommits { unread: guilty.unread.clone(), ..part })
    }

    fn guilty(&self, ages: &Ages, change: &LiveChange, inputs: &AppInputs) -> Option<GuiltyCommits> {
        let files = self.net_change(ages)?;
        let edits = if ages.len() == 1 { self.commits[*ages.first()?].edits() } else { edits_in(&files) };
        let (unread, read): (Vec<_>, Vec<_>) = edits.iter().cloned().partition(|edit| inputs.ignores(edit));
        let (shown, others): (Vec<_>, _) = read.into_iter().partition(|edit| change.overlap(edit) > 0);
        let evidence = if shown.is_empty() { others } else { shown };
        if evidence.is_empty() {
            return None;
        }
        let lasting = self.suspects(ages.iter().copied(), inputs);
        Some(GuiltyCommits {
            age: *ages.first()?,
            commits: self.commits_at(ages),
            lasting: self.commits_at(&lasting),
            succession: self.succession(&lasting, &evidence, inputs),
            files,
            edits,
            evidence,
            unread: unread.into_iter().map(|edit| edit.place.file).collect(),
            is_inferred: false,
        })
    }

    /// Values from several commits count only if the tool has named them all.
    fn by_values(&self, change: &LiveChange, inputs: &AppInputs) -> Option<Finding> {
        let mut by_place = BTreeMap::<EditPlace, Vec<(usize, CommitEdit)>>::new();
        for age in self.possible.clone() {
            for edit in self.suspected_edits(age, inputs) {
                by_place.entry(edit.place.clone()).or_default().push((age, edit));
            }
        }
        let runs = Vec::from_iter(by_place.values().filter_map(|edits| best_run(edits, change)));
        if !change.is_explained_by(runs.iter().map(|run| &run.edit)) {
            return None;
        }
        let heads = Ages::from_iter(runs.iter().filter_map(|run| run.ages.first().copied()));
        if heads.len() > 1 && !heads.iter().all(|age| self.deployed.contains(age)) {
            return Some(Err(heads));
        }
        Some(Ok(runs.into_iter().flat_map(|run| run.ages).collect()))
    }

    fn by_revision(&self, inputs: &AppInputs) -> Finding {
        let deployed = self.suspects(self.deployed.clone(), inputs);
        if deployed.is_empty() {
            return Err(self.suspects(self.possible.clone(), inputs));
        }
        if self.edit_same_values(&deployed, inputs) { Ok(deployed) } else { Err(deployed) }
    }

    fn edit_same_values(&self, ages: &Ages, inputs: &AppInputs) -> bool {
        let edits = Vec::from_iter(ages.iter().map(|age| self.suspected_edits(*age, inputs)));
        let places =
            BTreeSet::from_iter(edits.iter().map(|edits| Vec::from_iter(edits.iter().map(|edit| &edit.place))));
        edits.len() == 1 || places.len() == 1 && edits.iter().flatten().all(CommitEdit::is_scalar)
    }

    fn succession(&self, ages: &Ages, evidence: &[CommitEdit], inputs: &AppInputs) -> Succession {
        let mut edits = ages.iter().map(|age| self.suspected_edits(*age, inputs));
        let newest = edits.next().unwrap_or_default();
        let has_twins = |other: Vec<CommitEdit>| {
            other.len() == newest.len() && other.iter().all(|edit| newest.iter().any(|own| own.is_twin_of(edit)))
        };
        if edits.all(has_twins) {
            Succession::OneChange
        } else if !self.edit_same_values(ages, inputs) {
            Succession::Combined
        } else if newest.iter().all(CommitEdit::selects_artifact) {
            Succession::OneChange
        } else if evidence.iter().all(|run| newest.iter().any(|edit| edit.has_all_words_of(run))) {
            Succession::Overwritten
        } else {
            Succession::Combined
        }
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

    fn suspected_edits(&self, age: usize, inputs: &AppInputs) -> Vec<CommitEdit> {
        let mut edits = self.commits[age].edits();
        edits.retain(|edit| !edit.is_scale_to_zero() && !inputs.ignores(edit));
        edits
    }

    /// The edits of these commits, without each revert and without what it had undone before the
    /// version appeared.
    pub(super) fn lasting_edits(
        &self,
        ages: impl DoubleEndedIterator<Item = usize>,
        inputs: &AppInputs,
    ) -> Vec<(usize, CommitEdit)> {
        let mut by_place = BTreeMap::<EditPlace, Vec<(usize, CommitEdit)>>::new();
        for age in ages.rev() {
            for edit in self.suspected_edits(age, inputs) {
                let earlier = by_place.entry(edit.place.clone()).or_default();
                let restored = earlier.iter().position(|(_, other)| other.old == edit.new);
                let inverted = || earlier.iter().rposition(|(_, other)| edit.is_inverse_of(other));
                let undone = restored.map(|start| start..earlier.len()).or_else(|| inverted().map(|at| at..at + 1));
                match undone {
                    Some(undone) if age >= self.appeared => drop(earlier.drain(undone)),
                    Some(_) => {}
                    None => earlier.push((age, edit)),
                }
            }
        }
        by_place.into_values().flatten().collect()
    }

    /// A commit that is too large to read is always a suspect.
    fn suspects(&self, ages: impl DoubleEndedIterator<Item = usize> + Clone, inputs: &AppInputs) -> Ages {
        let unread = ages.clone().filter(|age| self.commits[*age].files.is_none());
        self.lasting_edits(ages, inputs).into_iter().map(|(age, _)| age).chain(unread).collect()
    }

    fn commits_at(&self, ages: &Ages) -> Vec<CommitSha> {
        ages.iter().map(|age| self.commits[*age].commit.clone()).collect()
    }
}

/// Among the `edits` of one value, the run that best leads from a stable value to a failed one.
fn best_run(edits: &[(usize, CommitEdit)], change: &LiveChange) -> Option<EditRun> {
    let run = |newest: usize, oldest: usize| EditRun {
        ages: edits[newest..=oldest].iter().map(|(age, _)| *age).collect(),
        edit: match (&edits[oldest].1, &edits[newest].1) {
            (only, _) if oldest == newest => only.clone(),
            (first, last) => CommitEdit::between(last.place.clone(), first.old.clone(), last.new.clone()),
        },
    };
    // Of equal runs, the shortest wins, and then the newest.
    let bounds = (0..edits.len()).flat_map(|newest| (newest..edits.len()).map(move |oldest| (newest, oldest)));
    let runs = bounds.rev().map(|(newest, oldest)| run(newest, oldest));
    let shown = runs.map(|run| (change.overlap(&run.edit), run)).filter(|(overlap, _)| *overlap > 0);
    shown.max_by_key(|(overlap, run)| (*overlap, Reverse(run.ages.len()))).map(|(_, run)| run)
}
