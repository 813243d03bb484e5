//! The clone in which a command commits, with the user's own git.
//!
//! Only the files of the commit change. If a commit or a push fails, the clone is as it was before.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cli::common::connect::{TemporaryDirectory, repository_failure};
use crate::cli::common::user_git::{read_git, run_git, user_git};
use crate::cli::exit::{ExitStatus, Failure, usage};
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_base::text::counted;
use serin_base::text::without_controls;
use serin_git::checkout::Checkout;

/// How much of the history a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloneDepth {
    /// The last commit.
    Tip,
    /// All commits.
    All,
}

/// The branch that Serin follows.
struct Upstream {
    remote: String,
    branch: BranchName,
}

/// What happened to a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    /// It is on the branch that Serin follows.
    Pushed,
    /// The user pushes it.
    NotPushed,
    /// Somebody else has pushed first. The commit was undone.
    RemoteMoved,
}

/// The new contents of files.
pub(crate) type FileContents = BTreeMap<TreePath, Vec<u8>>;

/// A commit that is not pushed yet.
pub(crate) struct UnpushedCommit {
    pub(crate) commit: CommitSha,
    base: CommitSha,
    /// The files as they were before, which may have had uncommitted changes. `None`: a new file.
    before: BTreeMap<TreePath, Option<Vec<u8>>>,
    /// The entries of these files in the user's index, in the format of `git ls-files --stage`.
    staged: String,
}

pub(crate) struct UserClone {
    root: PathBuf,
    /// `None`: the user pushes the commit.
    upstream: Option<Upstream>,
    temporary: Option<TemporaryDirectory>,
}

impl UserClone {
    /// The clone that contains `directory`. Without a branch, the user pushes the commit.
    pub(crate) fn around(directory: &Path, branch: Option<BranchName>) -> Result<Self, Failure> {
        let checkout = Checkout::find(directory).map_err(repository_failure)?;
        if !checkout.is_clone() || !checkout.has_working_tree() {
            return Err(usage("--repo is required outside of a clone"));
        }
        let root = checkout.root().to_path_buf();
        let upstream = branch.map(|branch| Upstream { remote: checkout.remote_of(branch.as_str()), branch });
        Ok(Self { root, upstream, temporary: None })
    }

    /// A new clone of `repository`, which is deleted afterwards.
    pub(crate) fn temporary(
        repository: &str,
        here: &Path,
        branch: BranchName,
        depth: CloneDepth,
    ) -> Result<Self, Failure> {
        let temporary = temporary_directory()?;
        let root = temporary.0.clone();
        let mut clone = user_git(here, &["clone", "--quiet", "--single-branch", "--origin", "origin"]);
        clone.args(["--branch", branch.as_str()]);
        if depth == CloneDepth::Tip {
            clone.arg("--depth=1");
        }
        read_git(clone.arg("--").arg(repository).arg(&root)).map_err(unavailable)?;
        Ok(Self { root, upstream: Some(Upstream { remote: "origin".to_owned(), branch }), temporary: Some(temporary) })
    }

    /// A temporary clone without branches. The caller fetches those that it needs.
    pub(crate) fn empty(repository: &str) -> Result<Self, Failure> {
        let temporary = temporary_directory()?;
        let clone = Self { root: temporary.0.clone(), upstream: None, temporary: Some(temporary) };
        clone.read(&["init", "--quiet"])?;
        clone.read(&["remote", "add", "--", clone.remote(), repository])?;
        Ok(clone)
    }

    /// Fetches the history that a shallow clone lacks. Returns whether it has got any.
    pub(crate) fn deepen(&self) -> bool {
        let fetch =
            |branch: &BranchName| self.read(&["fetch", "--quiet", "--unshallow", "--", self.remote(), branch.as_str()]);
        self.is_shallow() && self.config_branch().is_some_and(|branch| fetch(branch).is_ok())
    }

    pub(crate) fn is_shallow(&self) -> bool {
        self.read(&["rev-parse", "--is-shallow-repository"]).is_ok_and(|answer| answer == "true")
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    /// The branch that Serin follows. `None`: the user pushes the commit.
    pub(crate) fn config_branch(&self) -> Option<&BranchName> {
        self.upstream.as_ref().map(|upstream| &upstream.branch)
    }

    pub(crate) fn remote(&self) -> &str {
        self.upstream.as_ref().map_or("origin", |upstream| &upstream.remote)
    }

    /// The address of the remote repository. Empty if there is none.
    pub(crate) fn address(&self) -> String {
        self.read(&["remote", "get-url", self.remote()]).unwrap_or_default()
    }

    pub(crate) fn git(&self, arguments: &[&str]) -> Command {
        user_git(&self.root, arguments)
    }

    pub(crate) fn read(&self, arguments: &[&str]) -> Result<String, Failure> {
        read_git(&mut self.git(arguments)).map_err(not_ready)
    }

    /// The branch that gets the commit.
    pub(crate) fn branch(&self) -> Result<String, Failure> {
        read_git(&mut self.git(&["symbolic-ref", "--short", "HEAD"])).map_err(|_| {
            let branch = self.upstream.as_ref().map_or("BRANCH", |upstream| upstream.branch.as_str());
            not_ready("no branch is checked out (detached HEAD)".to_owned()).hint(&format!("run git switch {branch}"))
        })
    }

    /// The commit to build on: the newest one that Serin can see, or the one that is checked out if
    /// the user pushes. Fails if the clone is not ready for a commit.
    pub(crate) fn tip(&self) -> Result<CommitSha, Failure> {
        let checked_out = self.branch()?;
        if self.read(&["rev-parse", "--quiet", "--verify", "MERGE_HEAD"]).is_ok() {
            return Err(not_ready("a merge is in progress".to_owned()).hint("commit it, or run git merge --abort"));
        }
        let Some(upstream) = &self.upstream else { return self.read(&["rev-parse", "HEAD"]).map(CommitSha::new) };
        let branch = &upstream.branch;
        if checked_out != branch.as_str() {
            let why = format!("branch {checked_out} is checked out, and not {branch}");
            let hint = format!(
                "run git switch {branch}; if Serin follows {checked_out}, add --branch {checked_out}; to commit \
                 to {checked_out} only, add --no-push"
            );
            return Err(not_ready(why).hint(&hint));
        }
        let tip = self.fetch(upstream)?;
        let own = self.read(&["rev-list", "--count", &format!("{tip}..HEAD")])?;
        if own != "0" {
            let why = format!("{branch} has {} that would be pushed too", counted(own, "other commit"));
            let hint = format!(
                "run git pull --rebase and git push first, or drop them with git reset --keep {tip}; to push all commits \
                 yourself, add --no-push"
            );
            return Err(not_ready(why).hint(&hint));
        }
        Ok(tip)
    }

    fn fetch(&self, Upstream { remote, branch }: &Upstream) -> Result<CommitSha, Failure> {
        let tracking = format!("refs/remotes/{remote}/{branch}");
        let refs = format!("+refs/heads/{branch}:{tracking}");
        read_git(&mut self.git(&["fetch", "--quiet", "--no-write-fetch-head", remote, &refs])).map_err(unavailable)?;
        self.read(&["rev-parse", &tracking]).map(CommitSha::new)
    }

    /// A file at a commit or branch. `None`: file not found.
    pub(crate) fn file_at(&self, revision: &str, path: &str) -> Option<String> {
        self.read(&["cat-file", "blob", &format!("{revision}:{path}")]).ok()
    }

    /// A file as a checkout of the `commit` would write it.
    pub(crate) fn checked_out(&self, commit: &CommitSha, path: &TreePath) -> Result<Vec<u8>, Failure> {
        let read =
            self.git(&["cat-file", "--filters", &format!("{commit}:{path}")]).output().map_err(Failure::internal)?;
        if read.status.success() { Ok(read.stdout) } else { Err(not_ready(format!("git cannot read {path}"))) }
    }

    /// The last commit up to `tip` that has changed a file. `None`: the clone does not have it.
    pub(crate) fn last_change(&self, tip: &CommitSha, path: &TreePath) -> Option<String> {
        let shown = self.read(&["log", "-1", "--format=%h (%s)", tip.as_str(), "--", &literal(path)]);
        shown.ok().filter(|commit| !commit.is_empty() && !self.is_temporary())
    }

    /// The short hash of a commit, with its subject if the clone has it.
    pub(crate) fn describe(&self, commit: &CommitSha) -> String {
        let shown = self.read(&["log", "-1", "--format=%h (%s)", "--end-of-options", commit.as_str(), "--"]);
        without_controls(shown.as_deref().unwrap_or(commit.short()))
    }

    /// Whether a commit has the signature of an ssh key.
    pub(crate) fn is_signed(&self, commit: &CommitSha) -> bool {
        let commit = self.read(&["cat-file", "commit", commit.as_str()]).unwrap_or_default();
        let header = commit.split("\n\n").next().unwrap_or_default();
        header.contains("\ngpgsig -----BEGIN SSH SIGNATURE-----")
    }

    /// Whether `path` has changed after the commit `since`. `false` if the clone lacks that commit.
    pub(crate) fn has_changed(&self, path: &TreePath, since: &CommitSha, tip: &CommitSha) -> bool {
        let range = format!("{}..{}", since.as_str(), tip.as_str());
        let commits = self.read(&["rev-list", "-1", &range, "--", &literal(path)]);
        // `is_same` alone would report a missing commit as a change. The list alone would count
        // the first commit of a shallow clone.
        commits.is_ok_and(|commits| !commits.is_empty()) && !self.is_same(path, since, tip)
    }

    /// Whether a file is the same in two commits.
    pub(crate) fn is_same(&self, path: &TreePath, a: &CommitSha, b: &CommitSha) -> bool {
        self.read(&["diff", "--quiet", a.as_str(), b.as_str(), "--", &literal(path)]).is_ok()
    }

    pub(crate) fn check_unchanged(&self, path: &TreePath) -> Result<(), Failure> {
        let changes = self.read(&["status", "--porcelain", "--", &literal(path)])?;
        if changes.is_empty() {
            return Ok(());
        }
        Err(not_ready(format!("{path} has uncommitted changes")).hint("commit or stash them first"))
    }

    /// Commits files on top of `base`, the commit of [`Self::tip`], and nothing else. `contents`
    /// returns their new contents when `base` is checked out.
    pub(crate) fn commit(
        &self,
        base: &CommitSha,
        contents: impl Fn() -> Result<FileContents, Failure>,
        deleted: &[TreePath],
        message: &str,
    ) -> Result<UnpushedCommit, Failure> {
        self.read(&["merge", "--quiet", "--ff-only", base.as_str()])?;
        let files = contents()?;
        let paths = Vec::from_iter(deleted.iter().chain(files.keys()));
        paths.iter().try_for_each(|path| self.check_link(path))?;
        let staged = &["ls-files", "--stage", "-z", "--"];
        let staged = read_git(self.git(staged).args(paths.iter().copied().map(literal))).map_err(not_ready)?;
        let mut new = UnpushedCommit { commit: base.clone(), base: base.clone(), before: BTreeMap::new(), staged };
        let written = self.write(&paths, &files, &mut new.before);
        let is_written = written.is_ok();
        let Err(failure) = written.and_then(|()| self.commit_files(&paths, message)) else {
            new.commit = self.read(&["rev-parse", "HEAD"]).map(CommitSha::new)?;
            return Ok(new);
        };
        let hints = if is_written { self.keep_changes(&files)? } else { Vec::new() };
        self.restore(&new)?;
        let verb = if paths.len() == 1 { "is" } else { "are" };
        let files = paths.into_iter().map(TreePath::as_str).collect::<Vec<_>>().join(" and ");
        let failure = not_ready(format!("{}; {files} {verb} unchanged", failure.text()));
        Err(hints.iter().fold(failure, |failure, hint| failure.hint(hint)))
    }

    /// Deletes those of the `paths` that the `files` lack.
    fn write(
        &self,
        paths: &[&TreePath],
        files: &FileContents,
        before: &mut BTreeMap<TreePath, Option<Vec<u8>>>,
    ) -> Result<(), Failure> {
        for &path in paths {
            let file = self.root.join(path.as_str());
            let failed = |error| not_ready(format!("cannot change {}: {error}", file.display()));
            let old = if file.exists() { Some(fs::read(&file).map_err(failed)?) } else { None };
            file.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
            before.insert(path.clone(), old);
            files
                .get(path)
                .map_or_else(|| fs::remove_file(&file), |contents| fs::write(&file, contents))
                .map_err(failed)?;
        }
        Ok(())
    }

    fn commit_files(&self, files: &[&TreePath], message: &str) -> Result<(), Failure> {
        let paths = || files.iter().copied().map(literal);
        // Git commits a new file only after it was added.
        let written = files.iter().copied().filter(|path| self.root.join(path.as_str()).exists());
        read_git(self.git(&["add", "--intent-to-add", "--"]).args(written.map(literal))).map_err(not_ready)?;
        let commit = &["commit", "--quiet", "--only", "--message", message, "--"];
        run_git(self.git(commit).args(paths())).map_err(not_ready)
    }

    /// Stores the files that were changed during the commit, by a hook or by a person while the
    /// hook ran. Returns where they are.
    fn keep_changes(&self, files: &FileContents) -> Result<Vec<String>, Failure> {
        let mut kept = Vec::new();
        for (path, written) in files {
            if fs::read(self.root.join(path.as_str())).is_ok_and(|now| now != *written) {
                let blob = self.read(&["hash-object", "-w", "--no-filters", "--", path.as_str()])?;
                kept.push(format!("a hook has changed {path}; to see that version, run git show {}", &blob[..10]));
            }
        }
        Ok(kept)
    }

    /// A file that the commit has although it was not planned. A hook may add all files that the
    /// user has changed.
    pub(crate) fn added_file(&self, new: &UnpushedCommit) -> Result<Option<String>, Failure> {
        let changed =
            self.read(&["diff", "--name-only", "--no-renames", "-z", new.base.as_str(), new.commit.as_str()])?;
        let is_planned = |path: &str| new.before.contains_key(&TreePath::new(path));
        Ok(changed.split_terminator('\0').find(|path| !is_planned(path)).map(str::to_owned))
    }

    /// Undoes a commit. Its files are as they were before. Fails if the user has changed the clone
    /// in the meantime.
    pub(crate) fn undo(&self, new: &UnpushedCommit) -> Result<(), Failure> {
        let UnpushedCommit { commit, base, before, .. } = new;
        let mut changes = self.git(&["diff", "--quiet", commit.as_str(), "--"]);
        // Git refuses the update if another commit is checked out now.
        let is_reset = read_git(changes.args(before.keys().map(literal))).is_ok()
            && self.read(&["update-ref", "-m", "serin: undo", "HEAD", base.as_str(), commit.as_str()]).is_ok();
        if !is_reset {
            let why = format!("the clone has changed in the meantime, so commit {} was not undone", commit.short());
            return Err(not_ready(why).hint("git log shows where it is; push it, or remove it with git revert"));
        }
        self.restore(new)
    }

    /// Restores the files of a commit, and what was staged of them.
    fn restore(&self, UnpushedCommit { base, before, staged, .. }: &UnpushedCommit) -> Result<(), Failure> {
        if before.is_empty() {
            // Without a path, git would reset everything.
            return Ok(());
        }
        let mut reset = self.git(&["reset", "--quiet", base.as_str(), "--"]);
        read_git(reset.args(before.keys().map(literal))).map_err(not_ready)?;
        for entry in staged.split_terminator('\0') {
            let Some((mode, rest)) = entry.split_once(' ') else { continue };
            let Some((blob, path)) = rest.split_once(" 0\t") else { continue };
            self.read(&["update-index", "--add", "--cacheinfo", &format!("{mode},{blob},{path}")])?;
        }
        for (path, before) in before {
            let file = self.root.join(path.as_str());
            if fs::read(&file).ok() == *before {
                continue;
            }
            let restored = match before {
                Some(contents) => fs::write(&file, contents),
                None => fs::remove_file(&file),
            };
            restored.map_err(|error| not_ready(format!("cannot restore {}: {error}", file.display())))?;
        }
        Ok(())
    }

    /// Refuses a path with a symbolic link. Its target can be outside of the clone.
    fn check_link(&self, path: &TreePath) -> Result<(), Failure> {
        let file = self.root.join(path.as_str());
        match file.ancestors().take_while(|above| *above != self.root).find(|above| above.is_symlink()) {
            Some(link) => Err(not_ready(format!("{} is a symbolic link", link.display()))
                .hint("replace it with the file, or edit the file by hand")),
            None => Ok(()),
        }
    }

    /// Pushes a commit to the branch of a pull request, and undoes it here.
    pub(crate) fn push_for_review(&self, new: &UnpushedCommit, branch: &BranchName) -> Result<(), Failure> {
        let refs = format!("+{}:refs/heads/{branch}", new.commit);
        let pushed = run_git(&mut self.git(&["push", "--quiet", self.remote(), &refs]));
        self.undo(new)?;
        pushed.map_err(|why| unavailable(format!("{why}, so no pull request was opened")))
    }

    /// Pushes a commit, or undoes it.
    pub(crate) fn push(&self, new: &UnpushedCommit) -> Result<PushOutcome, Failure> {
        let Some(upstream) = &self.upstream else { return Ok(PushOutcome::NotPushed) };
        let refs = format!("{}:refs/heads/{}", new.commit, upstream.branch);
        let Err(why) = run_git(&mut self.git(&["push", "--quiet", &upstream.remote, &refs])) else {
            return Ok(PushOutcome::Pushed);
        };
        let tip = self.fetch(upstream);
        // The answer to a push can be lost.
        if let Ok(tip) = &tip
            && self.read(&["merge-base", "--is-ancestor", new.commit.as_str(), tip.as_str()]).is_ok()
        {
            return Ok(PushOutcome::Pushed);
        }
        self.undo(new)?;
        match tip {
            Ok(tip) if tip != new.base => Ok(PushOutcome::RemoteMoved),
            _ => {
                let hint =
                    "if people cannot push to it, add --pull-request, or commit to another branch with --no-push";
                Err(unavailable(format!("{why}, and the commit to {} was undone", upstream.branch)).hint(hint))
            }
        }
    }
}

/// A path as an argument of git: the name of a file may contain `*`.
pub(crate) fn literal(path: &TreePath) -> String {
    format!(":(literal){path}")
}

fn temporary_directory() -> Result<TemporaryDirectory, Failure> {
    let root = std::env::temp_dir().join(format!("serin-commit-{}", std::process::id()));
    // Nobody else may write to it: git runs the hooks of a clone.
    let created = DirBuilder::new().mode(0o700).create(&root);
    created.map_err(|error| {
        Failure::message(ExitStatus::Internal, format!("cannot create {}: {error}", root.display()))
    })?;
    Ok(TemporaryDirectory(root))
}

/// The clone is in a state in which nothing can be committed.
pub(crate) fn not_ready(why: String) -> Failure {
    Failure::message(ExitStatus::Findings, why)
}

fn unavailable(why: String) -> Failure {
    Failure::message(ExitStatus::Unavailable, why)
}
