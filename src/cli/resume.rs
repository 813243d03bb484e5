//! `serin resume`: ends a pause, or approves a release that is held for review.

use crate::cli::commit;
use crate::cli::commit::{AgentInGit, CommitArgs, DuringFreeze, PlannedCommit, SteeringCommand, nothing_to_do};
use crate::cli::exit::{ExitStatus, Failure};
use serin_api::Step;
use serin_base::ids::Weight;
use serin_controller::settings::{Environment, GivenSettings};
use serin_engine::PhaseName;
use serin_engine::rules::waiting::WaitCause;
use serin_engine::status::waits_for::WaitsFor;
use serin_manifest::decision::by_hand;
use serin_report::RolloutStatus;

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin resume shop/bot             approve the changes that serin status lists under \"review\"
  serin resume shop/bot --dry-run   show the commit and its effect on traffic
  serin promote shop/bot            skip all remaining steps";

const PROMOTE_HINT: &str = "to skip all remaining steps, run serin promote";
const BACKGROUND_NOTE: &str = "the promotion waits until the background analysis passes";

const COMPARISON_NOTE: &str = "if the background analysis compares with stable, the weight 100 waits for its result";

/// Commits the end of a pause.
///
/// # Errors
/// If the rollout is not paused, or the commit cannot be made or pushed.
pub(crate) fn run(args: &CommitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    commit::run(args, given, environment, &SteeringCommand::new(&plan))
}

pub fn plan(agent: &AgentInGit) -> Result<PlannedCommit, Failure> {
    let (key, candidate, steps) = (&agent.key, agent.candidate()?, commit::steps(&agent.with_settings()));
    let status = agent.status.as_ref().map_err(|failure| Failure::message(failure.status(), failure.text()))?;
    let Some(rollout) = &status.rollout else {
        return Err(nothing_to_do(&format!("{key} has no rollout in progress")));
    };
    agent.check_rollout_of(&candidate)?;
    let number = rollout.step.filter(|_| status.phase == PhaseName::Stepping).unwrap_or_default();
    let step = number.checked_sub(1).and_then(|index| steps.get(index));
    match step {
        Some(Step::Pause(_)) => {}
        // It waits for a review.
        Some(_) if rollout.is_paused => {}
        Some(step) => {
            let message = format!("{key} is not paused: step {number} of {} is {step}", steps.len());
            let hint = "serin status shows what it waits for; to roll back, run serin abort";
            return Err(nothing_to_do(&message).hint(hint));
        }
        None => return Err(nothing_to_do(&format!("{key} is not paused: all steps are completed"))),
    }
    let edit = by_hand::resume(key, &agent.manifest, &candidate, &rollout.id, number).ok_or_else(|| {
        nothing_to_do(&format!("step {number} of {key} is already resumed in git, and Serin fetches it soon"))
    })?;
    let then = match status.waits_for.as_ref().and_then(other_hold) {
        Some(hold) => format!("but the rollout waits for {hold}. After that,"),
        None => "and".to_owned(),
    };
    let is_review = status.waits_for.as_ref().is_some_and(|waits_for| waits_for.reason == WaitCause::Undecided);
    let ending = if is_review { "the review is approved" } else { "the pause ends" };
    let effect = format!("{ending}, {then} {candidate} {}", next(rollout, &steps, number));
    let has_checks = steps.iter().skip(number).any(|step| !matches!(step, Step::SetWeight(_)));
    let hint = has_checks.then_some(PROMOTE_HINT);
    let is_watched = agent.manifest.at("/spec/rollout/backgroundAnalysis/0").is_some();
    let ends_stable = steps.get(number) == Some(&Step::SetWeight(Weight::FULL));
    let notes = [(ends_stable, COMPARISON_NOTE), (!has_checks, BACKGROUND_NOTE)].into_iter();
    let notes = notes.filter(|(applies, _)| is_watched && *applies).map(|(_, note)| note.to_owned()).collect();
    Ok(PlannedCommit { notes, hint, ..PlannedCommit::new(edit, effect, DuringFreeze::Waits) })
}

/// What holds the rollout besides its pause, as the words after "waits for". A freeze is named by
/// [`DuringFreeze`].
fn other_hold(waits_for: &WaitsFor) -> Option<String> {
    if let Some(problem) = &waits_for.problem {
        return Some(format!("{} ({problem})", WaitsFor::of(WaitCause::MetricValue).what));
    }
    matches!(waits_for.reason, WaitCause::Pods | WaitCause::Problem).then(|| waits_for.what.clone())
}

/// What happens to the candidate after the step `number`.
fn next(rollout: &RolloutStatus, steps: &[Step], number: usize) -> String {
    let now = rollout.desired_weight;
    let place = format!("step {} of {}", number + 1, steps.len());
    match steps.get(number) {
        Some(Step::SetWeight(weight)) if number + 1 == steps.len() => {
            format!("gets {weight}% of the traffic instead of {now}% ({place}), and is then promoted")
        }
        Some(Step::SetWeight(weight)) => format!("gets {weight}% of the traffic instead of {now}% ({place})"),
        Some(step) => format!("keeps {now}% of the traffic during {place}: {step}"),
        None if now == Weight::FULL => "is promoted".to_owned(),
        None => format!("is promoted: it gets all traffic instead of {now}%"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::commit::tests::{agent, agent_at, effect};

    #[test]
    fn the_effect_is_the_next_step() {
        let resumed = plan(&agent_at(2)).unwrap();
        assert_eq!(resumed.edit.agent.annotation("serin.dev/resume"), Some("r-1@2"));
        assert_eq!(resumed.edit.subject, "resume the rollout of shop/support-agent");
        for (step, expected) in [
            (2, "gets 50% of the traffic instead of 25% (step 3 of 6)"),
            (4, "keeps 50% of the traffic during step 5 of 6: pause 10m"),
            (5, "keeps 50% of the traffic during step 6 of 6: pause until resumed"),
            (6, "is promoted: it gets all traffic instead of 50%"),
        ] {
            assert_eq!(effect(plan(&agent_at(step))), format!("the pause ends, and support-pack 1.1.0 {expected}"));
        }
    }

    #[test]
    fn the_last_steps_lead_to_the_promotion() {
        assert_eq!(plan(&agent_at(5)).unwrap().hint, Some(PROMOTE_HINT));
        assert_eq!(plan(&agent_at(6)).unwrap().hint, None);
        let mut last = agent_at(6);
        last.status.as_mut().unwrap().rollout.as_mut().unwrap().desired_weight = Weight::FULL;
        assert_eq!(effect(plan(&last)), "the pause ends, and support-pack 1.1.0 is promoted");
        let mut last = agent_at(2);
        let steps = json!([{"setWeight": 25}, {"pause": {}}, {"setWeight": 100}]);
        last.manifest.set(&["spec", "rollout", "steps"], steps);
        assert_eq!(plan(&last).unwrap().hint, None);
        assert!(effect(plan(&last)).ends_with("instead of 25% (step 3 of 3), and is then promoted"));
        assert!(plan(&last).unwrap().notes.is_empty());
        last.manifest.set(&["spec", "rollout", "backgroundAnalysis"], json!([{"templateName": "errors"}]));
        assert_eq!(plan(&last).unwrap().notes, [COMPARISON_NOTE, BACKGROUND_NOTE]);
    }

    #[test]
    fn the_effect_names_what_else_holds_the_rollout() {
        let no_value = |reason| WaitsFor { problem: Some("errors: no data".to_owned()), ..WaitsFor::of(reason) };
        let metric = ", but the rollout waits for a metric to have a value (errors: no data). After that,";
        for (waits_for, expected) in [
            (WaitsFor::of(WaitCause::Resume), ", and"),
            (no_value(WaitCause::Resume), metric),
            (no_value(WaitCause::MetricValue), metric),
            (WaitsFor::of(WaitCause::Pods), ", but the rollout waits for the pods of the candidate. After that,"),
            (WaitsFor::of(WaitCause::Problem), ", but the rollout waits for a person to solve a problem. After that,"),
        ] {
            let mut agent = agent_at(2);
            agent.status.as_mut().unwrap().waits_for = Some(waits_for);
            let effect = effect(plan(&agent));
            assert!(effect.starts_with(&format!("the pause ends{expected} support-pack 1.1.0 gets 50%")), "{effect}");
        }
    }

    #[test]
    fn only_a_pause_can_be_resumed() {
        let weight = effect(plan(&agent_at(1)));
        assert!(weight.starts_with("shop/support-agent is not paused: step 1 of 6 is setWeight 25"), "{weight}");
        let mut done = agent_at(6);
        done.status.as_mut().unwrap().phase = PhaseName::AwaitingPromotion;
        assert_eq!(effect(plan(&done)), "shop/support-agent is not paused: all steps are completed");
        let mut idle = agent_at(2);
        idle.status.as_mut().unwrap().rollout = None;
        assert_eq!(effect(plan(&idle)), "shop/support-agent has no rollout in progress");
        assert_eq!(effect(plan(&agent(""))), "shop/support-agent has no candidate in git");
        let mut resumed = agent_at(2);
        resumed.manifest = plan(&resumed).unwrap().edit.agent;
        assert!(effect(plan(&resumed)).starts_with("step 2 of shop/support-agent is already resumed in git"));
        let mut unknown = agent_at(2);
        unknown.status = Err(Failure::message(ExitStatus::Unavailable, "unknown"));
        assert_eq!(plan(&unknown).unwrap_err().status(), ExitStatus::Unavailable);
    }
}
