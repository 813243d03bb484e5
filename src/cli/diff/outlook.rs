//! What the rollout engine would do with an agent after a sync.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use jiff::Timestamp;
use serde_json::Value;

use crate::cli::diff::input::DiffInput;
use serin_api::names::{APPLIED_ANNOTATION, APPLIED_BY_ANNOTATION};
use serin_api::version::Edit;
use serin_api::version::content::VersionContent;
use serin_api::workload::stable_name;
use serin_api::{AgentRuntime, Version};
use serin_base::ids::SourceName;
use serin_base::object::{Kind, Object, ObjectKey, Part};
use serin_base::text::counted;
use serin_cluster::{Cluster, ClusterError, ClusterReader};
use serin_controller::reconcile::PassError;
use serin_controller::reconcile::agent::credential_digests::CredentialDigests;
use serin_controller::reconcile::agent::observe::observe;
use serin_controller::reconcile::all_of;
use serin_controller::reconcile::daemon::serve::workload_settings;
use serin_controller::reconcile::sources::LoadedCommit;
use serin_controller::reconcile::sync::synced_kinds;
use serin_engine::engine::{Evaluation, evaluate};
use serin_engine::facts::Fact;
use serin_engine::input::world::World;
use serin_engine::routing::istio::mesh::is_mesh;
use serin_engine::state::recorded::RolloutState;
use serin_engine::{AgentOrigin, ClusterManifest, DecisionProgress, GitView, ManifestStatus, Write};
use serin_manifest::apply::with_omitted_fields;
use serin_manifest::decision::RollbackReason;
use serin_manifest::decision::by_hand::title;
use serin_workload::MeshUse;

/// The cluster as it will be after a sync.
pub(super) struct ClusterAfterSync<'a> {
    cluster: &'a dyn Cluster,
    /// The manifests, and the live objects without one.
    objects: BTreeMap<ObjectKey, Arc<Object>>,
    /// The kinds of which `objects` has all.
    kinds: BTreeSet<Kind>,
}

impl<'a> ClusterAfterSync<'a> {
    /// `live` are the current objects of all kinds in git.
    pub(super) fn new(
        cluster: &'a dyn Cluster,
        live: &[Arc<Object>],
        loaded: &LoadedCommit,
        source: &SourceName,
    ) -> Self {
        let mut objects: BTreeMap<ObjectKey, Arc<Object>> =
            live.iter().map(|object| (object.key(), Arc::clone(object))).collect();
        for (key, manifest) in &loaded.desired.objects {
            // The engine creates the objects of a `workloadRef`.
            if manifest.object().annotation(APPLIED_BY_ANNOTATION).is_none() {
                objects.entry(key.clone()).or_insert_with(|| manifest.object());
            }
            for item in key.as_agent().map(|_| VersionContent::of_all_versions(&manifest.object())).unwrap_or_default()
            {
                if let Some(original) = loaded.with_content(&item) {
                    objects.entry(item.copy_key()).or_insert_with(|| Arc::new(item.copy_of(&original, source)));
                }
            }
        }
        Self { cluster, objects, kinds: synced_kinds(loaded) }
    }
}

#[async_trait]
impl ClusterReader for ClusterAfterSync<'_> {
    async fn get(&self, key: &ObjectKey) -> Result<Option<Arc<Object>>, ClusterError> {
        if let Some(object) = self.objects.get(key) {
            return Ok(Some(Arc::clone(object)));
        }
        match self.cluster.get(key).await {
            // Few people may read these kinds, and without them the outlook only misses name
            // conflicts.
            Err(ClusterError::Forbidden { kind, .. })
                if [Kind::SERVICE_ACCOUNT, Kind::ROLE, Kind::ROLE_BINDING].contains(&kind) =>
            {
                Ok(None)
            }
            found => found,
        }
    }

    async fn list(&self, kind: &Kind, namespace: Option<&str>) -> Result<Vec<Arc<Object>>, ClusterError> {
        if !self.kinds.contains(kind) {
            return self.cluster.list(kind, namespace).await;
        }
        let is_listed = |key: &ObjectKey| key.kind == *kind && namespace.is_none_or(|name| key.namespace == name);
        Ok(self.objects.iter().filter(|(key, _)| is_listed(key)).map(|(_, object)| Arc::clone(object)).collect())
    }

    fn is_current(&self, _: &Kind, _: &str) -> bool {
        true
    }

    async fn serves(&self, kind: &Kind) -> Result<bool, ClusterError> {
        self.cluster.serves(kind).await
    }

    fn changes(&self) -> BoxStream<'static, ObjectKey> {
        stream::empty().boxed()
    }
}

/// Runs the engine for one agent and describes what it would do.
pub(super) async fn outlook(
    cluster: &ClusterAfterSync<'_>,
    agent: &Arc<Object>,
    input: &DiffInput,
    now: Timestamp,
) -> Result<String, PassError> {
    let world = world_after_sync(cluster, agent, input, now).await?;
    Ok(describe(&world, &evaluate(&world, now)))
}

/// What the engine would see of one agent.
pub(super) async fn world_after_sync(
    cluster: &ClusterAfterSync<'_>,
    agent: &Arc<Object>,
    input: &DiffInput,
    now: Timestamp,
) -> Result<World, PassError> {
    let key = agent.agent_key();
    let recorded = all_of(cluster, &[ObjectKey::agent_rollout(&key)].into()).await?;
    let state = RolloutState::read(agent, recorded.first().map(AsRef::as_ref))?;
    let mut ancestors = BTreeSet::new();
    for commit in state.commits() {
        if input.contains(commit).await {
            ancestors.insert(commit.clone());
        }
    }
    let manifest = input.loaded.manifest(&key).map(|manifest| ClusterManifest::of(manifest, &state));
    let (manifest, edit) = manifest.map(|manifest| (manifest.object, manifest.edit)).unzip();
    let agent = &manifest.iter().fold(Arc::clone(agent), |agent, manifest| with_omitted_fields(agent, manifest));
    let origin = AgentOrigin::Git(GitView {
        synced: Some(input.loaded.commit.clone()),
        ancestors,
        removals: BTreeMap::new(),
        manifest,
        edit: edit.flatten(),
        manifest_status: ManifestStatus::Valid,
        decision: if input.source.options.rules.decides { DecisionProgress::Idle } else { DecisionProgress::Elsewhere },
    });
    let settings = workload_settings(&input.settings).with_accounts(&input.source.options.rules.service_accounts);
    let mut world =
        observe(cluster, Arc::clone(agent), origin, Arc::new(settings), RolloutState::default(), |_| false).await?;
    if world.found(Kind::NAMESPACE).next().is_none() && state.routing().is_some_and(is_mesh) {
        // The daemon may read the namespace, and this user may not.
        Arc::make_mut(&mut world.settings).mesh = MeshUse::Always;
    }
    // The same push can correct a draft and make it the candidate.
    for content in &mut world.references.pack_contents {
        *content =
            input.loaded.desired.objects.get(&content.key()).map_or_else(|| Arc::clone(content), |it| it.object());
    }
    let providers = world.references.providers.as_deref().unwrap_or_default();
    world.references.credentials = CredentialDigests::default().of_providers(providers, cluster, now).await?;
    world.blockers.freezes = input.loaded.freeze.iter().chain(&input.settings.freeze).cloned().collect();
    Ok(world)
}

fn describe(world: &World, evaluation: &Evaluation) -> String {
    let steps = world.agent.at("/spec/rollout/steps").and_then(|steps| steps.as_array()).map_or(0, Vec::len);
    let facts = evaluation.facts.iter().filter_map(|fact| match fact {
        Fact::Started { title, .. } => Some(format!("starts a rollout of {title} in {}", counted(steps, "step"))),
        Fact::RolledBack { title, reason, .. } => Some(match title_of_next(world, *reason) {
            Some(next) => format!("rolls back {title}, and then starts a rollout of {next}"),
            None => format!("rolls back {title}: {reason}"),
        }),
        Fact::PromotionStarted { .. } => Some("promotes the candidate".to_owned()),
        Fact::StepCompleted { .. } | Fact::Measured { .. } | Fact::AnalysisFailed { .. } | Fact::Promoted { .. } => {
            None
        }
    });
    let mut parts: Vec<String> = facts.collect();
    let report = &evaluation.report;
    if parts.is_empty() && AgentRuntime::read(&world.agent).is_err() {
        parts.push(report.message.clone());
    }
    if parts.is_empty() && report.state.active.is_some() {
        parts.push("continues the current rollout".to_owned());
    }
    let is_withdrawn = |fact: &Fact| matches!(fact, Fact::RolledBack { reason: RollbackReason::Withdrawn, .. });
    if parts.is_empty() || evaluation.facts.iter().any(is_withdrawn) {
        let is_idle = parts.is_empty();
        match (hash_of_stable(world, evaluation), live_hash(world)) {
            (Some(_), None) => parts.push("starts the agent".to_owned()),
            (Some(new), Some(live)) if new != live => {
                parts.push("updates the pods of the stable version, without a rollout".to_owned());
            }
            _ => {}
        }
        parts.extend(report.waiting_for.clone().filter(|_| is_idle));
    }
    if parts.is_empty() {
        parts.extend(failed_condition(evaluation));
    }
    let text = if parts.is_empty() { "does nothing".to_owned() } else { parts.join("; ") };
    match &world.origin {
        AgentOrigin::Git(GitView { edit: Some(edit), .. }) => {
            let stable = Version::of(&world.agent);
            let on_trial = Edit::of(&world.agent).map_or_else(|| stable.clone(), |edit| edit.version);
            format!(
                "git has {}, and stable runs {}: {text}",
                edit.title,
                stable.title_beside(&on_trial, world.agent.namespace())
            )
        }
        AgentOrigin::Git(_) | AgentOrigin::ByHand => text,
    }
}

/// The candidate that replaces the one that is rolled back.
fn title_of_next(world: &World, reason: RollbackReason) -> Option<String> {
    title(&world.agent).filter(|_| reason == RollbackReason::Superseded)
}

/// The first condition that keeps the agent from running.
fn failed_condition(evaluation: &Evaluation) -> Option<String> {
    let status = evaluation.plan.writes().iter().find_map(|action| match &action.write {
        Write::Apply(apply) if apply.part == Part::Status => apply.object.at("/status/conditions"),
        _ => None,
    });
    // No pod is ready yet, so these conditions are always false.
    let has_failed = |condition: &&Value| {
        condition["status"] == "False" && !["Ready", "RolloutActive"].iter().any(|kind| condition["type"] == *kind)
    };
    let found = status?.as_array()?.iter().find(has_failed)?;
    Some(format!("cannot start the agent: {}", found["message"].as_str().unwrap_or_default()))
}

/// The hash of the stable Deployment after the sync, without the number of pods.
fn hash_of_stable(world: &World, evaluation: &Evaluation) -> Option<String> {
    let is_stable = |object: &Object| {
        let key = object.key();
        key.kind == Kind::DEPLOYMENT && key.name == stable_name(&world.agent)
    };
    evaluation.plan.writes().iter().find_map(|action| match &action.write {
        Write::Apply(apply) if is_stable(&apply.object) => {
            Some(apply.object.annotation(APPLIED_ANNOTATION).unwrap_or_default().to_owned())
        }
        _ => None,
    })
}

/// The hash of the stable Deployment now.
fn live_hash(world: &World) -> Option<String> {
    let stable = world.live(&Kind::DEPLOYMENT, &stable_name(&world.agent))?;
    Some(stable.annotation(APPLIED_ANNOTATION).unwrap_or_default().to_owned())
}
