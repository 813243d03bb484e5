//! The desired state of one commit, from all of its files.
//!
//! [`Assembly::update`] moves from one commit to the next. Unchanged objects are shared between the
//! two, so that a push with one change does not validate and compare everything again.

pub(crate) mod content;
mod workloads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::ordset::DiffItem as SetDiffItem;
use imbl::{OrdMap, OrdSet};

use workloads::JoinedWorkloads;

use super::file::{FileHistory, LoadedFile, Manifest, NamedObject};
use super::load::limits::SourceUsage;
use super::load::unbuilt::why_unbuilt;
use super::syntax::{CheckRule, Diagnostic};
use content::ContentUsers;
use serin_api::names::{candidate_deployment, candidate_of};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, ObjectKey};

/// The desired state of one commit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Desired {
    /// The valid manifests.
    pub objects: OrdMap<ObjectKey, Arc<Manifest>>,
    /// Objects with an invalid manifest, or with several manifests. Their live objects are left
    /// unchanged.
    pub invalid: OrdSet<ObjectKey>,
    /// Those of `invalid` that have no manifest but may be in an unreadable file, with the file.
    pub held: OrdMap<ObjectKey, TreePath>,
    /// Unreadable files that may contain any object, with the reason. Nothing is pruned while there
    /// are any.
    pub unreadable: BTreeMap<TreePath, &'static str>,
    /// Whether the manifests are the output of a build.
    pub is_built: bool,
    /// The kustomizations and charts that are not built. No new object below them is applied.
    pub unbuilt: BTreeSet<TreePath>,
    /// All errors and warnings, by file and position.
    pub diagnostics: Vec<Diagnostic>,
}

impl Desired {
    /// Why an object is not created, although it has a valid manifest. `None`: it is.
    pub fn why_unbuilt(&self, key: &ObjectKey) -> Option<String> {
        why_unbuilt(key, &self.objects.get(key)?.file, &self.unbuilt)
    }

    /// Whether live objects without a manifest may be deleted.
    pub fn allows_pruning(&self) -> bool {
        self.unreadable.is_empty()
    }

    /// The manifests that are new or changed since `before`, and the objects that no longer have
    /// one.
    pub fn changes_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> (Vec<(&'a ObjectKey, &'a Arc<Manifest>)>, Vec<&'a ObjectKey>) {
        let (mut changed, mut removed) = (Vec::new(), Vec::new());
        for item in before.objects.diff(&self.objects) {
            match item {
                DiffItem::Add(key, manifest) | DiffItem::Update { new: (key, manifest), .. } => {
                    changed.push((key, manifest));
                }
                DiffItem::Remove(key, _) if !self.invalid.contains(key) => removed.push(key),
                DiffItem::Remove(..) => {}
            }
        }
        for item in before.invalid.diff(&self.invalid) {
            if let SetDiffItem::Remove(key) = item
                && !self.objects.contains_key(key)
            {
                removed.push(key);
            }
        }
        (changed, removed)
    }
}

/// The objects of a commit that are left to another tool, each with its digest.
#[derive(Clone, Debug, Default)]
pub struct SkippedObjects(pub BTreeMap<ObjectKey, String>);

impl SkippedObjects {
    /// Names all of them. `None`: there are none.
    pub fn note(&self) -> Option<String> {
        let names = Vec::from_iter(self.0.keys().map(|key| format!("{} {:?}", key.kind.kind, key.name))).join(", ");
        (!names.is_empty()).then(|| format!("skipped, so Serin neither applies nor runs them: {names}"))
    }
}

/// The desired state of a commit with these files, in any order.
pub fn assemble(files: impl IntoIterator<Item = LoadedFile>) -> Desired {
    let mut assembly = Assembly::default();
    assembly.update(&[], files.into_iter().collect(), None);
    assembly.desired
}

/// The files of one commit and its desired state. A clone is cheap and shares everything.
#[derive(Clone, Debug, Default)]
pub struct Assembly {
    files: OrdMap<TreePath, Arc<LoadedFile>>,
    /// Each object with each file that has a manifest of it.
    places: OrdSet<(ObjectKey, TreePath)>,
    /// A stand-in for the files that exceeded the limits of the source.
    refused: Option<LoadedFile>,
    workloads: JoinedWorkloads,
    content_users: ContentUsers,
    desired: Desired,
}

impl Assembly {
    /// The desired state.
    pub fn desired(&self) -> &Desired {
        &self.desired
    }

    pub fn skipped(&self) -> SkippedObjects {
        SkippedObjects(self.files.values().flat_map(|file| file.skipped.iter().cloned()).collect())
    }

    /// Counts all files but those at `changed` against the limits of the source.
    pub fn usage_without(&self, changed: &BTreeSet<&TreePath>) -> SourceUsage {
        let mut usage = SourceUsage::default();
        self.files.iter().filter(|(path, _)| !changed.contains(path)).for_each(|(_, file)| usage.count(file));
        usage
    }

    /// Moves to the next commit: `removed` files are gone, and `loaded` files are new or changed.
    ///
    /// `refused` stands for all files that exceeded the limits. It is given anew with each commit.
    pub fn update(&mut self, removed: &[TreePath], loaded: Vec<LoadedFile>, refused: Option<LoadedFile>) {
        let (before, mut changed) = (self.desired.clone(), BTreeSet::new());
        for path in removed.iter().chain(loaded.iter().map(|file| &file.path)) {
            for NamedObject { key, .. } in self.files.remove(path).iter().flat_map(|file| &file.objects) {
                self.desired.objects.remove(key);
                self.desired.invalid.remove(key);
                self.places.remove(&(key.clone(), path.clone()));
                changed.insert(key.clone());
            }
        }
        for file in loaded {
            for NamedObject { key, .. } in &file.objects {
                self.places.insert((key.clone(), file.path.clone()));
                changed.insert(key.clone());
            }
            self.files.insert(file.path.clone(), Arc::new(file));
        }
        // An agent conflicts with another agent that is named like its candidate.
        let agents: Vec<ObjectKey> = changed.iter().filter_map(agent_with_candidate).collect();
        changed.extend(agents);
        for object in &changed {
            self.update_object(object);
        }
        self.update_workloads(&before, &mut changed);
        self.refused = refused;
        self.desired.unbuilt = self.files.values().filter(|it| it.marks_unbuilt).map(|it| it.path.clone()).collect();
        self.update_unreadable();
        self.content_users.update(&mut self.desired, &before, &changed);
        self.update_diagnostics();
    }

    /// The unreadable files whose earlier versions are not read yet.
    pub fn without_history(&self) -> Vec<TreePath> {
        let files = self.files.values().filter(|file| file.may_hide_objects && file.history == FileHistory::NotRead);
        files.map(|file| file.path.clone()).collect()
    }

    /// Sets the objects that unreadable files may contain. `None`: they cannot be found out.
    pub fn set_history(&mut self, files: BTreeMap<TreePath, Option<BTreeSet<ObjectKey>>>) {
        for (path, objects) in files {
            let Some(file) = self.files.get_mut(&path).map(Arc::make_mut) else { continue };
            file.history =
                objects.map_or(FileHistory::Unknown, |objects| FileHistory::Objects(objects.into_iter().collect()));
        }
        let before = self.desired.clone();
        self.update_unreadable();
        self.content_users.update(&mut self.desired, &before, &BTreeSet::new());
        self.update_diagnostics();
    }

    /// Finds the objects that unreadable files hold.
    fn update_unreadable(&mut self) {
        let has_manifest = |key: &ObjectKey| self.files_of(key).next().is_some();
        let mut invalid = self.desired.invalid.clone();
        for key in self.desired.held.keys().filter(|key| !has_manifest(key)) {
            invalid.remove(key);
        }
        let mut held = OrdMap::new();
        let mut unreadable = BTreeMap::new();
        for file in self.files.values().map(AsRef::as_ref).chain(&self.refused).filter(|file| file.may_hide_objects) {
            if let FileHistory::Objects(keys) = &file.history {
                held.extend(keys.iter().filter(|key| !has_manifest(key)).map(|key| (key.clone(), file.path.clone())));
            }
            unreadable.extend(file.history.why_unknown().map(|why| (file.path.clone(), why)));
        }
        invalid.extend(held.keys().cloned());
        (self.desired.invalid, self.desired.held, self.desired.unreadable) = (invalid, held, unreadable);
    }

    /// Decides whether an object is valid.
    fn update_object(&mut self, object: &ObjectKey) {
        let found = self.find(object);
        let valid = match found[..] {
            [(_, NamedObject { key, manifest: Some(manifest), .. })] if !self.has_conflict(key, manifest) => {
                Some(Arc::clone(manifest))
            }
            _ => None,
        };
        let keys: Vec<ObjectKey> = found.iter().map(|(_, object)| object.key.clone()).collect();
        for key in keys {
            if let Some(manifest) = &valid {
                self.desired.invalid.remove(&key);
                self.desired.objects.insert(key, Arc::clone(manifest));
            } else {
                self.desired.objects.remove(&key);
                self.desired.invalid.insert(key);
            }
        }
    }

    /// The files with manifests of an object.
    fn files_of(&self, object: &ObjectKey) -> impl Iterator<Item = &LoadedFile> {
        let places =
            self.places.range((object.clone(), TreePath::new(""))..).take_while(move |(other, _)| other == object);
        places.filter_map(|(_, path)| self.files.get(path).map(AsRef::as_ref))
    }

    /// All manifests of an object, by file and position.
    fn find(&self, object: &ObjectKey) -> Vec<(&LoadedFile, &NamedObject)> {
        let mut found = Vec::new();
        for file in self.files_of(object) {
            let first = file.objects.partition_point(|other| other.key < *object);
            let same = file.objects[first..].iter().take_while(|other| other.key == *object);
            found.extend(same.map(|other| (file, other)));
        }
        found.sort_by(|a, b| (&a.0.path, a.1.name_at).cmp(&(&b.0.path, b.1.name_at)));
        found
    }

    /// Whether `key` is an agent with a rollout whose candidate has the name of another agent.
    fn has_conflict(&self, key: &ObjectKey, manifest: &Manifest) -> bool {
        key.kind == Kind::AGENT_RUNTIME
            && self.files_of(&agent_named_like_candidate(key)).next().is_some()
            && manifest.object().at("/spec/rollout").is_some()
    }

    fn update_diagnostics(&mut self) {
        let files = self.files.values().map(AsRef::as_ref).chain(&self.refused);
        let mut diagnostics: Vec<Diagnostic> = files.flat_map(|file| file.diagnostics.iter().cloned()).collect();
        diagnostics.retain(|diagnostic| !self.workloads.allows(diagnostic));
        diagnostics.extend(self.workloads.errors().cloned());
        for key in &self.desired.invalid {
            match &self.find(key)[..] {
                [(file, object)] if object.manifest.is_some() => {
                    if let Some((other_file, other)) = self.find(&agent_named_like_candidate(key)).first() {
                        diagnostics.push(conflict(file, object, other_file, other));
                    }
                }
                [_] => {}
                found => diagnostics.extend(duplicates(found)),
            }
        }
        diagnostics.sort();
        diagnostics.dedup();
        self.desired.diagnostics = diagnostics;
    }
}

/// The agent whose candidate has the name of the agent `other`.
fn agent_with_candidate(other: &ObjectKey) -> Option<ObjectKey> {
    let name = candidate_of(&other.name).filter(|_| other.kind == Kind::AGENT_RUNTIME)?;
    Some(ObjectKey::new(other.kind.clone(), &other.namespace, name))
}

fn agent_named_like_candidate(agent: &ObjectKey) -> ObjectKey {
    ObjectKey::new(Kind::AGENT_RUNTIME, &agent.namespace, candidate_deployment(&agent.name))
}

fn location(file: &LoadedFile, object: &NamedObject) -> String {
    format!("{}:{}:{}", file.path, object.name_at.line, object.name_at.column)
}

fn name_error(file: &LoadedFile, object: &NamedObject, rule: CheckRule, message: String) -> Diagnostic {
    Diagnostic {
        file: file.path.clone(),
        object: Some(object.key.clone()),
        snippet: object.name_snippet.clone(),
        ..Diagnostic::new(object.name_at, rule, "metadata.name", message)
    }
}

/// Errors for several manifests of one object. None of them is applied.
fn duplicates(found: &[(&LoadedFile, &NamedObject)]) -> impl Iterator<Item = Diagnostic> {
    // Each error names the others, so their number is limited.
    const MAX_ERRORS: usize = 10;
    found.iter().enumerate().take(MAX_ERRORS).map(|(i, (file, object))| {
        let others =
            found.iter().enumerate().filter(|(j, _)| *j != i).map(|(_, (file, object))| location(file, object));
        let mut others: Vec<String> = others.take(MAX_ERRORS).collect();
        if found.len() - 1 > MAX_ERRORS {
            others.push(format!("{} other places", found.len() - 1 - MAX_ERRORS));
        }
        let message = format!("duplicate {}, also in {}; none is applied", object.key, others.join(" and "));
        name_error(file, object, CheckRule::Duplicate, message).hint("remove all but one")
    })
}

/// The error for an agent whose candidate has the name of the agent `other`.
fn conflict(file: &LoadedFile, object: &NamedObject, other_file: &LoadedFile, other: &NamedObject) -> Diagnostic {
    let (name, location) = (&other.key.name, location(other_file, other));
    let message = format!("duplicate Deployment name {name:?}: this agent's candidate and the agent in {location}");
    name_error(file, object, CheckRule::Conflict, message).hint("rename one of them, or remove `spec.rollout` here")
}
