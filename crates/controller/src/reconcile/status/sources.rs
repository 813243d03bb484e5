//! Publishes the state of the sources for people who cannot read the log: in a ConfigMap beside
//! the Lease, in `/readyz`, in a metric and on the status branch. Nothing reads it back.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::reconcile::leader::Leading;
use crate::reconcile::memory::applied::record_of;
use crate::reconcile::sources::{MAX_NAMED, Source};
use crate::reconcile::{Controller, PassError, Task};
use serin_api::names::{ABANDONED_KEY, SOURCES_LABEL, sources_config};
use serin_base::object::{Apply, Expect, FieldManager, Kind, Object, ObjectKey, Part};
use serin_engine::input::freeze::active_freeze;
use serin_manifest::Namespaces;
use serin_manifest::apply::owned_fields;
use serin_report::applied::SourceRecord;
use serin_report::{FormatVersion, SourceStatus, SourcesStatus, UnappliedManifest};

impl Controller {
    /// What people should know about the sources.
    pub(crate) fn sources_status(&self) -> SourcesStatus {
        let failures = self.failures.shown();
        SourcesStatus {
            version: FormatVersion,
            namespaces: match &self.options.namespaces {
                Namespaces::Any => Vec::new(),
                Namespaces::Only(names) => names.clone(),
            },
            sources: self.sources.iter().map(|source| self.source_status(source, &failures)).collect(),
        }
    }

    /// The state of a source, with the `failures` of its tasks.
    fn source_status(&self, source: &Source, failures: &[(Task, String)]) -> SourceStatus {
        let mut status = source.status();
        status.freeze = active_freeze(&self.freezes(Some(source)), self.clock.now());
        for (task, why) in failures.iter().filter(|(task, _)| self.is_task_of(source, task)) {
            match task {
                Task::Agent(_) if status.not_applied.len() >= MAX_NAMED => {}
                Task::Agent(agent) => {
                    status.not_applied.push(UnappliedManifest { agent: Some(agent.clone()), message: why.clone() });
                }
                // The outage of a git server is said once.
                Task::Fetch(_) | Task::Publish(_) | Task::Status(_) | Task::Requests(_) | Task::Announce(_)
                    if status.fetch_failure.is_some() => {}
                _ => {
                    status.problem.get_or_insert_with(|| why.clone());
                }
            }
        }
        status
    }

    /// The problems of a source, for its status branch. Leaves out a failure to write that branch,
    /// because it is over once the write succeeds.
    pub(super) fn problems_for_branch(&self, source: &Source) -> Vec<String> {
        let mut failures = self.failures.shown();
        failures.retain(|(task, _)| !matches!(task, Task::Status(_)));
        let status = self.source_status(source, &failures);
        status.problems().map(|problem| format!("source {}: {problem}", status.name)).collect()
    }

    /// Updates what `/readyz` and the metrics say about a source.
    pub(crate) fn show_problems(&self, source: &Source) {
        let status = self.source_status(source, &self.failures.shown());
        let count = usize::from(status.problem.is_some()) + status.not_applied.len() + status.more_not_applied;
        self.metrics.problems.set_of_source(&status.name, count);
        source.update_summary(status.problems().next());
    }

    /// The task that updates the status branch, if the problems of a source have changed.
    pub(crate) fn write_new_problems(&self, source: &Source) -> Option<(Task, Timestamp)> {
        let problems = self.problems_for_branch(source);
        let is_new = std::mem::replace(&mut *source.known_problems.lock(), problems.clone()) != problems;
        let (writer, at) = self.status.branches.next_write(source, self.clock.now()).filter(|_| is_new)?;
        Some((Task::Status(writer), at))
    }

    /// Writes the ConfigMap if the state differs from what was `published` last.
    pub(crate) async fn publish_sources(
        &self,
        leading: &Leading,
        lease: &ObjectKey,
        published: &mut Option<SourcesStatus>,
    ) -> Result<(), PassError> {
        let status = self.sources_status();
        if published.as_ref() == Some(&status) {
            return Ok(());
        }
        let key = ObjectKey::new(Kind::CONFIG_MAP, &lease.namespace, sources_config(&lease.name));
        let mut object = Object::bare(&key);
        object.set(&["metadata", "labels", SOURCES_LABEL.0], SOURCES_LABEL.1);
        object.set(&["data", SourcesStatus::KEY], status.to_yaml());
        let records = self.sources.iter().map(|source| (source.options.name.as_str(), json!(record_of(source, None))));
        object.set(&["data", SourceRecord::KEY], records.collect::<Value>().to_string());
        let live = self.cluster.get(&key).await?;
        if live.as_ref().is_none_or(|live| live.at("/data") != object.at("/data")) {
            let expect = Expect::of(live.as_deref());
            let write = Apply { object, manager: FieldManager::Rollout, expect, part: Part::Main };
            self.cluster.as_leader(leading)?.apply(&write).await?;
        }
        *published = Some(status);
        Ok(())
    }

    /// Without leader election, marks the ConfigMap that this installation has published with it.
    /// `serin status` would take the old Lease for an outage. A later renewal outdates the mark.
    pub(crate) async fn abandon_published_sources(&self, leading: &Leading) -> Result<(), PassError> {
        // No two installations watch the same namespaces.
        let watched = self.sources_status().namespaces;
        for live in self.cluster.list_labelled(&Kind::CONFIG_MAP, None, SOURCES_LABEL).await? {
            let status = live.at("/data").and_then(|data| SourcesStatus::from_yaml(data[SourcesStatus::KEY].as_str()?));
            if status.is_some_and(|status| status.namespaces == watched) {
                let mut object = owned_fields(&live, FieldManager::Rollout, Part::Main);
                object.set(&["data", ABANDONED_KEY], self.clock.now().to_string());
                let expect = Expect::of(Some(&live));
                let write = Apply { object, manager: FieldManager::Rollout, expect, part: Part::Main };
                self.cluster.as_leader(leading)?.apply(&write).await?;
            }
        }
        Ok(())
    }
}
