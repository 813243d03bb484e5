//! What a person can do about a rejection or a problem. `serin status` and the web page show the
//! same steps.

use super::health::known;
use super::remedies::remedy;
use super::status::AgentStatus;
use serin_api::names::candidate_deployment;
use serin_engine::PhaseName;
use serin_engine::state::candidates::RejectedCandidate;
use serin_engine::state::delivery::ChangeState;
use serin_engine::state::followed::DeployRecord;
use serin_engine::status::details::RevertState;
use serin_manifest::decision::RollbackReason;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextStep {
    pub what: String,
    pub command: Option<String>,
}

impl NextStep {
    fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), command: None }
    }

    fn with_command(what: impl Into<String>, command: String) -> Self {
        Self { what: what.into(), command: Some(command) }
    }
}

impl AgentStatus {
    /// The usual step comes first.
    pub fn next_steps(&self) -> Vec<NextStep> {
        let mut steps = self.steps_after_rejection();
        let remedies = self.problems().filter_map(|problem| remedy(known(&problem.reason)?));
        for step in remedies.map(NextStep::new) {
            if !steps.contains(&step) {
                steps.push(step);
            }
        }
        steps
    }

    fn steps_after_rejection(&self) -> Vec<NextStep> {
        // In an outage, the message has the command that ends it.
        let is_open = self.phase == PhaseName::Idle && !self.has_outage();
        let Some(rejected) = self.current_rejection().filter(|_| is_open) else { return Vec::new() };
        let agent = &self.agent;
        let mut steps = Vec::from_iter(self.way_back(rejected));
        let has_failed = matches!(rejected.reason, RollbackReason::AnalysisFailed | RollbackReason::PodUnhealthy);
        let explanation = rejected.explanation.as_ref().filter(|_| has_failed);
        if explanation.is_some() {
            steps.push(NextStep::new("fix the cause, and push"));
        }
        if self.can_accept() {
            steps.push(NextStep::with_command(
                "if the change is intended",
                format!("serin retry {agent} --accept REASON"),
            ));
        }
        if self.can_retry() {
            steps.push(NextStep::with_command("to try the same version again", format!("serin retry {agent}")));
            let needs_logs = explanation.is_some_and(|it| !it.has_cases && !it.is_of_other_pods);
            if needs_logs && self.mode().runs_pods() {
                let logs = format!("kubectl -n {} logs deploy/{}", agent.namespace, candidate_deployment(&agent.name));
                steps.push(NextStep::with_command("during that retry, to read its logs", logs));
            }
        }
        steps
    }

    fn way_back(&self, rejected: &RejectedCandidate) -> Option<NextStep> {
        if self.deploy_record().is_some_and(DeployRecord::is_reverted) {
            return Some(NextStep::new("run git pull, and deploy the revert commit unless your tool does"));
        }
        if !matches!(self.details.revert, Some(RevertState::Blocked { .. })) {
            return None;
        }
        let others = self.deploy_record().map_or(&[][..], |record| &record.delivery.other_commits);
        let first = others.iter().rfind(|other| other.state == ChangeState::Deployed);
        if let Some(outside) = first.filter(|_| rejected.candidate.commit.is_none()) {
            let commit = outside.commit.short();
            return Some(NextStep::new(format!(
                "to go back, undo the change that has come with commit {commit}, and deploy that"
            )));
        }
        let has_commits =
            self.releases().last().is_some_and(|last| last.outcome.is_rolled_back() && !last.commits.is_empty());
        match self.previous_release().filter(|previous| has_commits && self.can_restore(previous)) {
            Some(previous) => Some(NextStep::with_command(
                format!("to go back to release {}", previous.number),
                format!("serin rollback {}", self.agent),
            )),
            None => self.mode().words().going_back.map(NextStep::new),
        }
    }
}
