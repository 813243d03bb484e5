//! What the engine knows about the manifest of an agent and its decisions in git.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use serin_base::ids::{CommitSha, RolloutId};
use serin_base::object::Object;
use serin_manifest::decision::RollbackReason;

/// Where the spec of an AgentRuntime comes from. It decides where a promotion or rollback is
/// written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentOrigin {
    /// Applied by a person, for example with `kubectl`. Decisions are patches of the object.
    ByHand,
    /// Applied by Serin from a git repository. Decisions are commits.
    Git(GitView),
}

impl AgentOrigin {
    /// Returns `commit` if the fetched branch contains it. Otherwise, for example after a force
    /// push, returns the synced commit.
    pub(crate) fn on_branch(&self, commit: CommitSha) -> CommitSha {
        match self {
            Self::Git(GitView { synced: Some(synced), ancestors, .. }) if !ancestors.contains(&commit) => {
                synced.clone()
            }
            Self::Git(_) | Self::ByHand => commit,
        }
    }

    /// The commit whose manifest equals the live spec, if the agent is in git.
    pub fn synced(&self) -> Option<&CommitSha> {
        match self {
            Self::Git(git) => git.synced.as_ref(),
            Self::ByHand => None,
        }
    }

    /// Whether Serin cannot push to the repository.
    pub(crate) fn is_read_only(&self) -> bool {
        matches!(self, Self::Git(GitView { decision: DecisionProgress::ReadOnly | DecisionProgress::Elsewhere, .. }))
    }

    /// Whether Serin pushes the decision about `rollout`, and knows of no obstacle.
    pub fn will_push(&self, rollout: Option<&RolloutId>) -> bool {
        matches!(self, Self::Git(git) if !self.is_read_only() && git.decision.obstacle(rollout).is_none())
    }

    /// Whether the promotion or rollback of a rollout does not reach git until a person acts.
    pub(crate) fn has_blocked_decision(&self) -> bool {
        matches!(self, Self::Git(GitView { decision: DecisionProgress::Blocked { rollout: Some(_), .. }, .. }))
    }
}

/// The manifest of an agent in git.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitView {
    /// The commit whose manifest equals the live spec. `None` if the manifest was not applied.
    pub synced: Option<CommitSha>,
    /// The commits that the recorded state refers to and that are ancestors of the newest commit.
    pub ancestors: BTreeSet<CommitSha>,
    /// The commits that removed a candidate and that the engine has not seen, by rollout. Serin
    /// searches for them after a rejection and after the last step.
    pub removals: BTreeMap<RolloutId, CandidateRemoval>,
    /// The manifest as the cluster gets it, without the defaults that the API server adds. The
    /// cluster has it if `synced` is set.
    pub manifest: Option<Arc<Object>>,
    /// The edit in git that is not in the spec of `manifest`.
    pub edit: Option<PendingEdit>,
    /// What the status says about the manifest. No decision depends on it.
    pub manifest_status: ManifestStatus,
    /// The progress of the last decision on its way to the config branch.
    pub decision: DecisionProgress,
}

/// An edit in git that stable does not run yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEdit {
    /// What it changes, such as `support-pack 2.0.0`.
    pub title: String,
    /// Where it stands.
    pub stage: EditStage,
}

/// Where an edit stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EditStage {
    Candidate,
    /// The manifest also has a candidate, which is rolled out first.
    Waiting,
}

/// A commit without a candidate. A later commit has added a candidate again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateRemoval {
    pub commit: CommitSha,
    /// Whether the spec had the version of the candidate in this commit, and no longer has it.
    pub is_reverted_promotion: bool,
}

/// Whether the manifest of an agent has a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ManifestStatus {
    /// Serin has not read git since its start, so the previous condition stays.
    Unread,
    /// The manifest is valid and was not refused. It may not be applied yet.
    Valid,
    /// The manifest is invalid. The text has file and line.
    Invalid(String),
    /// The API server refused the manifest, or another source owns the agent. Or the manifest of an
    /// object that the agent uses is not applied.
    Refused(String),
    /// The manifest is applied. Its PromptPack version has changed in git, and stays as it was.
    PackEdited(String),
}

/// The progress of a decision on its way to the config branch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecisionProgress {
    /// No decision is waiting.
    Idle,
    /// The source follows a tag or a commit, so Serin cannot push to it.
    ReadOnly,
    /// Another cluster decides, and the manifest has no candidate here.
    Elsewhere,
    /// The decision waits for the next push.
    Pending {
        /// The rollout that the decision ends.
        rollout: Option<RolloutId>,
        /// Why the last push failed. Empty before the first push.
        why: String,
    },
    /// A push has started and its result is not known, so the commit may be on the branch.
    Pushing {
        /// The rollout that the decision ends.
        rollout: Option<RolloutId>,
        /// Why the result is not known. Empty during the push.
        why: String,
    },
    /// The decision is an open pull request. It does not hold a rollback.
    Proposed {
        /// The rollout that the decision ends.
        rollout: Option<RolloutId>,
        /// The address of the pull request, and what it waits for.
        why: String,
    },
    /// The manifest cannot be edited, or the git server refuses the commit. Serin tries again, but
    /// most likely a person has to act first.
    Blocked {
        /// The rollout that the decision ends.
        rollout: Option<RolloutId>,
        /// The reason: file and line, or the message of the git server.
        why: String,
    },
}

impl DecisionProgress {
    /// Why the decision about `rollout` is not on the config branch yet, if there is a reason.
    pub(crate) fn obstacle(&self, rollout: Option<&RolloutId>) -> Option<&str> {
        match self {
            Self::Pending { rollout: other, why }
            | Self::Pushing { rollout: other, why }
            | Self::Proposed { rollout: other, why }
            | Self::Blocked { rollout: other, why } => (other.as_ref() == rollout && !why.is_empty()).then_some(why),
            Self::ReadOnly => Some("the source follows a tag or a commit, so a person has to commit the change"),
            Self::Idle | Self::Elsewhere => None,
        }
    }
}

/// What the overlay of an agent means for its decisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OverlayView {
    /// The fields in which patches of Serin hide a value of the base.
    pub hidden: Vec<String>,
    /// Set if the base no longer has some of these values.
    pub moved: Option<MovedBase>,
    /// Why a decision could not be written.
    pub unwritable: Option<String>,
}

/// An agent without the patches that hide earlier values of its base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedBase {
    /// Its newest pack and version.
    pub title: String,
    pub spec: Value,
}

/// A person has stopped a rollout on the git host. It can only take traffic away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Veto {
    pub rollout: RolloutId,
    /// How.
    pub reason: RollbackReason,
    /// The address of the pull request.
    pub url: String,
}

/// Whether people can still stop a rollout with a push.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GitReach {
    /// A fetch has just succeeded, or the agent follows no branch.
    #[default]
    Answers,
    /// The last fetch has succeeded, but is too old to tell.
    Unchecked,
    /// The last fetch has failed.
    Unreachable,
}

/// Where the failed version of a followed Deployment comes from, by the last attempt to revert it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FailureSource {
    #[default]
    Unknown,
    /// These commits have made it, or are suspected.
    Commits(Vec<CommitSha>),
    /// Git does not have it, as after a moved tag or `helm rollback`.
    OutsideGit,
}
