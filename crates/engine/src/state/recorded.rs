//! The whole state of an agent, and how it is written. A new field also needs an entry in the
//! AgentRollout CRD, or the API server prunes it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::active::{ActiveRollout, Phase, PhaseName, StepPosition};
use super::background::BackgroundProgress;
use super::followed::DeployRecord;
use super::format::{FORMAT_VERSION, with_sorted_keys};
use super::known_versions::ProvenVersion;
use super::pods::PodRecord;
use super::releases::Release;
use super::routing::{RouteRecord, Routing};
use super::untold::UntoldOutcome;
use super::{ObservedRoutes, ReplacedLoadBalancer, RolloutResult, StableVersion};
use crate::state::candidates::{Promotion, RejectedCandidate};
use serin_base::defaults::is_default;
use serin_base::ids::{CommitSha, Digest, RolloutId};
use serin_base::object::Object;
use serin_manifest::decision::RollbackReason;
use serin_measurement::summary::{AnalysisPlace, MetricSummary};

/// The message after a newer release.
pub(crate) const REPLACED: &str = "replaced by a newer release";

/// `status` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutState {
    /// How many rollouts have started. Part of their ids, which makes them unique.
    pub started_rollouts: u64,
    /// The last version that stable ran with all its pods available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable: Option<StableVersion>,
    /// The values of the last two proven versions, of which stable keeps the last. The `releases`
    /// have only digests.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "with_sorted_keys")]
    pub proven: Vec<ProvenVersion>,
    /// The last releases, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<Release>,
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
    /// The failures of pods, and the timers that depend on pods.
    #[serde(skip_serializing_if = "is_default")]
    pub pods: PodRecord,
    /// What the proxies have objected to during the rollout.
    #[serde(rename = "gateway", skip_serializing_if = "is_default")]
    pub objections: RouteRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub followed: Option<Box<DeployRecord>>,
}

impl RolloutState {
    /// This state with the observations in `other`. No decision waits until they are recorded.
    pub(crate) fn with_observations_of(&self, other: &Self) -> Self {
        let Self { pods, objections, releases, .. } = other;
        Self { pods: pods.clone(), objections: objections.clone(), releases: releases.clone(), ..self.clone() }
    }

    pub(crate) fn phase_name(&self) -> PhaseName {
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
    pub fn routing(&self) -> Option<&Routing> {
        self.active.as_ref().map(|rollout| &rollout.routing)
    }

    /// The last pack version that stable ran with all its pods available.
    pub fn stable_version(&self) -> Option<&str> {
        self.stable.as_ref()?.version.as_deref()
    }

    /// The beginning of `status.rollout.message` after a rollout.
    pub fn last_summary(&self) -> Option<String> {
        let RolloutResult { rollout, rolled_back, detail, .. } = self.last_result.as_ref()?;
        Some(match rolled_back {
            None => "promoted".to_owned(),
            Some(reason) if !self.mode_of_rejection(rollout).runs_pods() => format!("rejected: {reason}: {detail}"),
            Some(reason @ RollbackReason::AnalysisFailed) => {
                let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
                format!("auto-rollback: {reason}{detail}")
            }
            Some(reason @ (RollbackReason::PodUnhealthy | RollbackReason::Unknown)) => {
                format!("auto-rollback: {reason}")
            }
            Some(RollbackReason::Superseded) if self.followed.is_some() => REPLACED.to_owned(),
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
        status["formatVersion"] = FORMAT_VERSION.into();
        status["summary"] = self.summary();
        status
    }

    pub(crate) fn summary(&self) -> Value {
        let mut summary = json!({"phase": self.phase_name().to_string()});
        let Some(rollout) = &self.active else {
            if let Some(last) = &self.last_result {
                summary["lastResult"] = match last.rolled_back {
                    None => format!("{} promoted", last.candidate),
                    Some(RollbackReason::Superseded) if self.followed.is_some() => {
                        format!("{} replaced", last.candidate)
                    }
                    Some(reason) => format!("{} {}: {reason}", last.candidate, self.rollback_verb(&last.rollout)),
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
        let awaited = match self.active.as_ref().map(|rollout| &rollout.phase) {
            Some(Phase::AwaitingPromotion { commit, .. }) => commit.as_ref(),
            _ => None,
        };
        self.rejected.iter().flat_map(|rejected| rejected.commit.iter().chain(&rejected.removed_by)).chain(awaited)
    }

    /// The rollouts for which the engine needs to know whether their candidate was removed, each
    /// with the commit after which to search. `ancestors` are those of the newest commit.
    pub fn searches_for_removal(&self, ancestors: &BTreeSet<CommitSha>) -> Vec<(&RolloutId, &CommitSha)> {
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

/// Whether `agent` owns this AgentRollout. It may also be a copy, or that of a deleted agent with
/// the same name.
pub(crate) fn belongs_to(agent_rollout: &Object, agent: &Object) -> bool {
    !agent_rollout.is_terminating() && agent.uid().is_some_and(|uid| agent_rollout.is_controlled_by(&uid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_api::crds;

    /// The names of all fields of a struct. It does not compile if one is missing.
    macro_rules! fields {
        ($name:ident { $($field:ident)* }) => {{
            let _ = |$name { $($field: _),* }| ();
            vec![$(stringify!($field)),*]
        }};
    }

    #[test]
    fn the_crd_has_each_field_so_that_the_api_server_prunes_none() {
        let (_, schema) = crds::schemas::<Value>(crds::all()[0].1).unwrap().remove(0);
        let status = &schema["properties"]["status"]["properties"];
        let of_state = fields!(RolloutState {
            started_rollouts stable proven active background rejected promotions settled used_versions last_result
            untold routes load_balancer pods objections followed releases
        });
        let of_rollout =
            fields!(ActiveRollout { id started_at candidate stable baseline steps completed_at routing metrics phase });
        for (fields, properties) in [(of_state, status), (of_rollout, &status["active"]["properties"])] {
            for field in fields {
                let stored = field.replace("objections", "gateway").replace('_', "");
                assert!(properties.as_object().unwrap().keys().any(|key| key.eq_ignore_ascii_case(&stored)), "{field}");
            }
        }
    }
}
