//! What the test of the running app means for `serin wait`.

use super::commit_result::ChangeResult;
use super::health::known;
use super::status::AgentStatus;
use crate::api::conditions::Reason;
use crate::api::workload::checks_release;
use crate::ids::CommitSha;
use crate::object::Object;
use crate::rollout::state::delivery::ChangeState;
use crate::rollout::status::details::CommitProgress;

impl AgentStatus {
    /// Whether the running release has failed, or cannot be tested.
    pub(super) fn has_release_problem(&self) -> bool {
        self.problems().any(|problem| matches!(known(&problem.reason), Some(Reason::ReleaseFailed | Reason::NotTested)))
    }

    /// Why a `commit` has failed, although no rollout has rejected it, and the tool has no error.
    pub(super) fn failed_check_of(&self, commit: &CommitSha) -> Option<String> {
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
pub(super) fn with_release_check(result: ChangeResult, status: &AgentStatus, manifest: &Object) -> ChangeResult {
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
