//! A candidate, and what the state keeps of it after its rollout.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::failure::Explanation;
use serin_api::version::title::is_vague;
use serin_api::waiver::WaivedTests;
use serin_api::workload::RolloutMode;
use serin_base::defaults::is_default;
use serin_base::ids::{AgentKey, CommitSha, Digest, RolloutId};
use serin_base::text::{counted, one_line, shorten, without_controls};
use serin_manifest::decision::RollbackReason;
use serin_measurement::summary::MetricSummary;

/// Git's convention for the length of a subject.
const MAX_SUBJECT: usize = 72;

/// The version of a candidate, with its names for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateVersion {
    pub digest: Digest,
    /// What it changes, such as `support-pack 2.0.0`. Only for people.
    pub title: String,
    /// `status.rollout.candidateVersion`: the pack version, or else its track or name. A new image
    /// follows in parentheses.
    pub version: String,
    /// The pack version, if the candidate sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned_version: Option<String>,
    /// Whether the image of its Deployment differs from that of stable. `None`: the agent has no
    /// `workloadRef`, or a release before 0.6.0 has recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_new_image: Option<bool>,
    /// The commit of an edit, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<ReleaseCommit>,
}

/// The newest commit behind a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseCommit {
    pub hash: CommitSha,
    pub subject: String,
    /// How many earlier commits the release also has. Any of them can be the cause of a failure.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier: usize,
}

impl ReleaseCommit {
    pub fn new(hash: CommitSha, subject: &str) -> Self {
        Self { hash, subject: shorten(&without_controls(&one_line(subject)), MAX_SUBJECT), earlier: 0 }
    }
}

impl fmt::Display for ReleaseCommit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} \"{}\"", self.hash.short(), self.subject)?;
        if self.earlier > 0 {
            write!(f, " and {}", counted(self.earlier, "earlier commit"))?;
        }
        Ok(())
    }
}

impl CandidateVersion {
    /// What its author calls it. Unlike the `title`, it differs between two edits of a prompt.
    pub fn name(&self) -> String {
        let title = &self.title;
        match (&self.commit, is_vague(title)) {
            (Some(commit), true) => commit.to_string(),
            (Some(commit), false) => format!("{title} from {commit}"),
            (None, true) => format!("{title} (digest {:.7})", self.digest.as_str()),
            (None, false) => title.clone(),
        }
    }
}

/// A candidate that was rolled back and does not start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedCandidate {
    /// The rollout that was rolled back.
    pub rollout: RolloutId,
    pub candidate: CandidateVersion,
    /// Why it was rolled back.
    pub reason: RollbackReason,
    /// A sentence for the commit message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The measurements of the rollout, for the commit message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricSummary>,
    /// When the rollback started.
    pub at: Timestamp,
    /// A commit that has the candidate. Only a later commit can have removed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// The first commit without the candidate. If a later commit has it, a person added it again,
    /// and it may start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_by: Option<CommitSha>,
    /// Set if the version of a followed Deployment has failed, and not after an abort.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<FailedStep>,
    /// `None`: the `detail` says all, or a release before 0.6.0 has recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Box<Explanation>>,
}

impl RejectedCandidate {
    /// Why it was rolled back, beyond the `reason`. Can be empty.
    pub fn cause(&self) -> &str {
        self.explanation.as_ref().map_or(&self.detail, |explanation| &explanation.cause)
    }

    /// The mode in which it has failed.
    pub fn mode(&self) -> RolloutMode {
        RolloutMode::from_stored(self.explanation.as_ref().is_some_and(|explanation| explanation.in_place))
    }

    /// What Serin has done with it. In place, users still get a rejected version.
    pub(crate) fn verb(&self) -> &'static str {
        self.mode().words().rejected
    }

    pub fn summary(&self) -> String {
        rollback_summary(self.verb(), &self.candidate.name(), &self.reason.to_string(), self.cause())
    }

    /// What `serin retry --accept` waives.
    pub fn waivable(&self) -> &[WaivedTests] {
        self.explanation.as_ref().map_or(&[], |explanation| &explanation.waivable)
    }

    /// How to overrule the verdict. `None`: no waiver would help.
    pub fn accept_hint(&self, agent: &AgentKey) -> Option<String> {
        let hint = format!("if the change is intended, run `serin retry {agent} --accept REASON`");
        (!self.waivable().is_empty()).then_some(hint)
    }
}

/// How all commands word a rollback.
pub fn rollback_summary(verb: &str, name: &str, reason: &str, cause: &str) -> String {
    let colon = if cause.is_empty() { "" } else { ": " };
    format!("{verb} {name} ({reason}){colon}{cause}")
}

/// What a revert has to know about a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedStep {
    pub index: usize,
    /// Whether stable has failed in the same way.
    pub is_shared: bool,
}

/// A promotion. A revert of its commit puts the candidate back into the manifest, where it must not
/// start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    pub rollout: RolloutId,
    /// The version of stable before.
    pub(crate) from: Digest,
    /// The promoted candidate.
    pub candidate: CandidateVersion,
}
