//! The versions of an agent whose edits are rolled out, as its object in the cluster has them.
//!
//! The spec has the version of stable, and an annotation has the one in git. So a rollout can still
//! fail and return its traffic while git cannot be read.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::content::VersionContent;
use super::{FIELDS, Pods, Version, VersionField};
use crate::names::{
    EDIT_ANNOTATION, ON_EDIT_ANNOTATION, ON_EDIT_APPLY, ON_EDIT_ROLLOUT, ON_EDIT_ROLLOUT_ALL, PODS_ANNOTATION,
};
use crate::preset::Preset;
use crate::workload::WorkloadOwner;
use serin_base::object::{Kind, Object, non_null};

/// What an edit of the versions in the spec of an agent does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OnEdit {
    /// All pods get the new versions.
    Apply,
    /// A new PromptPack, Provider or ToolRegistry is rolled out like a candidate.
    Rollout,
    /// So is each other change of the pod template, such as an image.
    RolloutAll,
}

impl OnEdit {
    /// All values, as messages list them.
    pub const NAMES: [&str; 3] = [ON_EDIT_ROLLOUT_ALL, ON_EDIT_ROLLOUT, ON_EDIT_APPLY];

    /// The value of the annotation and of the setting.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Apply => ON_EDIT_APPLY,
            Self::Rollout => ON_EDIT_ROLLOUT,
            Self::RolloutAll => ON_EDIT_ROLLOUT_ALL,
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        [Self::Apply, Self::Rollout, Self::RolloutAll].into_iter().find(|value| value.as_str() == text)
    }

    /// What the annotation of an agent asks for, or else its preset.
    pub fn annotated(agent: &Object) -> Self {
        agent
            .annotation(ON_EDIT_ANNOTATION)
            .or(Preset::of(agent).on_edit())
            .and_then(Self::parse)
            .unwrap_or(Self::Apply)
    }

    /// What an edit of this agent does. Without steps, there is no rollout.
    pub fn of(agent: &Object) -> Self {
        if has_steps(agent) { Self::annotated(agent) } else { Self::Apply }
    }

    /// Gives an agent this value, unless it has the annotation or a preset.
    pub fn set_default(self, agent: &mut Object) {
        if self != Self::Apply && agent.annotation(ON_EDIT_ANNOTATION).or(Preset::of(agent).on_edit()).is_none() {
            agent.set(&["metadata", "annotations", ON_EDIT_ANNOTATION], self.as_str());
        }
    }
}

/// Whether an object is an agent that can have rollouts.
pub fn has_steps(agent: &Object) -> bool {
    let steps = agent.at("/spec/rollout/steps").and_then(Value::as_array);
    agent.is_of(&Kind::AGENT_RUNTIME) && steps.map_or(Preset::of(agent) != Preset::None, |steps| !steps.is_empty())
}

/// Whether Serin holds the stable version of an agent back from the releases of another tool, and
/// its preset has `Safeguards::maintains_stable`.
pub fn maintains_stable(agent: &Object) -> bool {
    WorkloadOwner::of(agent) == WorkloadOwner::OtherTool
        && OnEdit::of(agent) == OnEdit::RolloutAll
        && Preset::of(agent).safeguards().maintains_stable
}

/// The version in git, while stable runs another one.
#[derive(Clone, Debug)]
pub struct Edit {
    pub version: Version,
    /// Whether `spec.rollout.candidate` is rolled out first.
    pub waits: bool,
}

/// The value of [`EDIT_ANNOTATION`].
#[derive(Serialize, Deserialize)]
struct EditAnnotation {
    version: Value,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    waits: bool,
}

impl Edit {
    pub fn of(agent: &Object) -> Option<Self> {
        let EditAnnotation { version, waits } = serde_json::from_str(agent.annotation(EDIT_ANNOTATION)?).ok()?;
        Some(Self { version: Version::read(&version), waits }).filter(|edit| edit.version.is_valid())
    }

    pub fn annotate(&self, agent: &mut Object) {
        let annotation = EditAnnotation { version: self.version.to_value(), waits: self.waits };
        let text = serde_json::to_string(&annotation).expect("string keys");
        agent.set(&["metadata", "annotations", EDIT_ANNOTATION], text);
    }

    /// `agent` with the pods of its edit in the spec, and without the annotations of this file.
    pub fn with_edited_pods(agent: &Object) -> Object {
        let mut edited = agent.clone();
        if let Some(edit) = Self::of(agent) {
            edit.version.write(&mut edited, FIELDS.iter().filter(|field| field.in_candidate().is_none()));
        }
        edited.remove_annotation(EDIT_ANNOTATION);
        edited.remove_annotation(PODS_ANNOTATION);
        edited
    }
}

/// Notes the digest of the pods in the manifest of an agent, if they are part of its version. The
/// live spec has another one, because the API server adds defaults.
pub fn annotate_pods(manifest: &mut Object) {
    match Version::of(manifest).pods_digest() {
        Some(digest) => manifest.set(&["metadata", "annotations", PODS_ANNOTATION], digest),
        None => manifest.remove_annotation(PODS_ANNOTATION),
    }
}

impl Version {
    /// The version in the spec of a live agent, as its manifest had it.
    pub fn of_live(agent: &Object) -> Self {
        let pods = agent.annotation(PODS_ANNOTATION).map_or(Pods::Any, |digest| Pods::Digest(digest.to_owned()));
        Self { pods, content: VersionContent::of(agent), ..Self::references_of(agent.spec()) }
    }

    /// This version with the overrides of the `spec.rollout.candidate` of an agent, if it has one.
    pub fn with_candidate_of(&self, agent: &Object) -> Option<Self> {
        non_null(agent.spec(), "/rollout/candidate").map(|candidate| self.clone().with_candidate(candidate))
    }

    /// The version that an agent tries beside this one, which is in its spec.
    pub fn on_trial_in(&self, agent: &Object) -> Option<Self> {
        let edit = Edit::of(agent).filter(|edit| !edit.waits);
        edit.map(|edit| edit.version).or_else(|| self.with_candidate_of(agent))
    }
}

/// An edit of the pods that all of them get at once, although the agent has steps.
pub struct SkippedEdit {
    /// The first field that changes.
    pub field: &'static VersionField,
    /// All changes, in words.
    pub changes: String,
    /// How to roll it out, or why that is not possible.
    pub hint: &'static str,
}

/// The part of an edit of an agent that skips its steps.
pub fn skipped_edit(before: &Object, now: &Object) -> Option<SkippedEdit> {
    let (old, new) = (Version::whole_of(before.spec()), Version::whole_of(now.spec()));
    let hint = match OnEdit::of(now) {
        _ if !has_steps(now) => return None,
        _ if !new.can_run_beside(&old) => "pods with other containers cannot run beside those of stable",
        OnEdit::Apply if now.annotation(ON_EDIT_ANNOTATION).is_none() => "to roll it out, set `rollout.preset: safe`",
        OnEdit::Apply | OnEdit::Rollout => "to roll it out, set the annotation `serin.dev/on-edit: rollout-all`",
        OnEdit::RolloutAll => return None,
    };
    let field = new.changes(&old, now.namespace()).into_iter().find(|field| field.in_candidate().is_none())?;
    Some(SkippedEdit { field, changes: new.changes_of_pods(&old)?, hint })
}
