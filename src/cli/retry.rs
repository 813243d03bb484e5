//! `serin retry`: tries a candidate again that was rolled back.

use crate::cli::commit;
use crate::cli::commit::{AgentInGit, CommitArgs, DuringFreeze, PlannedCommit, SteeringCommand, nothing_to_do};
use crate::cli::common::clone::{CloneDepth, not_ready};
use crate::cli::exit::{ExitStatus, Failure};
use serin_api::Version;
use serin_api::names::ACCEPT_ANNOTATION;
use serin_api::version::content::VersionContent;
use serin_api::waiver::Waiver;
use serin_api::workload::{RolloutMode, VersionSource, referenced_kind};
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::Object;
use serin_base::text::{inert, one_line};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::state::candidates::RejectedCandidate;
use serin_manifest::decision::by_hand;
use serin_manifest::decision::by_hand::{ManualEdit, RemovedCandidate};
use serin_manifest::decision::content::ContentReturn;
use serin_report::RolloutOutcome;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin retry shop/bot                                 restart the version that was rolled back
  serin retry shop/bot --accept 'refunds take 7 days'  the same, without the tests that it failed";

/// Flags of `serin retry`.
#[derive(Debug, clap::Args)]
pub(crate) struct RetryArgs {
    #[command(flatten)]
    common: CommitArgs,
    /// Waive the cases and the comparison that this version failed, and say why. Required cases and
    /// all other tests and steps still apply
    #[arg(long, value_name = "REASON", value_parser = parse_reason)]
    accept: Option<String>,
}

/// The manifest has the reason in one line.
const MAX_REASON: usize = 500;

fn parse_reason(text: &str) -> Result<String, String> {
    match one_line(text) {
        reason if reason.is_empty() || reason == "REASON" => Err("say why the change is intended".to_owned()),
        reason if reason.chars().count() > MAX_REASON => Err(format!("must have at most {MAX_REASON} characters")),
        reason => Ok(reason),
    }
}

impl RetryArgs {
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let plan = |agent: &AgentInGit| match &self.accept {
            Some(reason) => plan_acceptance(agent, reason),
            None => plan(agent),
        };
        let command = SteeringCommand { depth: CloneDepth::All, ..SteeringCommand::new(&plan) };
        commit::run(&self.common, given, environment, &command)
    }
}

pub fn plan(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let key = &agent.key;
    let has_new_revert = agent.revert.as_ref().is_some_and(|revert| revert.is_unrecorded);
    let candidate = agent.candidate().ok().filter(|_| !has_new_revert);
    let in_git = candidate.map(|candidate| retry_in_place(agent, &candidate)).transpose()?;
    if in_git.is_none() && VersionSource::of(&agent.manifest) == VersionSource::Cluster {
        return plan_after_revert(agent);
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
        return Err(not_rolled_back(key));
    }
    let (candidate, steps) = (&edit.candidate, commit::steps(&edit.agent));
    let first = steps.first().map(|step| format!(": {step}")).unwrap_or_default();
    let effect = format!("a new rollout of {candidate} starts at step 1 of {}{first}", steps.len());
    let notes = notes(agent, &edit.agent, retried_content);
    Ok(PlannedCommit { content, notes, ..PlannedCommit::new(edit, effect, DuringFreeze::Waits) })
}

/// Undoes the revert of a followed Deployment.
fn plan_after_revert(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let key = &agent.key;
    let status = agent.status.as_ref().ok();
    let Some(rejected) = status.and_then(|status| status.last_rejection()) else {
        let kind = referenced_kind(&agent.manifest).kind;
        let why = format!("{key} follows a {kind}, and has no rejected version to retry");
        return Err(
            nothing_to_do(&why).hint("run git revert on the commit of the rollback; that starts the version again")
        );
    };
    if agent.rollout().is_some() {
        return Err(not_rolled_back(key));
    }
    let edit = by_hand::retry_rejected(key, &agent.manifest, &rejected.candidate.title, &rejected.rollout).ok_or_else(
        || nothing_to_do(&format!("{key} is already retried in git, and starts when your tool deploys that")),
    )?;
    let undone = agent.revert.as_ref().map(|revert| revert.commit.clone());
    let may_be_live = !RolloutMode::of(&agent.manifest).pushes_reverts() && undone.is_none();
    let when = if may_be_live { "if the workload still has it" } else { "once your tool has deployed it" };
    Ok(PlannedCommit {
        edit: if undone.is_some() { with_subject(edit, rejected) } else { edit },
        content: None,
        effect: format!("{} starts again at step 1, {when}", rejected.candidate.name()),
        during_freeze: DuringFreeze::Waits,
        notes: Vec::new(),
        hint: (undone.is_none() && !may_be_live)
            .then_some("unless you have put the version back already, run git revert on the commit of its rollback"),
        reason: None,
        undone,
    })
}

/// The commit names the release that it deploys, so it repeats the subject of the first one.
fn with_subject(edit: ManualEdit, rejected: &RejectedCandidate) -> ManualEdit {
    let Some(commit) = &rejected.candidate.commit else { return edit };
    ManualEdit { subject: format!("retry: {}", commit.subject.trim_start_matches("retry: ")), ..edit }
}

fn not_rolled_back(agent: &AgentKey) -> Failure {
    not_ready(format!("{agent} is not rolled back yet"))
        .hint("run the command again when serin status shows no rollout")
}

/// A retry that also waives the tests that the version has failed.
pub fn plan_acceptance(agent: &AgentInGit, reason: &str) -> Result<PlannedCommit, Failure> {
    let key = &agent.key;
    let status = agent.status.as_ref().map_err(|failure| Failure::message(failure.status(), failure.text()))?;
    let rejected = status.last_rejection().ok_or_else(|| {
        nothing_to_do(&format!("the last version of {key} was not rejected, so there is nothing to accept"))
            .hint(&format!("`serin status {key}` shows where it stands"))
    })?;
    if rejected.waivable().is_empty() {
        return Err(not_ready(format!("cannot accept the rejection of {}", rejected.candidate.name()))
            .hint(
                "only wrong answers and a lost comparison can be waived, and not a required case, a missing answer, \
                   a metric of live traffic or failing pods",
            )
            .hint(&format!("`serin status {key}` shows the cause, and what to do")));
    }
    let mut planned = plan(agent)?;
    let is_followed = VersionSource::of(&agent.manifest) == VersionSource::Cluster;
    let content = planned.content.as_ref().and_then(|versions| versions.to.content()).or(agent.content.as_ref());
    if !is_followed && is_other_version(agent, &planned.edit.agent, content.cloned(), &rejected.rollout) {
        return Err(not_ready(format!("git has had another version since {} was rejected", rejected.candidate.name()))
            .hint("push that version again; if it is rejected again, run this command again"));
    }
    let waiver = Waiver {
        reason: reason.to_owned(),
        version: rejected.candidate.digest.clone(),
        tests: rejected.waivable().to_vec(),
    };
    planned.edit.agent.set(&["metadata", "annotations", ACCEPT_ANNOTATION], waiver.to_annotation());
    planned.notes = Vec::from_iter(waiver.tests.iter().map(|tests| format!("{}: waives {tests}", tests.metric)));
    let waived = Vec::from_iter(waiver.tests.iter().map(ToString::to_string)).join(", and ");
    planned.reason = Some(format!("Accepted: {}. This waives {}.", reason.trim_end_matches('.'), inert(&waived)));
    if agent.revert.as_ref().is_some_and(|revert| revert.has_later_change) {
        let warning =
            "a later commit has changed the app; if that makes another version, the waiver does not apply to it";
        planned.notes.push(warning.to_owned());
    }
    if waiver.tests.iter().any(|tests| !tests.cases.is_empty()) {
        planned
            .notes
            .push("this applies to one version; update these cases, so that they test the new behavior".to_owned());
    }
    Ok(planned)
}

/// Whether a `retried` manifest with this `content` lacks the version of a `rollout`.
fn is_other_version(
    agent: &AgentInGit,
    retried: &Object,
    content: Option<VersionContent>,
    rollout: &RolloutId,
) -> bool {
    let spec = Version::as_rolled_out(retried.spec(), agent.on_edit()).with_content(content);
    let digest = spec.with_candidate_of(retried).unwrap_or(spec).known_digest(&agent.key.namespace);
    digest.is_some_and(|digest| rollout.is_of_other_than(&digest))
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
    let verb = RolloutMode::of(&agent.manifest).words().rejected;
    let note = reason.map(|(last, reason)| match is_other_version(agent, retried, content, &last.rollout) {
        false => format!("its last rollout was {verb}: {reason}"),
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
            "reason": serin_manifest::decision::RollbackReason::PodUnhealthy, "detail": "", "at": "2026-01-01T00:00:00Z",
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
