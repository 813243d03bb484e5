//! The edits of `serin promote`, `abort`, `resume` and `retry`: what a person would change in the
//! manifest.
//!
//! The manifest may have no namespace, so the functions also take the key of the agent.

use std::iter;

use serde_json::Value;

use serin_api::candidate::spec_has;
use serin_api::names::{
    AFTER_TESTS_ANNOTATION, LAST_ROLLED_BACK_ANNOTATION, PROMOTE_ANNOTATION, REJECT_ANNOTATION, RESUME_ANNOTATION,
    RETRY_ANNOTATION, resume_value,
};
use serin_api::version::OnEdit;
use serin_api::{AgentRuntime, Version};
use serin_base::ids::{AgentKey, RolloutId};
use serin_base::object::Object;

use super::{Decision, Outcome, PlannedObject, RollbackReason, candidate, plan_object};

/// An edit, and what its commit message says about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManualEdit {
    /// The new AgentRuntime.
    pub agent: Object,
    /// What the person has decided.
    pub outcome: ManualOutcome,
    /// Pack and version of the candidate.
    pub candidate: String,
    /// The subject, without the step.
    pub subject: String,
}

/// What a person has decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManualOutcome {
    /// The candidate becomes the stable version.
    Promoted,
    /// The candidate is removed.
    RolledBack,
    /// A pause ends.
    Resumed,
    /// A candidate that was removed starts again.
    Retried,
}

impl ManualOutcome {
    /// The value of the trailer `Rollout-Outcome`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Promoted => "promoted",
            Self::RolledBack => "rolled-back",
            Self::Resumed => "resumed",
            Self::Retried => "retried",
        }
    }
}

/// Where a rollout stands when a person decides about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    pub rollout: RolloutId,
    /// The number of the current step, and how many there are. `None`: all steps are done.
    pub step: Option<(usize, usize)>,
}

impl Progress {
    /// The current step, as the end of a sentence.
    pub(super) fn place(&self) -> String {
        self.step.map(|(step, steps)| format!(" at step {step} of {steps}")).unwrap_or_default()
    }
}

/// The last candidate that a commit has removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemovedCandidate {
    /// It was rolled back, and this edit puts it back.
    RolledBack(ManualEdit),
    /// It became the stable version.
    Promoted,
    /// There is none.
    NotFound,
}

/// What the candidate of `agent` changes, such as `support-pack 2.0.0`. `None`: it has no
/// candidate.
pub fn title(agent: &Object) -> Option<String> {
    AgentRuntime::read(agent).ok()?;
    let stable = Version::of(agent);
    Some(stable.on_trial_in(agent)?.title(&stable, agent.namespace()))
}

/// Pack and version in the spec of `agent`, or the image of its Deployment.
pub fn pack(agent: &Object) -> String {
    AgentRuntime::read(agent).map(|_| Version::whole_of(agent.spec()).name()).unwrap_or_default()
}

/// Moves the values of the candidate to the spec. `None`: there is no candidate.
pub fn promote(key: &AgentKey, agent: &Object) -> Option<ManualEdit> {
    decide(key, agent, agent, Outcome::Promoted)
}

/// Removes the candidate. `None`: there is none.
pub fn abort(key: &AgentKey, agent: &Object) -> Option<ManualEdit> {
    decide(key, agent, agent, Outcome::RolledBack(RollbackReason::Withdrawn))
}

/// Skips the remaining steps of a rollout whose candidate is an edit of the spec. `None`: the
/// manifest already says so.
pub fn promote_edit(key: &AgentKey, agent: &Object, title: &str, rollout: &RolloutId) -> Option<ManualEdit> {
    let promoted = annotated(agent, PROMOTE_ANNOTATION, rollout.as_str())?;
    let subject = Outcome::Promoted.kind().subject(key, title);
    Some(ManualEdit { agent: promoted, outcome: ManualOutcome::Promoted, candidate: title.to_owned(), subject })
}

/// Gives the spec of `agent` its proven versions back. `in_cluster` is the AgentRuntime that the
/// cluster gets from it, with the edit as the candidate.
pub fn abort_edit(key: &AgentKey, agent: &Object, in_cluster: &Object) -> Option<ManualEdit> {
    decide(key, agent, in_cluster, Outcome::Reverted(RollbackReason::Withdrawn))
}

/// [`abort_edit`] for an edit of content only, which leaves the manifest as it is.
pub fn abort_content(key: &AgentKey, agent: &Object, candidate: String) -> ManualEdit {
    let subject = Outcome::Reverted(RollbackReason::Withdrawn).kind().subject(key, &candidate);
    ManualEdit { agent: agent.clone(), outcome: ManualOutcome::RolledBack, candidate, subject }
}

/// Asks Serin to roll back the `rollout` of a followed Deployment. `None`: git says so already.
pub fn reject(key: &AgentKey, agent: &Object, candidate: String, rollout: &RolloutId) -> Option<ManualEdit> {
    let (agent, subject) =
        (annotated(agent, REJECT_ANNOTATION, rollout.as_str())?, format!("abort {key}: {candidate}"));
    Some(ManualEdit { agent, outcome: ManualOutcome::RolledBack, candidate, subject })
}

/// Undoes the last change of the versions in the spec, as a revert of a rollback would. `earlier`
/// has the previous versions of `agent`, newest first.
pub fn redo_edit(key: &AgentKey, agent: &Object, earlier: &[Object], on_edit: OnEdit) -> Option<ManualEdit> {
    let (namespace, current) = (&key.namespace, Version::as_rolled_out(agent.spec(), on_edit));
    let mut earlier = earlier.iter().map(|earlier| Version::whole_of(earlier.spec()));
    let removed = earlier.find(|earlier| !earlier.is_same(&current, namespace))?;
    Some(retry_version(key, agent, &current, &removed))
}

/// Gives the spec of `agent`, which has the `current` version, a version that was `removed`.
pub fn retry_version(key: &AgentKey, agent: &Object, current: &Version, removed: &Version) -> ManualEdit {
    let mut retried = agent.clone();
    removed.write(&mut retried, removed.changes(current, &key.namespace));
    retried_edit(key, retried, removed.title(current, &key.namespace))
}

fn retried_edit(key: &AgentKey, agent: Object, candidate: String) -> ManualEdit {
    let subject = format!("try {candidate} again for {key}");
    ManualEdit { agent, outcome: ManualOutcome::Retried, candidate, subject }
}

/// Makes the edit of `agent` that Serin would make after a decision about `candidate`. `candidate`
/// is either `agent`, or the AgentRuntime that the cluster gets from it.
fn decide(key: &AgentKey, agent: &Object, candidate: &Object, outcome: Outcome) -> Option<ManualEdit> {
    let manual = if outcome == Outcome::Promoted { ManualOutcome::Promoted } else { ManualOutcome::RolledBack };
    let decision = Decision::new(key, candidate, outcome, title(candidate)?);
    let subject = decision.outcome.kind().subject(key, &decision.title);
    match plan_object(&decision, agent) {
        PlannedObject::Changed(agent) => {
            Some(ManualEdit { agent, outcome: manual, candidate: decision.title, subject })
        }
        PlannedObject::Unchanged | PlannedObject::Void { .. } => None,
    }
}

/// Ends the pause at a step of a rollout. `None`: the manifest already says so.
pub fn resume(key: &AgentKey, agent: &Object, candidate: &str, rollout: &RolloutId, step: usize) -> Option<ManualEdit> {
    let resumed = annotated(agent, RESUME_ANNOTATION, &resume_value(rollout, step))?;
    Some(ManualEdit {
        agent: resumed,
        outcome: ManualOutcome::Resumed,
        candidate: candidate.to_owned(),
        subject: format!("resume the rollout of {key}"),
    })
}

/// Puts the last candidate back, as a revert of its rollback would. `earlier` has the previous
/// versions of `agent`, newest first.
pub fn retry(key: &AgentKey, agent: &Object, earlier: &[Object]) -> RemovedCandidate {
    let versions = iter::once(agent).chain(earlier);
    let Some((after, before)) = versions.zip(earlier).find(|(_, before)| candidate::find(before).is_some()) else {
        return RemovedCandidate::NotFound;
    };
    let removed = candidate::find(before).unwrap_or(&Value::Null);
    if spec_has(after.spec(), removed, &key.namespace) {
        return RemovedCandidate::Promoted;
    }
    let mut agent = agent.clone();
    match before.at("/spec/rollout") {
        Some(rollout) if agent.at("/spec/rollout").is_none() => agent.set(&["spec", "rollout"], rollout.clone()),
        _ => agent.set(&["spec", "rollout", "candidate"], removed.clone()),
    }
    match before.annotation(LAST_ROLLED_BACK_ANNOTATION) {
        Some(version) => agent.set(&["metadata", "annotations", LAST_ROLLED_BACK_ANNOTATION], version),
        None => agent.remove_annotation(LAST_ROLLED_BACK_ANNOTATION),
    }
    let candidate = title(&agent).unwrap_or_default();
    RemovedCandidate::RolledBack(retried_edit(key, agent, candidate))
}

/// Lets a rollout skip all steps but its tests. `None`: the manifest already says so.
pub fn promote_after_tests(key: &AgentKey, agent: &Object, candidate: &str, rollout: &RolloutId) -> Option<ManualEdit> {
    let (agent, subject) =
        (annotated(agent, AFTER_TESTS_ANNOTATION, rollout.as_str())?, format!("expedite the rollout of {key}"));
    Some(ManualEdit { agent, outcome: ManualOutcome::Resumed, candidate: candidate.to_owned(), subject })
}

/// Starts a rejected version again that git still has. `None`: the manifest already says so.
pub fn retry_rejected(key: &AgentKey, agent: &Object, candidate: &str, rollout: &RolloutId) -> Option<ManualEdit> {
    let (agent, subject) =
        (annotated(agent, RETRY_ANNOTATION, rollout.as_str())?, format!("retry {key} with {candidate}"));
    Some(ManualEdit { agent, outcome: ManualOutcome::Retried, candidate: candidate.to_owned(), subject })
}

/// `None`: the agent has this value already.
fn annotated(agent: &Object, name: &str, value: &str) -> Option<Object> {
    let mut edited = agent.clone();
    edited.set(&["metadata", "annotations", name], value);
    (agent.annotation(name) != Some(value)).then_some(edited)
}
