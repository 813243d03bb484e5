//! Takes the status of an agent from its passes, and says when to write it.

use jiff::Timestamp;

use crate::reconcile::news::log::log_changes;
use crate::reconcile::sources::Source;
use crate::reconcile::telling::AgentNews;
use crate::reconcile::{Controller, Task};
use crate::telemetry::event;
use serin_api::conditions::Reason;
use serin_api::switches::is_suspended;
use serin_base::ids::{AgentKey, CommitSha};
use serin_base::object::Object;
use serin_engine::engine::Evaluation;

impl Controller {
    /// Updates the status of an agent for people. Returns the tasks that show it, and when.
    pub(crate) fn update_status(
        &self,
        agent: &AgentKey,
        source: Option<&Source>,
        config_commit: Option<&CommitSha>,
        live: &Object,
        evaluation: &Evaluation,
    ) -> Vec<(Task, Timestamp)> {
        let (branches, now) = (&self.status.branches, self.clock.now());
        let name = source.map(|source| &source.options.name);
        let update = self.status.cache.update(agent, name, config_commit, live, evaluation);
        log_changes(agent, update.before.as_ref(), evaluation, &self.metrics);
        self.metrics.problems.set_suspended(agent, is_suspended(live));
        let (report, is_first) = (&evaluation.report, update.before.is_none());
        let is_of_own_pods = |(reason, _): &(String, String)| *reason == Reason::OriginalHasPods.to_string();
        let quiet_until = update.own_pods_matter_at.filter(|at| now < *at || live.is_terminating());
        let problem = update.problem.filter(|problem| !(is_of_own_pods(problem) && quiet_until.is_some()));
        if update.is_changed || update.own_pods_matter_at.is_some() {
            self.metrics.problems.set_of_agent(agent, problem.as_ref().map(|(reason, _)| reason.as_str()));
        }
        let mut due = self.tell(source, &AgentNews { live, report, problem, is_first });
        due.extend(quiet_until.filter(|at| now < *at).map(|at| (Task::Agent(agent.clone()), at)));
        // Two sources can share a status branch. Then the status stays there.
        if let Some(left) = update.left
            && name.is_none_or(|name| branches.writer_of(name) != branches.writer_of(&left))
        {
            branches.agent_left(&left, agent);
            due.push((Task::Status(left), now));
        }
        if let Some(name) = name.filter(|_| update.has_new_failure) {
            branches.hurry(name);
        }
        let has_news = update.is_changed || self.failures.of(&Task::Agent(agent.clone())).is_some();
        // Before its first commit, the status task polls all agents. Waking it for each agent would
        // take quadratic time.
        if has_news
            && let Some(source) = source
            && !branches.is_waiting(&source.options.name)
            && let Some((writer, at)) = branches.next_write(source, now)
        {
            due.push((Task::Status(writer), at));
        }
        due
    }

    /// Removes a deleted agent. Returns the tasks that show that.
    pub(crate) fn remove_status(&self, agent: &AgentKey) -> Vec<(Task, Timestamp)> {
        let source = self.status.cache.source_of(agent);
        if self.status.cache.remove(agent, self.clock.now()) {
            event::rollout::agent_deleted(&self.metrics, agent);
        }
        let Some(source) = source else { return Vec::new() };
        let told = self.sources.get(&source).and_then(|source| self.tell_deletion(agent, source));
        self.status.branches.agent_left(&source, agent);
        told.into_iter().chain([(Task::Status(source), self.clock.now())]).collect()
    }
}
