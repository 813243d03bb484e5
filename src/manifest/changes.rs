//! Checks of a change: what it does, compared with the manifests before it.
//!
//! `serin check` and `serin diff` need this. The daemon compares with the cluster.

use std::sync::Arc;

use crate::api::names::{ON_EDIT_ANNOTATION, ON_EDIT_ROLLOUT};
use crate::api::{AgentRuntime, Candidate};
use crate::ids::TreePath;
use crate::object::{Kind, Object, ObjectKey};
use crate::text::counted;

use super::assemble::Desired;
use super::diagnostic::{CheckRule, Diagnostic};
use super::omnia_images::untested_tools;
use super::references::{about_field, add_positions, ignores, object_references};

/// How many agents a note names.
const MAX_NAMED: usize = 5;

/// Warns of edits that wait because the manifest also has a candidate, and of edits that are not
/// rolled out. `before` has the earlier manifests, and `read` returns the contents of a file.
pub fn check_edits(
    desired: &Desired,
    before: &Desired,
    read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let (changed, _) = desired.changes_since(before);
    for (key, manifest) in changed.into_iter().filter(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
        let Some(earlier) = before.objects.get(key).map(|earlier| earlier.object()) else { continue };
        for field in waiting_edits(&earlier, &manifest.object()) {
            let field = format!("spec.{field}");
            let message = "this edit waits until the rollout of the candidate ends".to_owned();
            let warning = about_field(key, manifest, CheckRule::Suspicious, &field, message);
            found.push(warning.hint("remove the candidate, or push the edit later"));
        }
        if rolls_out_first_registry(&earlier, &manifest.object()) {
            found.extend(untested_tools(key, manifest, "spec.toolRegistryRef"));
        }
        if skips_steps(&earlier, &manifest.object()) {
            let message = "this edit replaces all pods at once, without the steps of the rollout".to_owned();
            let warning = about_field(key, manifest, CheckRule::SkipsSteps, "spec.promptPackRef", message);
            found.push(
                warning.hint("set `rollout.candidate` instead, or add the annotation `serin.dev/on-edit: rollout`"),
            );
        }
    }
    found.retain(|warning| !ignores(desired, warning));
    add_positions(&mut found, read);
    found
}

fn rolls_out_first_registry(before: &Object, now: &Object) -> bool {
    let has_registry = |agent: &Object| agent.at("/spec/toolRegistryRef").is_some();
    now.annotation(ON_EDIT_ANNOTATION) == Some(ON_EDIT_ROLLOUT) && has_registry(now) && !has_registry(before)
}

/// Whether an agent with steps gets another pack in its spec. A promotion by hand has done its
/// steps, and a revert of a promotion brings the candidate back.
fn skips_steps(before: &Arc<Object>, now: &Arc<Object>) -> bool {
    let (Ok(before), Ok(spec)) = (AgentRuntime::read(before), AgentRuntime::read(now)) else { return false };
    let candidate =
        before.rollout.and_then(|rollout| rollout.candidate).and_then(|candidate| candidate.prompt_pack_ref);
    now.annotation(ON_EDIT_ANNOTATION) != Some(ON_EDIT_ROLLOUT)
        && spec.rollout.is_some_and(|rollout| !rollout.steps.is_empty() && rollout.candidate.is_none())
        && spec.prompt_pack_ref != before.prompt_pack_ref
        && Some(&spec.prompt_pack_ref) != candidate.as_ref()
}

/// The fields of the spec that were edited although the candidate sets them, too.
fn waiting_edits(before: &Arc<Object>, now: &Arc<Object>) -> Vec<&'static str> {
    let (Ok(before), Ok(spec)) = (AgentRuntime::read(before), AgentRuntime::read(now)) else { return Vec::new() };
    let candidate = spec.rollout.as_ref().and_then(|rollout| rollout.candidate.as_ref());
    let Some(Candidate { prompt_pack_ref, provider_refs, tool_registry_ref }) =
        candidate.filter(|_| now.annotation(ON_EDIT_ANNOTATION) == Some(ON_EDIT_ROLLOUT))
    else {
        return Vec::new();
    };
    let edits = [
        ("promptPackRef", prompt_pack_ref.is_some() && before.prompt_pack_ref != spec.prompt_pack_ref),
        ("providers", !provider_refs.is_empty() && before.providers != spec.providers),
        ("toolRegistryRef", tool_registry_ref.is_some() && before.tool_registry_ref != spec.tool_registry_ref),
    ];
    edits.into_iter().filter(|(_, waits)| *waits).map(|(field, _)| field).collect()
}

/// Which agents a change of `shared` restarts at once, and how to try it on one of them first.
/// `None`: it is no Provider or ToolRegistry, or no agent uses it.
pub fn restart_note(desired: &Desired, shared: &ObjectKey) -> Option<String> {
    let field = if shared.kind == Kind::PROVIDER {
        "providers"
    } else if shared.kind == Kind::TOOL_REGISTRY {
        "toolRegistryRef"
    } else {
        return None;
    };
    let agents = desired.objects.iter().filter_map(|(key, manifest)| Some((key.as_agent()?, manifest)));
    let uses = |manifest: &Object| {
        let references = AgentRuntime::read(manifest).map(|agent| object_references(&agent, manifest.namespace()));
        references.is_ok_and(|references| references.iter().any(|(_, key)| key == shared))
    };
    let agents: Vec<String> =
        agents.filter(|(_, manifest)| uses(&manifest.object())).map(|(agent, _)| agent.to_string()).collect();
    if agents.is_empty() {
        return None;
    }
    let others = agents.len().saturating_sub(MAX_NAMED);
    let more = if others > 0 { format!(" and {others} more") } else { String::new() };
    let named = agents[..agents.len() - others].join(", ");
    let ObjectKey { kind, namespace, name } = shared;
    Some(format!(
        "the change of {0} {namespace}/{name} restarts {1} at once: {named}{more}; to test the change on one \
         agent first, add a copy of the {0} with another name, and refer to the copy in `{field}`",
        kind.kind,
        counted(agents.len(), "agent"),
    ))
}
