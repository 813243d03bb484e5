//! Checks of a change: what it does, compared with the manifests before it.
//!
//! `serin check` and `serin diff` need this. The daemon compares with the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::omnia_images::untested_tools;
use super::references::{add_positions, ignores};
use crate::assemble::Desired;
use crate::file::about_field;
use crate::syntax::{CheckRule, Diagnostic};
use serin_api::version::content::{CONTENT_KINDS, VersionContent, references_to_content};
use serin_api::version::{OnEdit, SkippedEdit, skipped_edit};
use serin_api::{AgentRuntime, Version};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::text::{counted, some_of};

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
        for edited in edited_without_copy(&earlier, &manifest.object(), before) {
            let message = format!(
                "the new content of {edited} reaches all pods without steps, because stable has no copy of it yet"
            );
            let warning = about_field(key, manifest, CheckRule::SkipsSteps, "spec.rollout", message);
            found.push(warning.hint("first push the preset and the content that the pods have now, and then the edit"));
        }
        if skips_steps(&earlier, &manifest.object()) {
            let message = "this edit replaces all pods at once, without the steps of the rollout".to_owned();
            let warning = about_field(key, manifest, CheckRule::SkipsSteps, "spec.promptPackRef", message);
            found.push(warning.hint("set `rollout.candidate` instead, or roll out edits with `rollout.preset: safe`"));
        }
    }
    found.retain(|warning| !ignores(desired, warning));
    add_positions(&mut found, read);
    found
}

/// Warns of edits of the pods, such as a new image, that skip the steps of their agent. They are
/// common without `rollout-all`, so they are no findings of `serin check`.
pub fn check_edits_of_pods(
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

/// The objects that change, and that the pods have read without a copy so far. The edit of a pack
/// is rolled out even then.
fn edited_without_copy(earlier: &Object, now: &Object, before: &Desired) -> Vec<ObjectKey> {
    let [copied, content] = [earlier, now].map(|agent| VersionContent::of(agent).unwrap_or_default());
    let is_edited = |key: &ObjectKey| {
        let item = content.of_object(key).filter(|_| copied.of_object(key).is_none() && !before.invalid.contains(key));
        item.is_some_and(|item| before.objects.get(key).is_none_or(|old| !item.is_in(&old.object())))
    };
    let named: BTreeSet<ObjectKey> = references_to_content(earlier).map(|reference| reference.key).collect();
    named.into_iter().filter(is_edited).collect()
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

/// The agents whose versions include the content of an object, and those that name the object
/// itself.
pub fn users_of(desired: &Desired, shared: &ObjectKey) -> [Vec<AgentKey>; 2] {
    let [mut with_copy, mut others] = [Vec::new(), Vec::new()];
    for (agent, manifest) in desired.objects.iter().filter_map(|(key, it)| Some((key.as_agent()?, it.object()))) {
        if VersionContent::of(&manifest).is_some_and(|content| content.items.iter().any(|item| item.key() == *shared)) {
            with_copy.push(agent);
        } else if references_to_content(&manifest).any(|reference| reference.key == *shared) {
            others.push(agent);
        }
    }
    [with_copy, others]
}

/// Which agents a change of `shared` reaches at once, and which roll it out. `None`: it is no
/// Provider, ToolRegistry or ConfigMap, or no agent names it.
pub fn restart_note(desired: &Desired, shared: &ObjectKey) -> Option<String> {
    if !CONTENT_KINDS.contains(&shared.kind) {
        return None;
    }
    let [with_steps, at_once] = users_of(desired, shared);
    let ObjectKey { kind, namespace, name } = shared;
    let (count, named) = (counted(at_once.len(), "agent"), some_of(&at_once));
    let at_once = (!at_once.is_empty()).then(|| {
        if *kind == Kind::CONFIG_MAP {
            return format!("reaches {count} at once, without a rollout: {named}");
        }
        let field = if *kind == Kind::PROVIDER { "providers" } else { "toolRegistryRef" };
        format!(
            "restarts {count} at once: {named}; to test the change on one agent first, add a copy of the {} with \
             another name, and refer to the copy in `{field}`",
            kind.kind
        )
    });
    let with_steps = (!with_steps.is_empty())
        .then(|| format!("is rolled out to {}: {}", counted(with_steps.len(), "agent"), some_of(&with_steps)));
    let effects: Vec<String> = with_steps.into_iter().chain(at_once).collect();
    (!effects.is_empty()).then(|| format!("the change of {} {namespace}/{name} {}", kind.kind, effects.join("; it ")))
}
