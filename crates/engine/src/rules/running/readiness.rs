//! Whether the workloads that another tool runs are ready for a test. Their pods decide, because
//! the health that a tool reports can be outdated.
//!
//! Serin never holds these workloads back, because an old worker can discard the jobs of a new API.

use jiff::{SignedDuration, Timestamp};

use crate::input::app::{AppWorkload, UpdateProgress};
use crate::input::context::AgentContext;
use crate::rules::outcome::{CandidateFailure, StepOutcome};
use crate::rules::waiting::{Wait, WaitReason};
use crate::state::failure::{Explanation, FailureEvidence};
use crate::state::release_check::ReleaseCheck;
use serin_api::duration::{after, render_duration};
use serin_api::names::SKIP_CHECK_ANNOTATION;
use serin_api::siblings::{SharedPart, template_digest};
use serin_api::workload::images_of;
use serin_manifest::decision::RollbackReason;

/// No watch shows these pods, and a crash need not change the status of their workload.
pub(in crate::rules) const POD_POLL: SignedDuration = SignedDuration::from_secs(10);

/// How long a pipeline or Reloader gets to restart the pods, until Serin asks a person.
const RESTART_TIME: SignedDuration = SignedDuration::from_secs(30);

/// From good to bad.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Readiness {
    Ready,
    /// `what` follows the words "waiting for".
    Waiting {
        what: String,
        until: Timestamp,
    },
    /// There is no verdict until a person acts.
    Blocked(String),
    /// Pods fail, and the agent's version may be innocent.
    Failed(String),
    /// Pods of the release fail that have the agent's new image or ConfigMap.
    FailedByVersion(String),
}

/// The worst state of all workloads.
pub(crate) fn of_app(agent: &AgentContext<'_>, check: &ReleaseCheck) -> Readiness {
    if let Some(why) = &agent.world.app_error {
        let what = format!("the API server to return the workloads of the app ({why})");
        return if agent.now < after(check.since, agent.progress_deadline()) {
            waiting(agent, what)
        } else {
            Readiness::Blocked(format!("cannot read the workloads of the app: {why}"))
        };
    }
    of_siblings(agent, check).fold(of_own(agent, check), Readiness::max)
}

/// What the workloads mean for a step. `None`: it can run. A sibling that fails for another reason
/// holds no rollout, and the check after the promotion reports it.
pub(in crate::rules) fn step_outcome(agent: &AgentContext<'_>) -> Option<StepOutcome> {
    let check = agent.state.release_check()?;
    let siblings =
        of_siblings(agent, check).filter(|state| !matches!(state, Readiness::Blocked(_) | Readiness::Failed(_)));
    let wait = |reason: WaitReason, until| StepOutcome::Waiting(Wait { until: Some(until), ..reason.into() });
    Some(match siblings.fold(of_own(agent, check), Readiness::max) {
        Readiness::Ready => return None,
        Readiness::Waiting { what, until } => wait(WaitReason::Workload(what), until),
        Readiness::Blocked(why) | Readiness::Failed(why) => {
            wait(WaitReason::WorkloadProblem(why), after(agent.now, POD_POLL))
        }
        Readiness::FailedByVersion(detail) => {
            let explanation = Explanation { cause: detail.clone(), is_of_other_pods: true, ..Explanation::default() };
            StepOutcome::Failed(CandidateFailure {
                reason: RollbackReason::PodUnhealthy,
                waiting: WaitReason::WorkloadProblem(detail.clone()),
                detail,
                evidence: FailureEvidence { explanation: Some(Box::new(explanation)), ..FailureEvidence::NONE },
            })
        }
    })
}

/// The workload of an agent in place.
pub(crate) fn of_own(agent: &AgentContext<'_>, check: &ReleaseCheck) -> Readiness {
    let Some(own) = agent.world.app.as_ref().and_then(|app| app.own.as_ref()) else { return Readiness::Ready };
    match own.progress(agent.now) {
        UpdateProgress::NoReplicas => waiting(agent, format!("{} to have replicas", own.name())),
        UpdateProgress::Complete => match unread_config_map(agent, own, check) {
            Some(why) => judge(agent, own, UpdateProgress::Held(why), check),
            None => Readiness::Ready,
        },
        // A probe can depend on the model's vendor, so a deadline alone blames no version.
        UpdateProgress::Updating { since, .. } => {
            judge(agent, own, UpdateProgress::Updating { since, runs_unready: false }, check)
        }
        progress => judge(agent, own, progress, check),
    }
}

/// The siblings that have changed since the last pass of the tests.
pub(super) fn of_siblings(agent: &AgentContext<'_>, check: &ReleaseCheck) -> impl Iterator<Item = Readiness> {
    agent.world.app.iter().flat_map(|app| &app.siblings).filter_map(|sibling| {
        let recorded = check.release.siblings.get(&sibling.name());
        let Some(recorded) = recorded.filter(|recorded| recorded.template == template_digest(&sibling.object)) else {
            // The next record has this change. A tool that fails halfway must not hold the rollout.
            return super::release::is_observable(agent, &agent.state).then(|| waiting(agent, update_of(sibling)));
        };
        let change = recorded.change?;
        Some(match sibling.progress(agent.now) {
            // People update such a workload by hand, and perhaps much later.
            UpdateProgress::Held(_) => Readiness::Ready,
            progress => match judge(agent, sibling, progress, check) {
                Readiness::FailedByVersion(why) if !is_member(agent, sibling) => Readiness::Failed(format!(
                    "{why}; if it does not belong to this app, annotate it with `{SKIP_CHECK_ANNOTATION}=true`"
                )),
                Readiness::FailedByVersion(why) if change.was_down || !shares_change(agent, sibling) => {
                    Readiness::Failed(why)
                }
                readiness => readiness,
            },
        })
    })
}

/// Applies the deadline of each state.
fn judge(
    agent: &AgentContext<'_>,
    workload: &AppWorkload,
    progress: UpdateProgress,
    check: &ReleaseCheck,
) -> Readiness {
    let name = workload.name();
    let has_lasted = |since: Timestamp, limit| agent.now >= after(since.max(check.since), limit);
    let deadline = agent.progress_deadline();
    match progress {
        UpdateProgress::Complete | UpdateProgress::NoReplicas => Readiness::Ready,
        UpdateProgress::Settling(until) => Readiness::Waiting { what: update_of(workload), until },
        UpdateProgress::Held(why) if has_lasted(check.since, RESTART_TIME) => {
            Readiness::Blocked(format!("{name} {why}"))
        }
        // An old pod that fails its probe can recover, and Kubernetes then goes on.
        UpdateProgress::Stuck { why, since } | UpdateProgress::Obstructed { why, since }
            if has_lasted(since, deadline) =>
        {
            Readiness::Blocked(format!("{name} {why}"))
        }
        UpdateProgress::Failing { why, since }
            if has_lasted(since, agent.safeguards.failure_deadline.unwrap_or(deadline).min(deadline)) =>
        {
            Readiness::FailedByVersion(format!("{name} {why}"))
        }
        UpdateProgress::Stuck { why, since } if has_lasted(since, RESTART_TIME) => {
            waiting(agent, format!("{name}, which {why}"))
        }
        UpdateProgress::Held(why) | UpdateProgress::Failing { why, .. } | UpdateProgress::Obstructed { why, .. } => {
            waiting(agent, format!("{name}, which {why}"))
        }
        UpdateProgress::Updating { since, runs_unready } if has_lasted(since, deadline) => {
            let limit = render_duration(deadline);
            let why = format!("the new pods of {name} are not ready after {limit} (see `kubectl describe pod`)");
            if runs_unready { Readiness::FailedByVersion(why) } else { Readiness::Blocked(why) }
        }
        UpdateProgress::Updating { .. } | UpdateProgress::Stuck { .. } => waiting(agent, update_of(workload)),
    }
}

fn waiting(agent: &AgentContext<'_>, what: String) -> Readiness {
    Readiness::Waiting { what, until: after(agent.now, POD_POLL) }
}

fn update_of(workload: &AppWorkload) -> String {
    format!("the pods of {}", workload.name())
}

fn unread_config_map(agent: &AgentContext<'_>, own: &AppWorkload, check: &ReleaseCheck) -> Option<String> {
    let (name, _) = check.release.config_maps.iter().find(|(_, config_map)| {
        config_map.changed_at.is_some_and(|change| own.has_container_older_than(change, agent.now))
    })?;
    Some(format!("has pods from before the last change of ConfigMap {name}; run `{}`", own.rollout_command("restart")))
}

fn is_member(agent: &AgentContext<'_>, sibling: &AppWorkload) -> bool {
    agent.world.app.as_ref().is_some_and(|app| app.members.contains(&sibling.name()))
}

/// Whether a `sibling` has an image or a ConfigMap in which the candidate differs from stable.
fn shares_change(agent: &AgentContext<'_>, sibling: &AppWorkload) -> bool {
    let Some(candidate) = &agent.candidate else { return false };
    let stable = &agent.stable.written;
    let new_images = candidate.written.images_not_in(stable);
    if images_of(&sibling.object).any(|image| new_images.contains(image)) {
        return true;
    }
    let parts = SharedPart::all_of(&sibling.object);
    let unchanged = stable.used_content(&agent.key.namespace);
    candidate.written.used_content(&agent.key.namespace).iter().any(|item| {
        parts.contains(&SharedPart::ConfigMap(item.name.clone()))
            && unchanged.iter().all(|old| old.copy_key() != item.copy_key())
    })
}
