//! Invalid packs. Pods with one become ready, and then fail each message.
//!
//! A version with an invalid pack does not start beside a stable version with a valid one. If the
//! pack of stable is invalid, the agent is degraded until a rollout starts.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::input::context::AgentContext;
use crate::state::recorded::RolloutState;
use serin_api::candidate::pack_refs;
use serin_api::prompt_pack::{PACK_FILE, PromptPack, is_newer_version, resolve_pack};
use serin_api::version::content::{ContentItem, VersionContent, original_of};
use serin_base::object::{Object, ObjectKey};
use serin_base::text::{one_line, shorten};
use serin_manifest::{ACCEPT_INVALID_PACK, Diagnostic, PackCheck};

/// A field of a pack can have a path of any length.
const MAX_FIELD_CHARS: usize = 200;

/// The ConfigMaps with the pack of stable and with each of `packs` that may start. Empty during a
/// rollout.
pub fn needed_pack_contents(agent: &Object, state: &RolloutState, packs: &[Arc<Object>]) -> BTreeSet<ObjectKey> {
    let references = if state.active.is_none() { pack_refs(agent) } else { Vec::new() };
    let selected: Vec<_> = references.iter().filter_map(|it| resolve_pack(packs, agent.namespace(), it).ok()).collect();
    let stable = selected.first().and_then(|pack| pack.text("/spec/version")).unwrap_or_default();
    let is_newer = |pack: &&Arc<Object>| is_newer_version(pack.text("/spec/version").unwrap_or_default(), stable);
    let has_trigger = agent.at("/spec/rollout/trigger").is_some();
    let newer = packs.iter().filter(|pack| has_trigger && !selected.is_empty() && is_newer(pack));
    let content = if state.active.is_none() { VersionContent::of_all_versions(agent) } else { Vec::new() };
    let copies = content.iter().filter(|item| item.pack.is_some()).map(ContentItem::copy_key);
    selected.iter().copied().chain(newer).filter_map(|pack| PromptPack::content_of(pack)).chain(copies).collect()
}

/// Why a version with this PromptPack must not start. `None` also if the pack of stable is invalid:
/// then the runtime is newer than the rules, or the agent does not answer anyway.
pub(crate) fn why_refused(agent: &AgentContext<'_>, pack: &Object) -> Option<String> {
    let check = PackCheck::of_agent(agent.edited_object())?;
    let (key, stable) = (
        PromptPack::content_of(pack)?,
        content(agent, &PromptPack::content_of(agent.stable.pack.as_ref().ok()?.as_ref()?)?)?,
    );
    let why = match content(agent, &key) {
        Some(_) => why_invalid(agent, pack)?,
        // The ConfigMap can arrive after its PromptPack, and must not escape the check.
        None => with_way_out(&format!("{key} not found; create it")),
    };
    check.of_config_map(stable).is_empty().then_some(why)
}

/// Why the runtime cannot answer with this PromptPack.
pub(crate) fn why_invalid(agent: &AgentContext<'_>, pack: &Object) -> Option<String> {
    let key = PromptPack::content_of(pack)?;
    let problems = PackCheck::of_agent(agent.edited_object())?.of_config_map(content(agent, &key)?);
    // A misspelt field is reported both as unknown and as missing. Prefer the problem with a hint.
    let problem = problems.iter().find(|problem| problem.hint.is_some()).or(problems.first())?;
    let (key, advice) =
        original_of(&key).map_or((key, "publish a corrected version"), |key| (key, "correct it in git"));
    Some(with_way_out(&format!("invalid pack in {key}: {}; {advice}", describe(problem))))
}

fn content<'a>(agent: &AgentContext<'a>, key: &ObjectKey) -> Option<&'a Arc<Object>> {
    agent.world.references.pack_contents.iter().find(|object| object.is_named_by(key))
}

fn with_way_out(why: &str) -> String {
    format!("{why}, or annotate the agent with {ACCEPT_INVALID_PACK}")
}

fn describe(Diagnostic { position, field, message, hint, .. }: &Diagnostic) -> String {
    let field = if field.is_empty() { String::new() } else { format!("{}: ", shorten(field, MAX_FIELD_CHARS)) };
    let place = if message.starts_with(PACK_FILE) { String::new() } else { format!("{PACK_FILE}:{}: ", position.line) };
    let hint = hint.as_ref().map(|hint| format!(" ({})", shorten(hint, MAX_FIELD_CHARS))).unwrap_or_default();
    one_line(&format!("{place}{field}{message}{hint}"))
}
