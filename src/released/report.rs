//! The status of an agent without `waitsFor`, and the functions that name it.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::git::CommitInfo;
use crate::ids::{AgentKey, ClusterName, CommitSha, TreePath};
use crate::object::Object;
use crate::report::{
    AgentCondition, AgentHealth, AgentPods, DecisionView, FormatVersion, LastOutcome, MetricHistory, NextEvent,
    RolloutHistory, RolloutStatus, StepView, UnreadyPod, status, view,
};
use crate::rollout::{PhaseName, RolloutReport, RolloutState};
use crate::status_branch::{Overview, render_files};

/// The status of an agent: `<namespace>/<agent>/status.yaml` on the status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentStatus {
    /// The version of this format.
    pub version: FormatVersion,
    /// The agent.
    pub agent: AgentKey,
    /// Its labels.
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

impl AgentStatus {
    /// The status of an agent that does not exist yet, because its manifest is not applied.
    pub fn not_applied(agent: AgentKey, why: String) -> Self {
        Self::of(&status::AgentStatus::not_applied(agent, why))
    }

    /// The status of a live agent, without the commits that only the caller knows.
    pub fn new(live: &Object, report: &RolloutReport) -> Self {
        Self::of(&status::AgentStatus::new(live, &report.to_successor()))
    }

    /// The health of the agent, as far as its conditions show it.
    pub fn health(&self) -> AgentHealth {
        self.to_successor().health()
    }

    /// The conditions that say that something is wrong.
    pub fn problems(&self) -> impl Iterator<Item = &AgentCondition> {
        self.conditions.iter().filter(|condition| condition.is_problem())
    }

    fn of(status: &status::AgentStatus) -> Self {
        convert!(status into Self {
            version, agent, labels, created_at, config_commit, rolls_out_edits, phase, rollout, stable_version, message,
            conditions, last_outcome; state: status.state.as_deref().map(RolloutState::of).map(Box::new)
        })
    }

    fn to_successor(&self) -> status::AgentStatus {
        convert!(self into status::AgentStatus {
            version, agent, labels, created_at, config_commit, rolls_out_edits, phase, rollout, stable_version, message,
            conditions, last_outcome;
            state: self.state.as_deref().map(RolloutState::to_successor).map(Box::new), waits_for: None, preset: None,
            details: Box::default()
        })
    }
}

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
    /// The numbers of pods. Only the cluster has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods: Option<AgentPods>,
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
}

impl AgentView {
    /// Reads the status from the cluster. `objects` has the agent's AgentRollout and Deployments.
    pub fn of_cluster(agent: &Object, objects: &[Arc<Object>], now: Timestamp) -> Self {
        Self::of(&view::AgentView::of_cluster(agent, objects, now))
    }

    /// The status as the status branch has it.
    pub fn of_branch(status: &AgentStatus) -> Self {
        Self::of(&view::AgentView::of_branch(&status.to_successor()))
    }

    /// Adds those of `pods` that belong to the agent and are not ready.
    pub fn add_pods(&mut self, agent: &Object, pods: &[Arc<Object>]) {
        self.change(|view| view.add_pods(agent, pods));
    }

    /// Adds the commits that only the status branch knows.
    pub fn add_branch_status(&mut self, status: &AgentStatus) {
        self.change(|view| view.add_branch_status(&status.to_successor()));
    }

    /// Adds the steps and decisions of past rollouts.
    pub fn add_histories(&mut self, histories: &[RolloutHistory]) {
        let histories = Vec::from_iter(histories.iter().map(RolloutHistory::to_successor));
        self.change(|view| view.add_histories(&histories));
    }

    /// Adds the messages and dates of the commits.
    pub fn add_commits(&mut self, commits: &[CommitInfo]) {
        self.change(|view| view.add_commits(commits));
    }

    fn of(view: &view::AgentView) -> Self {
        convert!(view into Self {
            health, next, pods, unready_pods, steps, decisions, has_history;
            metrics: view.metrics.iter().map(MetricHistory::of).collect(),
            status: AgentStatus::of(&view.status)
        })
    }

    fn change(&mut self, change: impl FnOnce(&mut view::AgentView)) {
        let mut view = convert!(self into view::AgentView {
            health, next, pods, unready_pods, steps, decisions, has_history;
            metrics: self.metrics.iter().map(MetricHistory::to_successor).collect(),
            status: self.status.to_successor(), pause_ends_at: None, names: std::collections::BTreeMap::new(),
            ready_pods: crate::rollout::state::release_check::ReadyPods::default(), answers: Vec::new()
        });
        change(&mut view);
        *self = Self::of(&view);
    }
}

/// All agents, sorted by namespace and name. `objects` has their AgentRollouts and Deployments.
pub fn agent_views(agents: &[Arc<Object>], objects: &[Arc<Object>], now: Timestamp) -> Vec<AgentView> {
    view::agent_views(agents, objects, now).iter().map(AgentView::of).collect()
}

impl Overview {
    /// The overview of all agents.
    pub fn of<'a>(statuses: impl IntoIterator<Item = &'a AgentStatus>) -> Self {
        Self::of_agents(&Vec::from_iter(statuses.into_iter().map(AgentStatus::to_successor)))
    }
}

/// Renders the dashboard and the files of these agents and rollouts.
pub fn render(
    cluster: &ClusterName,
    overview: &Overview,
    statuses: &[AgentStatus],
    histories: &[RolloutHistory],
) -> BTreeMap<TreePath, Vec<u8>> {
    let statuses = Vec::from_iter(statuses.iter().map(AgentStatus::to_successor));
    let histories = Vec::from_iter(histories.iter().map(RolloutHistory::to_successor));
    render_files(cluster, overview, &statuses, &histories)
}
