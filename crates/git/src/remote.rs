//! Fetches from a remote to the mirror and pushes to it, with the git program.
//!
//! The output of git only decides about messages. Another call finds out whether a branch exists,
//! or whether a push has arrived.

use std::path::Path;
use std::time::Duration;

use git2::{ErrorClass, ErrorCode, Oid, Repository};
use parking_lot::Mutex;

use super::access::{Access, Secret, SecretLocation};
use super::address::RepoAddress;
use super::command::{self, ChildFailure, NetworkLimits};
use super::environment::GitEnvironment;
use super::error::{GitFailure, RepositoryError};
use super::failure::refusal;
use serin_base::ids::BranchName;
use serin_base::text::one_line;

/// A remote repository, and how to reach it.
#[derive(Debug)]
pub(super) struct Remote {
    pub(super) address: RepoAddress,
    pub(super) access: Access,
    pub(super) limits: NetworkLimits,
    /// The last token of a [`TokenIssuer`](super::TokenIssuer).
    pub(super) issued: Mutex<Option<Secret>>,
}

/// How much history to fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depth {
    /// All commits since those that the mirror has.
    Since,
    /// Only the requested commit.
    Tip,
    /// The full history.
    Whole,
}

/// The result of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchResult {
    /// The ref of the mirror is where the one of the remote is.
    Updated,
    /// The remote does not have the ref. Nothing has changed in the mirror.
    Missing,
}

/// Why a push has failed.
#[derive(Debug)]
pub(super) enum PushFailure {
    /// The server has refused it, for this reason.
    Refused(String),
    /// It may have arrived or not.
    Failed(RepositoryError),
}

impl Remote {
    /// Fetches a ref of the remote (a full name, or the id of a commit) to the ref `target` of the
    /// mirror.
    pub(super) fn fetch(
        &self,
        mirror: &Path,
        source: &str,
        target: &str,
        depth: Depth,
    ) -> Result<FetchResult, GitFailure> {
        let refs = format!("+{source}:{target}");
        let mut arguments = vec!["fetch", "--progress", "--no-tags", "--no-write-fetch-head", "--update-shallow"];
        match depth {
            Depth::Since => {}
            Depth::Tip => arguments.push("--depth=1"),
            // As `--unshallow`, which fails if the mirror is complete.
            Depth::Whole => arguments.push("--depth=2147483647"),
        }
        arguments.extend([self.address.as_str(), &refs]);
        let environment = self.environment(mirror)?;
        let failure = match self.git(&environment, &arguments, self.first_answer()) {
            Ok(_) => return Ok(FetchResult::Updated),
            Err(failure @ ChildFailure::TimedOut(_)) => return Err(self.error(&environment, failure).into()),
            Err(failure) => failure,
        };
        if source.starts_with("refs/") && self.list(mirror, source)?.is_empty() {
            return Ok(FetchResult::Missing);
        }
        // The server answers, so the mirror may be damaged.
        let is_complete = self.git(&environment, &["rev-list", "--objects", "--all", "--quiet"], self.limits.total);
        if let Err(ChildFailure::Exit(_)) = is_complete {
            return Err(git2::Error::new(ErrorCode::NotFound, ErrorClass::Odb, "objects are missing").into());
        }
        Err(self.error(&environment, failure).into())
    }

    /// Clones a branch into a `directory` of the mirror. Returns whether that has worked. A fetch
    /// tells more about a failure.
    pub(super) fn clone_branch(&self, mirror: &Path, branch: &BranchName, directory: &str) -> Result<bool, GitFailure> {
        let branch = format!("--branch={branch}");
        let mut arguments = vec!["clone", "--progress", "--bare", "--no-local", "--no-tags", "--template="];
        arguments.extend(["--single-branch", &branch, self.address.as_str(), directory]);
        let environment = self.environment(mirror)?;
        match self.git(&environment, &arguments, self.first_answer()) {
            Err(failure @ ChildFailure::TimedOut(_)) => Err(self.error(&environment, failure).into()),
            result => Ok(result.is_ok()),
        }
    }

    /// The full names of branches or tags that match a pattern such as `refs/heads/*`. Only the
    /// last ones, if there are more than about fifty.
    pub(super) fn list(&self, mirror: &Path, pattern: &str) -> Result<Vec<String>, RepositoryError> {
        let environment = self.environment(mirror)?;
        // Without this option, the server lists all refs.
        let kind = if pattern.starts_with("refs/tags/") { "--tags" } else { "--heads" };
        let listed = self.git(&environment, &["ls-remote", kind, self.address.as_str(), pattern], self.first_answer());
        let listed = listed.map_err(|failure| self.error(&environment, failure))?;
        Ok(listed.lines().filter_map(|line| Some(line.split_once('\t')?.1.to_owned())).collect())
    }

    /// Pushes `new` to `branch` (a full ref name) if the branch is at `expected`. Never removes a
    /// commit from the branch.
    pub(super) fn push(
        &self,
        mirror: &Repository,
        branch: &str,
        new: Oid,
        expected: Option<Oid>,
    ) -> Result<(), PushFailure> {
        // Check the ancestry here, because `--force-with-lease` would also accept a commit that is
        // not based on the tip.
        if expected.is_some_and(|expected| !mirror.graph_descendant_of(new, expected).unwrap_or(false)) {
            return Err(PushFailure::Refused(format!("{new} is not based on the tip of the branch")));
        }
        self.replace(mirror, branch, Some(new), expected)
    }

    /// Moves `branch` from `expected` to any commit. `None` deletes it.
    pub(super) fn replace(
        &self,
        mirror: &Repository,
        branch: &str,
        new: Option<Oid>,
        expected: Option<Oid>,
    ) -> Result<(), PushFailure> {
        let environment = self.environment(mirror.path()).map_err(PushFailure::Failed)?;
        let [new, expected] = [new, expected].map(|id| id.map_or_else(String::new, |id| id.to_string()));
        let (lease, refs) = (format!("--force-with-lease={branch}:{expected}"), format!("{new}:{branch}"));
        // Prints nothing before the hooks of the server have ended.
        let pushed =
            self.git(&environment, &["push", "--porcelain", &lease, self.address.as_str(), &refs], self.limits.total);
        let Err(failure) = pushed else { return Ok(()) };
        if let ChildFailure::Exit(output) = &failure
            && let Some(why) = refusal(&environment.clean(output))
        {
            return Err(PushFailure::Refused(why));
        }
        let is_refused = matches!(&failure, ChildFailure::Exit(output) if has_sent_nothing(output));
        Err(match self.error(&environment, failure) {
            error if is_refused => PushFailure::Refused(error.why()),
            error @ (RepositoryError::Unauthorized { .. } | RepositoryError::NotFound { .. }) => {
                PushFailure::Refused(error.why())
            }
            error => PushFailure::Failed(error),
        })
    }

    /// Checks whether an allowed key has signed a commit, if signatures are required.
    pub(super) fn verify(&self, mirror: &Path, commit: Oid) -> Result<(), RepositoryError> {
        let Some(signers) = &self.access.allowed_signers else { return Ok(()) };
        let mut environment = self.environment(mirror)?;
        // The pod may have no other writable directory.
        environment.variables.push(("TMPDIR".to_owned(), mirror.display().to_string()));
        let (file, commit) = (format!("gpg.ssh.allowedSignersFile={}", signers.display()), commit.to_string());
        // The keyrings of other programs do not count.
        let others = ["-c", "gpg.openpgp.program=false", "-c", "gpg.x509.program=false"];
        let arguments = [&["-c", &file], &others[..], &["verify-commit", &commit]].concat();
        let why = match self.git(&environment, &arguments, self.limits.total) {
            Ok(_) => return Ok(()),
            Err(ChildFailure::Exit(output)) if !output.trim().is_empty() => one_line(&output),
            Err(ChildFailure::Exit(_)) => "no ssh signature".to_owned(),
            Err(ChildFailure::TimedOut(_)) => "git did not check its signature in time".to_owned(),
        };
        Err(RepositoryError::Unsigned { why: format!("not signed by a key in {}: {why}", signers.display()) })
    }

    /// Deletes all objects that no ref reaches, and merges the others into one pack. Must not run
    /// beside a call that creates objects.
    pub(super) fn collect_garbage(&self, mirror: &Path) -> Result<(), RepositoryError> {
        let environment = self.environment(mirror)?;
        let done = self.git(&environment, &["gc", "--quiet", "--force", "--prune=now"], self.limits.total);
        done.map(drop).map_err(|failure| self.error(&environment, failure))
    }

    fn environment<'a>(&self, mirror: &'a Path) -> Result<GitEnvironment<'a>, RepositoryError> {
        let token = self.issued.lock().clone().map(SecretLocation::Issued).or_else(|| self.access.token.clone());
        GitEnvironment::new(&self.address, &Access { token, ..self.access.clone() }, &self.limits, mirror)
            .map_err(|why| RepositoryError::Credentials { address: self.address.to_string(), why })
    }

    /// The time limit to connect and to receive the first data.
    fn first_answer(&self) -> Duration {
        self.limits.connect + self.limits.silence
    }

    /// Runs git in the mirror. `first_output` is the time limit for its first output.
    fn git(
        &self,
        environment: &GitEnvironment<'_>,
        arguments: &[&str],
        first_output: Duration,
    ) -> Result<String, ChildFailure> {
        let mut command = vec!["git"];
        command.extend(arguments);
        // Git does not pass its settings on to the program that it starts in a local repository.
        match arguments {
            _ if self.address.local_path().is_none() => {}
            ["push", ..] => command.insert(2, "--receive-pack=git -c safe.directory='*' receive-pack"),
            ["fetch" | "clone" | "ls-remote", ..] => {
                command.insert(2, "--upload-pack=git -c safe.directory='*' upload-pack");
            }
            _ => {}
        }
        let limits = (first_output, self.limits.total);
        let done = command::run(environment.mirror, &command, &environment.variables, limits);
        if done.is_err() {
            delete_unfinished_packs(environment.mirror);
        }
        done
    }
}

/// Whether a push with this output has ended before the server took any of it. Each host has its
/// own message for a read-only key, so only the messages of git itself count.
fn has_sent_nothing(output: &str) -> bool {
    const BEFORE_THE_COMMITS: [&str; 3] =
        ["Could not read from remote repository", "fatal: remote error:", "RPC failed; HTTP 4"];
    BEFORE_THE_COMMITS.iter().any(|words| output.contains(words))
}

/// Deletes the packs that a failed fetch has left.
pub(super) fn delete_unfinished_packs(mirror: &Path) {
    for entry in std::fs::read_dir(mirror.join("objects/pack")).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with("tmp_") {
            // The next call tries again.
            let _removed = std::fs::remove_file(entry.path());
        }
    }
}
