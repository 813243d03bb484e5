//! What later commits have done with a change: reverted it, replaced it, or brought it back.

use std::collections::BTreeSet;

use super::edits::{CommitEdit, PathCommit, edits_between};
use super::identify::{GuiltyCommits, PathHistory, Succession};
use super::words::LiveChange;
use serin_base::ids::{AgentKey, CommitSha};

/// How often the same edit is reverted. With a random value in the template, each push of an image
/// automation is a new version.
const MAX_REPEATS: usize = 2;

/// The shortest hash that git prints.
const SHORT_HASH_CHARS: usize = 7;

impl PathHistory {
    /// Whether the branch no longer has the failed values. A person may keep the other edits.
    pub fn is_undone(&self, guilty: &GuiltyCommits) -> bool {
        self.is_undone_at(0, guilty)
    }

    /// Whether the tip has another value in place of one of the failed values.
    pub fn has_changed(&self, guilty: &GuiltyCommits) -> bool {
        let since = self.edits_since(0, guilty);
        guilty.evidence.iter().any(|edit| since.iter().any(|later| later.place.overlaps(&edit.place)))
    }

    fn is_undone_at(&self, age: usize, guilty: &GuiltyCommits) -> bool {
        let since = self.edits_since(age, guilty);
        guilty.evidence.iter().all(|edit| edit.is_undone_by(&since))
    }

    /// How the commit of this `age` differs from the failed files.
    fn edits_since(&self, age: usize, guilty: &GuiltyCommits) -> Vec<CommitEdit> {
        let mut since = Vec::new();
        for (file, failed) in &guilty.files {
            if let Some(last) = self.commits[age..].iter().find_map(|commit| commit.files.as_ref()?.get(file)) {
                since.extend(edits_between(file, &failed.after, &last.after));
            }
        }
        since
    }

    /// One of several commits behind a `change` that was undone after the version had `appeared`.
    pub fn undone_part(&self, change: &LiveChange, appeared: &CommitSha) -> Option<CommitSha> {
        let appeared = self.commits.iter().position(|known| known.commit == *appeared)?;
        self.possible.clone().filter(|age| *age >= appeared).find_map(|age| {
            let commit = &self.commits[age];
            let part = GuiltyCommits {
                age,
                commits: Vec::new(),
                lasting: Vec::new(),
                files: commit.files.clone()?,
                edits: Vec::new(),
                evidence: commit.edits().into_iter().filter(|edit| change.overlap(edit) > 0).collect(),
                unread: BTreeSet::new(),
                is_inferred: false,
                succession: Succession::Combined,
            };
            (self.is_undone(&part) && !self.is_undone_at(appeared, &part)).then(|| commit.commit.clone())
        })
    }

    /// Whether the failed values have come back after a revert.
    pub fn has_returned(&self, guilty: &GuiltyCommits) -> bool {
        let has_evidence = |edits: &Vec<CommitEdit>| guilty.evidence.iter().all(|edit| edits.contains(edit));
        let repeats = self.commits.iter().map(PathCommit::edits).filter(has_evidence).count();
        repeats > MAX_REPEATS || (1..guilty.age).any(|age| self.is_undone_at(age, guilty))
    }

    /// Whether a later commit has restored each value of this one.
    pub fn is_reverted(&self, commit: &CommitSha) -> bool {
        let Some(age) = self.commits.iter().position(|known| known.commit == *commit) else { return false };
        self.commits[..age].iter().any(|later| later.undoes(&self.commits[age]))
    }

    /// The last commit of stable whose values the `guilty` commits restore.
    pub fn taken_back_by(&self, guilty: &GuiltyCommits) -> Option<&CommitSha> {
        let is_taken_back = |earlier: &&PathCommit| {
            let own = earlier.edits();
            own.iter().all(|edit| edit.is_undone_by(&guilty.edits))
                && own.iter().any(|edit| guilty.evidence.iter().any(|shown| shown.place == edit.place))
        };
        self.commits.iter().skip(self.possible.end).find(is_taken_back).map(|earlier| &earlier.commit)
    }

    /// Whether a `commit` sets the same values as an `earlier` one, and no others.
    pub fn repeats(&self, commit: &CommitSha, earlier: &CommitSha) -> bool {
        let values = |commit: &CommitSha| {
            let edits = self.commits.iter().find(|known| known.commit == *commit).map(PathCommit::edits);
            Vec::from_iter(edits.into_iter().flatten().map(|edit| (edit.place, edit.new)))
        };
        let own = values(commit);
        !own.is_empty() && own == values(earlier)
    }

    /// The first commit that restores a value which the newest `possible` commit has changed.
    pub fn first_revert(&self) -> Option<&CommitSha> {
        let possible = Vec::from_iter(self.possible.clone().map(|age| self.commits[age].edits()));
        let newest = possible.first()?;
        let restores = |later: &CommitEdit| {
            newest.iter().any(|edit| edit.place == later.place)
                && possible.iter().flatten().any(|edit| edit.place == later.place && edit.old == later.new)
        };
        let revert = self.commits[..self.possible.start].iter().rfind(|later| later.edits().iter().any(restores))?;
        Some(&revert.commit)
    }
}

impl PathCommit {
    /// Whether it restores each value that an `earlier` commit has changed.
    pub fn undoes(&self, earlier: &Self) -> bool {
        self.changes_each_value_of(earlier, CommitEdit::is_undone_by)
    }

    /// Whether it restores or overwrites each of them.
    pub fn replaces(&self, earlier: &Self) -> bool {
        self.changes_each_value_of(earlier, |edit, later| {
            edit.is_undone_by(later) || edit.is_scalar() && later.iter().any(|later| later.place == edit.place)
        })
    }

    fn changes_each_value_of(&self, earlier: &Self, is_changed: impl Fn(&CommitEdit, &[CommitEdit]) -> bool) -> bool {
        let later = self.edits();
        let earlier = earlier.edits();
        !earlier.is_empty() && earlier.iter().all(|edit| is_changed(edit, &later))
    }
}

/// Whether a `message` has the hash or the subject of a `rollback` of this agent, in any format.
/// Only that tells a retry from an image automation, which pushes the same content.
pub fn cites_rollback(message: &str, rollback: &CommitSha, of_rollback: &str, agent: &AgentKey) -> bool {
    let agent = agent.to_string();
    let Some(subject) = of_rollback.lines().find(|line| line.split_whitespace().any(|word| word == agent)) else {
        return false;
    };
    // Git hosts add the number of a pull request.
    let subject = subject.split(" (#").next().unwrap_or(subject);
    message.contains(subject) || rollback.as_str().get(..SHORT_HASH_CHARS).is_some_and(|hash| message.contains(hash))
}
