//! The cluster and the repository at the moment when Serin stopped, as readable files.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt as _;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serin_base::ids::{BranchName, CommitSha, TreePath};
use serin_base::object::{Apply, Expect, FieldManager, Kind, Object, Part};
use serin_cluster::Cluster;
use serin_controller::simulation::Simulation;
use serin_git::{Author, NewCommit, Publication, PublishOutcome, Repository};
use serin_io::clock::Clock;
use serin_manifest::apply::owned_fields;

pub(super) const STATUS_BRANCH: &str = "serin/status/simulation";

/// What a release leaves behind.
pub(super) struct Snapshot {
    /// The fields that Serin has written.
    objects: Vec<Object>,
    git: Git,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Git {
    /// When Serin stopped.
    stopped_at: Timestamp,
    /// The config branch.
    commits: Vec<Commit>,
    /// The files of the status branch.
    status_branch: BTreeMap<TreePath, String>,
}

#[derive(Serialize, Deserialize)]
struct Commit {
    sha: CommitSha,
    author: String,
    email: String,
    at: Timestamp,
    message: String,
    /// The changed files.
    files: BTreeMap<TreePath, String>,
}

impl Snapshot {
    pub(super) fn of(simulation: &Simulation, kinds: &[Kind]) -> Self {
        let objects = simulation.cluster.all_objects();
        let objects = objects
            .iter()
            .filter(|object| kinds.contains(&object.kind()) && is_of_serin(object))
            .map(|object| written(object));
        let repository = &simulation.repository;
        let text = |bytes: &Arc<[u8]>| String::from_utf8(bytes.to_vec()).unwrap();
        let commits = repository.log(&simulation.branch).into_iter().rev().map(|commit| {
            let before = commit.parent.map(|parent| repository.files(&parent)).unwrap_or_default();
            let files = repository.files(&commit.sha);
            let changed = files.iter().filter(|(path, text)| before.get(*path) != Some(*text));
            Commit {
                sha: commit.sha,
                author: commit.author.name,
                email: commit.author.email,
                at: commit.at,
                message: commit.message,
                files: changed.map(|(path, bytes)| (path.clone(), text(bytes))).collect(),
            }
        });
        let status = repository.files(&repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap());
        let git = Git {
            stopped_at: simulation.clock.now(),
            commits: commits.collect(),
            status_branch: status.iter().map(|(path, bytes)| (path.clone(), text(bytes))).collect(),
        };
        Self { objects: objects.collect(), git }
    }

    pub(super) fn to_files(&self) -> [(&'static str, String); 2] {
        let objects: Vec<String> =
            self.objects.iter().map(|object| serde_saphyr::to_string(object.fields()).unwrap()).collect();
        [("cluster.yaml", objects.join("---\n")), ("git.yaml", serde_saphyr::to_string(&self.git).unwrap())]
    }

    pub(super) fn read(directory: &Path) -> Self {
        let read = |name| std::fs::read_to_string(directory.join(name)).unwrap();
        let objects: Vec<Value> = serde_saphyr::from_multiple(&read("cluster.yaml")).unwrap();
        let objects = objects.into_iter().map(|object| Object::from_value(object).unwrap()).collect();
        Self { objects, git: serde_saphyr::from_str(&read("git.yaml")).unwrap() }
    }

    pub(super) fn stopped_at(&self) -> Timestamp {
        self.git.stopped_at
    }

    /// Fills an empty cluster and an empty repository.
    pub(super) fn restore(&self, simulation: &Simulation) {
        for object in &self.objects {
            let status = object.at("/status").map(|_| Part::Status);
            for part in [Part::Main].into_iter().chain(status) {
                let live = simulation.cluster.live(&object.key());
                let apply = Apply {
                    object: object.clone(),
                    manager: manager(object),
                    expect: Expect::of(live.as_deref()),
                    part,
                };
                simulation.cluster.apply(&apply).now_or_never().unwrap().unwrap();
            }
        }
        for object in &self.objects {
            simulation.cluster.set_identity(&object.key(), &object.uid().unwrap(), object.generation());
        }
        let commits = self.git.commits.iter().map(|commit| NewCommit {
            message: commit.message.clone(),
            author: Author { name: commit.author.clone(), email: commit.email.clone() },
            at: commit.at,
            edits: edits(&commit.files),
        });
        let shas: Vec<CommitSha> = self.git.commits.iter().map(|commit| commit.sha.clone()).collect();
        assert_eq!(publish(simulation, simulation.branch.clone(), commits.collect()), shas);
        let status = NewCommit {
            message: "Status".to_owned(),
            author: Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() },
            at: self.git.stopped_at,
            edits: edits(&self.git.status_branch),
        };
        publish(simulation, BranchName::new(STATUS_BRANCH), vec![status]);
    }
}

fn edits(files: &BTreeMap<TreePath, String>) -> BTreeMap<TreePath, Option<Vec<u8>>> {
    files.iter().map(|(path, text)| (path.clone(), Some(text.clone().into_bytes()))).collect()
}

fn publish(simulation: &Simulation, branch: BranchName, commits: Vec<NewCommit>) -> Vec<CommitSha> {
    let publication = Publication { branch, expected_tip: None, commits };
    match simulation.repository.publish(&publication).now_or_never().unwrap() {
        Ok(PublishOutcome::Published(shas)) => shas,
        other => panic!("{other:?}"),
    }
}

/// Whether Serin has written any field of an object.
pub(super) fn is_of_serin(live: &Object) -> bool {
    let entries = live.at("/metadata/managedFields").and_then(Value::as_array);
    entries.into_iter().flatten().any(|entry| entry["manager"].as_str().unwrap().starts_with("serin-"))
}

/// Who applies an object: objects from git name their source.
fn manager(object: &Object) -> FieldManager {
    if object.annotation("serin.dev/tracking").is_some() { FieldManager::Sync } else { FieldManager::Rollout }
}

/// The fields that Serin has written, and the identity of the object. Of all statuses, Serin only
/// reads that of the AgentRollout.
fn written(live: &Object) -> Object {
    let mut object = owned_fields(live, manager(live), Part::Main);
    object.set(&["metadata", "uid"], live.text("/metadata/uid").unwrap());
    object.set(&["metadata", "generation"], live.generation());
    if let Some(status) = live.at("/status").filter(|_| live.is_of(&Kind::AGENT_ROLLOUT)) {
        object.set(&["status"], status.clone());
    }
    object
}
