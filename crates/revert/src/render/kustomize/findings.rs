//! Where in git a diagnostic about a built file belongs.

use std::collections::BTreeMap;

use serde_json::Value;

use super::kustomization::key_and_path;
use super::origins::{ObjectOrigin, Spot, text};
use super::own_files::image_entry;
use crate::render::inputs::{BuildInputs, directory_of, resolve};
use crate::render::output::Build;
use serin_base::ids::TreePath;
use serin_manifest::decision::edit::read_documents;
use serin_manifest::{Desired, Diagnostic, Position, is_manifest, pointer_of};

impl Build {
    /// Moves a diagnostic about a built file to the document that sets its field. Any other stays.
    pub fn locate(&self, diagnostic: Diagnostic) -> Diagnostic {
        if let Some(chart) = &self.inputs.chart {
            return chart.locate(self, diagnostic);
        }
        let Some(object) = self.object(&diagnostic.file) else {
            let is_built = self.files.contains_key(&diagnostic.file);
            return if is_built { self.moved(diagnostic, self.inputs.entry_file(), None) } else { diagnostic };
        };
        let Some(origin) = self.origin(&object) else {
            return self.moved(diagnostic, self.inputs.entry_file(), None);
        };
        let pointer = pointer_of(&diagnostic.field);
        if let Some(file) = self.generated_from(origin, &pointer) {
            // The output has its text as a block, which is indented by four spaces.
            let key = self.position(&Spot::new(&diagnostic.file, 0, ""), &pointer).unwrap_or(diagnostic.position);
            let Position { line, column } = diagnostic.position;
            let at =
                (line > key.line).then(|| Position { line: line - key.line, column: column.saturating_sub(4).max(1) });
            return self.moved(diagnostic, file, at);
        }
        let namespace = Spot::new(&self.inputs.entry_file(), 0, "/namespace");
        if pointer == "/metadata/namespace" && !namespace.read(&self.inputs).is_null() {
            return self.moved(diagnostic, namespace.file.clone(), self.position(&namespace, ""));
        }
        let image = object.text(&pointer).filter(|_| pointer.ends_with("/image"));
        if let Some(entry) = image.and_then(|image| image_entry(&self.inputs, image)) {
            return self.moved(diagnostic, entry.file.clone(), self.position(&entry, ""));
        }
        let is_identity = ["", "/apiVersion", "/kind", "/metadata/name"].contains(&pointer.as_str());
        let mut patches = origin.patches.iter().rev().filter(|_| !is_identity);
        let found = patches.find_map(|patch| Some((&patch.spot, patch.part_for(&pointer)?)));
        let (spot, part) = found.unwrap_or((&origin.declared, pointer));
        self.moved(diagnostic, spot.file.clone(), self.position(spot, &part))
    }

    /// Applies `locate` to all diagnostics of a commit. After a failed build, the objects are
    /// unknown, so nothing is pruned.
    pub fn explain(&self, desired: &mut Desired) {
        let mut moved = BTreeMap::new();
        for diagnostic in &mut desired.diagnostics {
            let built = std::mem::replace(diagnostic, self.locate(diagnostic.clone()));
            moved.extend(diagnostic.is_error().then(|| (built.file, diagnostic.file.clone())));
        }
        let in_git = |file: &TreePath| moved.get(file).unwrap_or(file).clone();
        desired.held = desired.held.iter().map(|(key, file)| (key.clone(), in_git(file))).collect();
        desired.unreadable = desired.unreadable.iter().map(|(file, why)| (in_git(file), *why)).collect();
        if let Some(failure) = &self.failure {
            desired.unreadable.insert(failure.file.clone(), "the source cannot be built");
            desired.diagnostics.push(failure.clone());
        }
        desired.diagnostics.sort();
        desired.is_built = true;
    }

    /// The file and the line that declare the object of a built file.
    pub fn place_of(&self, file: &TreePath) -> (TreePath, u32) {
        let found = self.locate(Diagnostic::of_file(file, Position::START, ""));
        (found.file, found.position.line)
    }

    /// The files of a generator, by their key in the ConfigMap.
    pub(in crate::render) fn files_of_generator(&self, origin: &ObjectOrigin) -> BTreeMap<String, TreePath> {
        let entry = if origin.is_generated() { origin.declared.read(&self.inputs) } else { Value::Null };
        let files = entry["files"].as_array().into_iter().flatten().map(|file| key_and_path(text(file)));
        let directory = directory_of(&origin.listed_in);
        files.filter_map(|(key, path)| Some((key.to_owned(), resolve(&directory, path)?))).collect()
    }

    fn generated_from(&self, origin: &ObjectOrigin, pointer: &str) -> Option<TreePath> {
        let key = pointer.strip_prefix("/data/")?.split('/').next()?;
        self.files_of_generator(origin).remove(key)
    }

    /// The position of the part of a value, or of its closest parent.
    pub(in crate::render) fn position(&self, spot: &Spot, part: &str) -> Option<Position> {
        let contents = self.inputs.files.get(&spot.file).or_else(|| self.text(&spot.file))?;
        let documents = read_documents(&spot.file, contents).ok()?;
        let part = if spot.inline.is_some() { "" } else { part };
        Some(documents.get(spot.document)?.locate_pointer(&format!("{}{part}", spot.pointer)))
    }

    fn moved(&self, diagnostic: Diagnostic, file: TreePath, at: Option<Position>) -> Diagnostic {
        let shown = self.inputs.files.get(&file).filter(|_| at.is_some() && diagnostic.snippet.is_some());
        let moved = Diagnostic { file, position: at.unwrap_or(Position::START), snippet: None, ..diagnostic };
        match shown {
            Some(contents) => moved.with_line_of(contents),
            None => moved,
        }
    }
}

/// The diagnostic for a build that has failed. For invalid YAML, `kustomize` has no exact line.
pub(in crate::render) fn failure_of(inputs: &BuildInputs, why: &str) -> Diagnostic {
    let is_named =
        |path: &TreePath| is_manifest(path) && path.as_str().rsplit('/').next().is_some_and(|it| why.contains(it));
    let mut named = inputs.files.iter().filter(|(path, _)| is_named(path));
    let invalid = named.find_map(|(path, contents)| Some(read_documents(path, contents).err()?.with_line_of(contents)));
    invalid.unwrap_or_else(|| {
        let error = Diagnostic::of_file(&inputs.entry_file(), Position::START, format!("the build has failed: {why}"));
        if why.contains("cannot unmarshal number") {
            return error.hint("put the number in quotes, as in `newTag: \"1.10\"`");
        }
        let restored = inputs.files.keys().map(TreePath::as_str).filter(|path| path.ends_with("-restored.yaml"));
        let restored = restored.collect::<Vec<_>>().join(" or ");
        if !restored.is_empty() && ["ID conflict", "already registered id"].iter().any(|it| why.contains(it)) {
            return error.hint(format!("if git has an object of {restored} again, delete that file and its entry"));
        }
        error.hint(format!("try it with `kustomize build ./{}`", inputs.root))
    })
}
