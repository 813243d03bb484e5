//! Keeps a version with an invalid pack from starting beside a stable version with a valid one.
//!
//! Its pods would become ready, and then fail each message.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::api::candidate::pack_refs;
use crate::api::prompt_pack::{PACK_FILE, PromptPack, is_newer_version, resolve_pack};
use crate::manifest::{ACCEPT_INVALID_PACK, Diagnostic, PackCheck};
use crate::object::{Object, ObjectKey};
use crate::rollout::context::AgentContext;
use crate::rollout::state::RolloutState;
use crate::text::{one_line, shorten};

/// A field of a pack can have a path of any length.
const MAX_FIELD_CHARS: usize = 200;

/// The ConfigMaps that [`why_refused`] needs: those of stable, and of the versions among `packs`
/// that may start. None during a rollout, and none for an agent at rest.
pub(crate) fn needed_pack_contents(agent: &Object, state: &RolloutState, packs: &[Arc<Object>]) -> BTreeSet<ObjectKey> {
    let has_trigger = agent.at("/spec/rollout/trigger").is_some();
    if state.active.is_some() || !has_trigger && agent.at("/spec/rollout/candidate").is_none() {
        return BTreeSet::new();
    }
    let references = pack_refs(agent);
    let selected: Vec<_> = references.iter().filter_map(|it| resolve_pack(packs, agent.namespace(), it).ok()).collect();
    let stable = selected.first().and_then(|pack| pack.text("/spec/version")).unwrap_or_default();
    let is_newer = |pack: &&Arc<Object>| is_newer_version(pack.text("/spec/version").unwrap_or_default(), stable);
    let newer = packs.iter().filter(|pack| has_trigger && is_newer(pack));
    let keys: BTreeSet<ObjectKey> =
        selected.into_iter().chain(newer).filter_map(|pack| PromptPack::content_of(pack)).collect();
    if keys.len() > 1 { keys } else { BTreeSet::new() }
}

/// Why a version with this PromptPack must not start. `None` also if the pack of stable is invalid:
/// then the runtime is newer than the rules, or the agent does not answer anyway.
pub(crate) fn why_refused(agent: &AgentContext<'_>, pack: &Object) -> Option<String> {
    let check = PackCheck::of_agent(agent.edited_object())?;
    let content = |key: &ObjectKey| agent.world.pack_contents.iter().find(|object| object.is_named_by(key));
    let (key, stable) =
        (PromptPack::content_of(pack)?, content(&PromptPack::content_of(agent.stable.pack.as_ref().ok()?)?)?);
    let why = match content(&key) {
        Some(new) => {
            // A misspelt field is also a missing one, and only the former has a hint.
            let problems = check.of_config_map(new);
            let problem = problems.iter().find(|problem| problem.hint.is_some()).or(problems.first())?;
            format!("invalid pack in {key}: {}", describe(problem))
        }
        // It can arrive after its PromptPack, and must not escape the check.
        None => format!("{key} not found; create it"),
    };
    let way_out = format!("or annotate the agent with {ACCEPT_INVALID_PACK}");
    check.of_config_map(stable).is_empty().then(|| format!("{why}, {way_out}"))
}

fn describe(Diagnostic { position, field, message, hint, .. }: &Diagnostic) -> String {
    let field = if field.is_empty() { String::new() } else { format!("{}: ", shorten(field, MAX_FIELD_CHARS)) };
    let place = if message.starts_with(PACK_FILE) { String::new() } else { format!("{PACK_FILE}:{}: ", position.line) };
    let hint = hint.as_ref().map(|hint| format!(" ({})", shorten(hint, MAX_FIELD_CHARS))).unwrap_or_default();
    one_line(&format!("{place}{field}{message}{hint}; publish a corrected version"))
}
