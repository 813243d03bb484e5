//! The status of an agent.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::preset::ResolvedPreset;
use crate::{FormatVersion, RolloutOutcome, statements};
use serin_api::Step;
use serin_api::conditions::{ConditionType, Reason};
use serin_api::version::OnEdit;
use serin_base::ids::{AgentKey, CommitSha, RolloutId, Weight};
use serin_base::object::Object;
use serin_engine::rules::on_edit::rolls_out_edits;
use serin_engine::state::PodProgress;
use serin_engine::state::active::{ActiveRollout, Phase, PhaseName, StepProgress};
use serin_engine::state::recorded::RolloutState;
use serin_engine::status::details::StatusDetails;
use serin_engine::status::report::RolloutReport;
use serin_engine::status::waits_for::WaitsFor;

/// The status of an agent: `<namespace>/<agent>/status.yaml` on the status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentStatus {
    /// The version of this format.
    pub version: FormatVersion,
    pub agent: AgentKey,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// When the agent was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
    /// The last commit of the config branch that changed the agent. `None` if the agent is not in
    /// git.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_commit: Option<CommitSha>,
    /// Whether an edit of the versions in the spec is rolled out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_out_edits: bool,
    /// What its preset has resolved to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<Box<ResolvedPreset>>,
    /// The phase of the rollout.
    pub phase: PhaseName,
    /// The rollout in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// The pack version that stable runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable_version: Option<String>,
    /// What happens, and what is wrong. Never has a remaining time, so that waiting causes no
    /// commits.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// What the agent waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<WaitsFor>,
    /// The facts behind the messages.
    #[serde(default, skip_serializing_if = "StatusDetails::is_empty")]
    pub details: Box<StatusDetails>,
    /// `status.conditions` of the AgentRuntime.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<AgentCondition>,
    /// How the last rollout ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_outcome: Option<LastOutcome>,
    /// What a new cluster takes over, such as the rejected candidates. `None`: nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Box<RolloutState>>,
}

/// The rollout in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    pub id: RolloutId,
    /// The number of the current step, from 1. `None` during a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
    /// How many steps there are. `None` during a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<usize>,
    /// The candidate's share of traffic that the steps ask for.
    pub desired_weight: Weight,
    /// The candidate's share of traffic that reaches available pods.
    pub delivered_weight: Weight,
    /// The version of the candidate.
    pub candidate_version: String,
    /// When the rollout started.
    pub started_at: Timestamp,
    /// When the current step started. For a pause, plus the time in which its weight was not
    /// delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_started_at: Option<Timestamp>,
    /// When each completed step ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub completed_at: Vec<Timestamp>,
    /// Whether the current step is a `pause`, and the pods of the candidate are available.
    #[serde(default)]
    pub is_paused: bool,
    /// All steps in words, such as `setWeight 25`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all_steps: Vec<String>,
}

impl RolloutStatus {
    /// The current step, such as `2 of 4`. `None` during a rollback.
    pub fn position(&self) -> Option<String> {
        Some(format!("{} of {}", self.step?, self.steps?))
    }

    fn new(rollout: &ActiveRollout, report: &RolloutReport) -> Self {
        let steps: Vec<Option<Step>> = rollout.steps.iter().map(Step::read).collect();
        let (step_started_at, is_paused) = match &rollout.phase {
            Phase::Stepping(progress @ StepProgress { steps_done, step_started_at, pods, .. }) => {
                let is_pause = matches!(steps.get(*steps_done), Some(Some(Step::Pause(_)))) || progress.is_held();
                (Some(*step_started_at), is_pause && *pods == PodProgress::Available || report.state.awaits_approval())
            }
            Phase::AwaitingPromotion { since, .. } => (Some(*since), false),
            Phase::Promoting | Phase::RollingBack { .. } => (None, false),
        };
        Self {
            id: rollout.id.clone(),
            step: report.step.map(|step| step.number),
            steps: report.step.map(|step| step.of),
            desired_weight: report.desired_weight,
            delivered_weight: report.delivered_weight,
            candidate_version: rollout.candidate.version.clone(),
            started_at: rollout.started_at,
            step_started_at,
            completed_at: rollout.completed_at.clone(),
            is_paused,
            all_steps: steps.iter().map(|step| step.as_ref().map(Step::to_string).unwrap_or_default()).collect(),
        }
    }
}

/// One condition of the AgentRuntime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentCondition {
    /// Its type, such as `RolloutActive`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason in one word.
    pub reason: String,
    /// The reason in a sentence.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// When `status` last changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_transition: Option<Timestamp>,
}

impl AgentCondition {
    /// The condition that says that the spec of an agent has proven versions instead of those in
    /// git.
    pub fn of_edit_on_trial(agent: &Object) -> Option<Self> {
        let reason = Reason::NotPromoted.to_string();
        Self::all_of(agent).into_iter().find(|condition| condition.reason == reason)
    }

    /// All conditions in the status of `object`, in the same order. Missing fields are empty.
    pub(crate) fn all_of(object: &Object) -> Vec<Self> {
        let conditions = object.at("/status/conditions").and_then(Value::as_array).into_iter().flatten();
        let text = |condition: &Value, field: &str| condition[field].as_str().unwrap_or_default().to_owned();
        conditions
            .map(|condition| Self {
                kind: text(condition, "type"),
                status: text(condition, "status"),
                reason: text(condition, "reason"),
                message: text(condition, "message"),
                last_transition: text(condition, "lastTransitionTime").parse().ok(),
            })
            .collect()
    }
}

/// How the last rollout ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastOutcome {
    pub rollout: RolloutId,
    /// How it ended.
    pub outcome: RolloutOutcome,
    /// Why it was rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Pack and version of the candidate.
    pub candidate: String,
    /// When the rollout ended.
    pub at: Timestamp,
    /// The commit of the decision. `None` until it is pushed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision_commit: Option<CommitSha>,
}

impl LastOutcome {
    /// Takes over the commit that `before` has for the same outcome.
    pub fn keep_commit(&mut self, before: &Self) {
        if self.decision_commit.is_none() && (&before.rollout, before.outcome) == (&self.rollout, self.outcome) {
            self.decision_commit.clone_from(&before.decision_commit);
        }
    }
}

impl AgentStatus {
    /// The status of an agent that does not exist yet, because its manifest is not applied.
    pub fn not_applied(agent: AgentKey, why: String) -> Self {
        let (kind, reason) = (ConditionType::Synced.to_string(), Reason::ManifestInvalid.to_string());
        let condition =
            AgentCondition { kind, status: "False".to_owned(), reason, message: why.clone(), last_transition: None };
        Self {
            version: FormatVersion,
            agent,
            labels: BTreeMap::new(),
            created_at: None,
            config_commit: None,
            rolls_out_edits: false,
            preset: None,
            phase: PhaseName::Idle,
            rollout: None,
            stable_version: None,
            message: why,
            waits_for: None,
            details: Box::default(),
            conditions: vec![condition],
            last_outcome: None,
            state: None,
        }
    }

    /// The last known status of an agent that Serin has stopped, with its `live` conditions.
    pub fn stopped(self, live: &Object, why: &str) -> Self {
        let note = if self.rollout.is_some() { "; the step and the weight may be out of date" } else { "" };
        Self { message: format!("{why}{note}"), waits_for: None, conditions: AgentCondition::all_of(live), ..self }
    }

    /// Which edits of the agent are rolled out, also if a setting of its source says so.
    pub fn on_edit(&self) -> OnEdit {
        match self.state.as_ref().and_then(|state| state.last_proven()) {
            _ if !self.rolls_out_edits => OnEdit::Apply,
            Some(proven) if proven.has_pods() => OnEdit::RolloutAll,
            Some(_) | None => OnEdit::Rollout,
        }
    }

    /// Whether users may reach stable pods of another version, so that the delivered weight is an
    /// estimate. A full weight is certain, except in a rollback, where it includes those pods.
    pub fn has_unknown_split(&self) -> bool {
        let is_full = self.rollout.as_ref().is_some_and(|rollout| rollout.delivered_weight == Weight::FULL);
        self.details.old_stable_pods.is_some() && (!is_full || self.phase == PhaseName::RollingBack)
    }

    /// The status of a live agent, without the commits that only the caller knows.
    pub fn new(live: &Object, report: &RolloutReport) -> Self {
        let state = &report.state;
        let mut details = Box::new(StatusDetails::read(live));
        // The message comes from the report, which can be newer than the live status.
        details.revert = report.revert.clone().or(details.revert);
        let warnings = [state.alert().map(str::to_owned), state.unguarded_warning(), details.old_pods_warning()];
        details.warnings = warnings.into_iter().flatten().collect();
        if let Some(rollout) = state.rollout() {
            details.review = state.review_of(rollout, &live.agent_key());
        }
        details.has_inherited_pods = state.pods.inherited.is_some();
        details.candidate_name = state
            .active
            .as_ref()
            .map(|rollout| &rollout.candidate)
            .and_then(|it| Some(it.name()).filter(|name| *name != it.title));
        let mut status = Self {
            version: FormatVersion,
            agent: live.agent_key(),
            labels: live
                .at("/metadata/labels")
                .and_then(|labels| BTreeMap::deserialize(labels).ok())
                .unwrap_or_default(),
            created_at: live.text("/metadata/creationTimestamp").and_then(|created| created.parse().ok()),
            config_commit: None,
            rolls_out_edits: rolls_out_edits(live),
            preset: ResolvedPreset::of(live).map(Box::new),
            phase: report.phase,
            rollout: state.active.as_ref().map(|rollout| RolloutStatus::new(rollout, report)),
            stable_version: state.stable_version().map(str::to_owned),
            message: String::new(),
            waits_for: report.waits_for.clone(),
            details,
            conditions: AgentCondition::all_of(live),
            last_outcome: state.last_result.as_ref().map(|last| LastOutcome {
                rollout: last.rollout.clone(),
                outcome: match last.rolled_back {
                    Some(_) => RolloutOutcome::RolledBack,
                    None => RolloutOutcome::Promoted,
                },
                reason: last.rolled_back.map(|reason| reason.to_string()),
                candidate: last.candidate.clone(),
                at: last.at,
                decision_commit: None,
            }),
            state: state.without_cluster().map(Box::new),
        };
        status.message = statements::message(&status, report);
        status
    }
}
