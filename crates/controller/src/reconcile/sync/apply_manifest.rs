//! Applies manifests to the cluster: those of agents, and all others.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde_json::{Map, Value};

use crate::reconcile::leader::Leading;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::REFUSED_RETRY;
use crate::reconcile::sync::live_reader::live_object;
use crate::reconcile::sync::policies::PolicyReview;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::{SyncVerb, event};
use serin_api::version::without_pod_values;
use serin_base::object::{Apply, Expect, Kind, MergePatch, Object, ObjectKey, Part};
use serin_cluster::{Cluster, ClusterError};
use serin_engine::routing::owned_fields::RoutedFields;
use serin_engine::writes::user_objects::before_prune;
use serin_manifest::apply::drift::overwritten;
use serin_manifest::apply::plan::plan_sync;
use serin_manifest::apply::{
    Prune, SyncPlan, has_other_config_map, remove_additions, take_earlier_fields, with_omitted_fields,
    without_dropped_fields, without_refused_fields, write_of_edited_pods,
};

/// How many applies are in flight at once. More would hit the flow control of the API server.
const CONCURRENT_APPLIES: usize = 32;

/// The result of a plan.
pub(super) struct Applied {
    /// Whether everything was written and is owned by the source.
    pub(crate) is_complete: bool,
    /// An error after which the same write may succeed soon.
    pub(crate) failure: Option<PassError>,
}

/// Whether a manifest is stored, or only checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sending {
    Write,
    DryRun,
}

impl Source {
    /// Notes why Serin does not apply a manifest, and logs a new reason.
    pub(crate) fn refuse(&self, key: &ObjectKey, why: &str) {
        if self.unapplied.set_refusal(key, Some(why.to_owned())) {
            event::source::not_owned(&self.options.name, key, why);
        }
    }
}

impl Controller {
    /// Reverts changes of one live object that is in git and is no agent, or deletes a copy that no
    /// version needs.
    pub(crate) async fn sync_object(&self, leading: &Leading, key: &ObjectKey) -> Result<NextTasks, PassError> {
        let mut next = self.delete_unused_copy(leading, key).await?;
        for source in self.sources.iter() {
            let Some(loaded) = source.loaded() else { continue };
            // The manifest may have another API version.
            let Some((key, manifest)) = loaded.desired.objects.get_key_value(key) else { continue };
            let live = live_object(&*self.cluster, key).await?;
            let rollouts = self.rollout_fields([key]).await?;
            let mut plan = self.plan_one(source, &loaded, manifest.object(), live.as_slice(), &rollouts);
            self.protect_objects_in_use(source, &mut plan).await?;
            let Applied { is_complete, failure } = self.apply_plan(leading, source, &loaded, &plan).await?;
            if let Some(error) = failure {
                return Err(error);
            }
            if !is_complete {
                // The sync of a new commit would skip the object.
                source.sync_state.compare_all_next();
                next.later.push(self.later(Task::Sync(source.options.name.clone()), REFUSED_RETRY));
            }
        }
        Ok(next)
    }

    /// Applies the `manifest` of an agent, which is now `live`. Returns the applied agent, also
    /// with the fields that its CRD lacks. `None`: the manifest is refused, or the agent is being
    /// deleted.
    pub(crate) async fn sync_agent(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        manifest: &Arc<Object>,
        mut live: Option<Arc<Object>>,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let plan = self.plan_one(source, loaded, Arc::clone(manifest), live.as_slice(), &[]);
        let is_applied = plan.refused.is_empty() && plan.undecided.is_empty() && plan.terminating.is_empty();
        if is_applied {
            let has_changed = !plan.applies.is_empty();
            let mut why =
                self.why_workload_is_refused(leading, (source, loaded), manifest, live.as_deref(), has_changed).await?;
            if why.is_none() {
                why = self.copy_content(leading, source, loaded, manifest).await?;
            }
            if let Some(why) = why {
                source.refuse(&manifest.key(), &why);
                return Ok(None);
            }
        }
        for apply in &plan.applies {
            if let Some(pods) = write_of_edited_pods(apply, live.as_deref())
                && self.send_manifest(leading, source, loaded, &pods, Sending::DryRun).await?.is_none()
            {
                return Ok(None);
            }
            live = self.apply_manifest(leading, source, loaded, apply).await?;
        }
        if !plan.applies.is_empty() && live.is_some() {
            // A map that has lost its last field needs a second apply. The engine must not see the
            // agent without this map.
            for apply in &self.plan_one(source, loaded, Arc::clone(manifest), live.as_slice(), &[]).applies {
                live = self.apply_manifest(leading, source, loaded, apply).await?;
            }
        }
        let Some(applied) = live.filter(|_| is_applied) else { return Ok(None) };
        let synced = self.remove_additions(leading, source, loaded, manifest, applied).await?;
        if synced.is_some() {
            // The manifest may match again without a write, after a revert in git.
            source.unapplied.set_refusal(&manifest.key(), None);
        }
        Ok(synced.map(|synced| with_omitted_fields(synced, manifest)))
    }

    /// The plan for a single object. It never deletes the object; [`Self::sync`] does.
    pub(super) fn plan_one(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        manifest: Arc<Object>,
        live: &[Arc<Object>],
        rollouts: &[RoutedFields],
    ) -> SyncPlan {
        let key = manifest.key();
        let views = self.sources.views(source, &loaded.commit);
        let (invalid, name) = (&loaded.desired.invalid, &source.options.name);
        plan_sync([(&key, manifest)], invalid, Prune::Suspended, live, rollouts, name, &views.source_views())
    }

    /// Carries out a plan, except for the agents: each of them has a pass of its own.
    pub(super) async fn apply_plan(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        plan: &SyncPlan,
    ) -> Result<Applied, PassError> {
        for refusal in &plan.refused {
            source.refuse(&refusal.key, &refusal.why);
        }
        for edit in &plan.pack_edits {
            if source.unapplied.set_refusal(&edit.key, Some(edit.why.clone())) {
                event::source::pack_in_use(&source.options.name, &edit.key, &edit.why);
            }
        }
        let is_ours = plan.refused.is_empty() && plan.undecided.is_empty() && plan.kept.is_empty();
        let mut is_complete = is_ours && plan.pack_edits.is_empty() && plan.terminating.is_empty();
        let mut unanswered: BTreeMap<(Kind, String), ClusterError> = BTreeMap::new();
        let others = plan.applies.iter().filter(|apply| apply.object.kind() != Kind::AGENT_RUNTIME);
        let others: Vec<&Apply> = others.collect();
        // The plan is ordered by references. Objects of the same kind do not refer to each other.
        for of_a_kind in others.chunk_by(|a, b| a.object.kind() == b.object.kind()) {
            is_complete &= self.apply_concurrently(leading, source, loaded, of_a_kind, &mut unanswered).await?;
        }
        let failure = unanswered.into_values().reduce(|one, other| if one.is_of_webhook() { other } else { one });
        if failure.as_ref().is_some_and(|error| !error.is_of_webhook()) {
            return Ok(Applied { is_complete: false, failure: failure.map(PassError::from) });
        }
        is_complete &= failure.is_none();
        let is_released = self.release(leading, source, loaded, plan).await?;
        // Without its agent, the next plan would delete an object that this one has to release.
        if !is_released && plan.deletes.iter().any(|(key, _)| key.kind == Kind::AGENT_RUNTIME) {
            return Ok(Applied { is_complete: false, failure: None });
        }
        let pruned = self.prune(leading, source, loaded, plan).await?;
        Ok(Applied { is_complete: is_complete && is_released && pruned.is_complete, ..pruned })
    }

    /// Releases objects whose manifests were deleted. Returns whether all were released.
    async fn release(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        plan: &SyncPlan,
    ) -> Result<bool, PassError> {
        let mut is_complete = true;
        for patch in plan.releases.iter().filter(|patch| source.prunes(&patch.key)) {
            let writer = source.options.writer(&patch.key.namespace);
            let answer = self.cluster.as_writer(leading, writer.as_deref())?.patch(patch).await;
            if let Err(error) = &answer {
                let why = format!("cannot release {}: {error}", patch.key);
                self.note_failure(&Task::Sync(source.options.name.clone()), &why);
            }
            is_complete &=
                matches!(self.handle_answer(source, loaded, &patch.key, SyncVerb::Update, answer), Ok(Some(_)));
        }
        Ok(is_complete)
    }

    /// Deletes objects whose manifests were deleted. After a request without an answer, skips the
    /// other objects of the same kind and namespace.
    async fn prune(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        plan: &SyncPlan,
    ) -> Result<Applied, PassError> {
        let name = &source.options.name;
        let (mut is_complete, mut failure) = (true, None);
        let mut unanswered: BTreeSet<(Kind, String)> = BTreeSet::new();
        for (key, uid) in &plan.deletes {
            // A newer commit that contains the object again may have been loaded in the meantime.
            if !source.prunes(key) || unanswered.contains(&(key.kind.clone(), key.namespace.clone())) {
                is_complete = false;
                continue;
            }
            let writer = source.options.writer(&key.namespace);
            let cluster = self.cluster.as_writer(leading, writer.as_deref())?;
            let agent = if key.as_agent().is_some() { self.get(key).await? } else { None };
            let deleted = async {
                if let Some(patch) = agent.as_deref().and_then(before_prune) {
                    cluster.patch(&patch).await?;
                }
                cluster.delete(key, uid).await
            };
            let Err(error) = deleted.await else {
                event::source::applied(&self.metrics, name, key, SyncVerb::Prune, &loaded.commit);
                continue;
            };
            event::source::apply_failed(&self.metrics, name, key, SyncVerb::Prune, &error);
            is_complete = false;
            let is_busy = matches!(error, ClusterError::TooManyRequests { .. });
            if matches!(error, ClusterError::Unavailable { .. }) {
                unanswered.insert((key.kind.clone(), key.namespace.clone()));
            }
            self.note_failure(&Task::Sync(name.clone()), &format!("cannot delete {key}: {}", why_refused(key, &error)));
            if is_transient(&error) {
                failure = failure.or(Some(error.into()));
            }
            if is_busy {
                break;
            }
        }
        Ok(Applied { is_complete, failure })
    }

    /// Applies objects of one kind concurrently. Returns whether all were accepted.
    ///
    /// Stops after an error. After a request without an answer, it only skips the other objects of
    /// the same kind and namespace, and adds them to `unanswered`: an admission webhook may be
    /// broken.
    async fn apply_concurrently(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        applies: &[&Apply],
        unanswered: &mut BTreeMap<(Kind, String), ClusterError>,
    ) -> Result<bool, PassError> {
        let mut waiting = applies.iter();
        let mut in_flight = FuturesUnordered::new();
        let (mut is_complete, mut failure) = (true, None);
        loop {
            while in_flight.len() < CONCURRENT_APPLIES && failure.is_none() {
                let Some(apply) = waiting.next() else { break };
                let key = apply.object.key();
                let group = (key.kind.clone(), key.namespace.clone());
                match unanswered.get(&group) {
                    None => {
                        let outcome = self.apply_manifest(leading, source, loaded, apply);
                        in_flight.push(async move { (group, outcome.await) });
                    }
                    Some(error) if error.is_of_webhook() => {
                        source.unapplied.set_refusal(&key, Some(why_refused(&key, error)));
                    }
                    Some(_) => {}
                }
            }
            match in_flight.next().await {
                None => break,
                Some((_, Ok(applied))) => is_complete &= applied.is_some(),
                Some((group, Err(PassError::Cluster(error @ ClusterError::Unavailable { .. })))) => {
                    unanswered.entry(group).or_insert(error);
                }
                Some((_, Err(error))) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(is_complete), Err)
    }

    /// Applies one manifest, and returns the live object. `None`: the server refuses the manifest.
    async fn apply_manifest(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        apply: &Apply,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let key = apply.object.key();
        if key.kind == Kind::PROMPT_PACK
            && let Expect::Uid(uid) = &apply.expect
            && self.get(&key).await?.is_some_and(|live| has_other_config_map(&live, &apply.object))
        {
            // No pod depends on it, or `protect_objects_in_use` would have kept it.
            let writer = source.options.writer(&key.namespace);
            let deleted = self.cluster.as_writer(leading, writer.as_deref())?.delete(&key, uid).await;
            if let Err(error) = deleted {
                return self.handle_answer(source, loaded, &key, SyncVerb::Update, Err(error));
            }
            let create = Apply { expect: Expect::Absent, ..apply.clone() };
            return self.send_manifest(leading, source, loaded, &create, Sending::Write).await;
        }
        self.send_manifest(leading, source, loaded, apply, Sending::Write).await
    }

    pub(super) async fn send_manifest(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        apply: &Apply,
        sending: Sending,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let key = apply.object.key();
        let verb = if apply.expect == Expect::Absent { SyncVerb::Create } else { SyncVerb::Update };
        let writer = source.options.writer(&key.namespace);
        let cluster = self.cluster.as_writer(leading, writer.as_deref())?;
        let (mut apply, mut before) = (Cow::Borrowed(apply), None);
        let mut answer = loop {
            let answer = match self.policy_denial(&*cluster, source, loaded, &apply).await {
                Ok(None) if sending == Sending::DryRun => cluster.preview(&apply).await,
                Ok(None) => take_over_and_apply(&*cluster, &apply, &mut before).await,
                Ok(Some(why)) => Err(ClusterError::Invalid { key: key.clone(), why }),
                Err(error) => Err(error),
            };
            match next_attempt(&apply, &answer) {
                Some(next) => apply = Cow::Owned(next),
                None => break answer,
            }
        };
        match &mut answer {
            Ok(_) if sending == Sending::DryRun => return Ok(answer.ok()),
            Ok(_) => _ = source.unapplied.set_refusal(&key, None),
            Err(ClusterError::Invalid { why, .. } | ClusterError::Forbidden { why, .. }) => {
                *why = without_pod_values(&apply.object, why);
            }
            Err(_) => {}
        }
        if let Some(before) = before.filter(|_| answer.is_ok()) {
            self.report_overwritten(leading, &before, apply.object.fields()).await?;
        }
        self.handle_answer(source, loaded, &key, verb, answer)
    }

    async fn report_overwritten(
        &self,
        leading: &Leading,
        before: &Object,
        written: &Map<String, Value>,
    ) -> Result<(), PassError> {
        let Some(changes) = overwritten(before, written) else { return Ok(()) };
        let key = before.key();
        let agents = key.as_agent().map_or_else(|| self.reference_index.to_object(&key), |agent| [agent].into());
        self.report_drift(leading, before, agents, &changes).await
    }

    /// Why a policy refuses a write. `None`: none does.
    pub(super) async fn policy_denial(
        &self,
        cluster: &dyn Cluster,
        source: &Source,
        loaded: &LoadedCommit,
        apply: &Apply,
    ) -> Result<Option<String>, ClusterError> {
        if loaded.policies.is_empty() {
            return Ok(None);
        }
        let key = apply.object.key();
        let stored = cluster.preview(apply).await?;
        let live = live_object(cluster, &key).await?;
        let review = PolicyReview::of(&loaded.policies, cluster, &stored, live.as_deref()).await;
        review.notes.iter().for_each(|note| event::source::policy_note(&source.options.name, &key, note));
        let place = || loaded.place_of(&key).map(|(file, line)| format!("{file}:{line}"));
        Ok(review.denial.map(|why| format!("{}: {why}", place().unwrap_or_default())))
    }

    /// Removes fields and list items that only git may set and that the manifest does not have.
    /// Returns the live agent. `None`: the server refuses the change.
    async fn remove_additions(
        &self,
        leading: &Leading,
        source: &Source,
        loaded: &LoadedCommit,
        manifest: &Object,
        live: Arc<Object>,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let patch = remove_additions(&live, manifest).and_then(|patch| MergePatch::of(&live, Part::Main, patch));
        let Some(patch) = patch else { return Ok(Some(live)) };
        let writer = source.options.writer(&patch.key.namespace);
        let answer = self.cluster.as_writer(leading, writer.as_deref())?.patch(&patch).await;
        if let Some(removed) = patch.patch.as_object().filter(|_| answer.is_ok()) {
            self.report_overwritten(leading, &live, removed).await?;
        }
        self.handle_answer(source, loaded, &patch.key, SyncVerb::Update, answer)
    }

    /// Logs the answer to a write, and remembers a refusal, which it returns as `None`.
    fn handle_answer(
        &self,
        source: &Source,
        loaded: &LoadedCommit,
        key: &ObjectKey,
        verb: SyncVerb,
        answer: Result<Arc<Object>, ClusterError>,
    ) -> Result<Option<Arc<Object>>, PassError> {
        let name = &source.options.name;
        match answer {
            Ok(object) => {
                event::source::applied(&self.metrics, name, key, verb, &loaded.commit);
                Ok(Some(object))
            }
            Err(error) if is_transient(&error) && !error.is_of_webhook() => Err(error.into()),
            Err(error) => {
                let why = match &error {
                    // Its namespace does not exist.
                    ClusterError::NotFound { why, .. } if verb == SyncVerb::Create => {
                        format!("cannot create {key}: {why}")
                    }
                    error => why_refused(key, error),
                };
                if source.unapplied.set_refusal(key, Some(why)) {
                    event::source::apply_failed(&self.metrics, name, key, verb, &error);
                }
                // A webhook that hangs would delay each other object of this kind too.
                if error.is_of_webhook() && key.kind != Kind::AGENT_RUNTIME { Err(error.into()) } else { Ok(None) }
            }
        }
    }
}

/// Applies a manifest. Takes the fields of earlier tools over first, so that it can remove them.
/// Sets `before` to the object as it was before the first attempt.
async fn take_over_and_apply(
    cluster: &dyn Cluster,
    apply: &Apply,
    before: &mut Option<Arc<Object>>,
) -> Result<Arc<Object>, ClusterError> {
    if apply.expect != Expect::Absent
        && let Some(live) = live_object(cluster, &apply.object.key()).await?
    {
        if let Some(patch) = take_earlier_fields(&live).and_then(|patch| MergePatch::of(&live, Part::Main, patch)) {
            cluster.patch(&patch).await?;
        }
        before.get_or_insert(live);
    }
    cluster.apply(apply).await
}

/// An error about an object, with the name of that object.
pub(crate) fn why_refused(key: &ObjectKey, error: &ClusterError) -> String {
    match error {
        ClusterError::Unavailable { why } if error.is_of_webhook() => format!("{key} was rejected: {why}"),
        error => error.to_string(),
    }
}

/// The write to try after this answer, if the installed CRD lacks fields that Serin can take from
/// git.
pub fn next_attempt(apply: &Apply, answer: &Result<Arc<Object>, ClusterError>) -> Option<Apply> {
    match answer {
        Ok(stored) => without_dropped_fields(apply, stored),
        Err(ClusterError::Invalid { why, .. }) => without_refused_fields(apply, why),
        Err(_) => None,
    }
}

/// Whether the same write may succeed soon. After other errors a person has to change something.
pub(super) fn is_transient(error: &ClusterError) -> bool {
    match error {
        ClusterError::Conflict { .. } | ClusterError::TooManyRequests { .. } | ClusterError::Unavailable { .. } => true,
        ClusterError::NotServed { .. }
        | ClusterError::Exists { .. }
        | ClusterError::NotFound { .. }
        | ClusterError::Invalid { .. }
        | ClusterError::Forbidden { .. } => false,
    }
}
