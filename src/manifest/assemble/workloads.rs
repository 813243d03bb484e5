//! Joins the agents with a `workloadRef` and their objects, in an [`Assembly`].

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use super::Assembly;
use crate::api::names::APPLIED_BY_ANNOTATION;
use crate::api::workload::WORKLOAD_KINDS;
use crate::ids::TreePath;
use crate::manifest::diagnostic::{CheckRule, Diagnostic};
use crate::manifest::file::{LoadedFile, Manifest, WorkloadRole};
use crate::manifest::references::about_field;
use crate::manifest::workload::{WorkloadError, complete, find_parts};
use crate::object::{Object, ObjectKey};

/// The result of the last join.
#[derive(Clone, Debug, Default)]
pub(super) struct JoinedWorkloads {
    /// The agents with a `workloadRef`.
    agents: BTreeSet<ObjectKey>,
    /// Their objects, which need no entry in `kinds`.
    parts: BTreeSet<ObjectKey>,
    pub(super) errors: Vec<Diagnostic>,
}

impl JoinedWorkloads {
    /// Whether a diagnostic only says that the kind of an object of an agent is not allowed.
    pub(super) fn allows(&self, diagnostic: &Diagnostic) -> bool {
        diagnostic.is_kind_refused() && diagnostic.object.as_ref().is_some_and(|key| self.parts.contains(key))
    }
}

/// A valid manifest of one of the [`WORKLOAD_KINDS`].
struct PartManifest {
    object: Arc<Object>,
    file: Arc<LoadedFile>,
    line: u32,
    errors: Vec<Diagnostic>,
}

impl Assembly {
    /// Joins all of them again, and adds their agents to the `changed` objects.
    pub(super) fn update_workloads(&mut self, changed: &mut BTreeSet<ObjectKey>) {
        let JoinedWorkloads { mut agents, parts, .. } = mem::take(&mut self.workloads);
        agents.iter().chain(&parts).for_each(|key| self.update_object(key));
        let refers = |key: &ObjectKey| matches!(self.find(key)[..], [(_, it)] if it.role == WorkloadRole::Agent);
        agents = agents.into_iter().chain(changed.iter().cloned()).filter(refers).collect();
        let mut by_namespace = BTreeMap::new();
        for key in &agents {
            let beside = by_namespace.entry(&key.namespace).or_insert_with(|| self.parts_in(&key.namespace));
            self.join(key, beside);
        }
        changed.extend(agents.iter().cloned());
        self.workloads.agents = agents;
    }

    fn parts_in(&self, namespace: &str) -> Vec<PartManifest> {
        let kinds = WORKLOAD_KINDS;
        let keys = kinds.iter().flat_map(|kind| {
            let following = self.places.range((ObjectKey::new(kind.clone(), namespace, ""), TreePath::new(""))..);
            following.map(|(key, _)| key).take_while(move |key| key.kind == *kind && key.namespace == namespace)
        });
        let part = |key| {
            let [(file, object)] = self.find(key)[..] else { return None };
            let WorkloadRole::Part(part) = &object.role else { return None };
            let (manifest, errors) = &**part;
            let file = Arc::clone(self.files.get(&file.path)?);
            Some(PartManifest { object: manifest.object(), file, line: manifest.line, errors: errors.clone() })
        };
        keys.filter_map(part).collect()
    }

    fn join(&mut self, key: &ObjectKey, beside: &[PartManifest]) {
        let Some(manifest) = self.desired.objects.get(key).cloned() else { return };
        let (agent, objects) = (manifest.object(), Vec::from_iter(beside.iter().map(|part| &*part.object)));
        let (found, mut errors) = (find_parts(&agent, &objects), Vec::new());
        let is_found = |part: &&PartManifest| found.iter().flatten().any(|it| it.is_named_by(&part.object.key()));
        for PartManifest { object, file, line, errors: of_part } in beside.iter().filter(is_found) {
            let about_agent =
                |it: &Diagnostic| Diagnostic { file: file.path.clone(), object: Some(key.clone()), ..it.clone() };
            errors.extend(of_part.iter().map(about_agent));
            let mut marked = Object::clone(object);
            marked.set(&["metadata", "annotations", APPLIED_BY_ANNOTATION], agent.name());
            self.desired.invalid.remove(&object.key());
            self.desired.objects.insert(object.key(), Arc::new(Manifest::new(marked, file.path.clone(), *line)));
            self.workloads.parts.insert(object.key());
        }
        match found.and_then(|parts| complete(&agent, &parts)) {
            Ok(agent) if errors.is_empty() => {
                self.desired
                    .objects
                    .insert(key.clone(), Arc::new(Manifest::new(agent, manifest.file.clone(), manifest.line)));
                return;
            }
            Err(WorkloadError { field, message, hint }) if errors.is_empty() => {
                errors.push(about_field(key, &manifest, CheckRule::InvalidField, field, message).hint(hint));
            }
            Ok(_) | Err(_) => {}
        }
        self.workloads.errors.extend(errors);
        self.desired.objects.remove(key);
        self.desired.invalid.insert(key.clone());
    }
}
