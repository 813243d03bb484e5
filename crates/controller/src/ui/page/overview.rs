//! All agents at one moment.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use crate::ui::page::RepositoryLinks;
use serin_api::names::SOURCE_LABEL;
use serin_base::ids::{AgentKey, BranchName, RolloutId, SourceName};
use serin_report::history::{RolloutHistory, add_measurements};
use serin_report::outlook::AgentOutlook;
use serin_report::view::AgentView;
use serin_report::{RolloutOutcome, RolloutStart};

/// All agents, and what is wrong apart from them.
#[derive(Default)]
pub struct AgentOverview {
    pub(crate) by_name: BTreeMap<AgentKey, Arc<ListedAgent>>,
    /// The agents that need a person come first. The further order is from bad to good health, then
    /// by name.
    pub(crate) by_urgency: Vec<Arc<ListedAgent>>,
    pub(crate) warnings: Vec<String>,
    /// Why the agents may be old.
    pub(crate) outdated: Option<String>,
    /// The status branch that they are from, and the time of its last commit.
    pub(crate) written: Option<(BranchName, Timestamp)>,
    pub(crate) links: BTreeMap<SourceName, RepositoryLinks>,
    /// The config branch of each source.
    pub(crate) branches: BTreeMap<SourceName, BranchName>,
}

impl AgentOverview {
    pub(crate) fn with_agents(self, by_name: BTreeMap<AgentKey, Arc<ListedAgent>>) -> Self {
        let mut by_urgency: Vec<_> = by_name.values().cloned().collect();
        by_urgency.sort_by_key(|agent| Reverse((agent.outlook.needs_person, agent.view.health)));
        Self { by_name, by_urgency, ..self }
    }

    pub(crate) fn get(&self, agent: &AgentKey) -> Option<&Arc<ListedAgent>> {
        self.by_name.get(agent)
    }
}

/// One agent, without what only its history knows.
pub struct ListedAgent {
    pub(crate) view: AgentView,
    pub(super) outlook: AgentOutlook,
    /// The start of its rollout in progress. Only the cluster has it.
    pub(crate) start: Option<RolloutStart>,
}

impl ListedAgent {
    pub fn new(view: AgentView, start: Option<RolloutStart>) -> Self {
        Self { outlook: view.outlook(), view, start }
    }

    pub(crate) fn source(&self) -> Option<SourceName> {
        self.view.status.labels.get(SOURCE_LABEL).map(SourceName::new)
    }

    /// The rollout in progress, or else the last one.
    pub fn latest_rollout(&self) -> Option<&RolloutId> {
        let status = &self.view.status;
        status.rollout.as_ref().map(|it| &it.id).or(status.last_outcome.as_ref().map(|last| &last.rollout))
    }

    /// The history of a rollout, with what the status knows and the status branch does not yet.
    /// `None`: the status is not about this rollout.
    pub fn rollout(&self, id: &RolloutId, on_branch: Option<RolloutHistory>) -> Option<RolloutHistory> {
        let status = &self.view.status;
        let active = status.rollout.as_ref().filter(|rollout| rollout.id == *id);
        let last = status.last_outcome.as_ref().filter(|last| last.rollout == *id);
        let title = last.map(|last| &last.candidate).or(active.map(|active| &active.candidate_version))?;
        let started_at = active.map(|it| it.started_at).or(id.started_at()).or(last.map(|it| it.at))?;
        let mut history = on_branch.unwrap_or_else(|| RolloutHistory::new(&status.agent, id, title, None, started_at));
        let name = status.details.candidate_name.clone().filter(|_| active.is_some());
        history.name = history.name.or(name).or_else(|| Some(status.name_of(id, title)).filter(|name| name != title));
        if let Some(active) = active {
            add_measurements(&mut history.metrics, &self.view.metrics);
            history.start = history.start.or_else(|| self.start.clone());
            history.candidate_version.get_or_insert_with(|| active.candidate_version.clone());
        }
        if let Some(last) = last.filter(|_| history.outcome.is_none()) {
            let result = status.state.as_ref().and_then(|state| state.last_result.as_ref());
            history.end(last.outcome, last.at);
            history.cause = status.last_rejection().map(|rejected| rejected.cause().to_owned());
            history.in_place = status.has_only_rejected(last.reason.as_deref());
            history.reason.clone_from(&last.reason);
            history.detail = result.map(|it| it.detail.clone()).filter(|_| last.outcome == RolloutOutcome::RolledBack);
        }
        Some(history)
    }
}
