//! The status of one agent, from the cluster or from the status branch.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use crate::history::{MetricHistory, RolloutHistory, add_measurements};
use crate::next::{NextEvent, end_of_pause, next_event};
use crate::pods::{AgentPods, PodCounts, UnreadyPod, unready_pods};
use crate::status::AgentStatus;
use crate::transcripts::AgentTranscripts;
use crate::{AgentHealth, LastOutcome, RolloutOutcome, RolloutStatus, statements};
use serin_api::conditions::ConditionType;
use serin_api::names::candidate_deployment;
use serin_api::workload::{stable_name, tested_workload};
use serin_base::commit::CommitInfo;
use serin_base::ids::{CommitSha, RolloutId};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::state::active::{ActiveRollout, Phase};
use serin_engine::state::background::BackgroundProgress;
use serin_engine::state::recorded::RolloutState;
use serin_engine::state::release_check::ReadyPods;
use serin_engine::status::details::with_details;
use serin_engine::status::report::RolloutReport;
use serin_engine::status::waits_for::WaitsFor;
use serin_engine::stored::UnreadableState;
use serin_engine::{
    Deployment, PhaseName, RoutedAgent, RouterKind, SeenRoutes, hides_candidate, own_deployments, reaching_users,
};
use serin_manifest::decision::RollbackReason;
use serin_measurement::summary::AnalysisPlace;

/// The status of one agent. Scripts read it with `-o json`.
///
/// It has the fields of the document on the status branch, and more.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentView {
    /// The health in one word.
    #[serde(rename = "status")]
    pub health: AgentHealth,
    /// The fields of the document on the status branch.
    #[serde(flatten)]
    pub status: AgentStatus,
    /// What happens next. Only the cluster shows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<NextEvent>,
    /// When the current pause ends. Something else can delay `next` beyond that time.
    #[serde(skip)]
    pub pause_ends_at: Option<Timestamp>,
    /// The numbers of pods. Only the cluster has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods: Option<AgentPods>,
    /// In place, which of them run the release. Only the cluster has them.
    #[serde(skip)]
    pub ready_pods: ReadyPods,
    /// The pods that are not ready. Only read for a single agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unready_pods: Vec<UnreadyPod>,
    /// The steps of the current or the last rollout.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<StepView>,
    /// The measurements of the current or the last rollout.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<MetricHistory>,
    /// The last promotions and rollbacks, newest first. The cluster has only one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub decisions: Vec<DecisionView>,
    /// Whether `decisions` has those of the status branch.
    #[serde(skip)]
    pub has_history: bool,
    /// The names of their candidates.
    #[serde(skip)]
    pub(crate) names: BTreeMap<RolloutId, String>,
}

/// The progress of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum StepState {
    /// Completed.
    Done,
    /// In progress.
    Current,
    /// Not started.
    Pending,
    /// Not completed, because the rollout has ended before.
    Skipped,
}

/// One step of a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StepView {
    /// The number of the step, from 1.
    pub step: usize,
    /// The step, such as `setWeight 25`.
    pub what: String,
    /// Its progress.
    pub state: StepState,
    /// When it started, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entered_at: Option<Timestamp>,
    /// When it was completed, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Timestamp>,
}

impl StepView {
    /// The status branch has a step only as text.
    pub fn is_analysis(&self) -> bool {
        self.what.starts_with("analysis ")
    }

    /// The number of the step at which a rollout was rolled back. The steps after it did not start.
    pub fn stopped(steps: &[Self], outcome: Option<RolloutOutcome>) -> Option<usize> {
        let first = steps.iter().find(|step| step.state == StepState::Skipped);
        first.filter(|_| outcome == Some(RolloutOutcome::RolledBack)).map(|step| step.step)
    }
}

/// A promotion or a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DecisionView {
    /// The rollout that it ended.
    pub rollout: RolloutId,
    /// Promoted or rolled back.
    pub outcome: RolloutOutcome,
    /// The name and version of the candidate.
    pub(crate) candidate: String,
    /// The reason of a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When it was decided.
    pub at: Timestamp,
    /// Its commit on the config branch, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<CommitSha>,
    /// The first line of the commit message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The date of the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed_at: Option<Timestamp>,
}

impl AgentView {
    /// Reads the status from the cluster. `objects` has the agent's AgentRollout and Deployments,
    /// and may have others.
    pub fn of_cluster(agent: &Object, objects: &[Arc<Object>], now: Timestamp) -> Self {
        let key = agent.agent_key();
        let recorded = objects.iter().find(|object| object.is_named_by(&ObjectKey::agent_rollout(&key)));
        let agent = &*with_details(agent, recorded.map(AsRef::as_ref));
        let state = match RolloutState::read(agent, recorded.map(AsRef::as_ref)) {
            Ok(state) => state,
            Err(error) => return Self::of_stopped(agent, objects, &error),
        };
        let deployments = own_deployments(agent, objects);
        let deployments @ [stable, candidate] = deployments.each_ref().map(Option::as_ref);
        let metrics = measurements(&state);
        // The state is written before the status, which may still be about the last step.
        let is_current = is_message_current(agent, &state);
        let waits_for = WaitsFor::read(agent, recorded.map(AsRef::as_ref)).filter(|_| is_current);
        let next = next_event(agent, &state, candidate, waits_for.as_ref(), now);
        let pause_ends_at = end_of_pause(&state, now);
        let message = match agent.text("/status/rollout/message") {
            Some(message) if is_current => message.to_owned(),
            Some(_) if state.active.is_none() => state.last_summary().unwrap_or_default(),
            Some(_) | None => String::new(),
        };
        let routes = SeenRoutes::read(RoutedAgent { object: agent, state: &state, spec: None }, objects.iter()).routes;
        let routes = reaching_users(routes, hides_candidate(agent, objects));
        let has_ready_pod = deployments.iter().flatten().any(|deployment| deployment.ready > 0);
        let agent = &*if has_ready_pod { without_unready_condition(agent) } else { Cow::Borrowed(agent) };
        let mut report = RolloutReport::new(state, deployments, routes, message);
        report.waits_for = waits_for.or(report.waits_for);
        let mut view = Self { next, pause_ends_at, metrics, ..Self::of(AgentStatus::new(agent, &report)) };
        view.add_deployments(stable, candidate);
        if tested_workload(agent).is_some() {
            view.ready_pods = report.state.ready_pods_in_place().unwrap_or_default();
            view.pods = Some(AgentPods::in_place(agent, view.ready_pods));
        }
        let observed = agent.integer("/status/observedGeneration").unwrap_or(0);
        if agent.is_terminating() {
            let why = agent.text("/status/rollout/message").filter(|_| view.status.explains_deletion());
            let why = why.unwrap_or("being deleted; waiting until all traffic is back on stable");
            view.add_problem(AgentHealth::Progressing, why);
        } else if observed < agent.generation() {
            view.add_problem(AgentHealth::Progressing, "Serin has not processed the latest change yet");
        }
        view
    }

    /// The status as the status branch has it.
    pub fn of_branch(status: &AgentStatus) -> Self {
        Self::of(status.clone())
    }

    /// An agent whose state cannot be read. Only its pods are known.
    fn of_stopped(agent: &Object, objects: &[Arc<Object>], error: &UnreadableState) -> Self {
        let [stable, candidate] = own_deployments(agent, objects);
        let report = RolloutReport::new(RolloutState::default(), [None; 2], None, String::new());
        let note = if candidate.is_some() { "; a candidate runs, and keeps its traffic" } else { "" };
        let status = AgentStatus { message: format!("{error}{note}"), ..AgentStatus::new(agent, &report) };
        let mut view = Self::of(status);
        view.add_deployments(stable.as_ref(), candidate.as_ref());
        view.health = AgentHealth::Degraded;
        view
    }

    fn of(status: AgentStatus) -> Self {
        Self {
            health: status.health(),
            next: None,
            pause_ends_at: None,
            pods: None,
            ready_pods: ReadyPods::default(),
            unready_pods: Vec::new(),
            steps: status.rollout.as_ref().map(|rollout| steps(rollout, status.phase)).unwrap_or_default(),
            metrics: Vec::new(),
            decisions: status.last_outcome.iter().map(DecisionView::of).collect(),
            has_history: false,
            names: BTreeMap::new(),
            status,
        }
    }

    /// The step or the phase, such as `2/4 pause 5m`. `None`: there is no rollout.
    pub fn current_step(&self) -> Option<String> {
        let step = self.steps.iter().find(|step| step.state == StepState::Current);
        Some(match (self.status.phase, step) {
            (_, Some(step)) => format!("{}/{} {}", step.step, self.steps.len(), step.what),
            (PhaseName::Idle, None) => return None,
            (PhaseName::RollingBack, None) => "rolling back".to_owned(),
            (PhaseName::Stepping | PhaseName::AwaitingPromotion | PhaseName::Promoting, None) => "promoting".to_owned(),
        })
    }

    /// The pods of all versions. In place, that includes the ready ones from before the release.
    pub fn total_pods(&self) -> Option<PodCounts> {
        let pods = self.pods?;
        let total = pods.total();
        let outdated = if pods.candidate.is_some() { self.ready_pods.outdated } else { 0 };
        Some(PodCounts { ready: total.ready + outdated, ..total })
    }

    /// Whether users get a version that has not passed, because the agent runs in place.
    pub(super) fn has_unproven_pods(&self) -> bool {
        !self.status.mode().runs_pods() && self.pods.is_some_and(|pods| pods.candidate.is_some())
    }

    /// The version of the candidate. In place, the pods keep a rejected one.
    pub fn candidate_label(&self) -> Option<String> {
        let rejected = self.status.last_rejection().filter(|_| self.has_unproven_pods());
        self.status.candidate_label().or_else(|| Some(rejected?.candidate.name()))
    }

    /// Adds the numbers of pods. Conditions only say whether any pod is ready.
    fn add_deployments(&mut self, stable: Option<&Deployment>, candidate: Option<&Deployment>) {
        let pods = AgentPods { stable: stable.map(PodCounts::from), candidate: candidate.map(PodCounts::from) };
        self.pods = Some(pods);
        if stable.is_some_and(|stable| stable.has_exceeded_deadline) {
            self.add_problem(AgentHealth::Degraded, "the Deployment has exceeded its progress deadline");
        } else if self.health == AgentHealth::Healthy && pods.total().ready < pods.total().wanted {
            self.health = AgentHealth::Progressing;
        }
    }

    /// Adds those of `pods` that belong to the agent and are not ready.
    pub fn add_pods(&mut self, agent: &Object, pods: &[Arc<Object>]) {
        self.unready_pods = unready_pods(agent, pods);
    }

    /// Adds what Serin says about the agent in the state of its source, unless the conditions show
    /// a problem.
    pub fn add_failure(&mut self, failure: Option<&str>) {
        if let Some(failure) = failure.filter(|_| self.health < AgentHealth::Degraded) {
            self.add_problem(AgentHealth::Degraded, failure);
        }
    }

    /// Adds a problem to the message. The health only gets worse.
    fn add_problem(&mut self, health: AgentHealth, problem: &str) {
        self.status.message = statements::with_problem(problem, &self.status.message);
        self.health = self.health.max(health);
    }

    /// Adds the commits that only the status branch knows.
    pub fn add_branch_status(&mut self, status: &AgentStatus) {
        self.status.config_commit = self.status.config_commit.take().or_else(|| status.config_commit.clone());
        if let (Some(ours), Some(theirs)) = (&mut self.status.last_outcome, &status.last_outcome)
            && (&ours.rollout, &ours.outcome) == (&theirs.rollout, &theirs.outcome)
        {
            ours.clone_from(theirs);
        }
        status.last_outcome.iter().for_each(|last| self.add_decision(DecisionView::of(last)));
    }

    /// Adds the steps and decisions of past rollouts.
    pub fn add_histories(&mut self, histories: &[RolloutHistory]) {
        self.has_history = true;
        self.names.extend(histories.iter().map(|history| (history.rollout.clone(), history.name().to_owned())));
        let current = self.status.rollout.as_ref().map(|rollout| &rollout.id);
        let last = self.status.last_outcome.as_ref().map(|last| &last.rollout);
        if let Some(history) = histories.iter().find(|history| Some(&history.rollout) == current.or(last)) {
            self.add_steps(history);
            // The cluster has newer ones, but only the last few.
            let newer = std::mem::replace(&mut self.metrics, history.metrics.clone());
            add_measurements(&mut self.metrics, &newer);
        }
        histories.iter().flat_map(DecisionView::all_of).for_each(|decision| self.add_decision(decision));
        self.decisions.sort_by_key(|decision| std::cmp::Reverse(decision.at));
    }

    /// Adds the answers of the current rollout, or else of the last one.
    pub fn add_transcripts(&mut self, transcripts: &AgentTranscripts) {
        let current = self.status.rollout.as_ref().map(|rollout| &rollout.id);
        if let Some(rollout) = current.or(self.status.last_outcome.as_ref().map(|last| &last.rollout)) {
            transcripts.complete(rollout, &mut self.metrics);
        }
    }

    /// What people call the candidate of a decision.
    pub fn name_of(&self, decision: &DecisionView) -> String {
        self.status.name_of(&decision.rollout, self.names.get(&decision.rollout).unwrap_or(&decision.candidate))
    }

    fn add_decision(&mut self, decision: DecisionView) {
        let is_same =
            |known: &&mut DecisionView| (&known.rollout, &known.outcome) == (&decision.rollout, &decision.outcome);
        match self.decisions.iter_mut().find(is_same) {
            Some(known) => known.commit = known.commit.take().or(decision.commit),
            None => self.decisions.push(decision),
        }
    }

    fn add_steps(&mut self, history: &RolloutHistory) {
        for step in &history.steps {
            match self.steps.iter_mut().find(|known| known.step == step.step) {
                Some(known) if known.state == StepState::Done => {
                    known.entered_at = Some(step.entered_at);
                    known.completed_at = Some(step.completed_at);
                }
                // The status has newer times of the current step.
                Some(_) => {}
                None => self.steps.push(step.into()),
            }
        }
        if self.status.rollout.is_none() {
            let is_missing = |step: &StepView| self.steps.iter().all(|known| known.step != step.step);
            let others: Vec<StepView> = history.step_views().into_iter().filter(is_missing).collect();
            self.steps.extend(others);
        }
        self.steps.sort_by_key(|step| step.step);
    }

    /// Adds the messages and dates of the commits.
    pub fn add_commits(&mut self, commits: &[CommitInfo]) {
        for decision in &mut self.decisions {
            let info = commits.iter().find(|info| Some(&info.commit) == decision.commit.as_ref());
            decision.subject = info.map(|info| info.subject.clone());
            decision.committed_at = info.map(|info| info.at);
        }
    }
}

/// The agent without `Ready: False`. That condition can be outdated, because the status follows the
/// Deployments only after a few seconds.
fn without_unready_condition(agent: &Object) -> Cow<'_, Object> {
    let is_outdated = |it: &&Value| it["type"] == *ConditionType::Ready.to_string() && it["status"] == "False";
    let conditions = || agent.at("/status/conditions").and_then(Value::as_array).into_iter().flatten();
    if !conditions().any(|it| is_outdated(&it)) {
        return Cow::Borrowed(agent);
    }
    let mut current = agent.clone();
    current.set(&["status", "conditions"], conditions().filter(|it| !is_outdated(it)).cloned().collect::<Value>());
    Cow::Owned(current)
}

/// Whether the message in the status of an agent is about this state.
fn is_message_current(agent: &Object, state: &RolloutState) -> bool {
    let rollout = state.active.as_ref();
    let is_active = agent.at("/status/rollout/active").and_then(Value::as_bool);
    let steps_done = agent.integer("/status/rollout/currentStep").and_then(|done| usize::try_from(done).ok());
    is_active.is_none_or(|is_active| is_active == rollout.is_some())
        && steps_done.is_none_or(|done| rollout.and_then(ActiveRollout::steps_done).is_none_or(|now| now == done))
}

/// All agents, sorted by namespace and name. `objects` has their AgentRollouts and Deployments.
pub fn agent_views(agents: &[Arc<Object>], objects: &[Arc<Object>], now: Timestamp) -> Vec<AgentView> {
    let mut by_name: BTreeMap<(&str, &str), Vec<Arc<Object>>> = BTreeMap::new();
    let kinds: Vec<Kind> = RouterKind::of_routes().collect();
    let (routes, others): (Vec<_>, Vec<_>) = objects.iter().partition(|object| kinds.contains(&object.kind()));
    for object in others {
        by_name.entry((object.namespace(), object.name())).or_default().push(Arc::clone(object));
    }
    let view = |agent: &Arc<Object>| {
        let names = BTreeSet::from([agent.name().to_owned(), stable_name(agent), candidate_deployment(agent.name())]);
        let own = names.iter().filter_map(|name| by_name.get(&(agent.namespace(), name.as_str())));
        // A route of the user can have any name.
        let own = own.flatten().chain(routes.iter().copied());
        AgentView::of_cluster(agent, &own.cloned().collect::<Vec<_>>(), now)
    };
    let mut views: Vec<AgentView> = agents.iter().map(view).collect();
    views.sort_by(|a, b| a.status.agent.cmp(&b.status.agent));
    views
}

impl DecisionView {
    fn of(last: &LastOutcome) -> Self {
        Self {
            rollout: last.rollout.clone(),
            outcome: last.outcome,
            candidate: last.candidate.clone(),
            reason: last.reason.clone(),
            at: last.at,
            commit: last.decision_commit.clone(),
            subject: None,
            committed_at: None,
        }
    }

    /// The promotion or rollback of a rollout, and the revert of its promotion.
    fn all_of(history: &RolloutHistory) -> Vec<Self> {
        let decision =
            |outcome: RolloutOutcome, reason: Option<String>, at: Timestamp, commit: &Option<CommitSha>| Self {
                rollout: history.rollout.clone(),
                outcome,
                candidate: history.candidate.clone(),
                reason,
                at,
                commit: commit.clone(),
                subject: None,
                committed_at: None,
            };
        let outcome =
            history.outcome.filter(|outcome| matches!(outcome, RolloutOutcome::Promoted | RolloutOutcome::RolledBack));
        let end = outcome.zip(history.ended_at);
        let end = end.map(|(outcome, at)| decision(outcome, history.reason.clone(), at, &history.decision_commit));
        let revert = history.revert.as_ref().map(|revert| {
            let reason = RollbackReason::PromotionReverted.to_string();
            decision(RolloutOutcome::RolledBack, Some(reason), revert.at, &revert.commit)
        });
        end.into_iter().chain(revert).collect()
    }
}

/// The measurements of the background analysis and of the current step.
pub fn measurements(state: &RolloutState) -> Vec<MetricHistory> {
    let background = state.background.iter().flat_map(BackgroundProgress::records);
    let mut all: Vec<_> = background.map(|record| (AnalysisPlace::Background, record)).collect();
    if let Some(Phase::Stepping(progress)) = state.active.as_ref().map(|rollout| &rollout.phase) {
        all.extend(
            progress
                .analysis
                .iter()
                .flat_map(|it| &it.metrics)
                .map(|record| (AnalysisPlace::Step(progress.number()), record)),
        );
    }
    all.into_iter().map(|(place, record)| MetricHistory { step: place.to_stored(), record: record.clone() }).collect()
}

/// The steps of the current rollout.
fn steps(rollout: &RolloutStatus, phase: PhaseName) -> Vec<StepView> {
    let RolloutStatus { completed_at, all_steps, .. } = rollout;
    let (done, next, later) = match phase {
        PhaseName::Stepping => {
            (rollout.step.unwrap_or_default().saturating_sub(1), StepState::Current, StepState::Pending)
        }
        PhaseName::AwaitingPromotion => (all_steps.len(), StepState::Pending, StepState::Pending),
        PhaseName::Promoting | PhaseName::RollingBack | PhaseName::Idle => {
            (completed_at.len(), StepState::Skipped, StepState::Skipped)
        }
    };
    let view = |(index, what): (usize, &String)| {
        let state = match index.cmp(&done) {
            Ordering::Less => StepState::Done,
            Ordering::Equal => next,
            Ordering::Greater => later,
        };
        let entered_at = match index.checked_sub(1) {
            None => Some(rollout.started_at),
            Some(before) => completed_at.get(before).copied(),
        };
        StepView {
            step: index + 1,
            what: what.clone(),
            state,
            entered_at: match state {
                StepState::Done => entered_at,
                // Prefer the end of the previous step, because the recorded start of a pause moves
                // by the time that does not count.
                StepState::Current => entered_at.or(rollout.step_started_at),
                StepState::Pending | StepState::Skipped => None,
            },
            completed_at: completed_at.get(index).copied(),
        }
    };
    all_steps.iter().enumerate().map(view).collect()
}
