//! What a revert has to render, and what it must leave alone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regex::bytes::Regex;
use serde_json::Value;

use crate::render::kustomize::write_back::comparable;
use crate::render::output::{Build, objects};
use serin_api::names::{PROMOTION_ANNOTATION, ROLLBACK_ANNOTATION};
use serin_api::version::content::{HASH_CHARS, without_hash};
use serin_api::version::{OnEdit, Version};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::fields::{Lists, changes, dotted, overlaps};
use serin_manifest::assemble;
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;

/// The fields that only Serin's commits set. No revert can write them.
const FIELDS_OF_SERIN: [&str; 2] = ["/metadata/annotations/serin.dev~1", "/spec/rollout/candidate"];

/// The built files, in which the names of generated objects have no hash.
type Rendering = BTreeMap<TreePath, Arc<[u8]>>;

/// A built file, and a JSON pointer into its object.
type RenderedField = (TreePath, String);

/// The version that the stable pods of each agent have proven.
pub type StableVersions = BTreeMap<AgentKey, Version>;

pub(in crate::render) struct RevertGoal {
    /// Matches the name of a generated object with any hash.
    generated: Option<Regex>,
    current: Rendering,
    intended: Rendering,
    /// The fields that have to change.
    wanted: BTreeSet<RenderedField>,
}

impl RevertGoal {
    /// The goal of giving built files the contents in `edits`.
    pub(in crate::render) fn new(build: &Build, edits: &BTreeMap<TreePath, Vec<u8>>) -> Self {
        let all = build.files.keys().filter(|_| build.inputs.chart.is_none()).filter_map(|path| build.object(path));
        let generated = all.filter(|it| build.origin(it).is_some_and(|origin| origin.is_generated()));
        let names = Vec::from_iter(generated.map(|it| regex::escape(without_hash(it.name())))).join("|");
        let generated =
            Regex::new(&format!(r"({names})-[a-z0-9]{{{HASH_CHARS}}}\b")).ok().filter(|_| !names.is_empty());
        let mut goal =
            Self { generated, current: Rendering::new(), intended: Rendering::new(), wanted: BTreeSet::new() };
        goal.current = goal.rendering(build);
        let edited = edits.iter().map(|(path, text)| goal.without_hashes(path, &text.as_slice().into()));
        goal.intended = goal.current.clone().into_iter().chain(edited).collect();
        goal.wanted = differences(&goal.current, &goal.intended);
        goal
    }

    pub(in crate::render) fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    /// A built file whose edit is no revert, such as that of `serin resume`.
    pub(in crate::render) fn other_edit(&self) -> Option<&TreePath> {
        self.wanted
            .iter()
            .find(|(_, field)| FIELDS_OF_SERIN.iter().any(|it| field.starts_with(it)))
            .map(|(file, _)| file)
    }

    /// Whether a build has the intended value in each field that has to change.
    pub(in crate::render) fn is_met_by(&self, build: &Build) -> bool {
        build.failure.is_none() && !self.has_wanted(&differences(&self.rendering(build), &self.intended))
    }

    /// Whether the step from one build to the next has changed one of these fields.
    pub(super) fn is_touched(&self, [before, after]: [&Build; 2]) -> bool {
        self.has_wanted(&differences(&self.rendering(before), &self.rendering(after)))
    }

    /// A field that `result` changes, although that does not undo one of the `failed` steps since
    /// the `good` build.
    pub(super) fn side_effect(&self, result: &Build, good: &Build, failed: &[[&Build; 2]]) -> Option<String> {
        let (result, good) = (self.rendering(result), self.rendering(good));
        let not_restored = differences(&result, &good);
        let of_step = |[before, after]: &[&Build; 2]| differences(&self.rendering(before), &self.rendering(after));
        let undone: BTreeSet<RenderedField> = failed.iter().flat_map(of_step).collect();
        // A field that was added since has no earlier value, so it may follow the restored ones.
        let is_new = |field: &RenderedField| {
            !has_field(&good, field) && has_field(&result, field) && has_field(&self.intended, field)
        };
        let mut others = differences(&result, &self.intended).into_iter().filter(|field| !is_new(field));
        others
            .find(|field| overlaps_in_file(field, &not_restored) || !overlaps_in_file(field, &undone))
            .map(|field| self.name(&field))
    }

    /// An agent to which `result` gives neither the intended version nor its `stable` one.
    pub(super) fn disturbed_agent(&self, result: &Build, rules: &Rules, stable: &StableVersions) -> Option<AgentKey> {
        let rendering = self.rendering(result);
        if differences(&rendering, &self.intended).is_empty() {
            return None;
        }
        let (found, with_hashes) = (versions(&rendering, rules), versions(result.texts(), rules));
        let has = |all: &StableVersions, agent: &AgentKey, version: &Version| {
            all.get(agent).is_some_and(|it| it.is_same(version, &agent.namespace))
        };
        let changed =
            versions(&self.intended, rules).into_iter().filter(|(agent, version)| !has(&found, agent, version));
        changed
            .map(|(agent, _)| agent)
            .find(|agent| !stable.get(agent).is_some_and(|version| has(&with_hashes, agent, version)))
    }

    /// The first field that has to change, for people.
    pub(super) fn first_wanted(&self) -> String {
        self.wanted.first().map(|field| self.name(field)).unwrap_or_default()
    }

    fn has_wanted(&self, fields: &BTreeSet<RenderedField>) -> bool {
        self.wanted.iter().any(|field| overlaps_in_file(field, fields))
    }

    fn name(&self, (file, field): &RenderedField) -> String {
        let object = self.intended.get(file).and_then(|text| objects(file, text).pop());
        let object =
            object.map_or_else(|| "the set of objects".to_owned(), |it| format!("{} {:?}", it.kind().kind, it.name()));
        if field.is_empty() { object } else { format!("{} of {object}", dotted(field)) }
    }

    fn rendering(&self, build: &Build) -> Rendering {
        build.texts().map(|(path, text)| self.without_hashes(path, text)).collect()
    }

    fn without_hashes(&self, path: &TreePath, text: &Arc<[u8]>) -> (TreePath, Arc<[u8]>) {
        let Some(generated) = &self.generated else { return (path.clone(), Arc::clone(text)) };
        let [path, text] = [path.as_str().as_bytes(), text].map(|text| generated.replace_all(text, b"$1"));
        (TreePath::new(String::from_utf8_lossy(&path)), text.into())
    }
}

/// The versions of the agents whose edits are rolled out.
fn versions<'a>(files: impl IntoIterator<Item = (&'a TreePath, &'a Arc<[u8]>)>, rules: &Rules) -> StableVersions {
    let desired = assemble(files.into_iter().map(|(path, text)| load_file(path, text, rules)));
    let agents = desired.objects.iter().filter_map(|(key, manifest)| Some((key.as_agent()?, manifest.object())));
    agents
        .filter(|(_, agent)| OnEdit::of(agent) != OnEdit::Apply)
        .map(|(key, agent)| (key, Version::of(&agent)))
        .collect()
}

fn differences(one: &Rendering, other: &Rendering) -> BTreeSet<RenderedField> {
    let files = BTreeSet::from_iter(one.keys().chain(other.keys()).filter(|file| one.get(*file) != other.get(*file)));
    let of_file = |file: &TreePath| {
        let [one, other] =
            [one, other].map(|all| all.get(file).and_then(|text| without_notes(file, text)).unwrap_or_default());
        Vec::from_iter(changes("", &one, &other, Lists::ByItem).into_keys().map(|field| (file.clone(), field)))
    };
    files.into_iter().flat_map(of_file).collect()
}

/// An object without the notes of `annotateOutcomes`, which no earlier commit has.
fn without_notes(file: &TreePath, text: &[u8]) -> Option<Value> {
    let mut object = objects(file, text).pop()?;
    object.remove_annotation(PROMOTION_ANNOTATION);
    object.remove_annotation(ROLLBACK_ANNOTATION);
    Some(comparable(&object))
}

/// Whether a field overlaps one of the `others` in the same file.
fn overlaps_in_file((file, field): &RenderedField, others: &BTreeSet<RenderedField>) -> bool {
    let in_file = others.range((file.clone(), String::new())..).take_while(|(other, _)| other == file);
    overlaps(field, in_file.map(|(_, other)| other))
}

fn has_field(rendering: &Rendering, (file, field): &RenderedField) -> bool {
    rendering.get(file).and_then(|text| without_notes(file, text)).is_some_and(|it| it.pointer(field).is_some())
}
