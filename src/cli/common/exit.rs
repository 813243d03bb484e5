//! Exit codes, and the errors that lead to them.

use std::error::Error;
use std::process::ExitCode;

use serin_base::chain::Chain;

/// The exit codes. Scripts rely on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// Success.
    Ok = 0,
    /// Findings, differences, failed checks of `serin doctor`, or a commit that was not made.
    Findings = 1,
    /// The flags, variables or settings file are invalid.
    Usage = 2,
    /// An agent, file, branch or kind was not found, or a rollout to promote, abort, resume or
    /// retry.
    NotFound = 3,
    /// The cluster or the git server cannot be reached, or refused a request.
    Unavailable = 4,
    /// `serin wait`: a newer commit has replaced a change before it was live.
    Replaced = 5,
    /// `serin wait`: the time is over.
    TimedOut = 6,
    /// `serin wait`: Serin cannot know which release has the commit.
    Unknown = 7,
    /// A bug, or a failure of the machine (`EX_SOFTWARE` of `sysexits.h`).
    Internal = 70,
}

/// The exit codes in the help.
pub(crate) const HELP: &str = "\
Exit codes: 0 success, 1 findings, differences, failed checks or tests, or no commit,
2 invalid flags or settings, 3 not found, 4 cluster or git server unavailable, 70 internal error";

impl From<ExitStatus> for ExitCode {
    fn from(status: ExitStatus) -> Self {
        Self::from(status as u8)
    }
}

/// An error that ends a command.
#[derive(Debug)]
pub struct Failure {
    status: ExitStatus,
    message: String,
}

impl Failure {
    /// An error in the flags, variables or settings file.
    pub(crate) fn usage(error: impl Error + 'static) -> Self {
        Self::new(ExitStatus::Usage, error)
    }

    /// An error of the cluster or of the git server.
    pub(crate) fn unavailable(error: impl Error + 'static) -> Self {
        Self::new(ExitStatus::Unavailable, error)
    }

    /// An error that should not happen.
    pub(crate) fn internal(error: impl Error + 'static) -> Self {
        Self::new(ExitStatus::Internal, error)
    }

    /// An error with all its causes.
    pub(crate) fn new(status: ExitStatus, error: impl Error + 'static) -> Self {
        Self { status, message: Chain(&error).to_string() }
    }

    /// An error with this message.
    pub(crate) fn message(status: ExitStatus, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    /// The same error, with a hint on a line of its own.
    #[must_use]
    pub(crate) fn hint(self, hint: &str) -> Self {
        Self { message: format!("{}\n  hint: {hint}", self.message), ..self }
    }

    /// The exit code.
    pub(crate) fn status(&self) -> ExitStatus {
        self.status
    }

    /// The message, with hints on separate lines.
    pub fn text(&self) -> &str {
        &self.message
    }
}

pub(crate) fn usage(message: impl Into<String>) -> Failure {
    Failure::message(ExitStatus::Usage, message)
}

pub(crate) fn not_found(message: impl Into<String>) -> Failure {
    Failure::message(ExitStatus::NotFound, message)
}
