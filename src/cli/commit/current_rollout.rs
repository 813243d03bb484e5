//! Whether the rollout in the status is that of the newest version.
//!
//! A promotion or a resume names one rollout. Right after a push or a deploy, the status still has
//! the previous one, so the commit would be about the wrong version.

use crate::cli::commit::{AgentInGit, nothing_to_do};
use crate::cli::common::clone::UserClone;
use crate::cli::exit::{ExitStatus, Failure};
use serin_api::prompt_pack::is_same_version;
use serin_api::workload::revert_paths;
use serin_base::ids::CommitSha;
use serin_engine::state::followed::DeployRecord;
use serin_engine::status::verdict::released::WORKLOAD_JUST_CHANGED;
use serin_report::status::{AgentCondition, RolloutStatus};

impl AgentInGit {
    /// Checks that the rollout in progress is for the newest version. For a followed Deployment,
    /// that is the deployed version. Otherwise, it is `candidate`, the version in git.
    pub(crate) fn check_rollout_of(&self, candidate: &str) -> Result<(), Failure> {
        if let Some(record) = self.deploy_record() {
            self.check_record_is_current(record)?;
        }
        let Some(rollout) = self.rollout() else { return Ok(()) };
        let deployed = self.deploy_record().and_then(DeployRecord::digest);
        let awaited = if deployed.is_some_and(|digest| rollout.id.is_of_other_than(digest)) {
            "the deployed version"
        } else if self.has_other_candidate_than(rollout) {
            candidate
        } else {
            return Ok(());
        };
        let why = format!("the rollout of {} is still in progress, and that of", rollout.candidate_version);
        Err(nothing_to_do(&format!("{why} {awaited} has not started")).hint("serin status shows when it starts"))
    }

    /// Whether a command should wait, given the `failure` of its plan. If the tool reports no
    /// commits, a valid plan can still name the rollout that a deployed commit is about to replace.
    pub(super) fn is_early(&self, failure: Option<&Failure>) -> bool {
        let lacks_rollout = failure.is_some_and(|failure| failure.status() == ExitStatus::NotFound);
        lacks_rollout && self.expects_rollout() || self.newer_commit_note().is_some()
    }

    /// Whether there is a version whose rollout is in progress, or may start soon.
    fn expects_rollout(&self) -> bool {
        // Right after a deploy, the status still describes the previous release.
        let has_newer_commit = self.has_unrecorded_commit
            || self
                .deploy_record()
                .is_some_and(|record| record.lags() || record.possibly_undeployed_change().is_some());
        self.candidate().is_ok() || self.pending_release().is_some() || has_newer_commit
    }

    /// Warns that git has a newer commit, which the candidate may not include.
    pub(crate) fn newer_commit_note(&self) -> Option<String> {
        let commit = self.deploy_record()?.possibly_undeployed_change()?.short();
        Some(format!("commit {commit} is newer than this version; if it has your fix, deploy it first"))
    }

    fn check_record_is_current(&self, record: &DeployRecord) -> Result<(), Failure> {
        if record.lags() {
            return Err(nothing_to_do("the last commit to `revertPaths` is not deployed yet")
                .hint("sync the app, and run the command again"));
        }
        // The record of a suspended agent does not change, so the command would always refuse.
        if self.is_suspended() {
            return Ok(());
        }
        if self.has_unrecorded_commit {
            let why = "Serin has not picked up the last commit to `revertPaths` yet";
            return Err(nothing_to_do(why).hint("run the command again after its next fetch"));
        }
        if self.status.as_ref().is_ok_and(|status| status.is_settling()) {
            return Err(nothing_to_do(WORKLOAD_JUST_CHANGED).hint("run the command again in a few seconds"));
        }
        Ok(())
    }

    fn pending_release(&self) -> Option<&AgentCondition> {
        self.status.as_ref().ok()?.pending_release()
    }

    fn has_other_candidate_than(&self, rollout: &RolloutStatus) -> bool {
        let on_trial = self.as_applied().on_trial().unwrap_or_default();
        // If the candidate pins no version, its version depends on the PromptPacks in the cluster.
        let started = rollout.candidate_version.split(' ').next().unwrap_or_default();
        let has_its_pack = on_trial.pack_ref().version.is_none_or(|version| is_same_version(&version, started));
        let digest = on_trial.known_digest(&self.key.namespace).filter(|_| on_trial.has_pods());
        !has_its_pack || digest.is_some_and(|digest| rollout.id.is_of_other_than(&digest))
    }
}

/// See [`AgentInGit::has_unrecorded_commit`].
pub(super) fn has_unrecorded_commit(agent: &AgentInGit, clone: &UserClone, tip: &CommitSha) -> bool {
    let Some(recorded) = agent.deploy_record().and_then(|record| record.changes.pushed.as_ref()) else { return false };
    revert_paths(&agent.manifest).iter().any(|path| clone.has_changed(path, recorded, tip))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::cli::commit::tests::agent;
    use serin_base::ids::{Digest, RolloutId};

    const FIRST: &str = "1111111111111111";
    const HOTFIX: &str = "2222222222222222";

    /// An agent with this record, whose rollout is that of [`FIRST`].
    fn followed(record: Value) -> AgentInGit {
        let mut agent = agent("");
        agent.manifest.set(&["spec", "promptPackRef"], Value::Null);
        let status = agent.status.as_mut().unwrap();
        status.rollout.as_mut().unwrap().id = RolloutId::of(Timestamp::UNIX_EPOCH, &Digest::new(FIRST), 1);
        status.state.get_or_insert_default().record_deploy(&serde_json::from_value(record).unwrap());
        agent
    }

    fn with_pending_release(mut agent: AgentInGit, message: &str) -> AgentInGit {
        let released = json!({"type": "Released", "status": "Unknown", "reason": "Progressing", "message": message});
        agent.status.as_mut().unwrap().conditions.push(serde_json::from_value(released).unwrap());
        agent
    }

    fn refusal(agent: &AgentInGit) -> String {
        agent.check_rollout_of("1.1.0").unwrap_err().text().to_owned()
    }

    #[test]
    fn the_previous_rollout_is_refused_in_each_stage_of_a_hotfix() {
        let first = || followed(json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "a"}}));
        assert!(with_pending_release(first(), "the version is not promoted yet").check_rollout_of("1.1.0").is_ok());

        let pushed = AgentInGit { has_unrecorded_commit: true, ..first() };
        assert!(refusal(&pushed).contains("has not picked up the last commit"));
        let fetched =
            followed(json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "b", "applied": "a"}}));
        assert!(refusal(&fetched).contains("is not deployed yet"));
        let mut settling = with_pending_release(first(), "");
        let verdict = json!({"state": "Pending", "cause": "Settling", "message": ""});
        let release = json!({"id": "1", "message": "", "verdict": verdict, "isSettling": true});
        settling.status.as_mut().unwrap().details.release = serde_json::from_value(release).unwrap();
        assert!(refusal(&settling).contains("have just changed"));
        let recorded =
            followed(json!({"version": {"digest": HOTFIX, "commit": "b"}, "changes": {"pushed": "b", "applied": "b"}}));
        assert!(refusal(&recorded).contains("that of the deployed version has not started"));
    }

    #[test]
    fn a_rollout_is_expected_only_while_the_release_has_no_verdict() {
        let mut idle = followed(json!({"version": {"digest": HOTFIX}}));
        idle.status.as_mut().unwrap().rollout = None;
        assert!(!idle.expects_rollout());
        assert!(with_pending_release(idle, "the version is not promoted yet").expects_rollout());
    }

    #[test]
    fn a_rollout_is_expected_for_a_commit_whose_release_serin_has_not_seen() {
        for (record, has_unrecorded_commit) in [
            (json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "a"}}), true),
            (json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "b"}}), false),
            (json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "b", "applied": "a"}}), false),
        ] {
            let mut idle = AgentInGit { has_unrecorded_commit, ..followed(record) };
            idle.status.as_mut().unwrap().rollout = None;
            assert!(idle.expects_rollout());
        }
    }

    #[test]
    fn a_valid_plan_waits_while_a_newer_commit_may_be_arriving() {
        for (last, is_early) in [("a", false), ("b", true)] {
            let agent = followed(
                json!({"version": {"digest": FIRST, "commit": "a", "appearedAt": "a"}, "changes": {"pushed": last}}),
            );
            assert_eq!(agent.is_early(None), is_early);
        }
    }

    #[test]
    fn a_newer_commit_is_named_if_the_tool_reports_none() {
        let note = |record| followed(record).newer_commit_note();
        let newer =
            note(json!({"version": {"digest": FIRST, "commit": "a", "appearedAt": "a"}, "changes": {"pushed": "b"}}));
        assert!(newer.unwrap().starts_with("commit b is newer than this version"));
        assert_eq!(
            note(json!({"version": {"digest": FIRST, "commit": "b", "appearedAt": "a"}, "changes": {"pushed": "b"}})),
            None
        );
        assert_eq!(
            note(json!({"version": {"digest": FIRST, "commit": "a", "appearedAt": "b"}, "changes": {"pushed": "b"}})),
            None
        );
        assert_eq!(
            note(json!({"version": {"digest": FIRST, "commit": "a"}, "changes": {"pushed": "b", "applied": "b"}})),
            None
        );
    }
}
