//! `serin retry`: tries a candidate again that was rolled back.

use crate::api::Version;
use crate::api::version::content::VersionContent;
use crate::api::workload::VersionSource;
use crate::cli::commit;
use crate::cli::commit::{AgentInGit, CommitArgs, DuringFreeze, PlannedCommit, SteeringCommand, nothing_to_do};
use crate::cli::common::clone::{CloneDepth, not_ready};
use crate::cli::exit::{ExitStatus, Failure};
use crate::decision::by_hand::{self, ManualEdit, RemovedCandidate};
use crate::decision::content::ContentReturn;
use crate::object::Object;
use crate::report::RolloutOutcome;
use crate::settings::{Environment, GivenSettings};

pub(crate) const EXAMPLES: &str = "\
Example:
  serin retry shop/bot   restart the version that was rolled back";

/// Commits the candidate that was removed last.
///
/// # Errors
/// If there is none, or the commit cannot be made or pushed.
pub fn run(args: &CommitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    commit::run(args, given, environment, &SteeringCommand { depth: CloneDepth::All, ..SteeringCommand::new(plan) })
}

fn plan(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let key = &agent.key;
    let in_git = agent.candidate().ok().map(|candidate| retry_in_place(agent, &candidate)).transpose()?;
    if in_git.is_none() && VersionSource::of(&agent.manifest) == VersionSource::Cluster {
        let why = format!("{key} follows a Deployment, and has no rejected version to retry");
        return Err(
            nothing_to_do(&why).hint("run git revert on the commit of the rollback; that starts the version again")
        );
    }
    let content = removed_version(agent).filter(|_| in_git.is_none());
    let retried_content = content
        .as_ref()
        .and_then(|versions| versions.to.content())
        .or(agent.content.as_ref().filter(|_| in_git.is_some()))
        .cloned();
    let edit = match in_git.map_or_else(|| retry(agent), RemovedCandidate::RolledBack) {
        RemovedCandidate::RolledBack(edit) => edit,
        RemovedCandidate::Promoted => {
            return Err(nothing_to_do(&format!(
                "the last candidate of {key} was promoted, so there is nothing to retry"
            )));
        }
        RemovedCandidate::NotFound => {
            return Err(nothing_to_do(&format!("no earlier candidate of {key} found in git")));
        }
    };
    // Otherwise Serin could fetch the removal and the retry together, and see no change.
    if agent.rollout().is_some() {
        let hint = "run the command again when serin status shows no rollout";
        return Err(not_ready(format!("{key} is not rolled back yet")).hint(hint));
    }
    let (candidate, steps) = (&edit.candidate, commit::steps(&edit.agent));
    let first = steps.first().map(|step| format!(": {step}")).unwrap_or_default();
    let effect = format!("a new rollout of {candidate} starts at step 1 of {}{first}", steps.len());
    let notes = notes(agent, &edit.agent, retried_content);
    Ok(PlannedCommit { edit, content, effect, during_freeze: DuringFreeze::Waits, notes, hint: None })
}

/// The edit for a candidate that git still has, because its rollback was not committed.
fn retry_in_place(agent: &AgentInGit, candidate: &str) -> Result<ManualEdit, Failure> {
    let (key, state) = (&agent.key, agent.status.as_ref().ok().and_then(|status| status.state.as_deref()));
    let digest = agent.as_applied().on_trial().and_then(|version| version.known_digest(&key.namespace));
    let rejected = state.and_then(|state| digest.map_or(state.rejected.last(), |digest| state.rejection(&digest)));
    let Some(rejected) = agent.deployed_rejection().or(rejected.filter(|it| it.removed_by.is_none())) else {
        return Err(nothing_to_do(&format!("{key} has the candidate {candidate} in git, and it was not rejected")));
    };
    by_hand::retry_rejected(key, &agent.manifest, candidate, &rejected.rollout)
        .ok_or_else(|| nothing_to_do(&format!("{key} is already retried in git, and Serin fetches it soon")))
}

/// Why the last candidate was rolled back. It may be another one than the last in git.
fn notes(agent: &AgentInGit, retried: &Object, content: Option<VersionContent>) -> Vec<String> {
    let last = agent.status.as_ref().ok().and_then(|status| status.last_outcome.as_ref());
    let reason = last.and_then(|last| Some((last, last.reason.as_ref()?)));

    let spec = Version::as_rolled_out(retried.spec(), agent.on_edit()).with_content(content);
    let digest = spec.with_candidate_of(retried).unwrap_or(spec).known_digest(&agent.key.namespace);
    let note = reason.map(|(last, reason)| match digest.is_some_and(|digest| last.rollout.is_of_other_than(&digest)) {
        false => format!("its last rollout was rolled back: {reason}"),
        true => format!(
            "the last rollback was of {} ({reason}); to retry that one, run git revert on the commit of its rollback",
            last.candidate
        ),
    });
    note.into_iter().collect()
}

/// The return to the version before the current one, if both include content.
fn removed_version(agent: &AgentInGit) -> Option<ContentReturn> {
    let (from, namespace) = (Version::of(&agent.with_settings()), agent.key.namespace.clone());
    let earlier = agent.earlier.iter().map(Version::of).find(|earlier| !earlier.is_same(&from, &namespace));
    Some(ContentReturn { to: earlier.filter(|earlier| earlier.content().is_some())?, from, namespace })
}

fn retry(agent: &AgentInGit) -> RemovedCandidate {
    let AgentInGit { key, manifest, earlier, status, .. } = agent;
    if !agent.rolls_out_edits() {
        return by_hand::retry(key, manifest, earlier);
    }
    let last = status.as_ref().ok().and_then(|status| status.last_outcome.as_ref());
    if last.is_some_and(|last| last.outcome == RolloutOutcome::Promoted) {
        return RemovedCandidate::Promoted;
    }
    let with_content = removed_version(agent).map(|it| by_hand::retry_version(key, manifest, &it.from, &it.to));
    match with_content.or_else(|| by_hand::redo_edit(key, manifest, earlier, agent.on_edit())) {
        Some(edit) => RemovedCandidate::RolledBack(edit),
        None => by_hand::retry(key, manifest, earlier),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::commit::tests::{agent, agent_at, edited_agent, effect};
    use crate::ids::RolloutId;

    fn after(earlier: &[Object]) -> AgentInGit {
        let mut agent = AgentInGit { earlier: earlier.to_vec(), ..agent("") };
        agent.status.as_mut().unwrap().rollout = None;
        agent
    }

    #[test]
    fn the_last_candidate_that_was_removed_starts_again() {
        let with_candidate = agent("1.1.0").manifest;
        let retried = plan(&after(&[agent("").manifest, with_candidate.clone()])).unwrap();
        assert_eq!(retried.edit.agent, with_candidate);
        assert_eq!(retried.edit.subject, "try support-pack 1.1.0 again for shop/support-agent");
        assert_eq!(retried.effect, "a new rollout of support-pack 1.1.0 starts at step 1 of 6: setWeight 25");
        assert_eq!(retried.notes, [""; 0]);
    }

    #[test]
    fn the_reason_of_the_rollback_is_shown() {
        let mut agent = after(&[agent("1.1.0").manifest]);
        let mut notes = |version: &str| {
            let digest = Version::of(&agent.manifest).pinned_to(Some(version)).digest("shop");
            let (rollout, candidate) =
                (RolloutId::of(jiff::Timestamp::UNIX_EPOCH, &digest, 1), format!("support-pack {version}"));
            let outcome = json!({
                "rollout": rollout, "outcome": "rolled-back", "reason": "errors", "candidate": candidate,
                "at": "2026-01-01T00:00:00Z",
            });
            agent.status.as_mut().unwrap().last_outcome = Some(serde_json::from_value(outcome).unwrap());
            plan(&agent).unwrap().notes.concat()
        };
        assert_eq!(notes("1.1.0"), "its last rollout was rolled back: errors");
        assert!(notes("1.2.0").starts_with("the last rollback was of support-pack 1.2.0 (errors); to"));
    }

    #[test]
    fn an_edit_that_was_undone_is_made_again() {
        let mut reverted = edited_agent();
        reverted.status.as_mut().unwrap().rollout = None;
        let manifest = std::mem::replace(&mut reverted.manifest, reverted.earlier[0].clone());
        reverted.earlier = vec![manifest.clone()];
        let retried = plan(&reverted).unwrap();
        assert_eq!(retried.edit.agent, manifest);
        assert_eq!(retried.effect, "a new rollout of support-pack 1.1.0 starts at step 1 of 6: setWeight 25");
    }

    #[test]
    fn a_rejected_candidate_in_git_gets_an_annotation() {
        let mut agent = agent("1.1.0");
        let digest = agent.as_applied().on_trial().unwrap().digest("shop");
        let rejected = serde_json::json!({"rejected": [{
            "rollout": "r-1", "candidate": {"digest": digest, "title": "", "version": ""},
            "reason": crate::decision::RollbackReason::PodUnhealthy, "detail": "", "at": "2026-01-01T00:00:00Z",
        }]});
        let status = agent.status.as_mut().unwrap();
        (status.rollout, status.state) = (None, serde_json::from_value(rejected).unwrap());
        agent.manifest = plan(&agent).unwrap().edit.agent;
        assert_eq!(agent.manifest.annotation("serin.dev/retry"), Some("r-1"));
        assert!(effect(plan(&agent)).contains("already retried"));
    }

    #[test]
    fn other_candidates_cannot_be_retried() {
        assert!(effect(plan(&agent_at(1))).contains("it was not rejected"));
        assert!(effect(plan(&after(&[]))).starts_with("no earlier candidate"));
        assert!(effect(plan(&after(&[agent("1.0.0").manifest]))).contains("was promoted"));
        let in_flight = AgentInGit { earlier: vec![agent("1.1.0").manifest], ..agent("") };
        assert!(effect(plan(&in_flight)).starts_with("shop/support-agent is not rolled back yet"));
    }
}
