//! The rules of a pack that depend on several fields: the entry prompt, the states of a workflow,
//! and the members of a pack with several agents.

use std::collections::BTreeSet;

use crate::syntax::{CheckRule, Content, Diagnostic, MAX_DIAGNOSTICS, MapEntry, Node, Position, path_part, quote};
use serin_base::spelling::did_you_mean;

/// Comparing two names takes time in proportion to the product of their lengths.
const MAX_SUGGESTED_BYTES: usize = 64;

/// The missing fields of the states of a workflow.
pub(super) fn missing_fields(pack: &Node) -> impl Iterator<Item = Diagnostic> {
    entries(pack, "workflow", "states").iter().flat_map(|MapEntry { key, key_at, value: state, .. }| {
        let is_terminal = state.get("terminal").is_some_and(|flag| flag.content == Content::Bool(true));
        let task = if is_composition(state) { "composition" } else { "prompt_task" };
        let required = [Some((task, "")), (!is_terminal).then_some(("on_event", " unless `terminal` is true"))];
        required.into_iter().flatten().filter(|(name, _)| state.get(name).is_none()).map(|(name, unless)| {
            let field = format!("workflow.states{}.{name}", path_part(key, false));
            Diagnostic::new(*key_at, CheckRule::InvalidPack, field, format!("this field is required{unless}"))
        })
    })
}

/// Checks what a pack with valid fields refers to. `fallback` is the entry prompt of a pack that
/// has several prompts and selects none; `None` if it is not known.
pub(super) fn check_names(pack: &Node, fallback: Option<&str>) -> Vec<Diagnostic> {
    let (states, members) = (entries(pack, "workflow", "states"), entries(pack, "agents", "members"));
    let names = PackNames {
        prompts: KeysOf::new("prompts", pack.entries("prompts")),
        states: KeysOf::new("workflow.states", states),
    };
    let mut found = PackProblems(Vec::new());
    if let Some(workflow) = pack.get("workflow") {
        check_workflow(workflow, &names, &mut found);
    }
    if let Some(agents) = pack.get("agents") {
        found.check_field(agents, "agents", "entry", &KeysOf::new("agents.members", members));
        members.iter().for_each(|member| check_member(member, &names, &mut found));
    }
    let is_selected = pack.is_set("workflow") || pack.is_set("agents") || names.prompts.keys.len() == 1;
    if let Some(fallback) = fallback.filter(|name| !is_selected && !names.prompts.keys.contains(name)) {
        let message = format!("entry prompt {} not found", quote(fallback));
        let hint = format!("of several prompts, the agent uses the one with the key {}; rename one", quote(fallback));
        found.0.push(pack.diagnostic(CheckRule::InvalidPack, "prompts", message).hint(hint));
    }
    found.0
}

fn check_workflow(workflow: &Node, names: &PackNames<'_>, found: &mut PackProblems) {
    if let Some(Node { at, content: Content::Number(version) }) = workflow.get("version")
        && !matches!(version.as_u64(), Some(1 | 2))
    {
        found.add(*at, "workflow.version".to_owned(), format!("must be 1 or 2, got {version}"), None);
    }
    // The runtime opens the prompt that has the name of the first state.
    let is_state = workflow.text("entry").is_some_and(|entry| names.states.keys.contains(entry));
    found.check_field(workflow, "workflow", "entry", if is_state { &names.prompts } else { &names.states });
    for MapEntry { key, value: state, .. } in workflow.entries("states") {
        let path = format!("workflow.states{}", path_part(key, false));
        if !is_composition(state) {
            found.check_field(state, &path, "prompt_task", &names.prompts);
        }
        for MapEntry { key, value, .. } in state.entries("on_event") {
            if let Content::String(target) = &value.content {
                found.check_name(value.at, format!("{path}.on_event{}", path_part(key, false)), target, &names.states);
            }
        }
    }
}

fn check_member(member: &MapEntry, names: &PackNames<'_>, found: &mut PackProblems) {
    let path = format!("agents.members{}", path_part(&member.key, false));
    found.check_name(member.key_at, path.clone(), &member.key, &names.prompts);
    if member.value.text("state") != Some("") {
        found.check_field(&member.value, &path, "state", &names.states);
    }
    for list in ["input_modes", "output_modes"] {
        for (i, item) in member.value.items(list).iter().enumerate() {
            if let Content::String(mode) = &item.content
                && (mode.split('/').count() != 2 || mode.split('/').any(str::is_empty))
            {
                let message = format!("invalid value {}: must be a media type such as text/plain", quote(mode));
                found.add(item.at, format!("{path}.{list}[{i}]"), message, None);
            }
        }
    }
}

fn entries<'a>(pack: &'a Node, section: &str, map: &str) -> &'a [MapEntry] {
    pack.get(section).map_or(&[], |section| section.entries(map))
}

fn is_composition(state: &Node) -> bool {
    state.text("orchestration") == Some("composition")
}

struct PackNames<'a> {
    prompts: KeysOf<'a>,
    states: KeysOf<'a>,
}

/// The keys of the object at `path`.
struct KeysOf<'a> {
    path: &'static str,
    keys: BTreeSet<&'a str>,
}

impl<'a> KeysOf<'a> {
    fn new(path: &'static str, entries: &'a [MapEntry]) -> Self {
        Self { path, keys: entries.iter().map(|entry| entry.key.as_str()).collect() }
    }
}

struct PackProblems(Vec<Diagnostic>);

impl PackProblems {
    fn add(&mut self, at: Position, field: String, message: String, hint: Option<String>) {
        if self.0.len() < MAX_DIAGNOSTICS {
            self.0.push(Diagnostic { hint, ..Diagnostic::new(at, CheckRule::InvalidPack, field, message) });
        }
    }

    /// Checks that a field of the object at `path` names one of `known`, if it is set.
    fn check_field(&mut self, object: &Node, path: &str, field: &str, known: &KeysOf<'_>) {
        if let Some(Node { at, content: Content::String(name) }) = object.get(field) {
            self.check_name(*at, format!("{path}.{field}"), name, known);
        }
    }

    fn check_name(&mut self, at: Position, field: String, name: &str, known: &KeysOf<'_>) {
        if self.0.len() < MAX_DIAGNOSTICS && !known.keys.contains(name) {
            let similar = known.keys.iter().copied().take(MAX_DIAGNOSTICS);
            let hint = (name.len() <= MAX_SUGGESTED_BYTES).then(|| did_you_mean(name, similar)).flatten();
            self.add(at, field, format!("{} not found in `{}`", quote(name), known.path), hint);
        }
    }
}
