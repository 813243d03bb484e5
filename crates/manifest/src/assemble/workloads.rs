//! Joins the agents with a `workloadRef` and their objects, in an [`Assembly`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use super::{Assembly, Desired};
use crate::file::{LoadedFile, Manifest, WorkloadRole, about_field};
use crate::syntax::{CheckRule, Diagnostic};
use crate::workload::{DeploymentLinks, WorkloadError, complete, find_parts, has_same_links};
use serin_api::names::APPLIED_BY_ANNOTATION;
use serin_api::workload::WORKLOAD_KINDS;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};

/// The results of the joins.
#[derive(Clone, Debug, Default)]
pub(super) struct JoinedWorkloads {
    /// The agents with a `workloadRef`, each with its errors.
    agents: OrdMap<ObjectKey, Vec<Diagnostic>>,
    /// Their objects, which need no entry in `kinds`, each with its agent.
    parts: OrdMap<ObjectKey, ObjectKey>,
}

impl JoinedWorkloads {
    /// Whether a diagnostic only says that the kind of an object of an agent is not allowed.
    pub(super) fn allows(&self, diagnostic: &Diagnostic) -> bool {
        diagnostic.is_kind_refused() && diagnostic.object.as_ref().is_some_and(|key| self.parts.contains_key(key))
    }

    pub(super) fn errors(&self) -> impl Iterator<Item = &Diagnostic> {
        self.agents.values().flatten()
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
    /// Joins each agent with its objects again if the `changed` objects can affect it, and adds
    /// these agents to `changed`. `before` is the previous commit.
    pub(super) fn update_workloads(&mut self, before: &Desired, changed: &mut BTreeSet<ObjectKey>) {
        let mut agents = self.affected_agents(before, changed);
        let parts =
            self.workloads.parts.iter().filter(|(_, agent)| agents.contains(*agent)).map(|(key, _)| key.clone());
        for key in agents.iter().cloned().chain(parts).collect::<Vec<_>>() {
            if self.workloads.agents.remove(&key).is_some() || self.workloads.parts.remove(&key).is_some() {
                self.update_object(&key);
            }
        }
        agents.retain(|key| matches!(self.find(key)[..], [(_, it)] if it.role == WorkloadRole::Agent));
        for agents in Vec::from_iter(&agents).chunk_by(|a, b| a.namespace == b.namespace) {
            let parts = self.parts_in(&agents[0].namespace);
            let links = DeploymentLinks::among(&Vec::from_iter(parts.values().map(|part| &*part.object)));
            for &key in agents {
                let errors = self.join(key, &parts, &links);
                self.workloads.agents.insert(key.clone(), errors);
            }
        }
        changed.extend(agents);
    }

    /// An edit that leaves an object with its agent, such as a new image, affects only that agent.
    /// After any other change, each agent in the namespace may have other objects.
    fn affected_agents(&self, before: &Desired, changed: &BTreeSet<ObjectKey>) -> BTreeSet<ObjectKey> {
        let mut agents: BTreeSet<&ObjectKey> = changed.iter().filter(|key| key.kind == Kind::AGENT_RUNTIME).collect();
        let mut namespaces = BTreeSet::new();
        for key in changed.iter().filter(|key| WORKLOAD_KINDS.contains(&key.kind)) {
            let stays = || Some(has_same_links(&before.objects.get(key)?.object(), &self.part(key)?.object));
            match self.workloads.parts.get(key).filter(|_| stays() == Some(true)) {
                Some(agent) => agents.insert(agent),
                None => namespaces.insert(&key.namespace),
            };
        }
        let beside = self.workloads.agents.keys().filter(|agent| namespaces.contains(&agent.namespace));
        agents.into_iter().chain(beside).cloned().collect()
    }

    fn parts_in(&self, namespace: &str) -> BTreeMap<ObjectKey, PartManifest> {
        let kinds = WORKLOAD_KINDS;
        let keys = kinds.iter().flat_map(|kind| {
            let onwards = self.places.range((ObjectKey::new(kind.clone(), namespace, ""), TreePath::new(""))..);
            onwards.map(|(key, _)| key).take_while(move |key| key.kind == *kind && key.namespace == namespace)
        });
        keys.filter_map(|key| Some((key.clone(), self.part(key)?))).collect()
    }

    fn part(&self, key: &ObjectKey) -> Option<PartManifest> {
        let [(file, object)] = self.find(key)[..] else { return None };
        let WorkloadRole::Part(part) = &object.role else { return None };
        let (manifest, errors) = &**part;
        let file = Arc::clone(self.files.get(&file.path)?);
        Some(PartManifest { object: manifest.object(), file, line: manifest.line, errors: errors.clone() })
    }

    /// Returns why the agent is invalid.
    fn join(
        &mut self,
        key: &ObjectKey,
        parts: &BTreeMap<ObjectKey, PartManifest>,
        links: &DeploymentLinks<'_>,
    ) -> Vec<Diagnostic> {
        let Some(manifest) = self.desired.objects.get(key).cloned() else { return Vec::new() };
        let agent = manifest.object();
        let (found, mut errors) = (find_parts(&agent, links), Vec::new());
        for PartManifest { object, file, line, errors: of_part } in found.iter().flatten().map(|it| &parts[&it.key()]) {
            let about_agent =
                |it: &Diagnostic| Diagnostic { file: file.path.clone(), object: Some(key.clone()), ..it.clone() };
            errors.extend(of_part.iter().map(about_agent));
            let mut marked = Object::clone(object);
            marked.set(&["metadata", "annotations", APPLIED_BY_ANNOTATION], agent.name());
            self.desired.invalid.remove(&object.key());
            self.desired.objects.insert(object.key(), Arc::new(Manifest::new(marked, file.path.clone(), *line)));
            self.workloads.parts.insert(object.key(), key.clone());
        }
        match found.and_then(|parts| complete(&agent, &parts)) {
            Ok(agent) if errors.is_empty() => {
                self.desired
                    .objects
                    .insert(key.clone(), Arc::new(Manifest::new(agent, manifest.file.clone(), manifest.line)));
                return errors;
            }
            Err(WorkloadError { field, message, hint }) if errors.is_empty() => {
                errors.push(about_field(key, &manifest, CheckRule::InvalidField, field, message).hint(hint));
            }
            Ok(_) | Err(_) => {}
        }
        self.desired.objects.remove(key);
        self.desired.invalid.insert(key.clone());
        errors
    }
}
