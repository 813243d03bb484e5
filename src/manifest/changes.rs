//! Checks of a change: what it does, compared with the manifests before it.
//!
//! `serin check` and `serin diff` need this. The daemon compares with the cluster.

use std::sync::Arc;

use crate::api::version::{OnEdit, SkippedEdit, skipped_edit};
use crate::api::{AgentRuntime, Version};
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
                warning.hint("set `rollout.candidate` instead, or add the annotation `serin.dev/on-edit: rollout-all`"),
            );
        }
    }
    found.retain(|warning| !ignores(desired, warning));
    add_positions(&mut found, read);
    found
}

/// Warns of edits of the pods, such as a new image, that skip the steps of their agent. They are
/// common without `rollout-all`, so they are no findings of `serin check`.
pub(crate) fn check_edits_of_pods(
    desired: &Desired,
    before: &Desired,
    read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let (changed, _) = desired.changes_since(before);
    let warnings = changed.into_iter().filter_map(|(key, manifest)| {
        let now = manifest.object();
        let SkippedEdit { field, changes, hint } = skipped_edit(&before.objects.get(key)?.object(), &now)?;
        let message = format!("this edit skips the steps of the rollout, and reaches all pods at once: {changes}");
        Some(about_field(key, manifest, CheckRule::SkipsSteps, &field.path_in(now.spec()), message).hint(hint))
    });
    let mut found: Vec<Diagnostic> = warnings.filter(|warning| !ignores(desired, warning)).collect();
    add_positions(&mut found, read);
    found
}

fn rolls_out_first_registry(before: &Object, now: &Object) -> bool {
    let has_registry = |agent: &Object| agent.at("/spec/toolRegistryRef").is_some();
    OnEdit::annotated(now) != OnEdit::Apply && has_registry(now) && !has_registry(before)
}

/// Whether an agent with steps gets another pack in its spec. A promotion by hand has done its
/// steps, and a revert of a promotion brings the candidate back.
fn skips_steps(before: &Arc<Object>, now: &Arc<Object>) -> bool {
    let (Ok(before), Ok(spec)) = (AgentRuntime::read(before), AgentRuntime::read(now)) else { return false };
    let candidate =
        before.rollout.and_then(|rollout| rollout.candidate).and_then(|candidate| candidate.prompt_pack_ref);
    OnEdit::annotated(now) == OnEdit::Apply
        && spec.rollout.is_some_and(|rollout| !rollout.steps.is_empty() && rollout.candidate.is_none())
        && spec.prompt_pack_ref != before.prompt_pack_ref
        && Some(&spec.prompt_pack_ref) != candidate.as_ref()
}

/// The fields of the spec that were edited although the candidate sets them, too.
fn waiting_edits(before: &Object, now: &Object) -> Vec<&'static str> {
    let candidate = now.at("/spec/rollout/candidate").filter(|_| OnEdit::annotated(now) != OnEdit::Apply);
    let Some(overrides) = candidate.map(|candidate| Version::default().with_candidate(candidate)) else {
        return Vec::new();
    };
    let changes = Version::of(now).changes(&Version::of(before), now.namespace());
    changes.into_iter().filter(|field| overrides.get(field).is_some()).map(|field| field.path).collect()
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
