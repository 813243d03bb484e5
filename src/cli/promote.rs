//! `serin promote`: the candidate becomes the stable version now.

use crate::cli::commit;
use crate::cli::commit::{AgentInGit, CommitArgs, DuringFreeze, PlannedCommit, SteeringCommand, nothing_to_do};
use crate::cli::common::clone::not_ready;
use crate::cli::exit::{ExitStatus, Failure};
use serin_api::workload::RolloutMode;
use serin_api::{Pause, Step};
use serin_base::ids::{RolloutId, Weight};
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::PhaseName;
use serin_engine::rules::step_selection::test_steps;
use serin_manifest::ACCEPT_INVALID_PACK;
use serin_manifest::decision::by_hand;
use serin_manifest::decision::by_hand::ManualEdit;
use serin_report::AgentHealth;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin promote shop/bot --dry-run       show the commit and its effect on traffic
  serin promote shop/bot --after-tests   release a hotfix
  serin resume shop/bot                  end only the current pause";

/// Flags of `serin promote`.
#[derive(Debug, clap::Args)]
pub(crate) struct PromoteArgs {
    /// Run the analyses at weight 0 first, and skip only the other steps
    #[arg(long)]
    after_tests: bool,
    #[command(flatten)]
    common: CommitArgs,
}

impl PromoteArgs {
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let command =
            if self.after_tests { SteeringCommand::new(&plan_after_tests) } else { SteeringCommand::new(&plan) };
        commit::run(
            &self.common,
            given,
            environment,
            &SteeringCommand { awaits_rollout: !self.common.commit.no_push, ..command },
        )
    }
}

pub fn plan_after_tests(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let (key, candidate) = (&agent.key, promotable_candidate(agent)?);
    if !RolloutMode::of(&agent.manifest).runs_pods() {
        return Err(nothing_to_do(&format!("{key} runs in place, so users already get {candidate}")));
    }
    if test_steps(&commit::steps(&agent.with_settings())).is_empty() {
        return Err(
            not_ready(format!("{key} has no analysis at weight 0")).hint("to promote it untested, omit --after-tests")
        );
    }
    if agent.status.as_ref().is_ok_and(|status| status.keeps_failed_candidate()) {
        return Err(
            not_ready(format!("{candidate} has failed its tests")).hint("to accept it anyway, omit --after-tests")
        );
    }
    let edit = by_hand::promote_after_tests(key, &agent.manifest, &candidate, rollout_in_progress(agent)?)
        .ok_or_else(|| nothing_to_do(&format!("git already says to promote {key} after its tests")))?;
    let effect = format!(
        "{candidate} is promoted as soon as its analyses at weight 0 have passed, and the other steps are skipped"
    );
    let notes = Vec::from_iter(agent.newer_commit_note());
    Ok(PlannedCommit { notes, ..PlannedCommit::new(edit, effect, DuringFreeze::Waits) })
}

fn promotable_candidate(agent: &AgentInGit) -> Result<String, Failure> {
    let candidate = agent.candidate()?;
    if agent.status.as_ref().is_ok_and(|status| status.phase == PhaseName::RollingBack) {
        // The rollback can be that of an earlier version, which this candidate replaces.
        agent.check_rollout_of(&candidate)?;
        return Err(nothing_to_do(&format!("{candidate} is being rolled back")).hint("run serin retry afterwards"));
    }
    if agent.has_invalid_candidate {
        let hint =
            format!("serin check shows its problems; to accept it, annotate the agent with {ACCEPT_INVALID_PACK}");
        return Err(not_ready(format!("{candidate} has an invalid pack, and would fail each message")).hint(&hint));
    }
    agent.check_rollout_of(&candidate)?;
    Ok(candidate)
}

fn rollout_in_progress(agent: &AgentInGit) -> Result<&RolloutId, Failure> {
    let (key, status) = (&agent.key, agent.status.as_ref().map_err(|it| Failure::message(it.status(), it.text()))?);
    let hint = match agent.manifest.at("/spec/rollout/after") {
        _ if status.suspension().is_some() => format!("it is suspended; run `serin unsuspend {key}` first"),
        Some(_) => format!("a version starts when `rollout.after` allows it; see `serin status {key}`"),
        None => format!("`serin status {key}` shows why it does not start"),
    };
    status
        .rollout
        .as_ref()
        .map(|it| &it.id)
        .ok_or_else(|| nothing_to_do(&format!("{key} has no rollout in progress")).hint(&hint))
}

pub fn plan(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let candidate = promotable_candidate(agent)?;
    let edit = if agent.rolls_out_edits() { promote_edit(agent, &candidate)? } else { agent.edit(by_hand::promote)? };
    let effect = match (&agent.status, agent.rollout()) {
        (Ok(_), None) => format!("{candidate} replaces the stable version at once, without any steps"),
        (_, rollout) => {
            let traffic = match rollout.map(|rollout| rollout.desired_weight) {
                _ if agent.status.as_ref().is_ok_and(|status| status.has_outage()) => "becomes stable".to_owned(),
                Some(Weight::FULL) => "keeps all traffic".to_owned(),
                Some(now) => format!("gets all traffic instead of {now}% once its pods are available"),
                None => "gets all traffic once its pods are available".to_owned(),
            };
            format!("{candidate} {traffic}, and the remaining steps are skipped")
        }
    };
    let step = agent.rollout().and_then(|rollout| rollout.step);
    let is_paused =
        step.is_some_and(|step| commit::step(&agent.with_settings(), step) == Some(Step::Pause(Pause::Indefinite)));
    let hint = is_paused.then_some("to end only the pause, and continue with the next step, run serin resume");
    Ok(PlannedCommit { notes: notes(agent), hint, ..PlannedCommit::new(edit, effect, DuringFreeze::GoesOn) })
}

/// What speaks against the promotion.
fn notes(agent: &AgentInGit) -> Vec<String> {
    let freeze = agent.freeze.iter().map(|freeze| format!("rollouts are {freeze}; this promotion does not wait"));
    let status = agent.status.as_ref().ok().filter(|status| status.rollout.is_some());
    // At a `pause`, the candidate is ready.
    let status = status.filter(|status| status.health() != AgentHealth::Paused && !status.message.is_empty());
    let state = status.map(|status| format!("state of the rollout: {}", status.message));
    freeze.chain(state).chain(agent.newer_commit_note()).collect()
}

/// The edit for an agent whose edits are rolled out. Git may already have the version as the spec,
/// so an annotation skips the steps.
fn promote_edit(agent: &AgentInGit, candidate: &str) -> Result<ManualEdit, Failure> {
    let (key, manifest) = (&agent.key, &agent.manifest);
    let rollout = rollout_in_progress(agent)?;
    if let Some(edit) = agent.waiting_edit() {
        let why = format!("git also has {edit}, which waits for this rollout and would be promoted with it");
        return Err(not_ready(why).hint("let the rollout end, or revert that edit first"));
    }
    let moved = by_hand::promote(key, manifest).map(|edit| edit.agent);
    by_hand::promote_edit(key, moved.as_ref().unwrap_or(manifest), candidate, rollout)
        .ok_or_else(|| nothing_to_do(&format!("{key} is already promoted in git, and Serin fetches it soon")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commit::tests::{agent, agent_at, edited_agent, effect};
    use serin_engine::input::freeze::ActiveFreeze;

    #[test]
    fn an_annotation_ends_the_rollout_of_an_edit() {
        let mut edited = edited_agent();
        let planned = plan(&edited).unwrap();
        assert_eq!(planned.edit.agent.annotation("serin.dev/promote"), Some("r-1"));
        assert_eq!(planned.edit.subject, "promote shop/support-agent to support-pack 1.1.0");
        edited.manifest = planned.edit.agent;
        assert!(effect(plan(&edited)).contains("is already promoted in git"));
        edited.status.as_mut().unwrap().rollout = None;
        assert!(effect(plan(&edited)).contains("shows why it does not start"));
        edited.status = Err(commit::nothing_to_do("unknown"));
        assert_eq!(effect(plan(&edited)), "unknown");
    }

    #[test]
    fn the_effect_depends_on_the_rollout() {
        assert_eq!(
            effect(plan(&agent_at(1))),
            "support-pack 1.1.0 gets all traffic instead of 25% once its pods are available, and the remaining steps \
             are skipped"
        );
        assert_eq!(plan(&agent_at(1)).unwrap().hint, None);
        assert!(plan(&agent_at(2)).unwrap().hint.unwrap().contains("serin resume"));
        let mut idle = agent_at(1);
        idle.status.as_mut().unwrap().rollout = None;
        assert!(effect(plan(&idle)).ends_with("replaces the stable version at once, without any steps"));
        let mut unknown = agent_at(1);
        unknown.status = Err(commit::nothing_to_do("unknown"));
        assert!(effect(plan(&unknown)).starts_with("support-pack 1.1.0 gets all traffic once"));
    }

    #[test]
    fn a_freeze_and_a_failed_candidate_are_named() {
        let mut failing = agent_at(1);
        assert_eq!(plan(&failing).unwrap().notes, [""; 0]);
        failing.freeze = Some(ActiveFreeze { reason: "holidays".to_owned(), until: None });
        failing.status.as_mut().unwrap().message = "step 1: analysis failed: errors > 1%".to_owned();
        let notes = [
            "rollouts are frozen: holidays; this promotion does not wait",
            "state of the rollout: step 1: analysis failed: errors > 1%",
        ];
        assert_eq!(plan(&failing).unwrap().notes, notes);
        let rollout = failing.status.as_mut().unwrap().rollout.as_mut().unwrap();
        rollout.is_paused = true;
        assert_eq!(plan(&failing).unwrap().notes, notes[..1]);
    }

    #[test]
    fn a_candidate_whose_rollout_has_not_started_is_not_promoted() {
        let mut newer = agent_at(1);
        newer.manifest.set(&["spec", "rollout", "candidate", "promptPackRef", "version"], "1.2.0");
        let why = "the rollout of 1.1.0 is still in progress, and that of support-pack 1.2.0 has not started";
        assert!(effect(plan(&newer)).starts_with(why), "{}", effect(plan(&newer)));
        newer.status.as_mut().unwrap().phase = PhaseName::RollingBack;
        assert!(effect(plan(&newer)).starts_with(why), "{}", effect(plan(&newer)));
    }

    #[test]
    fn without_a_candidate_there_is_nothing_to_promote() {
        assert_eq!(effect(plan(&agent(""))), "shop/support-agent has no candidate in git");
    }
}
