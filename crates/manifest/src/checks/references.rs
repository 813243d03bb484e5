//! Finds agents with references to objects that no manifest has.
//!
//! Only `serin check` and `serin preview` need this. The daemon finds these objects in the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::checks::adoption::exclusive_claims;
use crate::file::about_field;
use crate::kinds::rollout::check_with_deployment;
use serin_api::analysis::RolloutAnalysis;
use serin_api::names::IGNORE_ANNOTATION;
use serin_api::prompt_pack::{how_to_publish, is_same_version, resolve_pack};
use serin_api::{AgentRuntime, PromptPackRef, ProviderRef, Rollout};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_base::spelling::did_you_mean;

use super::pack::check_packs;
use super::{conversation_cases, never_resolved, queries, routes, stages};
use crate::assemble::Desired;
use crate::file::Manifest;
use crate::kinds::analysis_template::check_arguments;
use crate::kinds::annotations;
use crate::load::list::objects_in;
use crate::syntax::documents::{documents, only_documents_at};
use crate::syntax::{CheckRule, Diagnostic, Lines, Node, ParseBudget, Position, Snippet, parse_document};

/// The versions of each pack, by namespace and `spec.packName`.
pub(super) type PacksByName = BTreeMap<(String, String), Vec<Arc<Object>>>;

/// Warns of references to missing objects, if the manifests have others of the same kind in the
/// same namespace. Without any, they are most likely in another repository. Also warns of invalid
/// packs.
///
/// Only checks the objects that `is_checked` selects. `read` returns the contents of a file, for
/// the position of the reference.
pub fn check_references(
    desired: &Desired,
    is_checked: impl Fn(&ObjectKey) -> bool,
    mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>,
) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let mut packs = PacksByName::new();
    for (key, manifest) in of_kind(desired, &Kind::PROMPT_PACK) {
        let pack = manifest.object();
        let text = |field| pack.text(field).unwrap_or_default();
        let (name, version) = (text("/spec/packName"), text("/spec/version"));
        let beside = packs.entry((pack.namespace().to_owned(), name.to_owned())).or_default();
        let is_same = |other: &&Arc<Object>| is_same_version(other.text("/spec/version").unwrap_or_default(), version);
        if is_checked(key)
            && let Some(other) = beside.iter().find(is_same)
        {
            let message = format!("PromptPack {:?} has {name} {version} too", other.name());
            let diagnostic = about_field(key, manifest, CheckRule::Suspicious, "spec.version", message);
            found.push(diagnostic.hint("agents use only one of them; choose another version"));
        }
        beside.push(pack);
    }
    let kind = Kind::ROLLOUT_ANALYSIS;
    let templates: Vec<_> = of_kind(desired, &kind).map(|(key, manifest)| (key, manifest.object())).collect();
    let mut with_earlier_stage = BTreeSet::new();
    for (key, manifest) in of_kind(desired, &Kind::AGENT_RUNTIME).filter(|(key, _)| is_checked(key)) {
        let Ok(agent) = AgentRuntime::read(&manifest.object()) else { continue };
        if agent.rollout.as_ref().is_some_and(|rollout| rollout.after.is_some()) {
            with_earlier_stage.insert(key.clone());
        }
        found.extend(routes::check(desired, key, manifest, &agent));
        found.extend(exclusive_claims(desired, &manifest.object()));
        let about = |rule, field: &str, message| about_field(key, manifest, rule, field, message);
        found.extend(check_with_deployment(&agent, &manifest.object(), &about));
        for (field, message, hint) in never_resolved::check(&manifest.object()) {
            found.push(about_field(key, manifest, CheckRule::Suspicious, &field, message).hint(hint));
        }
        let mut warn = |field: String, message: String, hint: &str| {
            found.push(about_field(key, manifest, CheckRule::UnresolvedReference, &field, message).hint(hint));
        };
        for (field, analysis) in agent.rollout.iter().flat_map(Rollout::analyses) {
            let mut beside = templates.iter().filter(|(template, _)| template.namespace == key.namespace).peekable();
            let is_empty = beside.peek().is_none();
            match beside.find(|(template, _)| template.name == analysis.template) {
                Some((_, template)) => {
                    if let Ok(Err(why)) = RolloutAnalysis::read(template).map(|it| check_arguments(&it, analysis, key))
                    {
                        warn(format!("{field}.args"), why, "compare it with `spec.args` of the RolloutAnalysis");
                    }
                }
                None if is_empty
                    || desired.invalid.contains(&ObjectKey::new(kind.clone(), &key.namespace, &analysis.template)) => {}
                None => {
                    let message =
                        format!("RolloutAnalysis {:?} not found in namespace {:?}", analysis.template, key.namespace);
                    let hint = match field.ends_with(".analysis") {
                        true => "the rollout would wait at this step",
                        false => "the rollout would wait for it",
                    };
                    warn(format!("{field}.templateName"), message, hint);
                }
            }
        }
        for (field, wanted) in object_references(&agent, &key.namespace) {
            let beside = names_beside(desired, &wanted);
            if !beside.is_empty() && !beside.contains(&wanted.name.as_str()) {
                let hint = did_you_mean(&wanted.name, beside);
                warn(field, not_found(&wanted), &hint.unwrap_or_else(|| ELSEWHERE.to_owned()));
            }
        }
        let name = agent.prompt_pack_ref.name.clone();
        if let Some(channel) = agent.rollout.as_ref().and_then(|rollout| rollout.trigger)
            && let Some(versions) = packs.get(&(key.namespace.clone(), name.clone()))
            && let Err(error) =
                resolve_pack(versions, &key.namespace, &PromptPackRef { name, version: None, track: Some(channel) })
        {
            let hint = "the trigger does nothing until you add a PromptPack with such a version";
            warn("spec.rollout.trigger.promptPackChannel".to_owned(), error.to_string(), hint);
        }
        let candidate = agent.rollout.and_then(|rollout| rollout.candidate).unwrap_or_default();
        let references = [
            ("spec.promptPackRef", Some(agent.prompt_pack_ref).filter(|pack| !pack.name.is_empty())),
            ("spec.rollout.candidate.promptPackRef", candidate.prompt_pack_ref),
        ];
        for (field, reference) in references {
            let Some(PromptPackRef { name, version, .. }) = &reference else { continue };
            let Some(versions) = packs.get(&(key.namespace.clone(), name.clone())) else {
                let mut beside = packs.keys().filter(|(namespace, _)| *namespace == key.namespace).peekable();
                let hint = if beside.peek().is_some() {
                    let near = did_you_mean(name, beside.map(|(_, name)| name.as_str()));
                    Some(near.unwrap_or_else(|| ELSEWHERE.to_owned()))
                } else {
                    let elsewhere = packs.keys().find(|(_, other)| other == name);
                    elsewhere.map(|(namespace, _)| format!("git has it in namespace {namespace:?}"))
                };
                if let Some(hint) = hint {
                    let message = format!("PromptPack {name:?} not found in namespace {:?}", key.namespace);
                    warn(format!("{field}.name"), message, &hint);
                }
                continue;
            };
            let Some(Err(error)) = reference.as_ref().map(|it| resolve_pack(versions, &key.namespace, it)) else {
                continue;
            };
            let field = if version.is_some() { format!("{field}.version") } else { field.to_owned() };
            warn(field, error.to_string(), "add a PromptPack with this version, or use another version");
        }
    }
    found.extend(queries::check(desired, &is_checked));
    found.extend(stages::check(desired, &with_earlier_stage));
    found.retain(|warning| !ignores(desired, warning));
    add_positions(&mut found, &mut read);
    found.extend(conversation_cases::check_references(desired, &is_checked, &mut read));
    found.extend(check_packs(desired, &packs, is_checked, read));
    found
}

/// Whether an annotation of the object turns a warning about it off.
pub(super) fn ignores(desired: &Desired, warning: &Diagnostic) -> bool {
    let manifest = warning.object.as_ref().and_then(|key| desired.objects.get(key)).map(|manifest| manifest.object());
    manifest.is_some_and(|manifest| annotations::ignores(manifest.annotation(IGNORE_ANNOTATION), warning.rule))
}

/// Finds the lines of the fields that diagnostics are about. Parses each file once, because it can
/// have many diagnostics. It quotes no line of a Secret.
pub fn add_positions(found: &mut [Diagnostic], mut read: impl FnMut(&TreePath) -> Option<Vec<u8>>) {
    let mut by_file: BTreeMap<TreePath, Vec<&mut Diagnostic>> = BTreeMap::new();
    for diagnostic in found.iter_mut().filter(|it| !it.object.as_ref().is_some_and(|key| key.kind.is_secret())) {
        by_file.entry(diagnostic.file.clone()).or_default().push(diagnostic);
    }
    for (path, found) in by_file {
        let lines = found.iter().map(|diagnostic| diagnostic.position.line).collect();
        let text = read(&path).and_then(|contents| only_documents_at(&path, &contents, &lines));
        let Some(fields) = text.as_deref().and_then(|text| FileFields::read(&path, text)) else { continue };
        for diagnostic in found {
            if let Some((at, snippet)) = fields.find(diagnostic.position.line, &diagnostic.field) {
                (diagnostic.position, diagnostic.snippet) = (at, snippet);
            }
        }
    }
}

/// The error for a change of the PromptPack `version`, which agents use. `command` makes a new
/// version, if the source has such a command.
pub fn changed_in_use(key: &ObjectKey, manifest: &Manifest, version: &str, command: Option<&str>) -> Diagnostic {
    let field = if key.kind == Kind::CONFIG_MAP { "data" } else { "spec" };
    let message = format!("{version} is in use and cannot change");
    about_field(key, manifest, CheckRule::PackInUse, field, message).hint(how_to_publish(command))
}

/// The warning that an earlier rollout has rejected the candidate of an agent, unless an annotation
/// turns it off.
pub fn rejected_before(key: &ObjectKey, manifest: &Manifest, message: String) -> Option<Diagnostic> {
    let rule = CheckRule::RejectedBefore;
    let has_candidate = manifest.object().at("/spec/rollout/candidate").is_some();
    let field = if has_candidate { "spec.rollout.candidate" } else { "spec.promptPackRef" };
    let warning = about_field(key, manifest, rule, field, message);
    let is_ignored = annotations::ignores(manifest.object().annotation(IGNORE_ANNOTATION), rule);
    (!is_ignored).then(|| warning.hint("use another version, unless you want to try this one again"))
}

/// The warning that a field of an object names one that does not exist, unless an annotation turns
/// it off.
pub fn unresolved(desired: &Desired, key: &ObjectKey, field: &str, wanted: &ObjectKey) -> Option<Diagnostic> {
    let warning = about_field(key, desired.objects.get(key)?, CheckRule::UnresolvedReference, field, not_found(wanted));
    Some(warning).filter(|warning| !ignores(desired, warning))
}

pub(super) fn not_found(ObjectKey { kind, namespace, name }: &ObjectKey) -> String {
    format!("{} {name:?} not found in namespace {namespace:?}", kind.kind)
}

/// The hint for an object without a manifest.
pub(super) const ELSEWHERE: &str = "ignore this if the object is in another repository";

/// The Providers and ToolRegistries that an agent in `namespace` refers to, with the field.
pub(super) fn object_references(agent: &AgentRuntime, namespace: &str) -> Vec<(String, ObjectKey)> {
    let candidate = agent.rollout.as_ref().and_then(|rollout| rollout.candidate.clone()).unwrap_or_default();
    let mut found = Vec::new();
    for (list, references) in
        [("spec.providers", &agent.providers), ("spec.rollout.candidate.providerRefs", &candidate.provider_refs)]
    {
        for (i, ProviderRef { provider, namespace: other, .. }) in references.iter().enumerate() {
            let key = ObjectKey::new(Kind::PROVIDER, other.as_deref().unwrap_or(namespace), provider);
            found.push((format!("{list}[{i}].providerRef.name"), key));
        }
    }
    for (field, reference) in [
        ("spec.toolRegistryRef.name", &agent.tool_registry_ref),
        ("spec.rollout.candidate.toolRegistryRef.name", &candidate.tool_registry_ref),
    ] {
        let key = reference.as_ref().map(|registry| ObjectKey::new(Kind::TOOL_REGISTRY, namespace, &registry.name));
        found.extend(key.map(|key| (field.to_owned(), key)));
    }
    found
}

/// The names of all manifests, valid or not, with the kind and the namespace of `key`.
pub(super) fn names_beside<'a>(desired: &'a Desired, key: &ObjectKey) -> Vec<&'a str> {
    let first = ObjectKey::new(key.kind.clone(), &key.namespace, "");
    let is_beside = |other: &&ObjectKey| other.kind == key.kind && other.namespace == key.namespace;
    let valid = desired.objects.range(first.clone()..).map(|(key, _)| key).take_while(is_beside);
    let invalid = desired.invalid.range(first..).take_while(is_beside);
    valid.chain(invalid).map(|key| key.name.as_str()).collect()
}

pub(super) fn of_kind<'a>(
    desired: &'a Desired,
    kind: &'a Kind,
) -> impl Iterator<Item = (&'a ObjectKey, &'a Arc<Manifest>)> {
    desired.objects.iter().filter(move |(key, _)| key.kind == *kind)
}

/// The fields of a file with valid manifests, to find their positions.
pub struct FileFields<'a> {
    documents: Vec<Node>,
    lines: Lines<'a>,
}

impl<'a> FileFields<'a> {
    /// Reads the file at `path`. `None`: it is not valid any more.
    pub fn read(path: &TreePath, text: &'a str) -> Option<Self> {
        let mut budget = ParseBudget::of_file(text);
        let documents = documents(path, text).ok()?.into_iter();
        let documents = documents.filter_map(|document| parse_document(document, &mut budget).ok()).collect();
        Some(Self { documents, lines: Lines::new(text) })
    }

    /// The object that begins on `line`.
    pub(super) fn object(&self, line: u32) -> Option<&Node> {
        self.documents.iter().flat_map(objects_in).find(|object| object.at.line == line)
    }

    pub(super) fn lines(&self) -> &Lines<'a> {
        &self.lines
    }

    /// The position of a field of the object that begins on `line`.
    fn find(&self, line: u32, field: &str) -> Option<(Position, Option<Snippet>)> {
        let at = self.object(line)?.locate(field);
        Some((at, Snippet::of(&self.lines, at)))
    }
}
