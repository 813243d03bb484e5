//! What the pods of a candidate prove. With the preset, nothing else about them fails a release.
//!
//! | The pods | The candidate fails after |
//! |---|---|
//! | keep crashing, or Kubernetes refuses them for good | the failure deadline, from the first error |
//! | run, and are not ready | the progress deadline |
//! | have never run, for any other reason | never |

use jiff::Timestamp;

use crate::input::context::AgentContext;
use crate::input::pod::{Pod, PodState};
use crate::state::control::PodFailure;
use crate::state::pods::PodRecord;
use crate::state::stability::Instability;
use serin_api::duration::after;
use serin_api::names::candidate_deployment;
use serin_api::pods::has_broken_container;
use serin_api::start_fault::{StartFault, image_of, is_refused_for_good};
use serin_base::object::{Kind, ObjectKey};
use serin_workload::AgentSide;

/// A pod without a readiness probe is ready until its first crash. A container that ends within so
/// many seconds has not finished its start.
const START_SECONDS: u32 = 5;

/// Evidence against the version in the canary Deployment, from weak to strong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PodEvidence {
    Unready,
    /// A container has crashed, and may still start.
    Crashed,
    CrashLoop,
    Refused,
}

/// The strongest evidence. `None`: the pods are ready, or their containers have never run.
pub(crate) fn evidence(agent: &AgentContext<'_>, record: &PodRecord) -> Option<PodEvidence> {
    let of_pods = agent.candidate_deployment.iter().filter_map(|canary| Some(canary.refusal.as_ref()?.why.as_str()));
    if of_pods.chain(refused_deployment(agent)).any(is_refused_for_good) {
        return Some(PodEvidence::Refused);
    }
    let unready =
        agent.pods_of(AgentSide::Candidate).filter(|pod| matches!(pod.state, PodState::Starting | PodState::Down));
    unready.filter_map(|pod| of_pod(agent, pod, record)).max()
}

fn of_pod(agent: &AgentContext<'_>, pod: &Pod<'_>, record: &PodRecord) -> Option<PodEvidence> {
    match StartFault::of(pod.object) {
        Some(StartFault::Outside) => None,
        Some(StartFault::Refused) => Some(PodEvidence::Refused),
        // Registries delete old images, which is no fault of a release that keeps its image.
        Some(StartFault::ImageNotFound { container }) => {
            has_new_image(agent, &container).then_some(PodEvidence::Refused)
        }
        Some(StartFault::PullBackOff) => record.timers.broken_since.map(|_| PodEvidence::Refused),
        Some(StartFault::Crash) if has_broken_container(pod.object) => Some(PodEvidence::CrashLoop),
        Some(StartFault::Crash) => Some(PodEvidence::Crashed),
        None if pod.exit().is_some() => Some(PodEvidence::Crashed),
        None => pod.runs_unready().then_some(PodEvidence::Unready),
    }
}

/// Why the API server refuses the canary Deployment.
pub(crate) fn refused_deployment<'a>(agent: &AgentContext<'a>) -> Option<&'a str> {
    let key = ObjectKey::new(Kind::DEPLOYMENT, &agent.key.namespace, candidate_deployment(&agent.key.name));
    Some(&agent.world.server.refused_applies.get(&key)?.why)
}

fn has_new_image(agent: &AgentContext<'_>, container: &str) -> bool {
    let image = |side| image_of(&agent.live_template(side)["spec"], container);
    // A webhook has injected a container that the template lacks.
    let Some(new) = image(AgentSide::Candidate) else { return false };
    // Only one of the versions may have the digest of a floating tag.
    let is_pinned_form = |pinned: &str, tag: &str| pinned.split('@').next() == Some(tag);
    image(AgentSide::Stable).is_none_or(|old| old != new && !is_pinned_form(old, new) && !is_pinned_form(new, old))
}

/// The next value of `StepTimers::broken_since`. The times in a pod are those of another clock, and
/// none of them is that of the error.
pub(crate) fn since(agent: &AgentContext<'_>, record: &PodRecord, evidence: Option<PodEvidence>) -> Option<Timestamp> {
    agent.safeguards.failure_deadline?;
    let before = record.timers.broken_since.map(|since| since.min(agent.now));
    match evidence? {
        PodEvidence::Unready => before,
        PodEvidence::Crashed | PodEvidence::CrashLoop | PodEvidence::Refused => before.or(Some(agent.now)),
    }
}

/// When the candidate has failed, if its pods go on as they do now. `None`: no pod definitely
/// fails, or the agent has no deadline for that.
pub(crate) fn deadline(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    let allowed = agent.safeguards.failure_deadline?;
    // Pods that have recovered fail the candidate only with another kill after the deadline.
    let counts = |it: &Instability| it.recovered.is_none() || it.is_overdue(allowed, agent.now);
    let failures = record.repeated_failures().filter(|it| counts(it));
    broken_since(agent, record, failures).map(|since| after(since, allowed))
}

/// Like [`deadline`], but assumes that pods that have recovered will fail again.
pub(crate) fn earliest_deadline(agent: &AgentContext<'_>, record: &PodRecord) -> Option<Timestamp> {
    Some(after(broken_since(agent, record, record.repeated_failures())?, agent.safeguards.failure_deadline?))
}

fn broken_since(agent: &AgentContext<'_>, record: &PodRecord, failures: Option<&Instability>) -> Option<Timestamp> {
    let cannot_run = record.timers.broken_since.filter(|_| evidence(agent, record) >= Some(PodEvidence::CrashLoop));
    cannot_run.into_iter().chain(failures.filter(|it| it.restarts > 1).map(|it| it.since)).min()
}

/// How the pods of a failed candidate have failed.
pub(crate) fn failure(agent: &AgentContext<'_>, record: &PodRecord) -> PodFailure {
    let last_run = agent.pods_of(AgentSide::Candidate).filter_map(Pod::last_run_seconds).max();
    let was_ready = record.failures.candidate.instability.is_some();
    match last_run {
        _ if !was_ready && evidence(agent, record) == Some(PodEvidence::Refused) => PodFailure::Refused,
        Some(after_seconds) if !was_ready || after_seconds < START_SECONDS => {
            PodFailure::CrashAtStart { after_seconds }
        }
        None if !was_ready => PodFailure::NeverReady,
        _ => PodFailure::Unstable { after_seconds: last_run.unwrap_or(0) },
    }
}
