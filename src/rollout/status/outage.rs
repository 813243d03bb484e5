//! What the status says about a stable version that cannot serve. Notifications quote it, so each
//! message has the command that ends the outage.

use super::conditions::why_not_synced;
use crate::api::conditions::Reason;
use crate::api::workload::{CutOff, pod_source};
use crate::rollout::input::context::AgentContext;
use crate::rollout::input::serving::Substitute;
use crate::rollout::state::active::{ActiveRollout, Phase};
use crate::rollout::state::recorded::RolloutState;
use crate::rollout::state::stable_check::StableFinding;
use crate::workload::AgentSide;

pub(super) fn problem(agent: &AgentContext<'_>, state: &RolloutState) -> Option<(Reason, String)> {
    // Otherwise Serin is replacing these pods.
    if agent.stable_deployment.as_ref()?.digest.as_ref() != Some(&agent.stable.digest) {
        return None;
    }
    let deployment = format!("deployment/{} -n {}", agent.key.name, agent.key.namespace);
    if let Some(cut_off) = agent.cut_off(AgentSide::Stable) {
        let cause = describe(&cut_off);
        if agent.serving(None).substitute() == Some(Substitute::Original) {
            let advice = format!(
                "the pods of your Deployment serve instead; when their version is promoted, and before the next \
                 `helm upgrade`, run `kubectl scale {deployment} --replicas=0`"
            );
            return Some((Reason::StableCutOff, format!("{cause}; {advice}")));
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
        return Some((Reason::StableCutOff, format!("{cause}; {advice}")));
    }
    if let Some(cut_off) = cut_off_while_not_synced(agent) {
        let advice = "deploy the previous Service, or correct the error in the condition Synced";
        return Some((Reason::StableCutOff, format!("{}; {advice}", describe(&cut_off))));
    }
    // `ReferenceLost` has the cause, and a restart would not help.
    if agent.world.other_tool.as_ref().is_some_and(|objects| !objects.lost.is_empty()) && state.active.is_none() {
        return None;
    }
    let StableFinding::Down { why, .. } = &state.pods.running.stable_check.as_ref()?.finding else { return None };
    let restart = format!("if a Secret has changed, run `kubectl rollout restart {deployment}`");
    let advice = match state.active.as_ref().and_then(|rollout| by_candidate(agent, rollout)) {
        Some(advice) => format!("{advice}; {restart}"),
        None => format!("check its Secrets and backends; {restart}"),
    };
    Some((Reason::StableNotAnswering, format!("stable does not answer test messages ({why}); {advice}")))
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
    let is_on_trial = matches!(rollout.phase, Phase::Stepping(_) | Phase::AwaitingPromotion { .. });
    Some(match agent.serving(Some(rollout)).substitute() {
        Some(Substitute::RolledBackCandidate) => {
            "the rolled-back candidate keeps serving until you deploy the previous Service or a new version".to_owned()
        }
        _ if !is_on_trial => return None,
        _ if !agent.safeguards.maintains_stable => format!("to end the outage, {promote}"),
        _ if agent.next_approval(rollout).is_some() => {
            format!("Serin does not skip a manual approval; to end the outage, {promote}")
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
