//! Syncs a source: compares its manifests with the cluster, applies what differs, and queues a pass
//! for each agent that differs.

pub mod apply_manifest;
mod copies;
mod hand_over;
mod in_use;
pub mod live_reader;
pub mod policies;
mod suspended;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::SignedDuration;

use crate::reconcile::fetch::{agents_among, agents_of};
use crate::reconcile::leader::Leading;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::apply_manifest::Applied;
use crate::reconcile::sync::live_reader::{LiveReader, PARTLY_WATCHED, of_unused_kinds};
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::{SyncVerb, event};
use serin_api::names::OMITTED_FIELDS_ANNOTATION;
use serin_api::workload::VersionSource;
use serin_base::ids::{AgentKey, SourceName};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterError;
use serin_engine::routing::owned_fields::RoutedFields;
use serin_engine::rules::on_edit::{ClusterManifest, rolls_out_edits};
use serin_engine::state::recorded::RolloutState;
use serin_manifest::apply::ownership::SourceViews;
use serin_manifest::apply::plan::{KeptFields as _, plan_sync};
use serin_manifest::apply::{Prune, SkippedObject, SyncPlan, with_omitted_fields};
use serin_manifest::workload::followed::rejoin;

/// How long until a write that the API server refused is tried again. A CRD, a namespace or a role
/// may exist by then.
pub(super) const REFUSED_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// How long until a sync is repeated after some requests got no answer.
const NO_ANSWER_RETRY: SignedDuration = SignedDuration::from_secs(5);

/// How many live objects are read into memory at once.
const CHUNK_SIZE: usize = 500;

impl Controller {
    /// Applies what differs between a source and the cluster, and queues the agents that differ.
    pub(super) async fn sync(&self, leading: &Leading, source: &Source) -> Result<NextTasks, PassError> {
        let Some(loaded) = source.loaded() else { return Ok(NextTasks::default()) };
        let run = source.sync_state.begin();
        let mut reader = LiveReader::new(&*self.cluster);
        let mut plan = match &run.before {
            Some(before) => self.plan_changes(&mut reader, source, before, &loaded).await?,
            None => self.plan_everything(&mut reader, source, &loaded).await?,
        };
        self.protect_objects_in_use(source, &mut plan).await?;
        let is_news = self.stop_large_prune(source, &loaded, &mut plan).await?;
        self.protect_released_deployments(&mut plan).await?;
        self.metrics.sync.set_objects(&source.options.name, "not_owned", plan.refused.len());
        let unread = self.report_unread(source, &loaded, reader, &mut plan);
        for kept in source.note_plan(&plan) {
            event::source::not_pruned(&source.options.name, &kept.key, &kept.why);
        }
        let is_first = !source.has_synced();
        let Applied { is_complete, failure } = self.apply_plan(leading, source, &loaded, &plan).await?;
        let planned: Vec<ObjectKey> = plan.applies.iter().map(|apply| apply.object.key()).collect();
        let mut agents: Vec<Task> = agents_among(&planned).collect();
        agents.extend(source.unapplied.set_pack_edits(&plan.pack_edits).into_iter().map(Task::Agent));
        agents.extend(self.agents_with_unapplied_references(source, &loaded));
        let is_complete = is_complete && unread.is_none();
        let unanswered = unread.filter(|error| matches!(error, ClusterError::Unavailable { .. }));
        let is_answered = failure.is_none() && unanswered.is_none();
        let retry = match failure.or(unanswered.map(PassError::from)) {
            Some(error) if agents.is_empty() => return Err(error),
            // The agents are queued anyway. They do not wait for the other objects.
            Some(error) => {
                let task = Task::Sync(source.options.name.clone());
                self.note_failure(&task, &format!("{}: {error}", task.failure(&error)));
                Some(NO_ANSWER_RETRY)
            }
            None => (!is_complete).then_some(REFUSED_RETRY),
        };
        let is_pruned = source.unapplied.prune_stop().is_none();
        source.sync_state.finish(&run, &loaded, is_complete && is_pruned);
        agents.extend(self.agents.followed.changed_by(source, &loaded).await.into_iter().map(Task::Agent));
        if is_first || is_news {
            agents.extend(agents_of(&loaded));
        }
        if is_news {
            // Their status says why they are not deleted.
            agents.extend(agents_among(&plan.prune_suspended));
        }
        let sync_in = |wait| self.later(Task::Sync(source.options.name.clone()), wait);
        let mut later: Vec<_> = retry.map(sync_in).into_iter().collect();
        if run.before.is_none() {
            // The last agent that needed a copy may have changed while Serin was down.
            let unheld = self.unheld_copies(source).await?.into_iter();
            later.extend(unheld.map(|copy| self.later(Task::Object(copy), copies::UNUSED_RETRY)));
        }
        if !(plan.prune_suspended.is_empty() && plan.kept.is_empty()) {
            match source.read_history().await {
                Ok(true) => agents.extend(source.loaded().iter().flat_map(|loaded| self.after_load(source, loaded))),
                Ok(false) => {}
                // Nothing is pruned then. The agents do not wait for that.
                Err(error) => {
                    event::source::history_unread(&source.options.name, &error);
                    later.push(sync_in(REFUSED_RETRY));
                }
            }
        }
        if is_answered {
            self.status.applied.synced(&source.options.name, &loaded, &agents);
        }
        Ok(NextTasks { now: agents, later })
    }

    /// Reports what a sync could not read, and adds it to the plan as refused. Returns the first
    /// error.
    fn report_unread(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        reader: LiveReader<'_>,
        plan: &mut SyncPlan,
    ) -> Option<ClusterError> {
        let unread = reader.into_unread();
        for (key, error) in &unread {
            // Only a lasting error, such as a missing permission, counts as a refusal. A server
            // that does not answer may be back at once.
            if loaded.desired.objects.contains_key(key) && !matches!(error, ClusterError::Unavailable { .. }) {
                let why = format!("cannot read {key}: {error}");
                if source.unapplied.set_refusal(key, Some(why.clone())) {
                    event::source::apply_failed(&self.metrics, &source.options.name, key, SyncVerb::Update, error);
                }
                plan.refused.push(SkippedObject { key: key.clone(), why });
            } else if !plan.refused.iter().any(|refused| refused.key.kind == key.kind) {
                let why = format!("cannot read objects of kind {}: {error}", key.kind);
                self.note_failure(&Task::Sync(source.options.name.clone()), &why);
            }
        }
        unread.into_iter().next().map(|(_, error)| error)
    }

    /// The agents that may use an object whose manifest has just become unapplied, or applied
    /// again. Their status shows that change.
    fn agents_with_unapplied_references(&self, source: &Source, loaded: &LoadedCommit) -> Vec<Task> {
        let others = source.unapplied_manifests(loaded).into_iter().filter(|key| key.kind != Kind::AGENT_RUNTIME);
        let changed = source.unapplied.set_others(others.collect());
        if changed.is_empty() {
            return Vec::new();
        }
        let namespaces: BTreeSet<&str> = changed.iter().map(|key| key.namespace.as_str()).collect();
        let beside = self.status.cache.keys().into_iter().filter(|agent| namespaces.contains(agent.namespace.as_str()));
        beside.chain(changed.iter().flat_map(|key| self.reference_index.to_object(key))).map(Task::Agent).collect()
    }

    /// Takes the deletions out of a plan that would delete too many objects. Returns whether the
    /// reason is new or gone since the last sync.
    async fn stop_large_prune(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        plan: &mut SyncPlan,
    ) -> Result<bool, PassError> {
        let mut why = None;
        // An interrupted deletion goes on without a new confirmation.
        if !source.unapplied.continues_prune(plan) {
            why = source.stop_unconfirmed_prune(loaded, plan).await?;
        }
        let is_news = source.unapplied.set_prune_stop(why.clone());
        if is_news && let Some(why) = why {
            event::source::prune_stopped(&source.options.name, &loaded.commit, &why);
        }
        Ok(is_news)
    }

    /// Compares all objects. Reads them in chunks to save memory.
    async fn plan_everything(
        &self,
        reader: &mut LiveReader<'_>,
        source: &Source,
        loaded: &LoadedCommit,
    ) -> Result<SyncPlan, PassError> {
        let mut keys: BTreeSet<ObjectKey> = loaded.desired.objects.keys().cloned().collect();
        let (kinds, rules) = (synced_kinds(loaded), &source.options.rules);
        for kind in &kinds {
            keys.extend(reader.keys(kind, &rules.namespaces).await?);
        }
        for kind in PARTLY_WATCHED.iter().filter(|kind| rules.grants_kind(kind)) {
            keys.extend(reader.hidden_keys(kind, &source.options.name, &rules.namespaces).await);
        }
        keys.extend(of_unused_kinds(&*self.cluster, rules, &kinds).await.iter().map(|object| object.key()));
        let keys: Vec<ObjectKey> = keys.into_iter().collect();
        let (mut plans, mut left_behind) = (Vec::new(), BTreeMap::new());
        for chunk in keys.chunks(CHUNK_SIZE) {
            let live = reader.objects(chunk).await?;
            let rollouts = self.rollout_fields(chunk).await?;
            let views = self.sources.views(source, &loaded.commit);
            let source_views = views.source_views();
            for (source, objects) in source_views.left_behind(&live) {
                left_behind.entry(source).or_insert_with(BTreeSet::new).extend(objects);
            }
            let desired = chunk
                .iter()
                .filter(|key| reader.has_read(key))
                .filter_map(|key| Some((key, loaded.desired.objects.get(key)?.object())));
            let invalid = &loaded.desired.invalid;
            plans.push(plan_sync(
                desired,
                invalid,
                prune(loaded),
                &live,
                &rollouts,
                &source.options.name,
                &source_views,
            ));
        }
        for (source, objects) in &self.sources.set_left_behind(left_behind) {
            event::source::orphaned(source, objects);
        }
        Ok(SyncPlan::joined(plans))
    }

    /// Compares only the manifests that differ from `before`, which was applied completely. Changes
    /// in the cluster queue tasks of their own.
    async fn plan_changes(
        &self,
        reader: &mut LiveReader<'_>,
        source: &Source,
        before: &LoadedCommit,
        loaded: &LoadedCommit,
    ) -> Result<SyncPlan, PassError> {
        let (changed, gone) = loaded.desired.changes_since(&before.desired);
        let keys: Vec<ObjectKey> = changed.iter().map(|(key, _)| *key).chain(gone).cloned().collect();
        let live = reader.objects(&keys).await?;
        let rollouts = self.rollout_fields(changed.iter().map(|(key, _)| *key)).await?;
        let desired =
            changed.into_iter().filter(|(key, _)| reader.has_read(key)).map(|(key, located)| (key, located.object()));
        let views = self.sources.views(source, &loaded.commit);
        let (invalid, source_views) = (&loaded.desired.invalid, views.source_views());
        Ok(plan_sync(desired, invalid, prune(loaded), &live, &rollouts, &source.options.name, &source_views))
    }

    /// The fields that rollouts may have set in these objects.
    pub(super) async fn rollout_fields(
        &self,
        objects: impl IntoIterator<Item = &ObjectKey>,
    ) -> Result<Vec<RoutedFields>, PassError> {
        let routes: Vec<&ObjectKey> = objects.into_iter().filter(|key| RoutedFields::are_in(&key.kind)).collect();
        let mut agents = Vec::new();
        for namespace in routes.iter().map(|key| key.namespace.as_str()).collect::<BTreeSet<_>>() {
            let keys = self.cluster.keys(&Kind::AGENT_RUNTIME, Some(namespace)).await?;
            agents.extend(keys.iter().filter_map(ObjectKey::as_agent));
        }
        // Each step of a rollout changes a route, so reading all agents would take quadratic time.
        let mut fields = Vec::new();
        for key in self.reference_index.possible_users(agents, &routes) {
            let Some(agent) = self.get(&ObjectKey::agent(&key)).await? else { continue };
            let recorded = self.get(&ObjectKey::agent_rollout(&key)).await?;
            let manifest = |key: &AgentKey| self.sources.iter().find_map(|source| source.loaded()?.manifest(key));
            fields.push(fields_of(&agent, recorded.as_deref(), manifest));
        }
        Ok(fields)
    }
}

/// The fields that the rollouts of an agent may set, also if the CRD lacks their settings.
fn fields_of(
    agent: &Arc<Object>,
    recorded: Option<&Object>,
    manifest: impl Fn(&AgentKey) -> Option<Arc<Object>>,
) -> RoutedFields {
    let manifest = agent.annotation(OMITTED_FIELDS_ANNOTATION).and_then(|_| manifest(&agent.agent_key()));
    let whole = manifest.iter().fold(Arc::clone(agent), |agent, manifest| with_omitted_fields(agent, manifest));
    let state = RolloutState::read(&whole, recorded).ok();
    RoutedFields::of(whole, state)
}

/// The kinds that a sync compares: [`SYNCED_KINDS`] and the kinds in git.
pub fn synced_kinds(loaded: &LoadedCommit) -> BTreeSet<Kind> {
    SYNCED_KINDS.iter().cloned().chain(loaded.desired.objects.keys().map(|key| key.kind.clone())).collect()
}

/// Plans a sync of all objects. `live` are the objects of the [`synced_kinds`], and AgentRollouts.
pub fn plan_whole(
    loaded: &LoadedCommit,
    live: &[Arc<Object>],
    source: &SourceName,
    source_views: &SourceViews<'_>,
) -> SyncPlan {
    let desired =
        loaded.desired.objects.iter().map(|(key, located)| (key, cluster_manifest(located.object(), live).object));
    let agents = live.iter().filter(|object| object.is_of(&Kind::AGENT_RUNTIME));
    let fields = |agent: &Arc<Object>| {
        let state = ObjectKey::agent_rollout(&agent.agent_key());
        let recorded = live.iter().find(|object| object.is_named_by(&state));
        fields_of(agent, recorded.map(AsRef::as_ref), |key| loaded.manifest(key))
    };
    let rollouts: Vec<RoutedFields> = agents.map(fields).collect();
    plan_sync(desired, &loaded.desired.invalid, prune(loaded), live, &rollouts, source, source_views)
}

/// A manifest as the cluster gets it. `live` has the AgentRollout of each agent.
pub fn cluster_manifest(manifest: Arc<Object>, live: &[Arc<Object>]) -> ClusterManifest {
    let find = |key: ObjectKey| live.iter().find(|object| object.is_named_by(&key));
    let agent = manifest.agent_key();
    let manifest = match VersionSource::of(&manifest) {
        VersionSource::Cluster => {
            find(manifest.key()).map(|live| Arc::new(rejoin(&manifest, live))).unwrap_or(manifest)
        }
        VersionSource::Git => manifest,
    };
    if !rolls_out_edits(&manifest) {
        return ClusterManifest { object: manifest, edit: None };
    }
    let recorded = find(ObjectKey::agent_rollout(&agent));
    let Some(live) = find(ObjectKey::agent(&agent)) else {
        return ClusterManifest::of(manifest, &RolloutState::default());
    };
    match RolloutState::read(live, recorded.map(AsRef::as_ref)) {
        Ok(state) => ClusterManifest::of(manifest, &state),
        // Only the reconcile of the agent applies its manifest, and that stops with this error.
        Err(_) => ClusterManifest { object: manifest, edit: None },
    }
}

/// Why nothing is pruned.
pub const UNREADABLE: &str = "a file cannot be read and may contain the object";

fn prune(loaded: &LoadedCommit) -> Prune {
    if loaded.desired.allows_pruning() { Prune::Allowed } else { Prune::Suspended }
}

/// The kinds whose live objects may have to be pruned, even if git contains none of them any more.
pub(crate) const SYNCED_KINDS: [Kind; 6] = [
    Kind::CONFIG_MAP,
    Kind::PROMPT_PACK,
    Kind::PROVIDER,
    Kind::TOOL_REGISTRY,
    Kind::ROLLOUT_ANALYSIS,
    Kind::AGENT_RUNTIME,
];
