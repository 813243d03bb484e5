//! The state of a rollout with its versions as raw JSON, and without the observations.

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::{GatewayRouting, IstioRouting};
use crate::decision::MetricSummary;
use crate::ids::{CommitSha, Digest, RolloutId, Weight};
use crate::object::Object;
use crate::rollout::state::background::BackgroundProgress;
use crate::rollout::state::routing::Routing;
use crate::rollout::state::untold::UntoldOutcome;
use crate::rollout::state::{
    CandidateVersion, ObservedRoutes, Phase, PhaseName, Promotion, RejectedCandidate, ReplacedLoadBalancer,
    RolloutResult, StableVersion, StepPosition, active, recorded,
};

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

impl RolloutState {
    /// Reads the state of `agent` from its AgentRollout.
    pub fn read(agent: &Object, agent_rollout: Option<&Object>) -> Self {
        Self::of(&recorded::RolloutState::read(agent, agent_rollout))
    }

    /// The name of the current phase.
    pub fn phase_name(&self) -> PhaseName {
        self.to_successor().phase_name()
    }

    /// The id of the rollout in progress.
    pub fn rollout(&self) -> Option<&RolloutId> {
        Some(&self.active.as_ref()?.id)
    }

    /// The last pack version that stable ran with all its pods available.
    pub fn stable_version(&self) -> Option<&str> {
        self.stable.as_ref()?.version.as_deref()
    }

    /// The version of the candidate in progress.
    pub fn candidate_version(&self) -> Option<&str> {
        Some(&self.active.as_ref()?.candidate.version)
    }

    /// The rejection of a candidate with this digest.
    pub fn rejection(&self, candidate: &Digest) -> Option<&RejectedCandidate> {
        self.rejected.iter().find(|rejected| rejected.candidate.digest == *candidate)
    }

    /// The commits that the state refers to.
    pub fn commits(&self) -> impl Iterator<Item = &CommitSha> {
        let awaited = match self.active.as_ref().map(|rollout| &rollout.phase) {
            Some(Phase::AwaitingPromotion { commit, .. }) => commit.as_ref(),
            _ => None,
        };
        // The result borrows from `self`, so it cannot come from a successor.
        self.rejected.iter().flat_map(|rejected| rejected.commit.iter().chain(&rejected.removed_by)).chain(awaited)
    }

    /// The status to write: the state, and a summary for `kubectl get` that Serin never reads.
    pub fn to_status(&self) -> Value {
        let mut status = json!(self);
        status["summary"] = self.to_successor().summary();
        status
    }

    /// The part of the state that is also true in a new cluster. `None`: there is nothing.
    pub fn without_cluster(&self) -> Option<Self> {
        self.to_successor().without_cluster().as_ref().map(Self::of)
    }

    pub(super) fn of(state: &recorded::RolloutState) -> Self {
        convert!(state into Self {
            started_rollouts, stable, background, settled, used_versions, last_result, untold,
            routes, load_balancer;
            rejected: state.rejected.iter().map(RejectedCandidate::of).collect(),
            promotions: state.promotions.iter().map(Promotion::of).collect(),
            proven: state.proven.iter().filter_map(through_json).collect(),
            active: state.active.as_ref().map(ActiveRollout::of)
        })
    }

    pub(super) fn to_successor(&self) -> recorded::RolloutState {
        convert!(self into recorded::RolloutState {
            started_rollouts, stable, background, settled, used_versions, last_result, untold,
            routes, load_balancer;
            rejected: self.rejected.iter().map(RejectedCandidate::to_successor).collect(),
            promotions: self.promotions.iter().map(Promotion::to_successor).collect(),
            proven: self.proven.iter().filter_map(through_json).collect(),
            active: self.active.as_ref().map(ActiveRollout::to_successor),
            ..recorded::RolloutState::default()
        })
    }
}

/// A rollout in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ActiveRollout {
    /// Its id.
    pub id: RolloutId,
    /// When it started.
    pub started_at: Timestamp,
    /// The candidate.
    pub candidate: CandidateVersion,
    /// The version of stable. A revert of the promotion returns to it.
    pub stable: Digest,
    /// The version of stable at the start, to notice edits of the spec. An edit of a field that the
    /// candidate sets makes the rollout wait for a person. Any other edit replaces the candidate.
    ///
    /// The key `candidate` or `edit` has the version on trial.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub baseline: Value,
    /// A copy of `spec.rollout.steps`, to notice changes.
    pub steps: Vec<Value>,
    /// When each completed step ended. A promotion by a person skips the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub completed_at: Vec<Timestamp>,
    /// The routing mode.
    pub routing: RoutingMode,
    /// The measurements of completed steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricSummary>,
    /// The phase.
    #[serde(flatten)]
    pub phase: Phase,
}

impl ActiveRollout {
    /// How many steps are done: the index of the current step. `None` during a rollback.
    pub fn steps_done(&self) -> Option<usize> {
        self.to_successor().steps_done()
    }

    /// The current step, or the last one if all are done. `None` during a rollback.
    pub fn step(&self) -> Option<StepPosition> {
        self.to_successor().step()
    }

    /// The weight of the last `setWeight` up to the current step, for an agent with `total` pods.
    pub fn desired_weight(&self, total: u32) -> Option<Weight> {
        self.to_successor().desired_weight(total)
    }

    fn of(rollout: &active::ActiveRollout) -> Self {
        convert!(rollout into Self {
            id, started_at, stable, steps, completed_at, metrics;
            candidate: CandidateVersion::of(&rollout.candidate), phase: Phase::of(&rollout.phase),
            baseline: json!(rollout.baseline), routing: through_json(&rollout.routing).unwrap_or(RoutingMode::Unrouted)
        })
    }

    fn to_successor(&self) -> active::ActiveRollout {
        convert!(self into active::ActiveRollout {
            id, started_at, stable, steps, completed_at, metrics;
            candidate: self.candidate.to_successor(), phase: self.phase.to_successor(),
            baseline: through_json(&self.baseline), routing: through_json(&self.routing).unwrap_or(Routing::Unrouted)
        })
    }
}

/// The routing mode of a rollout, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoutingMode {
    /// Istio objects of Serin split the traffic.
    Mesh,
    /// These Istio objects of the user split the traffic.
    External(IstioRouting),
    /// This HTTPRoute of Gateway API splits the traffic.
    Gateway(GatewayRouting),
    /// The ratio of pods is the weight.
    ReplicaWeighted,
    /// The spec has no `trafficRouting`, so weights have no effect.
    Unrouted,
}

/// Converts between two types with the same stored form.
fn through_json<T: DeserializeOwned>(value: &impl Serialize) -> Option<T> {
    serde_json::from_value(json!(value)).ok()
}
