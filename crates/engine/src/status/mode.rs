//! The parts of a status that differ between canaries and the mode in place.

use super::conditions::{AgentConditions, conditions};
use super::report::RolloutReport;
use super::verdict::released::Released;
use super::verdict::{ReleaseFinding, findings};
use super::waits_for::WaitsFor;
use super::{guarded, images, in_place};
use crate::input::context::AgentContext;
use crate::input::deployment::Deployment;
use crate::rules::outcome::Transition;
use crate::state::recorded::RolloutState;
use crate::writes::workloads::WorkloadErrors;
use serin_api::conditions::Reason;
use serin_api::workload::RolloutMode;

/// One evaluation, and what the plan has found.
pub(super) struct StatusInput<'a> {
    pub(super) agent: &'a AgentContext<'a>,
    pub(super) next: &'a Transition,
    pub(super) report: &'a RolloutReport,
    pub(super) problems: &'a WorkloadErrors,
    /// The ready pods of all versions.
    pub(super) ready: u32,
}

pub(super) trait ModeStatus {
    /// The pods that `status.replicas` counts.
    fn counted_pods(&self, agent: &AgentContext<'_>) -> Option<Deployment>;

    fn conditions(&self, input: &StatusInput<'_>) -> AgentConditions;

    /// What is true of the release only in this mode.
    fn findings(&self, agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding>;

    /// What is in progress because of the verdict.
    fn progress(&self, _next: &Transition, _released: &Released) -> Option<String> {
        None
    }

    /// Adds what else holds the rollout.
    fn with_holds(&self, _agent: &AgentContext<'_>, waits_for: WaitsFor) -> WaitsFor {
        waits_for
    }

    /// Says how many releases stable lacks.
    fn releases_behind(&self, _state: &RolloutState) -> Option<String> {
        None
    }

    /// Says that Serin is checking an image tag.
    fn pending_pull(&self, _agent: &AgentContext<'_>, _state: &RolloutState) -> Option<String> {
        None
    }
}

pub(super) fn of(agent: &AgentContext<'_>) -> &'static dyn ModeStatus {
    match agent.mode {
        RolloutMode::Canary => &CanaryStatus,
        RolloutMode::InPlace => &InPlaceStatus,
    }
}

struct CanaryStatus;

impl ModeStatus for CanaryStatus {
    fn counted_pods(&self, agent: &AgentContext<'_>) -> Option<Deployment> {
        agent.stable_deployment.clone()
    }

    fn conditions(&self, input: &StatusInput<'_>) -> AgentConditions {
        conditions(input.agent, input.next, input.report, input.problems, input.ready)
    }

    fn findings(&self, agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
        findings::with_canaries(agent, next)
    }

    fn with_holds(&self, agent: &AgentContext<'_>, waits_for: WaitsFor) -> WaitsFor {
        waits_for.with_freezes(&agent.world.blockers.freezes)
    }

    fn releases_behind(&self, state: &RolloutState) -> Option<String> {
        guarded::releases_behind(state)
    }

    fn pending_pull(&self, agent: &AgentContext<'_>, state: &RolloutState) -> Option<String> {
        images::pending_pull(agent, state)
    }
}

/// Users already get each release, so no freeze holds its test, and none is behind.
struct InPlaceStatus;

impl ModeStatus for InPlaceStatus {
    fn counted_pods(&self, agent: &AgentContext<'_>) -> Option<Deployment> {
        in_place::counts(agent)
    }

    fn conditions(&self, input: &StatusInput<'_>) -> AgentConditions {
        in_place::conditions(input.agent, input.next, input.report)
    }

    fn findings(&self, agent: &AgentContext<'_>, next: &Transition) -> Vec<ReleaseFinding> {
        findings::of_workload(agent, next)
    }

    /// Without pods of its own, Serin has nothing else in progress than the verdict.
    fn progress(&self, next: &Transition, released: &Released) -> Option<String> {
        let is_open = released.condition.as_ref()?.reason == Reason::Progressing && next.state.active.is_none();
        released.details.as_ref().filter(|_| is_open).map(|details| details.message.clone())
    }
}
