//! Runs git and other programs in a child process.
//!
//! A hostile server can make git use any amount of memory, disk space and time. The child has
//! limits for each of them, so Serin keeps running.

use std::io::Read as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// Time limits for a git server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkLimits {
    /// To open a connection.
    pub connect: Duration,
    /// To receive the next data. Servers send nothing while a hook runs.
    pub silence: Duration,
    /// For a whole call, such as a first clone.
    pub total: Duration,
}

impl Default for NetworkLimits {
    /// In 15 minutes, a clone receives a gigabyte at 10 Mbit/s.
    fn default() -> Self {
        Self { connect: Duration::from_secs(10), silence: Duration::from_secs(60), total: Duration::from_secs(15 * 60) }
    }
}

/// Why a child process has failed.
#[derive(Debug, PartialEq, Eq)]
pub enum ChildFailure {
    /// It did not end in time.
    TimedOut(Duration),
    /// It has reported an error. The end of its output.
    Exit(String),
}

/// Runs the arguments as a command.
///
/// Each process gets 384 MiB of memory, and each file 2 GiB. To read an object later, Serin needs
/// as much memory as git, and stays below 512 MiB. A limit for the address space would end ordinary
/// fetches, because git maps its packs. Without the trap, a file that reaches the limit would kill
/// git before it can report the error.
///
/// When Serin closes its end of the pipe, `read` returns and the process group is killed. That also
/// happens when Serin itself is killed.
const LIMITED: &str = r#"
ulimit -d 393216; ulimit -f 4194304; trap '' XFSZ
exec 3<&0
{ read -r _; kill -KILL 0; } <&3 >/dev/null &
"$@" 3<&- </dev/null 2>&1
status=$?; kill $!; wait; exit $status"#;

/// How much of the output is kept. Errors are at its end.
const MAX_OUTPUT: usize = 4096;

/// Runs a program in `directory`, and returns the end of what it printed. Its environment is `PATH`
/// and `variables`.
///
/// `first` is the time limit for the first output, and `total` the one for everything after it.
pub fn run(
    directory: &Path,
    command: &[&str],
    variables: &[(String, String)],
    (first, total): (Duration, Duration),
) -> Result<String, ChildFailure> {
    let path = std::env::var_os("PATH").map(|path| ("PATH", path));
    let child = Command::new("sh")
        .args(["-c", LIMITED, "sh"])
        .args(command)
        .current_dir(directory)
        .env_clear()
        .envs(path)
        .envs(variables.iter().map(|(name, value)| (name, value)))
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut child = child.map_err(|error| ChildFailure::Exit(format!("cannot run sh: {error}")))?;
    let (stdin, mut stdout) = (child.stdin.take(), child.stdout.take());
    let (sender, first_output) = channel();
    let timer = thread::spawn(move || {
        let is_late = |limit: &Duration| first_output.recv_timeout(*limit) == Err(RecvTimeoutError::Timeout);
        let exceeded = [first, total].into_iter().find(is_late);
        drop(stdin);
        exceeded
    });
    let (mut output, mut chunk) = (Vec::new(), [0; MAX_OUTPUT]);
    // The output ends when all processes that could write it have ended.
    while let Some(length @ 1..) = stdout.as_mut().and_then(|stdout| stdout.read(&mut chunk).ok()) {
        if output.is_empty() {
            let _received = sender.send(());
        }
        output.extend_from_slice(&chunk[..length]);
        output.drain(..output.len().saturating_sub(MAX_OUTPUT));
    }
    let status = child.wait();
    drop(sender);
    let output = String::from_utf8_lossy(&output).into_owned();
    match timer.join() {
        Ok(Some(limit)) => Err(ChildFailure::TimedOut(limit)),
        _ if status.is_ok_and(|status| status.success()) => Ok(output),
        _ => Err(ChildFailure::Exit(output)),
    }
}

/// Checks whether git is installed.
pub(super) fn check_git() -> Result<(), String> {
    let version = Command::new("git").arg("--version").output().map(|output| output.stdout).unwrap_or_default();
    check_version(&String::from_utf8_lossy(&version))
}

/// Checks the output of `git --version`.
fn check_version(output: &str) -> Result<(), String> {
    let Some(version) = output.split_whitespace().nth(2) else {
        return Err("git not found: install git 2.39 or newer".to_owned());
    };
    let mut numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    match (numbers.next(), numbers.next()) {
        (Some(major), Some(minor)) if (major, minor) < (2, 39) => {
            Err(format!("git {version} is too old: install git 2.39 or newer"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);
    const SHORT: Duration = Duration::from_millis(200);

    fn sh(script: &str, limits: (Duration, Duration)) -> Result<String, ChildFailure> {
        run(Path::new("/"), &["sh", "-c", script], &[("GREETING".to_owned(), "hello".to_owned())], limits)
    }

    #[test]
    fn the_end_of_the_output_is_kept() {
        assert_eq!(sh("echo $GREETING; echo error >&2", (LONG, LONG)), Ok("hello\nerror\n".to_owned()));
        let long = sh("head -c 100000 /dev/zero | tr '\\0' x; echo end; exit 3", (LONG, LONG));
        assert!(matches!(long, Err(ChildFailure::Exit(output)) if output.len() == 4096 && output.ends_with("xend\n")));
        assert_eq!(sh("env | grep -c CARGO", (LONG, LONG)), Err(ChildFailure::Exit("0\n".to_owned())));
    }

    #[test]
    fn a_late_child_is_killed_with_its_own_children() {
        // The output would end after a minute.
        assert_eq!(sh("sleep 60 & sleep 60", (SHORT, LONG)), Err(ChildFailure::TimedOut(SHORT)));
        assert_eq!(sh("echo; sleep 60 & sleep 60", (LONG, SHORT)), Err(ChildFailure::TimedOut(SHORT)));
    }

    #[test]
    fn memory_and_files_are_limited() {
        assert_eq!(sh("ulimit -d", (LONG, LONG)), Ok("393216\n".to_owned()));
        let full = sh("dd if=/dev/zero of=serin-limit-test bs=1048576 seek=3072 count=1", (LONG, LONG));
        assert!(matches!(full, Err(ChildFailure::Exit(output)) if output.contains("File too large")));
    }

    #[test]
    fn a_missing_or_old_git_is_reported() {
        assert_eq!(check_version(""), Err("git not found: install git 2.39 or newer".to_owned()));
        assert_eq!(
            check_version("git version 2.9.1\n"),
            Err("git 2.9.1 is too old: install git 2.39 or newer".to_owned())
        );
        for version in ["2.39.5 (Apple Git-154)", "2.50.rc1", "3.0"] {
            assert_eq!(check_version(&format!("git version {version}\n")), Ok(()));
        }
    }
}
