//! Steps: one file for each kind decides when a step is done. `pods` is the check that all kinds
//! share.
//!
//! To add a kind:
//!
//! 1. Add a variant to [`Step`]. Parse the
//!    step in `api/agent/agent_runtime.rs`, and add it to the CRD.
//! 2. Add a file here. The compiler finds each `match` that has to consider the new kind.
//! 3. Add what the step reads to the `World`, which `reconcile/agent/observe.rs` fills. A step that
//!    acts outside of the cluster returns a `MeasurementRequest`, which may be carried out twice.
//! 4. Store what it has to remember in a field of its own, as `state/pods.rs` does. A state without
//!    that field must stay readable.
//! 5. Add a [`WaitReason`] for each thing that it waits for.

pub(crate) mod analysis;
pub(super) mod pause;
pub(crate) mod pods;
mod set_weight;

use crate::facts::Fact;
use crate::input::context::AgentContext;
use crate::rules::outcome::StepOutcome;
use crate::rules::pods::registration;
use crate::rules::running::readiness;
use crate::rules::step_selection::StepSelection;
use crate::rules::waiting::WaitReason;
use crate::rules::{isolation, replicas};
use crate::state::active::{ActiveRollout, PodProgress, StepProgress};
use crate::state::pods::PodRecord;
use crate::state::routing::Replicas;
use serin_api::{Pause, Step};
use serin_workload::AgentSide;

/// Runs the current step and updates its progress. Every kind of step needs available pods of the
/// candidate.
pub(crate) fn run(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    step: &Step,
    progress: &mut StepProgress,
    record: &mut PodRecord,
    facts: &mut Vec<Fact>,
) -> StepOutcome {
    let needed = replicas::needed(agent, rollout);
    let had_pods = progress.steps_done > 0 || progress.pods == PodProgress::Available;
    let delivery = check_delivery(agent, rollout, needed, progress, record);
    if !matches!(delivery, StepOutcome::Done) {
        if had_pods && matches!(step, Step::Pause(Pause::For(_))) {
            record.timers.pause_stopped.stop(agent.now);
        }
        return delivery;
    }
    // Record that all pods were available. A `setWeight` skips this write, because it ends soon.
    if !matches!(step, Step::SetWeight(_)) {
        progress.pods = PodProgress::Available;
    }
    // A candidate that ends an outage waits for no other workload.
    if !StepSelection::of(agent, rollout).is_urgent()
        && let Some(outcome) = readiness::step_outcome(agent)
    {
        return outcome;
    }
    let outcome = match step {
        Step::SetWeight(_) if registration::unregistered(agent, record, AgentSide::Candidate) > 0 => {
            StepOutcome::Waiting(WaitReason::Registration.into())
        }
        Step::SetWeight(weight) => {
            let weight = agent.serving(Some(rollout)).weight().unwrap_or(*weight);
            set_weight::run(agent, rollout, needed, weight, progress.step_started_at)
        }
        Step::Pause(pause) => {
            // A first step begins without pods.
            if !had_pods && !record.timers.pause_stopped.is_stopped() && *pause != Pause::Indefinite {
                progress.step_started_at = agent.now;
            }
            pause::run(agent, rollout, progress, record, *pause)
        }
        Step::Analysis(analysis) => analysis::run(agent, rollout, analysis, progress, facts),
    };
    pods::hold_if_unstable(agent, record, outcome)
}

/// Call this if the current step cannot run. Stops the timer of a pause whose weight is not
/// delivered.
pub(crate) fn hold(agent: &AgentContext<'_>, rollout: &ActiveRollout, progress: &StepProgress, record: &mut PodRecord) {
    let step = rollout.steps.get(progress.steps_done).and_then(Step::read);
    if matches!(step, Some(Step::Pause(Pause::For(_)))) && !pause::is_delivered(agent, rollout, record) {
        record.timers.pause_stopped.stop(agent.now);
    }
}

/// Done when the candidate has the pods of its step, and the Service and the routes can reach them.
fn check_delivery(
    agent: &AgentContext<'_>,
    rollout: &ActiveRollout,
    needed: Replicas,
    progress: &mut StepProgress,
    record: &mut PodRecord,
) -> StepOutcome {
    if rollout.routing.has_routes() && !agent.routes.is_some_and(|routes| routes.is_accepted) {
        return StepOutcome::Waiting(WaitReason::Routes.into());
    }
    let hides = isolation::must_hide(agent, Some(rollout));
    if hides != agent.is_candidate_hidden {
        return StepOutcome::Waiting(WaitReason::Service { hides }.into());
    }
    match pods::check(agent, rollout, needed.candidate, progress.step_started_at, &mut progress.pods, record) {
        StepOutcome::Done if agent.is_split_refused() => StepOutcome::Waiting(WaitReason::SplitRefused.into()),
        outcome => outcome,
    }
}
