//! The manifests of one commit.

use std::sync::Arc;

use serin_api::version::content::ContentItem;
use serin_base::ids::{AgentKey, CommitSha, TreePath};
use serin_base::object::{Object, ObjectKey};
use serin_cluster::policy::Policies;
use serin_engine::input::freeze::Freeze;
use serin_git::Snapshot;
use serin_manifest::{Desired, Diagnostic, SkippedObjects};
use serin_revert::render::Overlay;

/// The manifests of one commit.
pub struct LoadedCommit {
    pub commit: CommitSha,
    /// The manifest files in the directory of the source.
    pub snapshot: Snapshot,
    /// The objects that they contain, and their diagnostics.
    pub desired: Desired,
    /// What `.serin/freeze` says. `None`: the file does not exist.
    pub freeze: Option<Freeze>,
    /// The policies of the settings and of the repository.
    pub policies: Arc<Policies>,
    /// The overlay, if the source is built. `snapshot` and the manifests then name its built files.
    pub overlay: Option<Overlay>,
    pub skipped: SkippedObjects,
}

impl LoadedCommit {
    /// The manifest of an agent, if it is valid.
    pub fn manifest(&self, agent: &AgentKey) -> Option<Arc<Object>> {
        self.desired.objects.get(&ObjectKey::agent(agent)).map(|located| located.object())
    }

    /// The manifest of an object, if it has this content.
    pub fn with_content(&self, item: &ContentItem) -> Option<Arc<Object>> {
        self.desired.objects.get(&item.key()).map(|manifest| manifest.object()).filter(|object| item.is_in(object))
    }

    /// A warning for each skipped object that has changed, or is certainly new.
    pub fn skipped_changes(&self, before: &Self) -> Vec<String> {
        let is_complete = before.desired.allows_pruning();
        let changed = self
            .skipped
            .0
            .iter()
            .filter(|(key, digest)| before.skipped.0.get(key).map_or(is_complete, |it| it != *digest));
        changed
            .map(|(key, _)| format!("{key} has changed, but it is skipped; Serin does not apply this change"))
            .collect()
    }

    pub fn schema_note(&self) -> Option<String> {
        self.overlay.as_ref()?.build.remarks.schema.clone()
    }

    /// Whether an agent has a valid manifest.
    pub(crate) fn has_manifest(&self, agent: &AgentKey) -> bool {
        self.desired.objects.contains_key(&ObjectKey::agent(agent))
    }

    /// Whether an object has a manifest, valid or not.
    pub(crate) fn contains(&self, key: &ObjectKey) -> bool {
        self.desired.objects.contains_key(key) || self.desired.invalid.contains(key)
    }

    /// The file and the line in git that declare an object with a valid manifest.
    pub fn place_of(&self, key: &ObjectKey) -> Option<(TreePath, u32)> {
        let manifest = self.desired.objects.get(key)?;
        let of_build = self.overlay.as_ref().map(|overlay| overlay.build.place_of(&manifest.file));
        of_build.or_else(|| Some((manifest.file.clone(), manifest.line)))
    }

    /// A later finding about a manifest, at its place in git.
    pub fn locate(&self, finding: Diagnostic) -> Diagnostic {
        match &self.overlay {
            Some(overlay) => overlay.build.locate(finding),
            None => finding,
        }
    }

    /// The file of `snapshot` that one of its diagnostics is about, and the line.
    pub fn file_with<'a>(&'a self, problem: &'a Diagnostic) -> (&'a TreePath, u32) {
        let built = self.overlay.as_ref().zip(problem.object.as_ref()).and_then(|(it, key)| it.build.file_of(key));
        built.map_or((&problem.file, problem.position.line), |file| (file, 1))
    }

    /// The diagnostics of an invalid manifest. `None`: it is valid, or the object has none.
    pub fn why_invalid(&self, key: &ObjectKey) -> Option<String> {
        if !self.desired.invalid.contains(key) {
            return None;
        }
        let is_about = |problem: &&Diagnostic| match self.desired.held.get(key) {
            // With a typo in its kind, the document is about another object.
            Some(file) => problem.is_error() && problem.file == *file,
            None => problem.is_error() && problem.object.as_ref() == Some(key),
        };
        Some(summary(self.desired.diagnostics.iter().filter(is_about)))
    }

    /// The first file that may contain any object, and why. `None`: there is none.
    pub(crate) fn unreadable(&self) -> Option<String> {
        let Desired { unreadable, diagnostics, .. } = &self.desired;
        let (file, why_unknown) = unreadable.first_key_value()?;
        let problem = summary(diagnostics.iter().filter(|problem| problem.file == *file));
        Some(format!("{problem}; {why_unknown}"))
    }
}

/// A diagnostic can quote long values.
const MAX_CHARS: usize = 1_000;

/// The first diagnostic, and the number of the others.
fn summary<'a>(mut problems: impl Iterator<Item = &'a Diagnostic>) -> String {
    let Some(first) = problems.next() else { return String::new() };
    let text: String = first.to_string().chars().take(MAX_CHARS).collect();
    match problems.count() {
        0 => text,
        more => format!("{text} (and {more} more)"),
    }
}
