//! From a decision to the new contents of the manifest.
//!
//! A decision is made at one commit and pushed on top of another. In between, people may have made
//! the same change, or changed the candidate.

use serde_json::{Value, json};

use serin_api::names::{
    ACCEPT_ANNOTATION, AFTER_TESTS_ANNOTATION, PROMOTE_ANNOTATION, RESUME_ANNOTATION, RETRY_ANNOTATION,
};
use serin_api::version::{Edit, OnEdit, Version};
use serin_api::workload::{as_agent, with_template_of, workload_kind};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};

use super::edit::{Blocked, find_object};
use super::revert::EDIT;
use super::{Decision, Outcome, steps_and_routing, version_fields};

/// What a decision changes in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Planned {
    /// The file gets new contents.
    Edit {
        /// The file.
        path: TreePath,
        /// Its new contents.
        contents: Vec<u8>,
    },
    /// The manifest already has the change.
    Unchanged,
    /// The decision no longer applies, because the manifest has changed.
    Void {
        /// The reason, as a sentence.
        why: String,
    },
    /// The decision applies, but the file cannot be edited safely.
    Blocked(Blocked),
}

/// What a decision changes in an AgentRuntime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannedObject {
    /// The new AgentRuntime.
    Changed(Object),
    /// See [`Planned::Unchanged`].
    Unchanged,
    /// See [`Planned::Void`].
    Void {
        /// The reason, as a sentence.
        why: String,
    },
}

/// Plans what `decision` changes in `file` with the contents `text`. To plan several decisions
/// about one file, pass the contents that the previous one leaves.
///
/// `default_namespace` is the namespace of manifests without one.
pub fn plan(decision: &Decision, file: &TreePath, text: &[u8], default_namespace: &str) -> Planned {
    let found = match find_object(file, text, &decision.edited_key(), default_namespace) {
        Ok(found) => found,
        Err(blocked) => return Planned::Blocked(blocked),
    };
    let written = found.object();
    let as_written =
        |agent: Object| if written.is_of(&Kind::DEPLOYMENT) { with_template_of(written, &agent) } else { agent };
    match plan_object(decision, &edited_agent(written)) {
        PlannedObject::Changed(agent) => match found.replace(&as_written(agent)) {
            Ok(contents) => Planned::Edit { path: file.clone(), contents },
            Err(blocked) => Planned::Blocked(blocked),
        },
        PlannedObject::Unchanged => Planned::Unchanged,
        PlannedObject::Void { why } => Planned::Void { why },
    }
}

/// An agent with the version in the manifest of [`Decision::edited_key`].
pub fn edited_agent(edited: &Object) -> Object {
    if edited.is_of(&Kind::DEPLOYMENT) { as_agent(edited) } else { edited.clone() }
}

/// Plans what `decision` changes in `agent`, an AgentRuntime.
pub fn plan_object(decision: &Decision, agent: &Object) -> PlannedObject {
    let mut planned = decision.outcome.kind().plan(decision, agent);
    if let PlannedObject::Changed(agent) = &mut planned {
        // These annotations were for the rollout that the decision ends.
        for name in [RESUME_ANNOTATION, PROMOTE_ANNOTATION, AFTER_TESTS_ANNOTATION, RETRY_ANNOTATION, ACCEPT_ANNOTATION]
        {
            agent.remove_annotation(name);
        }
    }
    planned
}

/// A trial edit of the manifest `written`. It changes each field that a decision is likely to
/// change, so that Serin learns early if a field cannot be edited. `agent` is the same manifest
/// with the settings of its source. `None`: no decision is expected for this agent.
pub fn any_decision(written: &Object, agent: &Object) -> Option<Object> {
    let (mut changed, other_pack) = (written.clone(), json!({"version": "0.0.0-trial"}));
    if agent.at("/spec/rollout/candidate").is_some() {
        let promotion = Decision::new(&agent.agent_key(), written, Outcome::Promoted, String::new());
        if let PlannedObject::Changed(promoted) = plan_object(&promotion, written) {
            changed = promoted;
        }
    } else if agent.at("/spec/rollout/trigger").is_some() {
        changed.set(&["spec", "rollout", "candidate", "promptPackRef"], other_pack.clone());
    }
    let on_edit = OnEdit::of(agent);
    if on_edit != OnEdit::Apply && workload_kind(written).has_pack() {
        changed.merge(&json!({"spec": {"promptPackRef": other_pack}}));
    }
    if let Some(image) = written.text("/spec/framework/image").filter(|_| on_edit == OnEdit::RolloutAll) {
        changed.set(&["spec", "framework", "image"], format!("{image}-trial"));
    }
    (changed != *written).then_some(changed)
}

impl Decision {
    /// A decision about the candidate of `agent`, a manifest as the cluster gets it.
    pub fn new(key: &AgentKey, agent: &Object, outcome: Outcome, title: String) -> Self {
        let spec = agent.spec();
        let mut candidate = spec.pointer("/rollout/candidate").cloned().unwrap_or(Value::Null);
        let baseline = match (Edit::of(agent), &outcome) {
            (Some(edit), Outcome::Reverted(_)) => {
                candidate = json!({EDIT: edit.version.to_value()});
                Version::of(agent).to_value()
            }
            // The promotion is committed to the manifest, which has the edit.
            (Some(edit), Outcome::Promoted) => edit.version.without_pods().to_value(),
            _ => version_fields(spec),
        };
        Self {
            agent: key.clone(),
            rollout: None,
            outcome,
            candidate,
            baseline,
            steps_and_routing: steps_and_routing(spec),
            title,
            step_log: Vec::new(),
            metrics: Vec::new(),
            pinned_version: None,
        }
    }

    /// The object whose manifest it edits: the agent, or for a revert the Deployment of its
    /// `workloadRef`.
    pub fn edited_key(&self) -> ObjectKey {
        let has_deployment = Version::read(&self.baseline).workload_image().is_some();
        let kind = if has_deployment { Kind::DEPLOYMENT } else { Kind::AGENT_RUNTIME };
        ObjectKey::new(kind, &self.agent.namespace, &self.agent.name)
    }

    /// Whether the spec of `agent` still has the references for which the decision was made.
    pub(super) fn has_baseline(&self, agent: &Object) -> bool {
        Version::references_of(agent.spec()).is_same(&Version::read(&self.baseline), &self.agent.namespace)
    }

    pub(super) fn void(&self, why: &str) -> PlannedObject {
        PlannedObject::Void { why: format!("{}: {why}", self.agent) }
    }
}
