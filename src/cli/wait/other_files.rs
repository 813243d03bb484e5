//! Finds the last commit outside of `revertPaths` that the tool of an agent may deploy too.

use super::git_log::GitLog;
use crate::cli::exit::Failure;
use crate::setup::values::VALUES_FILE;
use serin_base::ids::{CommitSha, TreePath};
use serin_report::commit_lookup::{ChangedFiles, CommitLookup};
use serin_revert::blame::{AppInputs, FileReach};

/// Each commit that is skipped as documentation costs a git command.
const MAX_SKIPPED: usize = 20;

/// The last commits of a range, newest first, each with the files that have changed after it.
pub(super) struct OtherFiles {
    commits: Vec<(CommitSha, Vec<TreePath>)>,
    /// Whether they reach the beginning of the range.
    is_complete: bool,
}

impl OtherFiles {
    /// Only Serin reads its `own` files and directories.
    pub(super) fn read(
        log: &dyn GitLog,
        since: &CommitSha,
        commit: &CommitSha,
        own: &[TreePath],
    ) -> Result<Self, Failure> {
        // A merged branch can lack `since`, so its files are those that its merge changes.
        let path = log.descendants(since, std::slice::from_ref(commit))?;
        let mut listed = path.newest_first();
        let is_complete = listed.len() <= MAX_SKIPPED;
        listed.truncate(MAX_SKIPPED);
        let is_own = |file: &TreePath| {
            own.iter().any(|path| path.overlaps(file)) || file.as_str().rsplit('/').next() == Some(VALUES_FILE)
        };
        let mut commits = Vec::new();
        for earlier in listed {
            let mut files = if earlier == commit { Vec::new() } else { log.changed_files(earlier, commit)? };
            files.retain(|file| !is_own(file));
            commits.push((earlier.clone(), files));
        }
        Ok(Self { commits, is_complete })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_complete && self.commits.iter().all(|(_, files)| files.is_empty())
    }

    /// The tool need not have the last commits if they change only documentation. A fix can undo
    /// an earlier commit, so the sum of all changes says nothing.
    pub(super) fn lookup(&self, app: &AppInputs, of_other_apps: &[TreePath]) -> Option<CommitLookup> {
        let reach = |files: &[TreePath]| files.iter().map(|file| app.reach(file, of_other_apps)).max();
        let reaches = Vec::from_iter(self.commits.iter().map(|(_, files)| reach(files).unwrap_or(FileReach::Never)));
        let equal = reaches.iter().take_while(|reach| **reach == FileReach::Never).count();
        let files = match reaches.iter().max()? {
            FileReach::Never if self.is_complete => return None,
            FileReach::Unlikely if self.is_complete => ChangedFiles::OfOtherApp,
            _ => ChangedFiles::Others,
        };
        let (last, _) = &self.commits[equal.saturating_sub(1)];
        Some(CommitLookup::new(last.clone(), self.commits[0].0.clone(), files))
    }
}
