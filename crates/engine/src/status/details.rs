//! `status.details` of an AgentRuntime: the facts behind its messages, for the commands.
//!
//! A field is missing if it does not apply. If the installed CRD lacks `status.details`, as that of
//! Omnia does, the summary of the AgentRollout has them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use super::verdict::ReleaseVerdict;
use crate::state::hold::HoldKind;
use crate::state::recorded::belongs_to;
use serin_base::ids::CommitSha;
use serin_base::object::{Object, short_hash};
use serin_base::text::counted;

/// How long the status can lack a change that [`ReleaseDetails::id`] does not show, such as a new
/// sibling. A change settles for 3 seconds, and the write of the status can wait for 3 more.
pub const REPORTING_TIME: SignedDuration = SignedDuration::from_secs(8);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StatusDetails {
    /// Set with the condition `Released`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<ReleaseDetails>,
    /// Set for a followed Deployment, and while git has an edit that stable does not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revert: Option<RevertState>,
    /// Set while the release is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldKind>,
    /// The review of the last rollout, while the agent has its version.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub review: Vec<String>,
    /// What weakens the protection of the agent, or makes the rest of the status imprecise.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The number of stable pods that may run another version than stable. It is set while an
    /// update of stable fails, and while pods of a reverted or replaced promotion remain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_stable_pods: Option<u32>,
    /// Whether the candidate keeps serving in a rollback, because the pods of stable fail.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rollback_blocked: bool,
    /// The indexes of the later steps that the rollout is going to skip.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_steps: Vec<usize>,
    /// How many manual changes unsuspending overwrites. Set with the condition `Suspended`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manual_changes: Option<usize>,
    /// Whether the candidate's Deployment still has pods of an earlier candidate. Only the status
    /// branch has it, because the cluster has the whole state.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_inherited_pods: bool,
    /// The name of the candidate, if that is not its title. Only the status branch has it, because
    /// the cluster has the whole state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate_name: Option<String>,
}

/// The release that the condition `Released` is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseDetails {
    /// The text of its `ReleaseId`.
    pub id: String,
    /// The message of the condition, without the id.
    pub(crate) message: String,
    pub verdict: ReleaseVerdict,
    /// Why Serin does not apply the manifest. The verdict can have a more urgent cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// Whether it has just arrived, so that the rest of the status describes the previous release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_settling: bool,
    /// Whether it gets no verdict, because a newer commit waits behind it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_replaced: bool,
    /// The annotation `serin.dev/retry` that the agent had at the time of the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// The commits to `revertPaths` of the last releases, and the later ones. Newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commits: Vec<CommitDetails>,
    /// The other revisions of these releases, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_commits: Vec<CommitDetails>,
    /// Set if the tool reports no revision. It says how to change that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_revision: Option<String>,
    /// The digests of the other pod templates that the verdict includes, by `KIND/NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub siblings: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitDetails {
    pub commit: CommitSha,
    #[serde(flatten)]
    pub progress: CommitProgress,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum CommitProgress {
    /// It is not known to be deployed.
    Pending { message: String },
    /// The release has it, and so has its verdict.
    Deployed,
    /// Stable has run it, and another release has followed.
    Released,
    /// The tool reports no revision, and nothing else shows which release has it.
    Unknown,
    /// It was rolled back, or the tool has given up.
    Failed { message: String },
    /// Another release has come before its verdict.
    Replaced,
}

/// Where the revert of a rejected version stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum RevertState {
    /// Serin is about to push it.
    InProgress { message: String },
    /// It is not in git, and may need a person. `commits` have made the version, or are suspected.
    Blocked {
        message: String,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        commits: Vec<CommitSha>,
    },
    /// No version is rejected, or git has its revert.
    NotNeeded,
}

/// The `agent` with its details, also if only its AgentRollout has them.
pub fn with_details<'a>(agent: &'a Object, agent_rollout: Option<&Object>) -> Cow<'a, Object> {
    let own = agent_rollout.filter(|object| belongs_to(object, agent));
    match own.and_then(|object| object.at("/status/summary/details")) {
        Some(details) if agent.at("/status/details").is_none() => {
            let mut agent = agent.clone();
            agent.set(&["status", "details"], details.clone());
            Cow::Owned(agent)
        }
        Some(_) | None => Cow::Borrowed(agent),
    }
}

impl StatusDetails {
    /// The warning about [`Self::old_stable_pods`].
    pub fn old_pods_warning(&self) -> Option<String> {
        let pods = counted(self.old_stable_pods?, "pod");
        Some(format!("stable still has {pods} from before its last update, which may run another version"))
    }

    pub fn read(agent: &Object) -> Self {
        agent.at("/status/details").and_then(|details| Self::deserialize(details).ok()).unwrap_or_default()
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl ReleaseDetails {
    /// One of its commits, by a `hash` that can be abbreviated.
    pub fn find(&self, hash: &str) -> Option<&CommitDetails> {
        self.commits.iter().chain(&self.other_commits).find(|known| known.commit.as_str().starts_with(hash))
    }

    /// Changes with each change of the workload or of a sibling.
    pub fn digest(&self) -> String {
        short_hash(serde_json::json!([self.id, self.siblings]).to_string().as_bytes())
    }
}

impl RevertState {
    pub(crate) fn message(&self) -> Option<&str> {
        match self {
            Self::InProgress { message } | Self::Blocked { message, .. } => Some(message),
            Self::NotNeeded => None,
        }
    }
}
