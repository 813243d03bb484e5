//! The status of a commit on a git host. This file is pure, unlike the rest of the module.

/// What the page of a commit shows about its rollouts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitStatus {
    /// Its name, such as `serin/prod`. It replaces an earlier status with the same name.
    pub context: String,
    /// The result.
    pub state: CommitState,
    /// At most 140 characters.
    pub description: String,
}

/// The result of the rollouts of a commit. If they differ, the greatest value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommitState {
    /// Promoted.
    Success,
    /// Ended by a newer commit.
    Replaced,
    /// In progress.
    Pending,
    /// Rolled back.
    Failure,
}
