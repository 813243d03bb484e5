//! Finds the revert of a rejected version, and the files that undo it.

use super::AgentInGit;
use crate::cli::common::clone::{FileContents, UserClone, not_ready};
use crate::cli::exit::Failure;
use serin_api::workload::revert_paths;
use serin_base::ids::{CommitSha, TreePath};
use serin_manifest::decision::by_hand::ManualOutcome;

/// The commit that has removed the last rejected version of a followed Deployment from git.
#[derive(Clone, Debug)]
pub struct FoundRevert {
    pub(crate) commit: CommitSha,
    /// Whether a later commit has changed `revertPaths`, and so perhaps the version.
    pub(crate) has_later_change: bool,
    /// Whether the status is older than the revert.
    pub(crate) is_unrecorded: bool,
}

/// The revert by Serin or by a person, unless it has been reverted itself. Only its message tells
/// it from a colleague's commit. `manifest` is the file of the agent.
pub(super) fn find_revert(
    agent: &AgentInGit,
    clone: &UserClone,
    tip: &CommitSha,
    manifest: &TreePath,
) -> Option<FoundRevert> {
    let recorded = &agent.deploy_record()?.changes.pushed;
    let rejected = agent.status.as_ref().ok()?.last_rejection()?;
    clone.deepen();
    // The commit of `serin abort` has the same trailers, but changes only the manifest.
    let others = format!(":(top,literal,exclude){manifest}");
    let newest_with = |texts: &[String]| {
        let patterns = Vec::from_iter(texts.iter().map(|text| format!("--grep={text}")));
        let mut arguments = vec!["rev-list", "-1", "--no-merges", "--fixed-strings", "--all-match"];
        arguments.extend(patterns.iter().map(String::as_str));
        arguments.extend([tip.as_str(), "--", ":/", &others]);
        clone.read(&arguments).ok().filter(|hash| !hash.is_empty()).map(CommitSha::new)
    };
    let revert_of = |commit: &CommitSha| newest_with(&[format!("This reverts commit {commit}")]);
    let trailers = [
        format!("Rollout-Agent: {}", agent.key),
        format!("Rollout-Id: {}", rejected.rollout),
        format!("Rollout-Outcome: {}", ManualOutcome::RolledBack.as_str()),
    ];
    let commit = newest_with(&trailers).or_else(|| revert_of(&rejected.candidate.commit.as_ref()?.hash))?;
    if revert_of(&commit).is_some() {
        return None;
    }
    let has_later_change = revert_paths(&agent.manifest).iter().any(|path| clone.has_changed(path, &commit, tip));
    let has_revert =
        |known: &CommitSha| clone.read(&["merge-base", "--is-ancestor", "--", commit.as_str(), known.as_str()]).is_ok();
    let is_unrecorded = recorded.as_ref().is_some_and(|known| !has_revert(known));
    Some(FoundRevert { commit, has_later_change, is_unrecorded })
}

/// The files that a `commit` has changed or deleted, as they were before it.
///
/// # Errors
/// If writing them on top of `tip` would not undo exactly that commit.
pub(super) fn files_before(clone: &UserClone, commit: &CommitSha, tip: &CommitSha) -> Result<FileContents, Failure> {
    let parent = CommitSha::new(format!("{commit}^"));
    let changes = clone.read(&["diff", "--name-status", "--no-renames", "-z", parent.as_str(), commit.as_str()])?;
    let fields = Vec::from_iter(changes.split_terminator('\0'));
    let mut files = FileContents::new();
    for change in fields.as_chunks::<2>().0 {
        let path = TreePath::new(change[1]);
        // The user has undone it.
        if clone.is_same(&path, &parent, tip) {
            continue;
        }
        if !matches!(change[0], "M" | "D") {
            return Err(cannot_undo(commit, &format!("it adds {path}")));
        }
        if !clone.is_same(&path, commit, tip) {
            return Err(cannot_undo(commit, &format!("a later commit has changed {path}")));
        }
        let contents = clone.checked_out(&parent, &path).map_err(|failure| cannot_undo(commit, failure.text()))?;
        files.insert(path, contents);
    }
    Ok(files)
}

pub(super) fn cannot_undo(commit: &CommitSha, why: &str) -> Failure {
    let commit = commit.short();
    not_ready(format!("cannot undo the revert {commit}, because {why}")).hint(&format!(
        "run `git pull` and `git revert {commit}`, then this command with --no-push, and then `git push`"
    ))
}
