//! The errors of a repository.

use git2::{ErrorClass, ErrorCode};

use super::address::RepoAddress;
use serin_base::ids::BranchName;

/// Why a call to a repository failed.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum RepositoryError {
    /// The server cannot be reached, did not answer in time, or gave an unexpected answer.
    #[error("unable to access {address}: {why}")]
    Unreachable {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
    /// The server rejected the credentials, or requires some.
    #[error("authentication failed for {address}: {why}")]
    Unauthorized {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
    /// The credentials are invalid, or their file cannot be read.
    #[error("invalid credentials for {address}: {why}")]
    Credentials {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
    /// The certificate or the host key of the server is not trusted.
    #[error("cannot verify the certificate or host key of {address}: {why}")]
    Untrusted {
        /// The address without credentials.
        address: String,
        /// The cause, and how to trust the server.
        why: String,
    },
    /// The repository does not exist, or does not have the branch, tag, commit or directory.
    #[error("{address}: {what} not found")]
    NotFound {
        /// What is missing, such as `branch "main"`.
        what: String,
        /// The address without credentials.
        address: String,
    },
    /// The repository has no commits yet.
    #[error("{address} is empty: push a first commit to {branch}")]
    Empty {
        /// The address without credentials.
        address: String,
        /// The followed branch.
        branch: BranchName,
    },
    /// The repository exceeds a limit.
    #[error("{address} is too large: {why}")]
    TooLarge {
        /// The address without credentials.
        address: String,
        /// The limit.
        why: String,
    },
    /// No allowed key has signed the commit.
    #[error("{why}; push a signed commit, or add the key to that file")]
    Unsigned {
        /// What is wrong with the signature.
        why: String,
    },
    /// The mirror on this machine cannot be read or written.
    #[error("cannot use the mirror of {address}: {why}")]
    Mirror {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
    /// Serin must not push to this repository on this machine.
    #[error("cannot push to {address}: {why}")]
    Refused {
        /// The address without credentials.
        address: String,
        /// The cause, and what to use instead.
        why: String,
    },
    /// The program that builds the source cannot run now.
    #[error("cannot build {address}: {why}")]
    Build {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
    /// The commits to publish cannot be created. Nothing was sent.
    #[error("cannot create a commit for {address}: {why}")]
    Commit {
        /// The address without credentials.
        address: String,
        /// The cause.
        why: String,
    },
}

impl RepositoryError {
    /// The cause, without the address.
    pub fn why(&self) -> String {
        match self {
            Self::Unreachable { why, .. }
            | Self::Unauthorized { why, .. }
            | Self::Credentials { why, .. }
            | Self::Untrusted { why, .. }
            | Self::TooLarge { why, .. }
            | Self::Unsigned { why }
            | Self::Mirror { why, .. }
            | Self::Refused { why, .. }
            | Self::Build { why, .. }
            | Self::Commit { why, .. } => why.clone(),
            Self::NotFound { what, .. } => format!("{what} not found"),
            Self::Empty { branch, .. } => format!("the repository is empty: push a first commit to {branch}"),
        }
    }

    /// A name for metric labels.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Unreachable { .. } => "unreachable",
            Self::Unauthorized { .. } => "unauthorized",
            Self::Credentials { .. } => "credentials",
            Self::Untrusted { .. } => "untrusted",
            Self::NotFound { .. } | Self::Empty { .. } => "not_found",
            Self::TooLarge { .. } => "too_large",
            Self::Unsigned { .. } => "unsigned",
            Self::Mirror { .. } => "mirror",
            Self::Refused { .. } => "refused",
            Self::Build { .. } => "build",
            Self::Commit { .. } => "commit",
        }
    }
}

/// Why a call failed that reads or writes the mirror.
#[derive(Debug)]
pub(super) enum GitFailure {
    /// The mirror on this machine.
    Mirror(git2::Error),
    /// Anything else.
    Known(RepositoryError),
}

impl From<git2::Error> for GitFailure {
    fn from(error: git2::Error) -> Self {
        Self::Mirror(error)
    }
}

impl From<RepositoryError> for GitFailure {
    fn from(error: RepositoryError) -> Self {
        Self::Known(error)
    }
}

impl GitFailure {
    /// The error that callers see.
    pub(super) fn into_error(self, address: &RepoAddress) -> RepositoryError {
        match self {
            Self::Mirror(error) => mirror_error(address, error.message()),
            Self::Known(error) => error,
        }
    }

    /// Whether the mirror must be replaced.
    ///
    /// A full disk or a missing permission is not damage: a new mirror would not help. A lock is
    /// damage: no other process writes the mirror, so the lock is stale.
    pub(super) fn is_damage(&self) -> bool {
        let Self::Mirror(error) = self else { return false };
        error.code() == ErrorCode::Locked
            || matches!(error.class(), ErrorClass::Tree | ErrorClass::Reference)
            || is_unreadable(error)
    }
}

fn is_unreadable(error: &git2::Error) -> bool {
    matches!(error.class(), ErrorClass::Odb | ErrorClass::Zlib | ErrorClass::Object)
}

/// An error of the mirror.
pub(super) fn mirror_error(address: &RepoAddress, why: &str) -> RepositoryError {
    RepositoryError::Mirror { address: address.to_string(), why: why.to_owned() }
}

/// The failure to create a commit: the mirror is damaged, or the edits or the author are invalid.
pub(super) fn commit_failure(address: &RepoAddress, error: git2::Error) -> GitFailure {
    if is_unreadable(&error) {
        return GitFailure::Mirror(error);
    }
    GitFailure::Known(RepositoryError::Commit { address: address.to_string(), why: error.message().to_owned() })
}

pub(super) fn not_found(address: &RepoAddress, what: impl Into<String>) -> RepositoryError {
    RepositoryError::NotFound { what: what.into(), address: address.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_in_the_mirror_is_damage_and_a_full_disk_is_not() {
        let failure = |code, class, message| GitFailure::Mirror(git2::Error::new(code, class, message));
        assert!(failure(ErrorCode::Locked, ErrorClass::Filesystem, "failed to lock file 'main.lock'").is_damage());
        assert!(!failure(ErrorCode::GenericError, ErrorClass::Os, "No space left on device").is_damage());
    }
}
