//! Turns edits of rendered objects into edits of values.
//!
//! A template is a program, so nothing says which key makes a field. But a rollback returns to what
//! an earlier commit has rendered. So Serin restores the values of that commit, and then takes back
//! each one that the edit does not need.
//!
//! Invariant: a rendering of the result differs in exactly the intended fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value};

use super::Chart;
use crate::api::names::{PROMOTION_ANNOTATION, ROLLBACK_ANNOTATION};
use crate::decision::edit::Blocked;
use crate::ids::TreePath;
use crate::object::{Kind, Object, ObjectKey};
use crate::render::inputs::{BuildInputs, relative};
use crate::render::kustomize::origins::Spot;
use crate::render::kustomize::own_files::{Lists, changes, put};
use crate::render::kustomize::write_back::{comparable, dotted};
use crate::render::output::{Build, objects};
use crate::render::{BuiltVersion, Overlay, WriteFailure};

/// The maximum number of changed keys that a rollback looks at. Each takes a rendering.
const MAX_KEYS: usize = 40;

/// The fields that only Serin sets, which no earlier commit has rendered.
const FIELDS_OF_SERIN: [&str; 2] = ["/metadata/annotations/serin.dev~1", "/spec/rollout/candidate"];

/// A part of the inputs, as an earlier commit had it.
#[derive(Clone)]
enum EarlierPart {
    /// A key in a file of values, as a pointer. Null: it was missing.
    Key { file: TreePath, pointer: String, value: Value },
    /// A file that templates read with `.Files`, such as a prompt.
    File(TreePath, Arc<[u8]>),
}

/// Fields of rendered objects: their built file, and a pointer.
type Fields = BTreeSet<(TreePath, String)>;

/// The search for the values of one edit.
struct Restoring<'a> {
    overlay: &'a Overlay,
    chart: &'a Chart,
    /// All rendered objects after the edit.
    intended: BTreeMap<TreePath, Value>,
}

impl Overlay {
    pub(in crate::render) fn write_to_chart(
        &self,
        chart: &Chart,
        edits: &BTreeMap<TreePath, Vec<u8>>,
        recent: &[BuiltVersion],
    ) -> Result<Self, WriteFailure> {
        let (plain, rendered): (Vec<_>, Vec<_>) = edits.iter().partition(|(path, _)| chart.is_plain(path));
        let mut inputs = self.build.inputs.clone();
        inputs.files.extend(plain.into_iter().map(|(path, text)| (path.clone(), Arc::<[u8]>::from(text.as_slice()))));
        let overlay = &self.of_inputs(inputs)?;
        let mut intended = rendered_objects(chart, &overlay.build);
        intended.extend(
            rendered
                .into_iter()
                .filter_map(|(path, text)| Some((path.clone(), without_notes(objects(path, text).pop()?)))),
        );
        Restoring { overlay, chart, intended }.run(recent)
    }

    /// Why an edit of the values cannot restore `objects` to their state in an `earlier` build. For
    /// a Deployment, only the pod template counts. `None`: it can, this is not a chart, or the
    /// search itself has failed.
    pub(crate) fn why_not_restorable(&self, earlier: &Self, objects: &[ObjectKey]) -> Option<String> {
        let chart = self.build.inputs.chart.as_ref()?;
        let (mut intended, last_good) = (rendered_objects(chart, &self.build), rendered_objects(chart, &earlier.build));
        for (key, file) in objects.iter().filter_map(|key| Some((key, self.build.file_of(key)?))) {
            let part = if key.kind == Kind::DEPLOYMENT { "/spec/template" } else { "" };
            let now = intended.get_mut(file).and_then(|object| object.pointer_mut(part));
            if let Some((now, before)) = now.zip(last_good.get(file).and_then(|object| object.pointer(part))) {
                now.clone_from(before);
            }
        }
        let restoring = Restoring { overlay: self, chart, intended };
        let wanted = Some(restoring.differences(&self.build)).filter(|wanted| !wanted.is_empty())?;
        restoring.prove(&wanted, &[&earlier.build]).ok()?.err()
    }

    pub(in crate::render) fn cannot_edit_rendered(&self, object: &Object) -> WriteFailure {
        let (kind, name) = (object.kind().kind, object.name());
        self.blocked(format!(
            "the chart renders {kind} {name:?}, so Serin cannot edit it; move it to a manifest beside the chart"
        ))
        .into()
    }

    fn of_inputs(&self, inputs: BuildInputs) -> Result<Self, WriteFailure> {
        Ok(Self {
            build: self.builder.build(inputs).map_err(WriteFailure::Machine)?,
            builder: Arc::clone(&self.builder),
        })
    }
}

impl Restoring<'_> {
    fn run(&self, recent: &[BuiltVersion]) -> Result<Overlay, WriteFailure> {
        let wanted = self.differences(&self.overlay.build);
        let Some((file, _)) = wanted.first() else { return Ok(self.overlay.clone()) };
        let of_serin = wanted.iter().find(|(_, field)| FIELDS_OF_SERIN.iter().any(|start| field.starts_with(start)));
        if let Some(object) = of_serin.and_then(|(file, _)| self.overlay.build.object(file)) {
            return Err(self.overlay.cannot_edit_rendered(&object));
        }
        let why = match self.prove(&wanted, &Vec::from_iter(recent.iter().map(|version| version.build.as_ref())))? {
            Ok(restored) => return Ok(restored),
            Err(why) => why,
        };
        let has_made_it = |pair: &&[BuiltVersion]| {
            pair[1].build.failure.is_none() && pair[0].build.text(file) != pair[1].build.text(file)
        };
        let commit =
            recent.windows(2).find(has_made_it).map(|pair| format!("the commit {}", pair[0].change.commit.short()));
        Err(self.overlay.blocked(format!("{why}; revert {}", commit.as_deref().unwrap_or("the edit"))).into())
    }

    /// The chart in which only the `wanted` fields have changed, or why there is none.
    fn prove(&self, wanted: &Fields, recent: &[&Build]) -> Result<Result<Overlay, String>, WriteFailure> {
        Ok(match self.restore(wanted, recent)? {
            None => Err(format!("no earlier values render the last good {}", self.name(wanted))),
            Some(restored) => match self.differences(&restored.build) {
                others if others.is_empty() => Ok(restored),
                others => Err(format!("its earlier values would also change {}", self.name(&others))),
            },
        })
    }

    /// The chart with as few earlier values as make the `wanted` fields as intended.
    fn restore(&self, wanted: &Fields, recent: &[&Build]) -> Result<Option<Overlay>, WriteFailure> {
        let try_with = |parts: &[EarlierPart]| {
            let edited = self.overlay.of_inputs(self.with(parts)?)?;
            let overlaps = |(file, field): &(TreePath, String)| {
                wanted.iter().any(|it| {
                    it.0 == *file
                        && (format!("{field}/").starts_with(&format!("{}/", it.1))
                            || it.1.starts_with(&format!("{field}/")))
                })
            };
            let is_right = edited.build.failure.is_none() && !self.differences(&edited.build).iter().any(overlaps);
            Ok::<_, WriteFailure>(is_right.then_some(edited))
        };
        for earlier in recent.iter().filter(|earlier| earlier.failure.is_none()) {
            let mut parts = self.parts_of(&earlier.inputs);
            let found = if (1..=MAX_KEYS).contains(&parts.len()) { try_with(&parts)? } else { None };
            let Some(mut best) = found else { continue };
            for index in (0..parts.len()).rev() {
                let fewer = [&parts[..index], &parts[index + 1..]].concat();
                if let Some(edited) = try_with(&fewer)? {
                    (best, parts) = (edited, fewer);
                }
            }
            return Ok(Some(best));
        }
        Ok(None)
    }

    /// The values and the files of `earlier` that have changed since. Templates never go back.
    fn parts_of(&self, earlier: &BuildInputs) -> Vec<EarlierPart> {
        let (now, mut parts) = (&self.overlay.build.inputs, Vec::new());
        for (file, text) in
            earlier.files.iter().filter(|(file, text)| now.files.get(*file).is_some_and(|it| it != *text))
        {
            let read = |inputs| {
                Some(Spot::new(file, 0, "").read(inputs)).filter(Value::is_object).unwrap_or_else(|| Map::new().into())
            };
            let in_chart = relative(file, &self.chart.directory);
            if self.chart.values.contains(file) {
                let changed = changes("", &read(now), &read(earlier), Lists::Whole).into_iter();
                parts.extend(changed.map(|(pointer, value)| EarlierPart::Key { file: file.clone(), pointer, value }));
            } else if in_chart
                .is_some_and(|path| !["templates/", "charts/", "Chart."].iter().any(|it| path.starts_with(it)))
            {
                parts.push(EarlierPart::File(file.clone(), Arc::clone(text)));
            }
        }
        parts
    }

    fn with(&self, parts: &[EarlierPart]) -> Result<BuildInputs, Blocked> {
        let mut inputs = self.overlay.build.inputs.clone();
        for part in parts {
            match part {
                EarlierPart::Key { file, pointer, value } => {
                    inputs.edit(&Spot::new(file, 0, ""), |all| put(all, pointer, value))?;
                }
                EarlierPart::File(file, text) => drop(inputs.files.insert(file.clone(), Arc::clone(text))),
            }
        }
        Ok(inputs)
    }

    /// The fields of a build that are not as intended.
    fn differences(&self, build: &Build) -> Fields {
        let found = rendered_objects(self.chart, build);
        let of_file = |file: &TreePath| {
            let [found, intended] = [&found, &self.intended].map(|all| all.get(file).unwrap_or(&Value::Null));
            Vec::from_iter(changes("", found, intended, Lists::ByItem).into_keys().map(|field| (file.clone(), field)))
        };
        found.keys().chain(self.intended.keys()).flat_map(of_file).collect()
    }

    /// The first of some fields, for people.
    fn name(&self, fields: &Fields) -> String {
        let Some((file, field)) = fields.first() else { return String::new() };
        let object = self.intended.get(file).cloned().and_then(|value| Object::from_value(value).ok());
        let object = object
            .map_or_else(|| "the objects of the chart".to_owned(), |it| format!("{} {:?}", it.kind().kind, it.name()));
        if field.is_empty() { object } else { format!("{} of {object}", dotted(field)) }
    }
}

fn rendered_objects(chart: &Chart, build: &Build) -> BTreeMap<TreePath, Value> {
    let files = build.files.keys().filter(|path| !chart.is_plain(path));
    files.filter_map(|path| Some((path.clone(), without_notes(build.object(path)?)))).collect()
}

/// An object without the notes of `annotateOutcomes`, which a template has no place for.
fn without_notes(mut object: Object) -> Value {
    object.remove_annotation(PROMOTION_ANNOTATION);
    object.remove_annotation(ROLLBACK_ANNOTATION);
    comparable(&object)
}
