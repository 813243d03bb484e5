//! The git commands of the demo, run with the `git` program as a person would.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::cli::exit::{ExitStatus, Failure, not_found, usage};

/// Settings of the clone. With these, commits by hand work on a machine where git was never used.
const CLONE_CONFIG: [(&str, &str); 4] =
    [("user.name", "You"), ("user.email", "you@example.com"), ("commit.gpgsign", "false"), ("pull.rebase", "true")];

/// The committer of all commits that the demo and its daemon make, so that others are recognized as
/// a person's. The daemon takes this address from the name of the cluster.
const COMMITTER: &str = "serin@demo.invalid";

/// Creates a bare repository and a clone of it, with an empty branch `main`.
pub(super) fn create_repository(repository: &Path, clone: &Path) -> Result<(), Failure> {
    let root = Path::new("/");
    git(root, &["init", "--quiet", "--bare", utf8(repository)?])?;
    // Older versions of git do not have `init --initial-branch`.
    git(repository, &["symbolic-ref", "HEAD", "refs/heads/main"])?;
    git(root, &["clone", "--quiet", utf8(repository)?, utf8(clone)?])?;
    git(clone, &["symbolic-ref", "HEAD", "refs/heads/main"])?;
    CLONE_CONFIG.iter().try_for_each(|(name, value)| git(clone, &["config", name, value]).map(drop))
}

/// Finds a commit or a change that a person made in a repository. Returns its description.
pub(super) fn find_own_work(repository: &Path) -> Result<Option<String>, Failure> {
    let log = git(repository, &["log", "--all", "--format=%ce %s"])?;
    let mut others = log.lines().filter_map(|line| line.split_once(' ')).filter(|(email, _)| *email != COMMITTER);
    if let Some((_, subject)) = others.next() {
        return Ok(Some(format!("the commit {subject:?}")));
    }
    let is_bare = !repository.join(".git").exists();
    let changes = if is_bare { String::new() } else { git(repository, &["status", "--porcelain"])? };
    Ok(changes.lines().next().and_then(|line| line.get(3..)).map(|file| format!("changes in {file}")))
}

fn utf8(path: &Path) -> Result<&str, Failure> {
    let message = || format!("invalid directory name {path:?}: must be UTF-8");
    path.to_str().ok_or_else(|| usage(message()))
}

/// Runs git in a directory and returns its stdout.
pub(super) fn git(directory: &Path, arguments: &[&str]) -> Result<String, Failure> {
    run(Command::new("git"), "git", directory, arguments)
}

/// The same for a command of Serin.
pub(super) fn serin(directory: &Path, arguments: &[&str]) -> Result<String, Failure> {
    run(Command::new(std::env::current_exe().map_err(Failure::internal)?), "serin", directory, arguments)
}

/// The command ignores the configuration of the machine and of the user.
fn run(mut command: Command, program: &str, directory: &Path, arguments: &[&str]) -> Result<String, Failure> {
    let is_setting = |name: &str| name.starts_with("GIT_") || name.starts_with("SERIN_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_setting(&name.to_string_lossy())) {
        command.env_remove(name);
    }
    command.envs([("GIT_CONFIG_GLOBAL", "/dev/null"), ("GIT_CONFIG_NOSYSTEM", "1"), ("LC_ALL", "C.UTF-8")]);
    command.envs([("GIT_COMMITTER_EMAIL", COMMITTER), ("KUBECONFIG", "/dev/null")]);
    // In its own process group, Ctrl-C does not interrupt it.
    command.current_dir(directory).args(arguments).stdin(Stdio::null()).process_group(0);
    let subcommand = arguments.first().copied().unwrap_or_default();
    let output = command.output().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            let message = "git not found\n  hint: install it, see https://git-scm.com";
            not_found(message)
        }
        _ => Failure::message(ExitStatus::Internal, format!("{program} {subcommand} failed: {error}")),
    })?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    let message = format!("{program} {subcommand} failed: {}", text(&output.stderr).trim());
    Err(Failure::message(ExitStatus::Internal, message))
}
