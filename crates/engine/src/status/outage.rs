//! What the status says about a stable version that cannot serve. Notifications quote it, so each
//! message has the command that ends the outage.

use super::conditions::why_not_synced;
use super::problem::StatusProblem;
use crate::input::context::AgentContext;
use crate::input::serving::{Serving, Substitute};
use crate::rules::conversations::test_secrets;
use crate::state::active::ActiveRollout;
use crate::state::check::CheckOutcome;
use crate::state::failure::PendingFailure;
use crate::state::recorded::RolloutState;
use crate::state::stable_check::StableFinding;
use serin_api::conditions::Reason;
use serin_api::workload::{CutOff, pod_source};
use serin_base::text::{inert, some_of};
use serin_workload::AgentSide;

const NO_ANSWER_YET: &str = "stable has not answered a test message yet";

pub(super) fn problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    // Otherwise Serin is replacing these pods.
    if agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref()) != Some(&agent.stable.digest) {
        return lost_references(agent, state);
    }
    let deployment = format!("deployment/{} -n {}", agent.key.name, agent.key.namespace);
    if let Some(cut_off) = agent.cut_off(AgentSide::Stable) {
        let cause = describe(&cut_off);
        if agent.serving(None).substitute() == Some(Substitute::Original) {
            let advice = format!(
                "the pods of your Deployment serve instead; when their version is promoted, and before the next \
                 `helm upgrade`, run `kubectl scale {deployment} --replicas=0`"
            );
            return Some(StatusProblem::new(Reason::StableCutOff, cause).then(advice));
        }
        let rollout = if agent.cut_off(AgentSide::Candidate).is_none() { state.active.as_ref() } else { None };
        // Only one notification is sent, and the Service arrives before the template.
        let advice = rollout.and_then(|rollout| by_candidate(agent, rollout)).unwrap_or_else(|| {
            format!(
                "to end the outage, deploy the previous Service, or a template that fits this one; \
                 if Serin holds that template back, run `kubectl scale {deployment} --replicas={}`",
                agent.total_replicas().max(1)
            )
        });
        return Some(StatusProblem::new(Reason::StableCutOff, cause).then(advice));
    }
    if let Some(cut_off) = cut_off_while_not_synced(agent) {
        let advice = "deploy the previous Service, or correct the error in the condition Synced";
        return Some(StatusProblem::new(Reason::StableCutOff, describe(&cut_off)).then(advice));
    }
    let finding = finding(agent, state);
    let restart = format!("if a Secret has changed, run `kubectl rollout restart {deployment}`");
    if let Some(rollout) = &state.active
        && let Some(failure) = state.pods.timers.failure.as_ref().filter(|failure| failure.is_kept)
    {
        let finding = finding.as_deref().unwrap_or(NO_ANSWER_YET);
        return Some(
            StatusProblem::new(Reason::StableNotAnswering, finding).then(of_kept(agent, state, rollout, failure)),
        );
    }
    // A restart would not help.
    if state.active.is_none()
        && let Some(lost) = lost_references(agent, state)
    {
        return Some(lost);
    }
    let advice = match state.active.as_ref().and_then(|rollout| by_candidate(agent, rollout)) {
        Some(advice) => format!("{advice}; {restart}"),
        None => {
            format!("{}; {restart}", way_forward(agent, state).as_deref().unwrap_or("check its Secrets and backends"))
        }
    };
    let has_stand_in = state.pods.running.stand_in.is_some();
    if let Some(finding) = finding.as_deref().or(has_stand_in.then_some(NO_ANSWER_YET)) {
        return Some(StatusProblem::new(Reason::StableNotAnswering, finding).then(advice));
    }
    if let Some(CheckOutcome::Failed(why)) = state.pods.running.retest.as_ref().map(|test| &test.result) {
        let message = format!("stable fails its tests after the rollback ({why})");
        return Some(
            StatusProblem::new(Reason::StableFailsTests, message).then("correct any outdated test").then(advice),
        );
    }
    lost_references(agent, state)
}

/// What is wrong with stable's answers.
fn finding(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    let is_replaced = state.pods.running.stand_in.is_some() || state.pods.timers.failure.is_some();
    if is_replaced && agent.stable_deployment.as_ref().is_some_and(|stable| stable.desired > 0 && stable.ready == 0) {
        return Some("stable has no ready pod".to_owned());
    }
    let check = state.pods.running.stable_check.as_ref()?;
    match &check.finding {
        StableFinding::Down { why, is_refusal, .. } => {
            let secrets = if *is_refusal { some_of(test_secrets(agent)) } else { String::new() };
            let advice = format!("; after a key rotation, first update Secret {secrets}, which the tests use");
            Some(format!(
                "stable does not answer test messages ({why}){}",
                if secrets.is_empty() { "" } else { &advice }
            ))
        }
        StableFinding::FailsCase { why } => {
            Some(format!("stable keeps failing case \"{}\" ({why})", inert(&check.suspect.as_ref()?.name)))
        }
        StableFinding::Answers | StableFinding::Unclear | StableFinding::Missed => None,
    }
}

fn of_kept(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    rollout: &ActiveRollout,
    failure: &PendingFailure,
) -> String {
    let role = if state.pods.running.stand_in.is_some() {
        "the failed candidate serves in its place"
    } else if failure.evidence.has_required_case {
        "the candidate has failed a required case, and gets no traffic"
    } else if failure.is_barred {
        "the failed candidate is kept without traffic"
    } else if agent.next_approval(rollout).is_some() {
        "a manual approval holds the failed candidate"
    } else {
        "a freeze holds the failed candidate"
    };
    format!("{role}; deploy a fix, correct the tests, or accept the candidate with `serin promote {}`", agent.key)
}

/// How to get back to a rolled-back release, which may be the only one that works.
fn way_forward(agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
    state.last_result.as_ref()?.rolled_back?;
    let record = state.followed.as_ref()?;
    let command = match record.deployed_revert() {
        Some(commit) => format!("run `git revert {}`, and deploy that", commit.short()),
        None if record.is_reverted() => "run `git revert` on the commit of its revert".to_owned(),
        None => {
            state.rejection(&agent.candidate.as_ref()?.digest)?;
            format!("run `serin retry {}`", agent.key)
        }
    };
    Some(format!("if the rolled-back release has broken it, as with a migration, {command}"))
}

fn lost_references(agent: &AgentContext<'_>, state: &RolloutState) -> Option<StatusProblem> {
    let lost = some_of(&agent.world.other_tool.as_ref()?.lost);
    if lost.is_empty() {
        return None;
    }
    let cause = format!("{lost} not found, so new stable pods cannot start");
    let scale = format!(
        "`kubectl scale deployment/{} -n {} --replicas={}`",
        agent.key.name,
        agent.key.namespace,
        agent.total_replicas().max(1)
    );
    let has_pods = agent.stable_deployment.as_ref().is_some_and(|stable| stable.available > 0)
        || agent.world.other_tool.as_ref()?.has_pods();
    let is_on_trial = state.active.as_ref().is_some_and(ActiveRollout::is_on_trial);
    let is_rejected = agent.candidate.as_ref().is_some_and(|candidate| state.rejection(&candidate.digest).is_some());
    let message = if is_on_trial && agent.safeguards.maintains_stable {
        format!("{cause}; Serin does not scale stable down, and the candidate skips the timed pauses")
    } else if is_on_trial {
        format!("{cause}; restore that, or promote a version that does not need it")
    } else if has_pods || is_rejected || agent.total_replicas() == 0 {
        format!("{cause}; restore that, or deploy a version that does not need it")
    } else {
        format!("to end the outage, run {scale}; {cause}")
    };
    Some(StatusProblem::new(Reason::ReferenceLost, message))
}

/// A spec that is not applied keeps the previous Service, so only the live one shows the outage.
fn cut_off_while_not_synced(agent: &AgentContext<'_>) -> Option<CutOff> {
    why_not_synced(agent.world)?;
    let service = agent.world.other_tool.as_ref()?.service.as_ref()?;
    pod_source(&agent.world.agent).template()?.cuts_off_with(service, agent.live_template(AgentSide::Stable))
}

fn describe(cut_off: &CutOff) -> String {
    match cut_off {
        CutOff::Selector => "the Service no longer selects the stable pods".to_owned(),
        CutOff::PortName(name) => format!("the Service targets port {name}, which the stable pods lack"),
        CutOff::PortNumber(number) => format!("the Service targets port {number}, which the stable pods lack"),
    }
}

/// How the candidate of a rollout ends the outage. `None`: it does not.
fn by_candidate(agent: &AgentContext<'_>, rollout: &ActiveRollout) -> Option<String> {
    let promote = format!("run `serin promote {}`", agent.key);
    let serving = agent.serving(Some(rollout));
    Some(match serving.substitute() {
        Some(Substitute::RolledBackCandidate) if matches!(serving, Serving::StableDown { .. }) => {
            "the replaced candidate keeps serving until the next rollout starts".to_owned()
        }
        Some(Substitute::RolledBackCandidate) => {
            "the rolled-back candidate keeps serving until you deploy the previous Service or a new version".to_owned()
        }
        _ if !rollout.is_on_trial() => return None,
        _ if !agent.safeguards.maintains_stable => format!("to end the outage, {promote}"),
        _ if agent.next_approval(rollout).is_some() => {
            format!("Serin does not skip a manual approval; to end the outage, {promote}")
        }
        Some(Substitute::Candidate(_)) if matches!(serving, Serving::StableDown { .. }) => {
            "the new candidate serves before its tests; if it is worse, deploy the last release that answered"
                .to_owned()
        }
        Some(Substitute::Candidate(_)) if agent.candidate_available() == 0 => {
            "the candidate takes the traffic once it has a ready pod; if it cannot start, deploy the previous Service"
                .to_owned()
        }
        Some(Substitute::Candidate(_)) => "the candidate takes the traffic before its tests have ended".to_owned(),
        _ if agent.freeze().is_some() => format!("a freeze holds the candidate; to end the outage, {promote}"),
        _ => format!("the candidate takes all traffic if it passes its tests; to skip them, {promote}"),
    })
}
