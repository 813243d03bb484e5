//! The manifests that a cluster has now.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::cli::common::connect::{connect, connection, with_cluster_timeout};
use crate::cli::common::live_objects::LiveObjects;
use crate::cli::exit::Failure;
use crate::cli::preview::source::{KnownAgents, PreviewedSource};
use serin_api::names::{
    APPLIED_ANNOTATION, CONTENT_ANNOTATION, EDIT_ANNOTATION, INSTALLATION_ANNOTATION, PODS_ANNOTATION, SOURCE_LABEL,
    TRACKING_ANNOTATION,
};
use serin_api::version::{Edit, FIELDS};
use serin_api::workload::{VersionSource, WORKLOAD};
use serin_base::ids::{BranchName, TreePath};
use serin_base::object::{FieldManager, Kind, Object, ObjectKey, Part};
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::settings::{Environment, GivenSettings, SourceOptions};
use serin_git::simulated::SimulatedRepository;
use serin_git::{Repository, Revision};
use serin_io::clock::{Clock, SystemClock};
use serin_manifest::apply::{owned_fields, tracked_by};
use serin_report::view::agent_views;

/// What a source has applied to a cluster, as a repository, and what happens to its agents.
pub(super) struct LiveManifests {
    pub(super) repository: Arc<dyn Repository>,
    pub(super) agents: KnownAgents,
    /// What the user may not read.
    pub(super) notes: Vec<String>,
}

impl LiveManifests {
    /// Reads the live objects that a sync of `loaded` compares. Changes nothing.
    pub(super) async fn read(
        loaded: &LoadedCommit,
        source: &PreviewedSource,
        given: &GivenSettings,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let options = &source.options;
        let live = with_cluster_timeout(async {
            let server = connect(&connection(given, environment)).await?;
            let kinds = [Kind::AGENT_ROLLOUT, Kind::DEPLOYMENT];
            LiveObjects::read(&server, loaded, &options.rules.namespaces, kinds).await
        })
        .await?;
        let owner = live.owner(&loaded.desired).filter(|_| !source.is_named);
        let owner = owner.unwrap_or(options.name.as_str()).to_owned();
        let LiveObjects { objects: live, notes } = live;
        let applied = live.iter().filter(|object| tracked_by(object) == Some(owner.as_str()));
        let files = applied.map(|object| (path_of(&object.key(), options), Some(manifest_of(object))));

        let branch = BranchName::new("live");
        let repository = SimulatedRepository::new("the cluster", Revision::Branch(branch.clone()));
        repository.person("Serin").commit(&branch, files.collect(), "the live objects");
        let (now, mut agents) = (SystemClock.now(), KnownAgents::default());
        let live_agents = live.iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME)).cloned().collect::<Vec<_>>();
        for view in agent_views(&live_agents, &live, now) {
            let agent = view.status.agent.clone();
            let is_paused = view.status.rollout.as_ref().is_some_and(|rollout| rollout.is_paused);
            if let Some(end) = view.pause_ends_at.filter(|_| is_paused) {
                agents.pauses.insert(agent.clone(), end.duration_since(now));
            }
            agents.statuses.insert(agent, view.status);
        }
        Ok(Self { repository: Arc::new(repository), agents, notes })
    }
}

fn path_of(key: &ObjectKey, options: &SourceOptions) -> TreePath {
    let ObjectKey { kind, namespace, name } = key;
    TreePath::new(format!("{}/{}-{namespace}-{name}.json", options.root, kind.kind.to_lowercase()))
}

/// The manifest in git that Serin has applied.
fn manifest_of(live: &Object) -> Vec<u8> {
    let mut applied = owned_fields(live, FieldManager::Sync, Part::Main);
    if let Some(edit) = Edit::of(live) {
        edit.version.write(&mut applied, &FIELDS);
        if !edit.waits {
            applied.merge(&json!({"spec": {"rollout": {"candidate": null}}}));
        }
    }
    if VersionSource::of(live) == VersionSource::Cluster {
        applied.merge(&json!({"spec": {WORKLOAD: null}}));
    }
    for annotation in [
        TRACKING_ANNOTATION,
        APPLIED_ANNOTATION,
        EDIT_ANNOTATION,
        INSTALLATION_ANNOTATION,
        PODS_ANNOTATION,
        CONTENT_ANNOTATION,
    ] {
        applied.remove_annotation(annotation);
    }
    if let Some(metadata) = applied.fields_mut().get_mut("metadata").and_then(Value::as_object_mut) {
        let labels = metadata.get_mut("labels").and_then(Value::as_object_mut);
        let is_empty = labels.is_some_and(|labels| labels.remove(SOURCE_LABEL).is_some() && labels.is_empty());
        if is_empty {
            metadata.remove("labels");
        }
    }
    serde_json::to_vec(applied.fields()).unwrap_or_default()
}
