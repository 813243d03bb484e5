//! The result of a commit to `revertPaths`, from the histories and the state on a status branch.

use crate::api::conditions::{AgentHealth, Reason};
use crate::api::deploy_tool::ProblemState;
use crate::api::workload::checks_release;
use crate::ids::CommitSha;
use crate::object::Object;
use crate::report::RolloutOutcome;
use crate::report::commit_result::{ChangedParts, LaterState, history_result, result_of_agent, with_state_of_revert};
use crate::report::health::known;
use crate::report::history::RolloutHistory;
use crate::report::status::AgentStatus;
use crate::report::wait::ChangeResult;
use crate::rollout::state::delivery::ChangeState;
use crate::rollout::status::details::CommitProgress;

/// Whether the tool of a followed Deployment has deployed a commit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommitDelivery {
    Unconfirmed,
    /// It is deployed, and may have made the version.
    Deployed,
    /// It is deployed, and has started no rollout.
    Untested,
}

/// The result of a `commit` to the `revertPaths` of a followed agent.
pub fn result_of_deployment(
    later: &LaterState<'_>,
    commit: &CommitSha,
    delivery: CommitDelivery,
) -> Option<ChangeResult> {
    let (status, manifest) = later.status.as_ref().zip(later.manifest.as_ref())?;
    let state = status.state.as_ref()?;
    let record = state.followed.as_ref()?;
    let message = status.message.clone();
    let problem = record.problem_of(commit);
    // Prefer the agent's message, which also names failing pods and any revert to make.
    let explained = problem.map(|problem| {
        let text = problem.to_string();
        if message.contains(&text) { message.clone() } else { text }
    });
    let has_ended = problem.is_some_and(|problem| problem.state == ProblemState::Failed)
        || record.rolled_back_version(commit).is_some();
    // A rejection also fails the tool's hook, and says more.
    let is_rejected =
        |history: &RolloutHistory| state.rejected.iter().any(|rejected| rejected.rollout == history.rollout);
    if let Some(why) = &explained
        && has_ended
        && !later.rollouts.iter().any(|(history, _)| is_rejected(history))
    {
        return Some(ChangeResult::not_applied(why));
    }
    // A later commit can have its rollout while the tool still retries this one.
    if let Some(why) = &explained
        && delivery != CommitDelivery::Unconfirmed
        && record.change_log().iter().any(|change| change.commit == *commit && change.is_undeployed())
    {
        return Some(ChangeResult::Pending(why.clone()));
    }
    if let Some(message) = status.failed_check_of(commit) {
        return Some(ChangeResult::Kept(message));
    }
    let has_own_rollout = later.rollouts.iter().any(|(history, _)| history.config_commit.as_ref() == Some(commit));
    if record.changes.overtaken.contains(commit) && !has_own_rollout && record.deployed_revert() != Some(commit) {
        return Some(ChangeResult::Pending(record.awaited_evidence(commit)));
    }
    for (history, _) in later.rollouts.iter().skip(later.repeated_rollouts()) {
        match history_result(history, status) {
            Some(result) => return Some(with_release_check(with_state_of_revert(result, status), status, manifest)),
            None if history.config_commit.as_ref() != record.commit() => return Some(ChangeResult::Replaced),
            None => {}
        }
    }
    let is_stuck = status.has_reason(Reason::DecisionBlocked) || status.has_reason(Reason::CandidateNotStarted);
    let is_deployed = delivery != CommitDelivery::Unconfirmed;
    Some(match is_deployed {
        _ if is_stuck && (is_deployed || status.suspects(commit)) => {
            let rejected = status.last_rejection().filter(|_| status.has_reason(Reason::DecisionBlocked));
            ChangeResult::Failed(match rejected {
                Some(rejected) => format!("{}; {}", rejected.summary(), status.without_rejection(&message)),
                None => message,
            })
        }
        true if status.has_reason(Reason::NotPromoted) => ChangeResult::Pending(message),
        true => match result_of_agent(manifest, status, &ChangedParts::default()) {
            ChangeResult::Live(text) if delivery == CommitDelivery::Untested && !checks_release(manifest) => {
                ChangeResult::Live(format!("{text}; nothing was tested, because the commit started no rollout"))
            }
            result => result,
        },
        false if status.health() == AgentHealth::Invalid || status.suspension().is_some() => {
            ChangeResult::Pending(message)
        }
        false => ChangeResult::Pending(explained.unwrap_or_else(|| record.awaited_evidence(commit))),
    })
}

impl LaterState<'_> {
    /// Whether stable has left the version of [`Self::first_promotion`], as after `helm rollback`.
    pub fn has_moved_on(&self) -> bool {
        let Some((promoted, status)) = self.first_promotion().zip(self.status.as_ref()) else { return false };
        let stable = status.state.as_ref().and_then(|state| state.last_proven());
        stable.is_some_and(|stable| promoted.rollout.is_of_other_than(&stable.digest(&status.agent.namespace)))
    }

    /// Whether the `failure` of a `commit` to `revertPaths`, or its advice, no longer holds.
    pub fn outdates(&self, failure: &ChangeResult, commit: &CommitSha) -> bool {
        if self.repeated_rollouts() > 0 {
            return true;
        }
        let Some(AgentStatus { agent, state: Some(state), .. }) = &self.status else { return false };
        let log = state.followed.as_ref().map(|record| record.change_log()).unwrap_or_default();
        match log.iter().find(|change| change.commit == *commit).map(|change| &change.state) {
            Some(ChangeState::Deployed | ChangeState::Released) => matches!(failure, ChangeResult::NotApplied(_)),
            // Nothing is left to revert.
            Some(ChangeState::RolledBack { version }) => {
                let first = self.rollouts.first().map(|(history, _)| &history.rollout);
                let is_own = state.rejection(version).is_some_and(|rejected| Some(&rejected.rollout) == first);
                is_own && state.is_stable_deployed(&agent.namespace)
            }
            _ => false,
        }
    }

    /// How many of the first rollouts were rolled back, and then started again for the same commit.
    fn repeated_rollouts(&self) -> usize {
        let histories = self.rollouts.iter().map(|(history, _)| history);
        let pairs = histories.clone().zip(histories.skip(1));
        pairs
            .take_while(|(first, next)| {
                first.outcome == Some(RolloutOutcome::RolledBack) && first.config_commit == next.config_commit
            })
            .count()
    }
}

impl AgentStatus {
    /// Why a `commit` has failed, although no rollout has rejected it, and the tool has no error.
    fn failed_check_of(&self, commit: &CommitSha) -> Option<String> {
        let record = self.deploy_record().filter(|record| record.problem_of(commit).is_none())?;
        let change = record.change_log().into_iter().find(|change| change.commit == *commit)?;
        if matches!(change.state, ChangeState::RolledBack { .. }) || record.delivery.partial.is_some() {
            return None;
        }
        match &self.details.release.as_ref()?.commits.iter().find(|known| known.commit == *commit)?.progress {
            CommitProgress::Failed { message } => Some(message.clone()),
            _ => None,
        }
    }
}

/// The `result` of a rollout, unless the rest of its release is open or has failed.
fn with_release_check(result: ChangeResult, status: &AgentStatus, manifest: &Object) -> ChangeResult {
    let has_later_version = status.conditions.iter().any(|it| known(&it.reason) == Some(Reason::NotPromoted));
    match result {
        ChangeResult::Pending(text) if status.rollout.is_some() && status.has_release_problem() => {
            ChangeResult::Kept(text)
        }
        ChangeResult::Live(_) if checks_release(manifest) && !has_later_version => match status.pending_release() {
            _ if status.has_release_problem() => ChangeResult::Kept(status.message.clone()),
            Some(pending) => ChangeResult::Pending(pending.message.clone()),
            None => result,
        },
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::ObjectKey;

    #[test]
    fn a_revert_and_an_overtaken_commit_wait_for_the_tool_even_without_a_known_revision() {
        let record =
            serde_json::from_value(serde_json::json!({"version": 1, "path": "", "defaultNamespace": "a"})).unwrap();
        let status = "{version: 1, agent: {namespace: shop, name: bot}, phase: idle, \
                      state: {startedRollouts: 1, followed: {digest: a516ec6f35f57551, isReverted: true, overtaken: [b]}}}";
        let status: AgentStatus = serde_saphyr::from_str(status).unwrap();
        let manifest = Some(Object::bare(&ObjectKey::agent(&status.agent)));
        let later =
            LaterState { record: &record, manifest, is_hidden: false, status: Some(status), rollouts: Vec::new() };
        let overtaken = result_of_deployment(&later, &CommitSha::new("b"), CommitDelivery::Untested);
        assert!(matches!(overtaken, Some(ChangeResult::Pending(why)) if why.contains("a chart or an artifact")));
        let waiting = ChangeResult::Pending("waiting for your tool to deploy the commit".to_owned());
        assert_eq!(
            result_of_deployment(&later, &CommitSha::new("a".repeat(40)), CommitDelivery::Unconfirmed),
            Some(waiting)
        );
    }

    #[test]
    fn an_error_of_the_tool_comes_with_the_advice_of_the_status() {
        let record =
            serde_json::from_value(serde_json::json!({"version": 1, "path": "", "defaultNamespace": "a"})).unwrap();
        let message = "delete the pod; Flux reports RollbackFailed, and has not finished deploying commit b";
        let problem =
            "{reporter: Flux, reason: RollbackFailed, state: Retrying, commit: b, since: '2026-01-01T00:00:00Z'}";
        for (change, expected) in [
            ("Pushed", ChangeResult::Pending(message.to_owned())),
            ("RolledBack, version: a516ec6f35f57551", ChangeResult::not_applied(message)),
        ] {
            let delivery = format!("{{problem: {problem}, log: [{{commit: b, state: {change}}}]}}");
            let status = format!(
                "{{version: 1, agent: {{namespace: shop, name: bot}}, phase: idle, message: '{message}', \
                 state: {{startedRollouts: 1, followed: {{delivery: {delivery}}}}}}}"
            );
            let status: AgentStatus = serde_saphyr::from_str(&status).unwrap();
            let manifest = Some(Object::bare(&ObjectKey::agent(&status.agent)));
            let later =
                LaterState { record: &record, manifest, is_hidden: false, status: Some(status), rollouts: Vec::new() };
            assert_eq!(result_of_deployment(&later, &CommitSha::new("b"), CommitDelivery::Unconfirmed), Some(expected));
        }
    }
}
