//! The verdict on a release of a followed workload. This file says why a release has its verdict.
//!
//! Several things can be true of a release at once. Each is a [`ReleaseFinding`], and the one whose
//! [`VerdictCause`] comes first decides. The conditions, `serin status`, `serin wait` and the web
//! page only present the result.
//!
//! | File | Contents |
//! |---|---|
//! | `findings` | lists what is true of the live release, in each mode |
//! | `commits` | says which release has each recent commit, or why none has it |
//! | `released` | presents the verdict as the condition `Released` |

mod commits;
pub(super) mod findings;
pub mod released;

use serde::{Deserialize, Serialize};

use super::problem::StatusProblem;
use crate::state::hold::{Hold, HoldKind};
use serin_api::conditions::Reason;

/// What has been found out about a release. An earlier cause overrules a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum VerdictCause {
    // 1. The spec may lack the release, so nothing below is known.
    /// The release had failed before Serin stopped applying the manifest, or users get no answer.
    FailedEarlier,
    /// The agent's manifest or its workload is invalid, or not allowed.
    ManifestRefused,
    /// The agent is suspended, or Serin has not read git.
    NotObserved,
    /// The same, but Serin had already begun to judge this release.
    Interrupted,

    // 2. The release has not arrived completely, so the state is about the previous one.
    /// The workload or a ConfigMap has changed in the last few seconds.
    Settling,
    /// The tool has applied a part of it, and has given up.
    DeployFailed,
    /// The tool is still applying it.
    PartlyApplied,
    /// Serin is processing a restart, a moved image tag or a retry.
    Starting,

    // 3. Users already get this part, so it matters more than the result of a rollout.
    /// A sibling fails, or the running app fails its tests.
    CheckFailed,
    /// The running app cannot be tested until a person acts.
    NotTested,

    // 4. The release has another version than stable.
    /// It is rejected, and Serin is about to push or propose its revert.
    Reverting,
    /// It has failed a step, or a person has aborted it.
    Rejected,
    /// A commit that changes it again waits behind it.
    Corrected,
    /// It has failed, and is kept because stable is broken too.
    FailureKept,
    /// Its rollout cannot start until a person solves a problem.
    CannotStart,
    /// Git has undone it, and the tool has not deployed that yet.
    Reverted,
    /// The agent in `rollout.after` has rejected the same release.
    RejectedEarlierStage,
    /// It is held until a person decides.
    HeldForReview,
    /// It is held until a fault outside of it ends.
    HeldForFault,
    /// The rollout of another version has to end first.
    Queued,
    /// Its rollout is in progress, or waits to start.
    OnTrial,

    // 5. The release has the version of stable.
    /// It has become stable without a rollout, and was rejected before or fails its tests.
    FirstVersionFailed,
    /// Stable is still taking over from the candidate, or from the workload's own pods.
    Promoting,
    /// No pod is ready, and the pods keep failing or have exceeded their deadline.
    PodsFailing,
    /// No pod is ready yet, so no test can run.
    PodsStarting,
    /// A check or a test message is running. It may end an earlier finding of an outage.
    Testing,
    /// Requests do not reach the pods, or get no answer.
    Outage,
    FirstVersionNotTested,
    /// The release check has found a large change, which users already get.
    Changed,
    /// New pods cannot start, or the Service does not fit them. Users may still get answers.
    AtRisk,
    /// Stable still has pods of a promotion that was undone.
    Restoring,
    /// Some pods are missing or are being replaced.
    Scaling,
    /// Nothing above holds.
    Stable,

    // These apply only to a commit that the live release lacks.
    /// The tool has not deployed it yet.
    NotDeployed,
    /// Nothing says which release has it, or whether any has.
    Unknown,
    /// Its release has failed or was taken back, or the tool has given up on it.
    CommitFailed,
    /// Stable has run it, and another release has followed.
    Succeeded,
    /// Another release has come before its verdict.
    Replaced,
}

/// What a verdict means for somebody who waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerdictState {
    Pending,
    /// It has failed. If the tool rolled back now, git would keep the failed version.
    Reverting,
    Live,
    WasLive,
    Failed,
    /// It has not failed a test, but gets no further without a person.
    NeedsPerson,
    /// New settings, or another attempt of the tool, can end this without a commit.
    NotApplied,
    Replaced,
    /// Serin cannot know it.
    Unknown,
}

impl VerdictCause {
    pub(crate) fn state(self) -> VerdictState {
        match self {
            Self::NotObserved
            | Self::Interrupted
            | Self::Settling
            | Self::PartlyApplied
            | Self::Starting
            | Self::HeldForFault
            | Self::Queued
            | Self::OnTrial
            | Self::Promoting
            | Self::PodsStarting
            | Self::Testing
            | Self::Restoring
            | Self::Scaling
            | Self::NotDeployed => VerdictState::Pending,
            Self::Unknown => VerdictState::Unknown,
            Self::Reverting => VerdictState::Reverting,
            Self::Stable => VerdictState::Live,
            Self::Succeeded => VerdictState::WasLive,
            Self::FailedEarlier
            | Self::CheckFailed
            | Self::Rejected
            | Self::FailureKept
            | Self::FirstVersionFailed
            | Self::PodsFailing
            | Self::Outage
            | Self::AtRisk
            | Self::CommitFailed => VerdictState::Failed,
            Self::NotTested
            | Self::FirstVersionNotTested
            | Self::CannotStart
            | Self::HeldForReview
            | Self::Changed
            | Self::Reverted
            | Self::RejectedEarlierStage => VerdictState::NeedsPerson,
            Self::ManifestRefused | Self::DeployFailed => VerdictState::NotApplied,
            Self::Corrected | Self::Replaced => VerdictState::Replaced,
        }
    }

    /// Whether the condition `Released` shows it. The health checks of other tools read that, and
    /// must not fail a release that serves.
    pub fn is_in_condition(self) -> bool {
        !matches!(self, Self::Changed | Self::AtRisk | Self::Scaling)
    }

    /// Whether it is about another version than that of stable.
    pub fn is_of_candidate(self) -> bool {
        (Self::Reverting..=Self::OnTrial).contains(&self)
    }

    /// The reason of the condition `Released`.
    fn reason(self) -> Reason {
        match self.state() {
            _ if self == Self::NotObserved => Reason::NotObserved,
            _ if self == Self::DeployFailed => Reason::DeployFailed,
            VerdictState::Pending | VerdictState::Unknown => Reason::Progressing,
            VerdictState::Reverting => Reason::Reverting,
            VerdictState::Live | VerdictState::WasLive => Reason::Stable,
            VerdictState::Failed => Reason::Rejected,
            VerdictState::NeedsPerson | VerdictState::NotApplied | VerdictState::Replaced => Reason::Refused,
        }
    }
}

impl VerdictState {
    /// Whether the release will not go live unless somebody acts.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::NeedsPerson | Self::NotApplied)
    }
}

/// One thing that is true of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReleaseFinding {
    cause: VerdictCause,
    pub(super) message: String,
    /// What a person can do about it.
    next: Vec<String>,
}

impl ReleaseFinding {
    pub(super) fn new(cause: VerdictCause, message: impl Into<String>) -> Self {
        Self { cause, message: message.into(), next: Vec::new() }
    }

    fn of_hold(hold: &Hold) -> Self {
        let cause = match hold.kind {
            HoldKind::Fault => VerdictCause::HeldForFault,
            HoldKind::Review => VerdictCause::HeldForReview,
        };
        Self::new(cause, hold.to_string())
    }

    fn of(cause: VerdictCause, problem: StatusProblem) -> Self {
        Self { cause, message: problem.message, next: problem.next }
    }
}

/// `status.details.release.verdict` of an AgentRuntime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseVerdict {
    pub state: VerdictState,
    pub cause: VerdictCause,
    pub message: String,
    /// What a person can do about it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) next: Vec<String>,
    /// The problems that do not keep it from being live.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What has changed, the largest change first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub review: Vec<String>,
}

impl ReleaseVerdict {
    pub fn new(cause: VerdictCause, message: impl Into<String>) -> Self {
        Self {
            state: cause.state(),
            cause,
            message: message.into(),
            next: Vec::new(),
            warnings: Vec::new(),
            review: Vec::new(),
        }
    }

    pub fn succeeded() -> Self {
        Self::new(VerdictCause::Succeeded, "was live; another release has followed")
    }

    /// The verdict on a release with these `findings`. Without any, nothing is known about it.
    fn decide<'a>(findings: impl IntoIterator<Item = &'a ReleaseFinding>) -> Self {
        match findings.into_iter().min_by_key(|finding| finding.cause) {
            Some(first) => Self { next: first.next.clone(), ..Self::new(first.cause, &first.message) },
            None => Self::new(VerdictCause::NotObserved, "the agent is suspended, or Serin has not read git"),
        }
    }

    /// The message, and then the next actions.
    pub fn text(&self) -> String {
        let parts = [&self.message].into_iter().chain(&self.next);
        Vec::from_iter(parts.map(String::as_str)).join("; ")
    }
}

#[cfg(test)]
mod tests {
    use VerdictCause::*;

    use super::*;

    #[test]
    fn the_first_cause_decides_the_state_and_the_reason() {
        for (causes, state, reason) in [
            (&[][..], VerdictState::Pending, Reason::NotObserved),
            (&[Stable], VerdictState::Live, Reason::Stable),
            (&[Stable, ManifestRefused], VerdictState::NotApplied, Reason::Refused),
            (&[ManifestRefused, FailedEarlier], VerdictState::Failed, Reason::Rejected),
            (&[Rejected, Settling], VerdictState::Pending, Reason::Progressing),
            (&[Stable, DeployFailed], VerdictState::NotApplied, Reason::DeployFailed),
            (&[OnTrial, CheckFailed], VerdictState::Failed, Reason::Rejected),
            (&[OnTrial, Rejected, Reverting], VerdictState::Reverting, Reason::Reverting),
            (&[OnTrial, Corrected], VerdictState::Replaced, Reason::Refused),
            (&[OnTrial, RejectedEarlierStage], VerdictState::NeedsPerson, Reason::Refused),
            (&[Stable, Outage, Testing], VerdictState::Pending, Reason::Progressing),
            (&[Stable, Scaling, Outage], VerdictState::Failed, Reason::Rejected),
            (&[Stable, Testing, PodsFailing], VerdictState::Failed, Reason::Rejected),
        ] {
            let findings = Vec::from_iter(causes.iter().map(|cause| ReleaseFinding::new(*cause, "")));
            let verdict = ReleaseVerdict::decide(&findings);
            assert_eq!((verdict.state, verdict.cause.reason()), (state, reason), "{causes:?}");
        }
    }
}
