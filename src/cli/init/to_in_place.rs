//! `serin init --in-place` after a trial without Serin: changes the agent, and keeps its tests.

use std::path::Path;

use serde_json::{Value, json};

use super::plan::{InitPlan, PlannedCheck};
use crate::cli::exit::Failure;
use crate::setup::agent::{CANARY_PURPOSE, CANARY_STEP, IN_PLACE_PURPOSE, IN_PLACE_STEP};
use crate::setup::files::{edit_object, file_with, plain_objects};
use crate::setup::layout::{YamlFiles, directory_of};
use crate::setup::values::{ListedSource, SerinValues};
use serin_api::names::REGISTRATION_DELAY_ANNOTATION;
use serin_api::workload::{RolloutMode, followed_deployment};
use serin_base::encoding::decode_lossy;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, items};

/// Serin may already run the pods of such an agent, so a person has to order the steps.
pub(super) const BY_HAND: &str = "to keep its tests, add `inPlace: true` to `follow`, and remove `runtime` and all \
                                  steps but the analyses; if Serin runs it, see \"Switch to canaries\" in docs/guides/in-place.md";

pub(super) fn is_canary_agent(yaml: &YamlFiles, agent: &AgentKey) -> Result<bool, Failure> {
    let Some((_, found)) = file_with(yaml, &ObjectKey::agent(agent))? else { return Ok(false) };
    Ok(followed_deployment(found.object()).is_some() && RolloutMode::of(found.object()).runs_pods())
}

pub(super) fn plan(
    root: &Path,
    yaml: &YamlFiles,
    agent: AgentKey,
    mut values: SerinValues,
    source: ListedSource,
    next_steps: String,
) -> Result<InitPlan, Failure> {
    let mut file = edit_object(yaml, &ObjectKey::agent(&agent), without_canaries)?;
    let text = decode_lossy(&file.text).replacen(CANARY_PURPOSE, IN_PLACE_PURPOSE, 1);
    file.text = text.replacen(CANARY_STEP, IN_PLACE_STEP, 1).into_bytes();
    let agents = plain_objects(yaml, &agent.namespace).into_iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME));
    if agents.count() == 1 && values.has_one_source() {
        values.deny_workloads();
    }
    Ok(InitPlan {
        directory: directory_of(&file.path).to_owned(),
        notes: vec![format!(
            "the agent now tests in place, so users get each release first; kept the tests in {}",
            file.path
        )],
        agent,
        new_files: Vec::new(),
        edited_files: vec![file, values.into_edited_file(root)?],
        check: PlannedCheck::Source { name: source.name },
        next_steps,
        trial: None,
    })
}

fn without_canaries(agent: &mut Object) {
    let analyses = items(&agent.spec()["rollout"]["steps"]).filter(|step| step.get("analysis").is_some());
    let steps = Vec::from_iter(analyses.cloned());
    agent.merge(&json!({
        "metadata": {"annotations": {REGISTRATION_DELAY_ANNOTATION: null}},
        "spec": {
            "workloadRef": {"follow": {"checkRelease": null, "inPlace": true}},
            "runtime": null,
            "rollout": {"steps": steps, "trafficRouting": null},
        },
    }));
    if agent.at("/metadata/annotations") == Some(&json!({})) {
        agent.set(&["metadata", "annotations"], Value::Null);
    }
    agent.remove_nulls();
}
