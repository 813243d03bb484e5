//! `serin abort`: all traffic returns to the stable version.

use serde_json::json;

use crate::cli::commit;
use crate::cli::commit::{
    AgentInGit, CommitArgs, CommitFlags, DuringFreeze, PlannedCommit, SteeringCommand, nothing_to_do,
};
use crate::cli::common::clone::not_ready;
use crate::cli::common::selection::Selection;
use crate::cli::common::switched_agent::SwitchedAgent;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use serin_api::names::ABORT_ANNOTATION;
use serin_api::workload::revert_paths;
use serin_api::workload::{RolloutMode, VersionSource};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::PhaseName;
use serin_manifest::decision::by_hand;
use serin_manifest::decision::by_hand::ManualEdit;
use serin_manifest::decision::content::ContentReturn;
use serin_report::RolloutOutcome;
use serin_report::abort_notes::abort_notes;
use serin_report::status::AgentStatus;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin abort shop/bot --in-cluster   take the traffic from the candidate at once, even without git
  serin abort shop/bot                do the same with a commit
  serin abort shop/bot --yes --message 'wrong prices in the answers'";

/// Commits the removal of a candidate.
///
/// # Errors
/// If there is no candidate, or the commit cannot be made or pushed.
pub(crate) fn run(args: &CommitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let flags = [
        ("namespace", args.namespace.as_deref()),
        ("context", given.text("kubernetes.context")),
        ("kubeconfig", given.text("kubernetes.kubeconfig")),
    ];
    let flags = String::from_iter(flags.into_iter().filter_map(|(flag, value)| Some(format!(" --{flag} {}", value?))));
    let hint = format!("to abort without git, run: serin abort {} --in-cluster{flags}", args.agent);
    commit::run(args, given, environment, &SteeringCommand { without_git: Some(&hint), ..SteeringCommand::new(&plan) })
        .map_err(|failure| match failure.status() {
            ExitStatus::Unavailable => failure.hint(&hint),
            _ => failure,
        })
}

/// Flags of `serin abort`.
#[derive(Debug, clap::Args)]
pub(crate) struct AbortArgs {
    /// Abort immediately by annotating the agent, without git or a confirmation prompt; Serin
    /// commits the rollback
    #[arg(long, conflicts_with_all = ["no_push", "pull_request"])]
    in_cluster: bool,
    #[command(flatten)]
    common: CommitArgs,
}

impl AbortArgs {
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let args = &self.common;
        if !self.in_cluster {
            return run(args, given, environment);
        }
        let selection = Selection::parse(Some(&args.agent), args.namespace.as_deref())?;
        SwitchedAgent::run(&selection, (given, environment), async |agent| abort_in_cluster(&agent, &args.commit).await)
    }
}

async fn abort_in_cluster(agent: &SwitchedAgent, flags: &CommitFlags) -> Result<ExitStatus, Failure> {
    let (key, status) = (&agent.key, agent.status().await?);
    let too_late =
        |status: &AgentStatus| no_candidate(status, "see \"A promoted version is bad\" in docs/guides/runbook.md");
    let rollout =
        status.rollout.as_ref().filter(|_| status.phase != PhaseName::Promoting).ok_or_else(|| too_late(&status))?;
    let (id, candidate) = (&rollout.id, &rollout.candidate_version);
    for note in abort_notes(&status, |commit| commit.short().to_owned()) {
        print_note(&format!("note: {note}"));
    }
    if flags.dry_run {
        return print_result(&format!("would abort rollout {id} of {key}: {candidate}")).map(|()| ExitStatus::Ok);
    }
    let value = flags.message.iter().fold(id.to_string(), |id, reason| format!("{id} {reason}"));
    let phase = |status: &AgentStatus| status.rollout.as_ref().filter(|it| it.id == *id).map(|_| status.phase);
    let is_on_trial =
        |status: &AgentStatus| matches!(phase(status), Some(PhaseName::Stepping | PhaseName::AwaitingPromotion));
    let has_reacted = |status: &AgentStatus| !is_on_trial(status) || status.suspension().is_some();
    let status = agent.switch(json!({ABORT_ANNOTATION: value}), "the abort moves no traffic", has_reacted).await?;
    if status.suspension().is_some() {
        return Err(not_ready(format!("{key} is suspended, so the candidate keeps its traffic"))
            .hint(&format!("the abort takes effect with `serin unsuspend {key}`")));
    }
    let is_rolled_back = status.last_outcome.as_ref().is_some_and(|it| it.rollout == *id && it.reason.is_some());
    match phase(&status) {
        Some(PhaseName::Promoting) => return Err(too_late(&status)),
        None if !is_rolled_back => {
            return Err(not_ready(format!("rollout {id} has ended before the abort")).hint("run the command again"));
        }
        _ => print_result(&format!(
            "aborted rollout {id} of {key}: {candidate}; `serin status` shows whether git needs a revert"
        ))?,
    }
    if agent.depends_on_candidate().await {
        print_note("warning: stable has no ready pod; until it has one, the candidate keeps any traffic that it has");
    }
    Ok(ExitStatus::Ok)
}

/// There is nothing to abort. `undo` says how to undo a promotion.
fn no_candidate(status: &AgentStatus, undo: &str) -> Failure {
    nothing_to_do(&format!("{} has no candidate on trial", status.agent)).hint(&no_candidate_hint(Some(status), undo))
}

/// Returns the `undo` advice, except during or after a rollback, when following it would remove
/// the good version.
fn no_candidate_hint(status: Option<&AgentStatus>, undo: &str) -> String {
    let too_late = status.and_then(|status| status.mode().words().abort.too_late);
    match (status, too_late) {
        (Some(AgentStatus { rollout: Some(rollout), phase: PhaseName::RollingBack, .. }), _) => {
            format!("the rollback of {} is in progress; `serin status` shows its traffic", rollout.candidate_version)
        }
        (_, Some(advice)) => advice.to_owned(),
        (Some(AgentStatus { rollout: Some(rollout), phase: PhaseName::Promoting, .. }), _) => format!(
            "{} is being promoted; if its pods fail or are missing, deploy a fix, which replaces it after a minute; {undo}",
            rollout.candidate_version
        ),
        (Some(AgentStatus { rollout: None, last_outcome: Some(last), .. }), _)
            if last.outcome == RolloutOutcome::RolledBack =>
        {
            format!("{} was already rolled back", last.candidate)
        }
        _ => undo.to_owned(),
    }
}

pub fn plan(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let in_cluster = agent.edit_on_trial();
    let content = in_cluster.as_ref().and_then(ContentReturn::to_stable_of);
    let edit = match in_cluster.and_then(|in_cluster| by_hand::abort_edit(&agent.key, &agent.manifest, &in_cluster)) {
        Some(edit) => edit,
        None if VersionSource::of(&agent.manifest) == VersionSource::Cluster => reject(agent)?,
        None if content.is_some() => by_hand::abort_content(&agent.key, &agent.manifest, agent.candidate()?),
        None => agent
            .edit(by_hand::abort)
            .map_err(|failure| failure.hint(&no_candidate_hint(agent.status.as_ref().ok(), &undo_hint(agent))))?,
    };
    let candidate = agent.candidate()?;
    let effect = match (RolloutMode::of(&agent.manifest).words().abort.effect, &agent.status, agent.rollout()) {
        (Some(effect), ..) => format!("{candidate} {effect}"),
        (None, Ok(_), None) => format!("{candidate} is removed; it has no traffic now"),
        (None, _, rollout) => {
            let weight = rollout.map(|rollout| rollout.desired_weight);
            let now =
                weight.map(|weight| format!(" (desired weight of {candidate} now: {weight}%)")).unwrap_or_default();
            format!("all traffic returns to the stable version{now}, and the candidate's pods are deleted")
        }
    };
    Ok(PlannedCommit { content, ..PlannedCommit::new(edit, effect, DuringFreeze::GoesOn) })
}

/// The edit for a followed Deployment, whose change Serin reverts itself.
fn reject(agent: &AgentInGit) -> Result<ManualEdit, Failure> {
    let (key, status) = (&agent.key, agent.status.as_ref().map_err(|it| Failure::message(it.status(), it.text()))?);
    let rollout =
        agent.rollout().filter(|_| matches!(status.phase, PhaseName::Stepping | PhaseName::AwaitingPromotion));
    let rollout = rollout.ok_or_else(|| no_candidate(status, &undo_hint(agent)))?;
    by_hand::reject(key, &agent.manifest, agent.candidate()?, &rollout.id)
        .ok_or_else(|| nothing_to_do(&format!("{key} is already aborted in git, and Serin fetches it soon")))
}

/// How to undo a promotion, which may still be in progress.
fn undo_hint(agent: &AgentInGit) -> String {
    if !revert_paths(&agent.manifest).is_empty() {
        return format!("to return to the previous release, run `serin rollback {}`", agent.key);
    }
    if agent.rolls_out_edits() {
        return "to return to the version from before, revert the commit that has changed it".to_owned();
    }
    let last = agent.last_change.as_ref().map(|commit| format!("; the last commit to the manifest is {commit}"));
    format!("to undo a promotion, run git revert on its commit{}", last.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commit::tests::{agent, agent_at, edited_agent, effect};

    #[test]
    fn an_edit_is_undone() {
        let edited = edited_agent();
        let planned = plan(&edited).unwrap();
        assert_eq!(planned.edit.agent, edited.earlier[0]);
        assert_eq!(planned.edit.subject, "roll back shop/support-agent from support-pack 1.1.0");
        assert!(planned.effect.contains("(desired weight of support-pack 1.1.0 now: 25%)"), "{}", planned.effect);
    }

    #[test]
    fn a_repeated_abort_does_not_advise_to_undo_the_stable_version() {
        for (outcome, is_advised) in [("rolled-back", false), ("promoted", true)] {
            let mut ended = agent("");
            let status = ended.status.as_mut().unwrap();
            let last = json!({"rollout": "r-1", "candidate": "v2", "at": "2026-01-01T00:00:00Z", "outcome": outcome});
            (status.rollout, status.last_outcome) = (None, serde_json::from_value(last).unwrap());
            let in_cluster = no_candidate(status, "undo it").text().to_owned();
            assert_eq!(in_cluster.contains("v2 was already rolled back"), !is_advised);
            assert_eq!([in_cluster, effect(plan(&ended))].map(|text| text.contains("undo")), [is_advised; 2]);
        }
    }

    #[test]
    fn a_rollback_in_progress_is_not_reported_as_complete() {
        let mut ending = agent("");
        let status = ending.status.as_mut().unwrap();
        status.phase = PhaseName::RollingBack;
        for text in [no_candidate(status, "undo it").text().to_owned(), effect(plan(&ending))] {
            assert!(text.contains("is in progress") && !text.contains("undo"), "{text}");
        }
    }

    #[test]
    fn a_promotion_cannot_be_aborted_but_a_fix_replaces_it() {
        let mut promoted = agent("");
        let status = promoted.status.as_mut().unwrap();
        status.phase = PhaseName::Promoting;
        for text in [no_candidate(status, "undo it").text().to_owned(), effect(plan(&promoted))] {
            assert!(text.contains("deploy a fix, which replaces it") && text.contains("undo"), "{text}");
        }
    }

    #[test]
    fn the_effect_depends_on_the_rollout() {
        assert_eq!(
            effect(plan(&agent_at(1))),
            "all traffic returns to the stable version (desired weight of support-pack 1.1.0 now: 25%), and the candidate's \
             pods are deleted"
        );
        let mut idle = agent_at(1);
        idle.status.as_mut().unwrap().rollout = None;
        assert_eq!(effect(plan(&idle)), "support-pack 1.1.0 is removed; it has no traffic now");
        let mut without = agent("");
        let expected =
            "shop/support-agent has no candidate in git\n  hint: to undo a promotion, run git revert on its commit";
        assert_eq!(effect(plan(&without)), expected);
        without.last_change = Some("0123abc (promote it)".to_owned());
        let last = "; the last commit to the manifest is 0123abc (promote it)";
        assert_eq!(effect(plan(&without)), format!("{expected}{last}"));
    }
}
