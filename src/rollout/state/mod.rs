//! The state of an agent's rollouts, stored in the status of its AgentRollout.
//!
//! After a crash or a restart, Serin reads it and continues. Only Serin may write it. If it is
//! lost, for example with the whole cluster, the rollout starts again at its first step. The status
//! branch remembers the part that does not depend on the cluster
//! ([`RolloutState::without_cluster`]), such as the rejected candidates.
//!
//! `known_versions` says what makes a version proven, rejected or promoted.

pub(crate) mod active;
pub(crate) mod background;
pub(crate) mod cases;
pub(crate) mod known_versions;
pub(crate) mod measurements;
pub(crate) mod pods;
pub(crate) mod releases;
pub(crate) mod routing;
pub(crate) mod side_records;
pub(crate) mod stability;
pub(crate) mod untold;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::decision::{AnalysisPlace, MetricSummary, RollbackReason};
use crate::ids::{CommitSha, Digest, RolloutId};
use crate::object::Object;
use crate::rollout::state::background::BackgroundProgress;
use crate::rollout::state::routing::Routing;
use crate::rollout::state::untold::UntoldOutcome;

pub use active::{
    ActiveRollout, AnalysisProblem, AnalysisProgress, CandidateVersion, Phase, PodProgress, StepPosition, StepProgress,
};
pub(crate) use active::{OF_CANDIDATE, OF_EDIT, PhaseName};

/// `status` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutState {
    /// How many rollouts have started. Part of their ids, which makes them unique.
    pub started_rollouts: u64,
    /// The last version that stable ran with all its pods available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable: Option<StableVersion>,
    /// The versions that stable has proven, as `spec` writes them: the one from before, and the
    /// current one. An edit to any other can be rolled out (`on_edit`).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proven: Vec<Value>,
    /// The rollout in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active: Option<ActiveRollout>,
    /// The measurements of its `backgroundAnalysis`, from the first traffic on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub background: Option<BackgroundProgress>,
    /// Candidates that do not start again, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected: Vec<RejectedCandidate>,
    /// The last promotions, oldest first. Removed when the spec has the version from before again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub promotions: Vec<Promotion>,
    /// The digest, as written, of a candidate that has equaled the spec. It does not start while it
    /// stays in the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settled: Option<Digest>,
    /// The versions that the manifest of an agent with a trigger has had, such as `support 1.0.0`,
    /// oldest first. The trigger sets none of them again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub used_versions: Vec<String>,
    /// How the last rollout ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_result: Option<RolloutResult>,
    /// The outcomes that a recipient of notifications or the git host lacks, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untold: Vec<UntoldOutcome>,
    /// A hash of the routes of the agent, and when Serin first saw it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routes: Option<ObservedRoutes>,
    /// The load balancer of the user that `stickySession` has replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer: Option<ReplacedLoadBalancer>,
}

/// The routes of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedRoutes {
    /// A hash of them.
    pub revision: String,
    /// When Serin saw this revision for the first time.
    pub since: Timestamp,
}

/// `spec.trafficPolicy.loadBalancer` of a DestinationRule, before `stickySession` replaced it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplacedLoadBalancer {
    /// The name of the DestinationRule.
    pub destination_rule: String,
    /// The request header that identifies a user.
    pub hash_on: String,
    /// The value from before. Null if there was none.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub original: Value,
}

/// A version that stable ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StableVersion {
    /// Its digest.
    pub digest: Digest,
    /// Its pack version, if the reference matched one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// A candidate that was rolled back and does not start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedCandidate {
    /// The rollout that was rolled back.
    pub rollout: RolloutId,
    /// The candidate.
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
}

/// A promotion. A revert of its commit puts the candidate back into the manifest, where it must not
/// start again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The rollout.
    pub rollout: RolloutId,
    /// The version of stable before.
    pub from: Digest,
    /// The promoted candidate.
    pub candidate: CandidateVersion,
}

/// How a rollout ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutResult {
    /// The rollout.
    pub rollout: RolloutId,
    /// Pack and version of the candidate.
    pub candidate: String,
    /// Why it was rolled back. `None` if it was promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<RollbackReason>,
    /// More about the result, such as the metric that failed or that had several series.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// When it ended.
    pub at: Timestamp,
}

impl RolloutState {
    /// Reads the state of `agent` from its AgentRollout.
    pub fn read(agent: &Object, agent_rollout: Option<&Object>) -> Self {
        Self::read_or(agent, agent_rollout, &Self::default())
    }

    /// Like [`Self::read`]. Without a state that can be read, it is `remembered`.
    pub(crate) fn read_or(agent: &Object, agent_rollout: Option<&Object>, remembered: &Self) -> Self {
        recorded_state(agent, agent_rollout).unwrap_or_else(|| remembered.clone())
    }

    /// The name of the current phase.
    pub fn phase_name(&self) -> PhaseName {
        match self.active.as_ref().map(|rollout| &rollout.phase) {
            None => PhaseName::Idle,
            Some(Phase::Stepping(_)) => PhaseName::Stepping,
            Some(Phase::AwaitingPromotion { .. }) => PhaseName::AwaitingPromotion,
            Some(Phase::Promoting) => PhaseName::Promoting,
            Some(Phase::RollingBack { .. }) => PhaseName::RollingBack,
        }
    }

    /// The id of the rollout in progress.
    pub fn rollout(&self) -> Option<&RolloutId> {
        self.active.as_ref().map(|rollout| &rollout.id)
    }

    /// The routing of the rollout in progress.
    pub(crate) fn routing(&self) -> Option<Routing> {
        self.active.as_ref().map(ActiveRollout::routing)
    }

    /// The last pack version that stable ran with all its pods available.
    pub fn stable_version(&self) -> Option<&str> {
        self.stable.as_ref()?.version.as_deref()
    }

    /// The beginning of `status.rollout.message` after a rollout.
    pub(crate) fn last_summary(&self) -> Option<String> {
        let RolloutResult { rolled_back, detail, .. } = self.last_result.as_ref()?;
        Some(match rolled_back {
            None => "promoted".to_owned(),
            Some(reason @ RollbackReason::AnalysisFailed) => {
                let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
                format!("auto-rollback: {reason}{detail}")
            }
            Some(reason @ (RollbackReason::PodUnhealthy | RollbackReason::Unknown)) => {
                format!("auto-rollback: {reason}")
            }
            Some(reason) => format!("rolled back: {reason}"),
        })
    }

    /// The version of the candidate in progress.
    pub fn candidate_version(&self) -> Option<&str> {
        self.active.as_ref().map(|rollout| rollout.candidate.version.as_str())
    }

    /// The status to write: the state, and a summary for `kubectl get` that Serin never reads.
    pub fn to_status(&self) -> Value {
        let mut status = serde_json::to_value(self).expect("the state has only string keys");
        status["summary"] = self.summary();
        status
    }

    fn summary(&self) -> Value {
        let mut summary = json!({"phase": self.phase_name().to_string()});
        let Some(rollout) = &self.active else {
            if let Some(last) = &self.last_result {
                summary["lastResult"] = match last.rolled_back {
                    None => format!("{} promoted", last.candidate),
                    Some(reason) => format!("{} rolled back: {reason}", last.candidate),
                }
                .into();
            }
            return summary;
        };
        summary["candidate"] = rollout.candidate.title.clone().into();
        if let Some(StepPosition { number, of }) = rollout.step() {
            summary["step"] = format!("{number}/{of}").into();
        }
        summary
    }

    /// The commits that the state refers to. The engine needs to know which of them are ancestors
    /// of the newest commit.
    pub fn commits(&self) -> impl Iterator<Item = &CommitSha> {
        let rejected = self.rejected.iter().flat_map(|rejected| rejected.commit.iter().chain(&rejected.removed_by));
        rejected.chain(self.awaited_promotion().map(|(_, commit)| commit))
    }

    /// The rollouts for which the engine needs to know whether their candidate was removed, each
    /// with the commit after which to search. `ancestors` are those of the newest commit.
    pub(crate) fn searches_for_removal(&self, ancestors: &BTreeSet<CommitSha>) -> Vec<(&RolloutId, &CommitSha)> {
        self.rejected
            .iter()
            // A force push may have undone the removal that is known.
            .filter(|rejected| rejected.removed_by.as_ref().is_none_or(|removal| !ancestors.contains(removal)))
            .filter_map(|rejected| Some((&rejected.rollout, rejected.commit.as_ref()?)))
            .chain(self.awaited_promotion())
            .filter(|(_, since)| ancestors.contains(since))
            .collect()
    }

    /// The rollout that awaits its promotion, and a commit from before that promotion.
    fn awaited_promotion(&self) -> Option<(&RolloutId, &CommitSha)> {
        let rollout = self.active.as_ref()?;
        let Phase::AwaitingPromotion { commit, .. } = &rollout.phase else { return None };
        Some((&rollout.id, commit.as_ref()?))
    }

    /// All measurements of `rollout`, with those of its background analysis.
    pub(crate) fn measurements_of(&self, rollout: &ActiveRollout) -> Vec<MetricSummary> {
        let background = self.background.iter().flat_map(BackgroundProgress::records);
        let mut all = rollout.all_metrics();
        all.extend(background.filter_map(|record| record.summary(AnalysisPlace::Background)));
        all
    }
}

/// The state that the AgentRollout of `agent` has. `None` if no state was written yet. One that
/// cannot be read counts as lost, for example after a downgrade of Serin.
pub(crate) fn recorded_state(agent: &Object, agent_rollout: Option<&Object>) -> Option<RolloutState> {
    let status = agent_rollout.filter(|object| belongs_to(object, agent))?.at("/status")?;
    let mut state = RolloutState::deserialize(status).ok()?;
    state.assume_pods_of(agent);
    Some(state)
}

/// Whether `agent` owns this AgentRollout. It may also be a copy, or that of a deleted agent with
/// the same name.
pub(crate) fn belongs_to(agent_rollout: &Object, agent: &Object) -> bool {
    !agent_rollout.is_terminating() && agent.uid().is_some_and(|uid| agent_rollout.is_controlled_by(&uid))
}
