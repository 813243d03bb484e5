//! The state of an agent in words: for `status.rollout`, the log, metrics and the status branch.

use serde::{Deserialize, Serialize};

use super::details::RevertState;
use super::{delivery, first_version, guarded, in_place, mode, revert, traffic};
use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::input::deployment::{Deployment, delivered_weight};
use crate::input::git::{AgentOrigin, DecisionProgress, FailureSource, GitView, OverlayView};
use crate::input::routes::{LiveRoutes, reaching_users};
use crate::rules::control::restart;
use crate::rules::gaps;
use crate::rules::on_edit;
use crate::rules::outcome::Transition;
use crate::rules::pods::room;
use crate::rules::waiting::{Awaited, WaitCause, WaitReason};
use crate::state::active::{ActiveRollout, Phase, PhaseName, StepPosition};
use crate::state::recorded::{REPLACED, RolloutState};
use crate::status::waits_for::WaitsFor;
use crate::status::why_not_synced;
use serin_api::conditions::Reason;
use serin_base::ids::{RolloutId, Weight};
use serin_base::text::counted;
use serin_manifest::decision::{Decision, Outcome, RollbackReason};

/// The state of an agent in words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutReport {
    /// The phase of the rollout.
    pub phase: PhaseName,
    /// The recorded state.
    pub state: RolloutState,
    /// The current step. `None` without a rollout and during a rollback.
    pub step: Option<StepPosition>,
    /// The candidate's share of traffic that the steps ask for.
    pub desired_weight: Weight,
    /// The candidate's share of traffic that reaches available pods.
    pub delivered_weight: Weight,
    /// `status.rollout.message`: what happens, and what the agent waits for.
    pub message: String,
    /// What no analysis has checked, when a promotion starts.
    pub gaps: Option<String>,
    /// What the agent waits for. `None` if it only waits for time, or for nothing.
    pub waiting_for: Option<String>,
    /// What a person should know about if it takes too long: the label `for` of a metric.
    pub awaited: Option<Awaited>,
    /// What the agent waits for, as a value. `None` if it waits only for a change of its spec, or
    /// for its own pods.
    pub waits_for: Option<WaitsFor>,
    /// See `StatusDetails::revert`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert: Option<RevertState>,
}

impl RolloutReport {
    /// Reports on the recorded state. `deployments` are those of stable and of the candidate.
    pub fn new(
        state: RolloutState,
        deployments: [Option<&Deployment>; 2],
        routes: Option<LiveRoutes>,
        message: String,
    ) -> Self {
        let active = state.active.as_ref();
        let routed = routes.and_then(LiveRoutes::delivered).or_else(|| active?.routing.weight_without_routes());
        let pods = deployments.iter().flatten().map(|deployment| deployment.desired).sum();
        let [stable, candidate] = deployments;
        let (desired_weight, delivered_weight) = match (active, state.ready_pods_in_place()) {
            (None, _) => (Weight::ZERO, Weight::ZERO),
            (Some(_), Some(ready)) => (Weight::FULL, Weight::from_pods(ready.updated, ready.outdated)),
            (Some(rollout), None) if state.pods.inherited.is_some() => {
                // The canary Deployment also has pods that do not run the candidate.
                let reached = candidate.filter(|_| routed != Some(Weight::ZERO));
                let own = reached.map_or(0, |canary| canary.available_of(&rollout.candidate.digest));
                let all: u32 = deployments.iter().flatten().map(|deployment| deployment.available).sum();
                (rollout.desired_weight(pods).unwrap_or_default(), Weight::from_pods(own, all - own))
            }
            (Some(rollout), None) => {
                let promoted = stable.map_or(0, |stable| promoted_pods(stable, &state, rollout));
                (
                    rollout.desired_weight(pods).unwrap_or_default(),
                    delivered_weight(stable, candidate, promoted, routed),
                )
            }
        };
        Self {
            phase: state.phase_name(),
            step: active.and_then(ActiveRollout::step),
            desired_weight,
            delivered_weight,
            message,
            gaps: None,
            waiting_for: None,
            awaited: None,
            revert: None,
            waits_for: active.map(WaitsFor::in_phase),
            state,
        }
    }
}

/// How many available pods of `stable` run the version of the candidate. While a promotion is
/// undone, this is an upper bound, because the counts do not say which pods are the available ones.
fn promoted_pods(stable: &Deployment, state: &RolloutState, rollout: &ActiveRollout) -> u32 {
    let is_reverted = rollout.phase == Phase::RollingBack { reason: RollbackReason::PromotionReverted };
    // A promotion that is replaced is recorded before its rollout ends.
    let is_replaced = state.promotions.iter().any(|promotion| promotion.rollout == rollout.id);
    if (is_reverted || is_replaced) && stable.digest.as_ref() != Some(&rollout.candidate.digest) {
        // The template has changed again, so the pods of the promotion are now the old ones.
        stable.old_pods().min(stable.available)
    } else {
        stable.available_of(&rollout.candidate.digest)
    }
}

/// Reports on an agent with a valid spec. `decision` is the one that is due.
pub(crate) fn report(
    agent: &AgentContext<'_>,
    next: &Transition,
    decision: Option<&Decision>,
    problem: Option<&String>,
) -> RolloutReport {
    let is_reached = agent.serving(next.state.active.as_ref()).reaches_stable();
    let stable = if is_reached { agent.stable_deployment.as_ref() } else { None };
    let deployments = [stable, agent.candidate_deployment.as_ref()];
    let revert = revert::state(agent, next, decision);
    let waiting_for = waiting_for(agent, next, decision, &revert);
    let message = message(agent, next, waiting_for.as_deref());
    let routes = reaching_users(agent.routes, agent.is_candidate_hidden);
    let mut report = RolloutReport::new(next.state.clone(), deployments, routes, message);
    report.waiting_for = waiting_for;
    let has_edit = matches!(agent.world.origin, AgentOrigin::Git(GitView { edit: Some(_), .. }));
    if has_edit || agent.world.other_tool.is_some() {
        report.revert = Some(revert);
    }
    if next.facts.iter().any(|fact| matches!(fact, Fact::PromotionStarted { .. })) {
        report.gaps = gaps::of_rollout(agent);
    }
    report.awaited = awaited(agent, next, decision);
    report.waits_for = waits_for(agent, next, decision);
    if let Some(why) = problem {
        let colon = if report.message.is_empty() { "" } else { ": " };
        report.message = format!("{}{colon}{why}", report.message);
        report.waiting_for = Some(why.clone());
    }
    report
}

/// What an agent with a valid spec waits for. `decision` is the one that is due.
pub(crate) fn waits_for(agent: &AgentContext<'_>, next: &Transition, decision: Option<&Decision>) -> Option<WaitsFor> {
    if let Some((Reason::ManifestInvalid | Reason::ManifestRefused, _)) = why_not_synced(agent.world) {
        return Some(WaitsFor::of_manifests());
    }
    if is_held_up(agent, decision) {
        if is_in_review(agent) {
            return Some(WaitsFor::of(WaitCause::Review));
        }
        // In all other cases, Serin pushes again by itself.
        if let AgentOrigin::Git(GitView {
            decision: DecisionProgress::Blocked { .. } | DecisionProgress::ReadOnly,
            ..
        }) = agent.world.origin
        {
            return Some(WaitsFor::of(WaitCause::Problem));
        }
    }
    let in_phase = next.state.active.as_ref().map(WaitsFor::in_phase);
    let waits_for = match &next.waiting {
        Some(reason) => WaitsFor::because(reason, in_phase),
        None => in_phase,
    }?;
    let waits_for = mode::of(agent).with_holds(agent, waits_for);
    Some(WaitsFor { problem: waits_for.problem.or_else(|| background_problem(agent, next)), ..waits_for })
}

/// Why a metric of the background analysis has no value, if that holds the next step.
fn background_problem(agent: &AgentContext<'_>, next: &Transition) -> Option<String> {
    let (rollout, problem) = (next.state.active.as_ref()?, next.state.background.as_ref()?.problem.as_ref()?);
    (agent.delivered_weight(rollout) > Weight::ZERO).then(|| problem.message.clone())
}

fn awaited(agent: &AgentContext<'_>, next: &Transition, decision: Option<&Decision>) -> Option<Awaited> {
    if is_held_up(agent, decision) {
        return Some(if is_in_review(agent) { Awaited::Person } else { Awaited::Push });
    }
    next.waiting.as_ref().and_then(WaitReason::awaited).or(next.overdue.as_ref().map(|_| Awaited::Person))
}

/// Whether something keeps the decision from the config branch.
fn is_held_up(agent: &AgentContext<'_>, decision: Option<&Decision>) -> bool {
    // Nothing depends on the removal of a settled candidate.
    let decision = decision.filter(|decision| decision.outcome != Outcome::Settled);
    let AgentOrigin::Git(git) = &agent.world.origin else { return false };
    decision.is_some_and(|decision| git.decision.obstacle(decision.rollout.as_ref()).is_some())
}

pub(super) fn is_in_review(agent: &AgentContext<'_>) -> bool {
    matches!(&agent.world.origin, AgentOrigin::Git(GitView { decision: DecisionProgress::Proposed { .. }, .. }))
}

/// `revert` is the state of the revert, which the text includes.
fn waiting_for(
    agent: &AgentContext<'_>,
    next: &Transition,
    decision: Option<&Decision>,
    revert: &RevertState,
) -> Option<String> {
    let waiting = match next.state.hold() {
        Some(hold) => Some(hold.to_string()),
        None => next.waiting.as_ref().map(ToString::to_string),
    };
    let revert = revert.message().map(str::to_owned);
    match next.state.active.as_ref().map(|rollout| (&rollout.phase, &rollout.id)) {
        Some((Phase::Stepping(_), _)) => waiting,
        Some((Phase::AwaitingPromotion { .. }, id)) => waiting.or_else(|| not_pushed(agent, "promotion", Some(id))),
        Some((Phase::Promoting, _)) => {
            Some(waiting.unwrap_or_else(|| "waiting for the rolling update of stable".to_owned()))
        }
        // The phase says as much.
        Some((Phase::RollingBack { .. }, _)) if next.waiting == Some(WaitReason::CandidateRemoval) => revert,
        Some((Phase::RollingBack { .. }, _)) => joined(waiting, revert),
        None => {
            let other_decision = decision.and_then(|decision| match decision.outcome {
                Outcome::Triggered(_) => not_pushed(agent, "candidate", None),
                Outcome::FollowsBase => not_pushed(agent, "removal of the patch", None),
                Outcome::RolledBack(_) | Outcome::Reverted(_) | Outcome::Promoted | Outcome::Settled => None,
            });
            // The state of the revert has this advice, if it would help.
            let waiting = if matches!(next.waiting, Some(WaitReason::EditRejected { .. })) { None } else { waiting };
            joined(joined(waiting, revert), other_decision)
        }
    }
}

/// Why the `decision` about a rollout is not on the config branch, if there is an obstacle.
pub(super) fn not_pushed(agent: &AgentContext<'_>, decision: &str, rollout: Option<&RolloutId>) -> Option<String> {
    let AgentOrigin::Git(git) = &agent.world.origin else { return None };
    let why = git.decision.obstacle(rollout)?;
    Some(match agent.world.telling.failure_source {
        FailureSource::OutsideGit => why.to_owned(),
        FailureSource::Unknown | FailureSource::Commits(_) => format!("the {decision} is not in git yet: {why}"),
    })
}

pub(super) fn joined(first: Option<String>, second: Option<String>) -> Option<String> {
    first.into_iter().chain(second).reduce(|first, second| format!("{first}; {second}"))
}

/// `status.rollout.message`.
fn message(agent: &AgentContext<'_>, next: &Transition, waiting: Option<&str>) -> String {
    let message = match next.state.active.as_ref().map(|rollout| &rollout.phase) {
        Some(Phase::Stepping(progress)) => {
            let step = agent.steps().get(progress.steps_done).map(ToString::to_string).unwrap_or_default();
            let waiting = waiting.map(|waiting| format!(": {waiting}")).unwrap_or_default();
            format!("step {}: {step}{waiting}", progress.number())
        }
        Some(Phase::AwaitingPromotion { .. }) => {
            format!("all steps completed: {}", waiting.unwrap_or("promoting"))
        }
        Some(Phase::Promoting) => format!("promoting: {}", waiting.unwrap_or_default()),
        Some(Phase::RollingBack { reason: RollbackReason::Superseded }) if next.state.followed.is_some() => {
            waiting.map_or(REPLACED.to_owned(), |waiting| format!("{REPLACED}: {waiting}"))
        }
        Some(Phase::RollingBack { reason }) => match waiting {
            Some(waiting) => format!("rolling back: {reason}: {waiting}"),
            None => format!("rolling back: {reason}"),
        },
        None => next.state.last_summary().into_iter().chain(waiting.map(str::to_owned)).collect::<Vec<_>>().join("; "),
    };
    let refused = why_not_synced(agent.world).and_then(|(reason, why)| match reason {
        Reason::ManifestRefused => Some(format!("the manifest in git is not applied: {why}")),
        Reason::PromptPackEdited => Some(why),
        _ => None,
    });
    let OverlayView { hidden, unwritable, .. } = &agent.world.overlay;
    let hidden = (!hidden.is_empty()).then(|| format!("a patch of Serin hides {} of the base", hidden.join(" and ")));
    let unwritable = unwritable.as_ref().filter(|_| !agent.world.origin.has_blocked_decision());
    // A revert of the failed commits can succeed where no patch does.
    let cannot = if on_edit::is_candidate_edit(agent) { "may be unable to" } else { "cannot" };
    let unwritable = unwritable.map(|why| format!("Serin {cannot} commit its decisions: {why}"));
    let room =
        next.state.pods.room.filter(|_| next.state.active.is_some() || room::limits_stable(agent, &next.state.pods));
    // That quota may only concern the replaced version.
    let room = room.filter(|_| next.state.pods.inherited.is_none());
    let room =
        room.map(|pods| format!("a quota has refused a pod, and Serin has found room for {}", counted(pods, "pod")));
    let sentences = [
        Some(message).filter(|message| !message.is_empty()),
        next.overdue.clone(),
        (agent.serving_inherited_pods() > 0).then(|| "pods of an earlier candidate serve until others do".to_owned()),
        guarded::real_share(agent, &next.state),
        mode::of(agent).releases_behind(&next.state),
        delivery::note(agent, next),
        revert::outdated_tests(&next.state),
        in_place::unreverted_commits(agent, &next.state),
        traffic::caveat(agent, &next.state).map(str::to_owned),
        restart::message(agent, &next.state).filter(|_| next.state.hold().is_none()),
        mode::of(agent).pending_pull(agent, &next.state),
        first_version::pending_test(agent, &next.state),
        room,
        refused,
        hidden,
        unwritable,
    ];
    sentences.into_iter().flatten().collect::<Vec<_>>().join("; ")
}
