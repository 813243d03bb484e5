//! The questions about the history for which git's own commands are the fastest.

use crate::cli::common::clone::UserClone;
use crate::cli::exit::Failure;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_report::commit_lookup::Descendants;

pub trait GitLog {
    /// The last fetched commit of a branch.
    fn fetched_tip(&self, branch: &BranchName) -> Option<CommitSha>;

    /// The commits that the clone has fetched as the tip of a branch, lately.
    fn earlier_tips(&self, branch: &BranchName) -> Vec<CommitSha>;

    /// The newest commits that `tip` contains and `since` does not, newest first.
    fn commits(&self, since: Option<&CommitSha>, tip: &CommitSha, limit: usize) -> Result<Vec<CommitSha>, Failure>;

    /// The commits between a `commit` and these `tips`, which the clone may lack.
    fn descendants(&self, commit: &CommitSha, tips: &[CommitSha]) -> Result<Descendants, Failure>;

    fn parents(&self, commit: &CommitSha) -> Vec<CommitSha>;

    fn merge_base(&self, one: &CommitSha, other: &CommitSha) -> Option<CommitSha>;

    /// The files and submodules that differ between two commits.
    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure>;

    fn contains(&self, tip: &CommitSha, commit: &CommitSha) -> bool {
        self.merge_base(tip, commit).as_ref() == Some(commit)
    }
}

impl UserClone {
    pub(crate) fn resolve(&self, revision: &str) -> Option<CommitSha> {
        let name = format!("{revision}^{{commit}}");
        self.read(&["rev-parse", "--verify", "--quiet", "--end-of-options", &name]).ok().map(CommitSha::new)
    }

    /// Anybody who can push may write a status branch, so `revisions` must not count as options.
    fn list_commits(&self, options: &[&str], revisions: &[&str]) -> Result<Vec<CommitSha>, Failure> {
        let listed = self.read(&[&["rev-list"], options, &["--end-of-options"], revisions, &["--"]].concat())?;
        Ok(listed.lines().map(CommitSha::new).collect())
    }
}

impl GitLog for UserClone {
    fn fetched_tip(&self, branch: &BranchName) -> Option<CommitSha> {
        self.resolve(&self.tracking(branch.as_str()))
    }

    fn earlier_tips(&self, branch: &BranchName) -> Vec<CommitSha> {
        self.list_commits(&["--walk-reflogs", "--max-count=100"], &[&self.tracking(branch.as_str())])
            .unwrap_or_default()
    }

    fn commits(&self, since: Option<&CommitSha>, tip: &CommitSha, limit: usize) -> Result<Vec<CommitSha>, Failure> {
        let range = since.map_or_else(|| tip.to_string(), |since| format!("{since}..{tip}"));
        self.list_commits(&[&format!("--max-count={}", i32::try_from(limit).unwrap_or(-1))], &[&range])
    }

    fn descendants(&self, commit: &CommitSha, tips: &[CommitSha]) -> Result<Descendants, Failure> {
        let end = format!("^{commit}");
        let revisions = Vec::from_iter(tips.iter().map(CommitSha::as_str).chain([end.as_str()]));
        let later = self.list_commits(&["--ancestry-path", "--topo-order", "--ignore-missing"], &revisions)?;
        Ok(Descendants::new(commit, later))
    }

    fn parents(&self, commit: &CommitSha) -> Vec<CommitSha> {
        let listed = self.read(&["rev-parse", &format!("{commit}^@")]).unwrap_or_default();
        listed.lines().map(CommitSha::new).collect()
    }

    fn merge_base(&self, one: &CommitSha, other: &CommitSha) -> Option<CommitSha> {
        self.read(&["merge-base", "--", one.as_str(), other.as_str()]).ok().map(CommitSha::new)
    }

    fn changed_files(&self, since: &CommitSha, commit: &CommitSha) -> Result<Vec<TreePath>, Failure> {
        let listed = self.read(&["diff-tree", "-r", "--name-only", "-z", since.as_str(), commit.as_str()])?;
        Ok(listed.split_terminator('\0').map(TreePath::new).collect())
    }
}
