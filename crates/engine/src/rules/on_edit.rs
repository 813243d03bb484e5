//! Agents whose edits are rolled out: those with the annotation `serin.dev/on-edit`.
//!
//! If git has another version than those that stable has proven, [`ClusterManifest::of`] gives the
//! cluster the last proven version as the spec, and the one in git as an annotation. The engine
//! takes these two versions. Two things differ from the rollout of a candidate, both at the end:
//!
//! * After the last step, the version in git counts as proven. Then the cluster gets the manifest
//!   as it is in git. No commit is needed.
//! * After a rollback, a commit puts the proven version back ([`Outcome::Reverted`]).
//!
//! [`Outcome::Reverted`]: serin_manifest::decision::Outcome::Reverted

use std::sync::Arc;

use serde_json::Value;

use crate::input::context::AgentContext;
use crate::input::git::{AgentOrigin, EditStage, GitView, PendingEdit};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::recorded::RolloutState;
use serin_api::names::PROMOTE_ANNOTATION;
use serin_api::version::content::VersionContent;
use serin_api::version::{Edit, FIELDS, OnEdit, Version, annotate_pods};
use serin_base::object::Object;

/// The manifest of an agent as the cluster gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterManifest {
    /// The AgentRuntime.
    pub object: Arc<Object>,
    /// The edit in git that is not in its spec.
    pub edit: Option<PendingEdit>,
}

impl ClusterManifest {
    /// Translates a manifest in git. `state` is the recorded state of the agent.
    pub fn of(manifest: Arc<Object>, state: &RolloutState) -> Self {
        let manifest = with_last_content(manifest, state);
        match translate(&manifest, state) {
            Some((object, edit)) => Self { object: Arc::new(object), edit: Some(edit) },
            None => Self { object: manifest, edit: None },
        }
    }

    /// The version on trial: the candidate, or else the edit.
    pub fn on_trial(&self) -> Option<Version> {
        Version::of(&self.object).on_trial_in(&self.object)
    }
}

/// An object whose manifest cannot be read keeps the content that it has in the rollout, or else in
/// stable. A typo must not look like the removal of the object.
fn with_last_content(manifest: Arc<Object>, state: &RolloutState) -> Arc<Object> {
    let Some(content) = VersionContent::of(&manifest).filter(|content| !content.unknown.is_empty()) else {
        return manifest;
    };
    let versions = state.active.as_ref().and_then(ActiveRollout::version).into_iter().chain(state.last_proven());
    let last: Vec<VersionContent> = versions.filter_map(|version| version.content().cloned()).collect();
    let mut manifest = Arc::unwrap_or_clone(manifest);
    content.or_last(&manifest, &last).annotate(&mut manifest);
    Arc::new(manifest)
}

/// `None`: the cluster gets the manifest as it is in git.
fn translate(manifest: &Object, state: &RolloutState) -> Option<(Object, PendingEdit)> {
    if !rolls_out_edits(manifest) {
        return None;
    }
    let (version, namespace) = (Version::of(manifest), manifest.namespace());
    // Without a proven version, this is the first deployment.
    let mut stable = kept_beside(state.last_proven()?, &version);
    if version.is_same(&stable, namespace)
        || state.is_proven(&version, namespace)
        || is_promoted_by_hand(manifest, state, &version)
    {
        return None;
    }
    let mut object = manifest.clone();
    stable.write(&mut object, version.changes(&stable, namespace));
    annotate_pods(&mut object);
    let candidate = manifest.at("/spec/rollout/candidate").cloned();
    let candidate = candidate.or_else(|| promoted_candidate(state, &stable, &version, namespace));
    let waits = candidate.is_some();
    // Serin does not read this candidate. Admission policies and dashboards recognize a rollout by
    // it.
    let shown = || version.as_candidate(&stable, namespace);
    object.set(&["spec", "rollout", "candidate"], candidate.unwrap_or_else(shown));
    if let Some(content) = version.content() {
        let kept = content.kept_by(&object, stable.content());
        kept.annotate(&mut object);
        stable = stable.with_content(Some(kept));
        if version.is_same(&stable, namespace) {
            return None;
        }
    }
    let (title, version) = (version.title(&stable, namespace), version.with_used_content(namespace));
    Edit { version, waits }.annotate(&mut object);
    Some((object, PendingEdit { title, stage: if waits { EditStage::Waiting } else { EditStage::Candidate } }))
}

/// What stable keeps of the `proven` version while `edit` is rolled out. The rest changes at once.
fn kept_beside(proven: Version, edit: &Version) -> Version {
    match edit.has_pods() {
        true if proven.can_run_beside(edit) => proven,
        true => proven.with_pods_of(edit),
        false => proven.without_pods().without_removed(edit),
    }
}

/// The candidate, if `edit` contains its promotion and other changes. The rollout of the candidate
/// ends first, and the other changes get their rollout afterwards.
fn promoted_candidate(state: &RolloutState, stable: &Version, edit: &Version, namespace: &str) -> Option<Value> {
    let rollout = state.active.as_ref().filter(|rollout| matches!(rollout.phase, Phase::AwaitingPromotion { .. }))?;
    let promoted = rollout.version_of_candidate().filter(|promoted| promoted.has_pods_of(stable))?;
    let fields = promoted.changes(stable, namespace);
    let is_part = !fields.is_empty() && edit.agrees_with(&promoted, &fields, namespace);
    (is_part && !edit.is_same(&promoted, namespace)).then(|| promoted.as_candidate(stable, namespace))
}

/// Whether edits of this agent are rolled out. Without steps, there is no rollout.
pub fn rolls_out_edits(manifest: &Object) -> bool {
    OnEdit::of(manifest) != OnEdit::Apply
}

/// Whether a person has ended the trial of this edit, with `serin promote`. A later edit has a
/// rollout of its own, and a version that is being rolled back gets no traffic.
fn is_promoted_by_hand(manifest: &Object, state: &RolloutState, edit: &Version) -> bool {
    let Some(rollout) = state.active.as_ref().filter(|rollout| has_promotion(manifest, rollout)) else { return false };
    let namespace = manifest.namespace();
    let is_same = match rollout.version() {
        Some(version) => version.is_same(edit, namespace),
        None => rollout.candidate.pinned_version.is_none() || rollout.candidate.digest == edit.digest(namespace),
    };
    is_same && !matches!(rollout.phase, Phase::RollingBack { .. })
}

fn has_promotion(manifest: &Object, rollout: &ActiveRollout) -> bool {
    manifest.annotation(PROMOTE_ANNOTATION) == Some(rollout.id.as_str())
}

/// Whether each reference of this version was in the spec or the candidate of one of these
/// manifests.
pub(crate) fn was_in_git(version: &Version, manifests: &[Object]) -> bool {
    let version = version.clone().without_pods();
    let written = |manifest: &Object| {
        let spec = Version::references_of(manifest.spec());
        spec.with_candidate_of(manifest).into_iter().chain([spec])
    };
    FIELDS
        .iter()
        .filter(|field| version.get(field).is_some())
        .all(|field| manifests.iter().flat_map(written).any(|earlier| earlier.get(field) == version.get(field)))
}

/// Records that the version in the spec is proven.
pub(crate) fn prove_spec(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if agent.is_synced() {
        prove_complete(agent, state);
    }
}

/// Records that a promoted candidate is proven, because it has passed all steps. If a person has
/// skipped them, it is proven later, when all its pods are available.
pub(crate) fn prove_promoted(agent: &AgentContext<'_>, state: &mut RolloutState, rollout: &ActiveRollout) {
    if !has_promotion(agent.edited_object(), rollout) {
        prove_spec(agent, state);
    }
}

/// Lets a promotion by hand finish although the other tool has deployed the next version.
///
/// Such a version is often a fix, and is usually proven only when all its pods are available. Until
/// then, the next version would return stable to the one before the fix. So one available pod is
/// enough to prove it here.
pub(crate) fn prove_before_next_release(agent: &AgentContext<'_>, state: &mut RolloutState, rollout: &ActiveRollout) {
    let is_promoted = rollout.phase == Phase::Promoting
        && rollout.candidate.digest == agent.stable.digest
        && has_promotion(agent.edited_object(), rollout);
    let mut deployments = agent.stable_deployment.iter().chain(&agent.candidate_deployment);
    let has_pod = deployments.any(|deployment| deployment.available_of(&rollout.candidate.digest) > 0);
    if is_promoted && has_pod && agent.is_unproven_settling() && agent.is_synced() {
        prove_complete(agent, state);
        state.mark_deployed_stable();
    }
}

/// Records that the version of a complete promotion is proven. If the manifest in git cannot be
/// applied, takes the version from the live spec.
pub(crate) fn prove_complete(agent: &AgentContext<'_>, state: &mut RolloutState) {
    state.prove(&agent.stable_as_edited(), &agent.key.namespace);
    if agent.is_in_git() && agent.is_synced() && !agent.stable.written.has_pods() {
        let pods = agent.rollout_spec().map(|_| Version::whole_of(agent.edited_object().spec()));
        let candidate = agent.candidate.as_ref().map(|it| &it.digest).filter(|it| **it != agent.stable.digest);
        state.note_pods(&pods.unwrap_or_default(), candidate);
    }
}

/// Keeps the previous version in stable during the rollout of a hotfix, if a person has returned
/// the pods of a suspended agent to it. The last proven version is the one that they have undone.
pub(crate) fn keep_manual_rollback(agent: &AgentContext<'_>, state: &mut RolloutState) {
    let has_edit = matches!(&agent.world.origin, AgentOrigin::Git(git) if git.edit.is_some());
    let running = agent.stable_deployment.as_ref().and_then(|stable| stable.digest.as_ref());
    let namespace = &agent.key.namespace;
    let mut earlier = state.proven_versions();
    earlier.pop();
    let previous = earlier.into_iter().find(|version| Some(&version.digest(namespace)) == running);
    if let Some(previous) = previous
        && has_edit
        && state.active.is_none()
    {
        state.prove(&previous, namespace);
    }
}

/// Notices that the spec has returned to a proven version.
pub(crate) fn note_return(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if state.is_proven(&agent.stable.written, &agent.key.namespace) {
        prove_spec(agent, state);
    }
}

/// Records that the candidate is proven, so that the spec gets its version.
pub(crate) fn prove_candidate(agent: &AgentContext<'_>, state: &mut RolloutState) {
    if let Some(candidate) = agent.stable_as_edited().on_trial_in(agent.edited_object()) {
        state.prove(&candidate, &agent.key.namespace);
    }
}

/// Undoes [`prove_candidate`] for a candidate that is rejected before the spec got its version.
pub(crate) fn withdraw_proof(agent: &AgentContext<'_>, state: &mut RolloutState, rollout: &ActiveRollout) {
    let namespace = &agent.key.namespace;
    if let [before, last] = &state.proven_versions()[..]
        && rollout.version().is_some_and(|it| it.is_same(last, namespace))
    {
        state.prove(before, namespace);
    }
}

/// The edit in git that stable does not run yet.
pub(crate) fn pending_edit<'a>(agent: &AgentContext<'a>) -> Option<&'a PendingEdit> {
    match &agent.world.origin {
        AgentOrigin::Git(GitView { edit, synced: Some(_), .. }) => edit.as_ref(),
        AgentOrigin::Git(_) | AgentOrigin::ByHand => None,
    }
}

/// Whether the candidate is an edit of the spec in git.
pub(crate) fn is_candidate_edit(agent: &AgentContext<'_>) -> bool {
    pending_edit(agent).is_some_and(|edit| edit.stage == EditStage::Candidate)
}

/// The version of an edit that waits for the rollout of the candidate.
pub(crate) fn waiting_edit(agent: &AgentContext<'_>) -> Option<Version> {
    pending_edit(agent).filter(|edit| edit.stage == EditStage::Waiting)?;
    Edit::of(agent.edited_object()).map(|edit| edit.version)
}

/// Whether the candidate is promoted without a commit: it is an edit, or the commit would overwrite
/// one.
pub(crate) fn is_promoted_in_place(agent: &AgentContext<'_>) -> bool {
    let (stable, namespace) = (&agent.stable.written, &agent.key.namespace);
    let overwrites = waiting_edit(agent).zip(agent.candidate.as_ref()).is_some_and(|(edit, candidate)| {
        !edit.agrees_with(stable, &candidate.written.changes(stable, namespace), namespace)
    });
    is_candidate_edit(agent) || overwrites
}

/// Names the edits that have reached all pods since the start of a rollout. A rollback leaves them
/// in place.
pub(crate) fn left_in_place(agent: &AgentContext<'_>, state: &RolloutState, rollout: &ActiveRollout) -> Option<String> {
    let (tried, stable) = (rollout.version().unwrap_or_default(), &agent.stable.written);
    let is_edit_of_pods = tried.has_pods() && rollout.version_of_candidate().is_none();
    if tried.content().is_some() && stable.content().is_none() || is_edit_of_pods && !stable.has_pods() {
        return Some("such edits are no longer rolled out, so all pods get what git has now, without steps".to_owned());
    }
    let before = state.pods_before_candidate().filter(|_| agent.is_synced() && !agent.stable.written.has_pods())?;
    let changes = Version::whole_of(agent.edited_object().spec()).changes_of_pods(&before)?;
    Some(format!("not rolled back, and still in all pods: {changes}"))
}
