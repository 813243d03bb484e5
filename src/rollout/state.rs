//! The state of an agent's rollouts, stored in the status of its AgentRollout.
//!
//! After a crash or a restart, Serin reads it and continues. Only Serin may write it. If it is
//! lost, for example with the whole cluster, the rollout starts again at its first step. The status
//! branch remembers the part that does not depend on the cluster
//! ([`RolloutState::without_cluster`]), such as the rejected candidates.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::duration::after;
use crate::api::{IstioRouting, PackTrack, PromptPackRef, Standing, Step, Version};
use crate::decision::{BACKGROUND_STEP, MetricSummary, RollbackReason};
use crate::ids::{CommitSha, Digest, RolloutId, Weight};
use crate::object::Object;
use crate::rollout::background::BackgroundProgress;
use crate::rollout::measurement::{MetricRecord, TemplateVersion};
use crate::rollout::on_edit::EditStage;
use crate::rollout::routing::RoutingMode;
use crate::rollout::routing::istio::external;
use crate::rollout::untold::UntoldOutcome;
use crate::rollout::version::AgentVersion;

/// The maximum number of metrics whose measurements a rollout remembers for the commit message.
const MAX_SUMMARIES: usize = 100;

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
    /// The routes of the agent, and since when they are as they are.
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
    /// The fields of the spec that a candidate can change, as they were at the start. If a person
    /// changes one that the candidate sets, the rollout waits for a person. A change of any other
    /// replaces the candidate. Since 0.2.0, the key `candidate` or `edit` has the version on trial.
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

/// The key in [`ActiveRollout::baseline`] for the version of a `spec.rollout.candidate`. The CRD of
/// 0.1.0 accepts any key there.
const OF_CANDIDATE: &str = "candidate";

/// The same for the version of an edit.
const OF_EDIT: &str = "edit";

/// The [`ActiveRollout::baseline`] of a rollout of `version`.
pub(crate) fn baseline(stable: Version, version: Version, edit: Option<EditStage>) -> Value {
    let mut baseline = stable.without_pods().to_value();
    let key = if edit == Some(EditStage::Candidate) { OF_EDIT } else { OF_CANDIDATE };
    baseline[key] = version.without_values().to_value();
    baseline
}

impl ActiveRollout {
    /// The version on trial. `None`: Serin 0.1.0 has started the rollout.
    pub(crate) fn version(&self) -> Option<Version> {
        self.baseline.get(OF_EDIT).map(Version::read).or_else(|| self.version_of_candidate())
    }

    /// The same, if it was the `spec.rollout.candidate` of the manifest.
    pub(crate) fn version_of_candidate(&self) -> Option<Version> {
        self.baseline.get(OF_CANDIDATE).map(Version::read)
    }

    /// How many steps are done: the index of the current step. `None` during a rollback.
    pub fn steps_done(&self) -> Option<usize> {
        match &self.phase {
            Phase::Stepping(progress) => Some(progress.steps_done),
            Phase::AwaitingPromotion { .. } | Phase::Promoting => Some(self.steps.len()),
            Phase::RollingBack { .. } => None,
        }
    }

    /// All measurements, with those of the current step.
    pub(crate) fn all_metrics(&self) -> Vec<MetricSummary> {
        let mut all = self.metrics.clone();
        if let Phase::Stepping(StepProgress { steps_done, analysis: Some(analysis), .. }) = &self.phase {
            let current = analysis.metrics.iter().filter_map(|metric| metric.summary(steps_done.saturating_add(1)));
            analysis.earlier.iter().cloned().chain(current).for_each(|metric| metric.add_to(&mut all));
        }
        all.drain(..all.len().saturating_sub(MAX_SUMMARIES));
        all
    }

    /// The current step, or the last one if all are done. `None` during a rollback.
    pub fn step(&self) -> Option<StepPosition> {
        self.steps_done().map(|done| StepPosition::new(done, self.steps.len()))
    }

    /// The weight of the last `setWeight` up to the current step. `None` before the first one and
    /// during a rollback.
    ///
    /// If the last weight rounds to no pod, the candidate gets all `total` pods before its
    /// promotion.
    pub fn desired_weight(&self, total: u32) -> Option<Weight> {
        let passed = self.steps.iter().take(self.steps_done()?.saturating_add(1)).rev();
        let weight = passed.filter_map(Step::read).find_map(|step| match step {
            Step::SetWeight(weight) => Some(weight),
            Step::Pause(_) | Step::Analysis(_) => None,
        });
        let has_pods = self.routing.implementation().replicas(total, weight).candidate > 0;
        match &self.phase {
            Phase::Promoting => Some(Weight::FULL),
            Phase::AwaitingPromotion { .. } if !has_pods => Some(Weight::FULL),
            Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::RollingBack { .. } => weight,
        }
    }
}

/// The position of a step as people count: from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepPosition {
    /// The number of the step, from 1.
    pub number: usize,
    /// How many steps there are.
    pub of: usize,
}

impl StepPosition {
    /// The step after `done` steps, or the last one if all are done.
    pub fn new(done: usize, of: usize) -> Self {
        Self { number: done.saturating_add(1).min(of), of }
    }
}

/// The version of a candidate, with its names for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateVersion {
    /// Its digest.
    pub digest: Digest,
    /// What it changes, such as `support-pack 2.0.0`. Only for people.
    pub title: String,
    /// `status.rollout.candidateVersion`: the pack version, or else its track or name. A new image
    /// follows in parentheses.
    pub version: String,
    /// The pack version, if the candidate sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned_version: Option<String>,
}

impl CandidateVersion {
    pub(crate) fn of(candidate: &AgentVersion) -> Self {
        let PromptPackRef { name, version, track } = &candidate.pack_ref;
        let label = version.as_deref().or(track.map(PackTrack::as_str)).unwrap_or(name);
        Self {
            digest: candidate.digest.clone(),
            title: candidate.title(),
            version: candidate.image.as_ref().map_or_else(|| label.to_owned(), |image| format!("{label} ({image})")),
            pinned_version: version.clone(),
        }
    }
}

/// The phase of a rollout. `transition` has the rules of each phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all_fields = "camelCase")]
pub enum Phase {
    /// A step is in progress. Ends after the last step, or with a rollback.
    Stepping(StepProgress),
    /// All steps are done, and the promotion is due. Ends when the spec has the candidate's
    /// version, when a person adds steps, or with a rollback.
    AwaitingPromotion {
        /// When the last step was done.
        since: Timestamp,
        /// A commit that has the candidate. Only a later commit can have promoted it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        commit: Option<CommitSha>,
        /// The availability of the candidate's pods.
        #[serde(default, skip_serializing_if = "PodProgress::is_starting")]
        pods: PodProgress,
    },
    /// The spec has the candidate's version. The candidate serves while stable rolls to it. Ends
    /// when stable is complete and the candidate is deleted, or with a rollback if the spec
    /// changes.
    Promoting,
    /// Traffic and pods go back to stable. Ends when the candidate is deleted.
    RollingBack {
        /// The reason.
        reason: RollbackReason,
    },
}

/// The progress of the current step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepProgress {
    /// How many steps are done: the index of the current step.
    pub steps_done: usize,
    /// When the current step started. For a pause, plus the time in which its weight was not
    /// delivered.
    pub step_started_at: Timestamp,
    /// The availability of the candidate's pods.
    #[serde(default, skip_serializing_if = "PodProgress::is_starting")]
    pub pods: PodProgress,
    /// The measurements of an `analysis`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis: Option<AnalysisProgress>,
    /// Why an `analysis` cannot measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<AnalysisProblem>,
}

impl StepProgress {
    /// A step that starts now.
    pub(crate) fn start(steps_done: usize, step_started_at: Timestamp, pods: PodProgress) -> Self {
        Self { steps_done, step_started_at, pods, analysis: None, problem: None }
    }

    /// Whether the step is an analysis with an undecided verdict, which a person can resume.
    pub(crate) fn is_held(&self) -> bool {
        let mut metrics = self.analysis.iter().flat_map(|analysis| &analysis.metrics);
        metrics.any(|metric| metric.evidence().is_some_and(|evidence| evidence.standing == Standing::Held))
    }

    /// The number of the step in progress, from 1.
    pub fn number(&self) -> usize {
        self.steps_done.saturating_add(1)
    }
}

/// The measurements of an `analysis` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisProgress {
    /// The template. After a change of its spec, the measurements start again.
    pub template: TemplateVersion,
    /// How many runs have failed.
    #[serde(default)]
    pub failed_runs: u32,
    /// When the current run started, or starts.
    pub started_at: Timestamp,
    /// The metrics that the current run has measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricRecord>,
    /// The measurements of earlier runs, and the number of series in all runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<MetricSummary>,
    /// Why earlier runs have failed, without repetitions. The last run is at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<String>,
    /// Set if no run follows until the spec changes: `metadata.generation` of the AgentRuntime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_generation: Option<i64>,
}

/// Why an `analysis` cannot measure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnalysisProblem {
    /// When the first measurement had no result.
    pub since: Timestamp,
    /// The latest reason.
    pub message: String,
}

impl AnalysisProgress {
    pub(crate) fn new(template: TemplateVersion, started_at: Timestamp) -> Self {
        Self {
            template,
            failed_runs: 0,
            started_at,
            metrics: Vec::new(),
            earlier: Vec::new(),
            failures: Vec::new(),
            stopped_generation: None,
        }
    }

    /// The measurements of a metric in the current run.
    pub fn metric(&self, name: &str) -> Option<&MetricRecord> {
        self.metrics.iter().find(|metric| metric.name == name)
    }
}

/// The availability of the candidate's pods in a step. The progress deadline depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all_fields = "camelCase")]
pub enum PodProgress {
    /// The step needs new pods. The deadline counts from the start of the step.
    #[default]
    Starting,
    /// All pods were available. If one fails, the deadline counts from then.
    Available,
    /// Some pods are missing. The deadline counts from `since`.
    Missing {
        /// The largest number of available pods so far.
        available: u32,
        /// When this number was reached.
        since: Timestamp,
    },
}

impl PodProgress {
    /// When missing pods are overdue. `allowed` is the progress deadline of the agent.
    pub(crate) fn deadline(self, step_started_at: Timestamp, allowed: SignedDuration) -> Timestamp {
        match self {
            Self::Missing { since, .. } => after(since, allowed),
            Self::Starting | Self::Available => after(step_started_at, allowed),
        }
    }

    fn is_starting(&self) -> bool {
        *self == Self::Starting
    }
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

    /// The routes of the user that split the traffic of the rollout in progress.
    pub(crate) fn external_routes(&self) -> Vec<&IstioRouting> {
        external::in_use(self, None)
    }

    /// All measurements of `rollout`, with those of its background analysis.
    pub(crate) fn measurements_of(&self, rollout: &ActiveRollout) -> Vec<MetricSummary> {
        let background = self.background.iter().flat_map(BackgroundProgress::records);
        let mut all = rollout.all_metrics();
        all.extend(background.filter_map(|record| record.summary(BACKGROUND_STEP)));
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
