//! One pass over one agent: applies its manifest, reads the objects around it, lets the engine
//! evaluate its rollout, and carries out the plan.

pub(crate) mod credential_digests;
mod last_change;
pub(super) mod measurements;
pub(super) mod missing_pods;
pub(crate) mod observe;
mod origin;
pub(crate) mod reference_index;
pub(super) mod refused_writes;
pub(super) mod remembered_state;
mod session_api;
pub(super) mod signing_keys;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::cluster::ClusterError;
use crate::ids::{AgentKey, CommitSha};
use crate::object::{Kind, Object, ObjectKey, Part};
use crate::reconcile::agent::refused_writes::{RefusableWrite, WriteKind};
use crate::reconcile::decisions::outbox::Retraction;
use crate::reconcile::leader::Leading;
use crate::reconcile::news::log::{log_changes, log_fact};
use crate::reconcile::source::{LoadedCommit, Source};
use crate::reconcile::sync::REFUSED_RETRY;
use crate::reconcile::sync::apply_manifest::why_refused;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::rollout::{
    AgentOrigin, ClusterManifest, DecisionProgress, Evaluation, Fact, GitView, RolloutState, Stage, World, Write,
    evaluate, is_contested, uncounted_event,
};
use crate::telemetry::event;

/// How long until a pass checks again whether a name is free. The watches do not show the object
/// that has the name.
const NAME_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// How long until a pass checks again whether all sources were loaded. Until then, any of them may
/// contain an agent that has no tracking annotation.
const UNLOADED_RETRY: SignedDuration = SignedDuration::from_secs(3);

impl Controller {
    /// Applies the manifest of an agent, and continues its rollout.
    pub(super) async fn agent(&self, leading: &Leading, agent: &AgentKey) -> Result<NextTasks, PassError> {
        // 1. Apply the manifest.
        let live = self.get(&ObjectKey::agent(agent)).await?;
        let recorded = self.get(&ObjectKey::agent_rollout(agent)).await?;
        if live.as_ref().is_some_and(|live| self.awaits_source(live, recorded.as_deref())) {
            // The first sync of the source queues all its agents.
            return Ok(NextTasks::default());
        }
        let managing = self.sources.managing(agent, live.as_deref());
        let source = managing.as_ref().map(|(source, _)| source);
        let refusal = || source.and_then(|source| source.unapplied.refusal(&ObjectKey::agent(agent)));
        let refusal_before = refusal();
        let mut remembered = self.remembered_state(agent, live.as_deref(), recorded.as_deref(), source).await?;
        if let Some((source, loaded)) = &managing {
            self.forget_unusable_versions(source, loaded, agent, &mut remembered).await?;
        }
        let state_of = |live: &Object| RolloutState::read_or(live, recorded.as_deref(), &remembered);
        let manifest = managing.as_ref().and_then(|(_, loaded)| loaded.manifest(agent)).map(|manifest| {
            let state = live.as_deref().map_or_else(|| remembered.clone(), state_of);
            ClusterManifest::new(manifest, &state)
        });
        let is_contested = live.as_ref().is_some_and(|live| is_contested(live, self.clock.now()));
        let synced = match (&managing, &manifest) {
            (Some((source, loaded)), Some(manifest)) if !is_contested => {
                self.sync_agent(leading, source, loaded, &manifest.object, live).await?
            }
            (Some(_), _) | (None, _) => None,
        };
        let is_synced = synced.is_some();
        // The engine sees the agent as it was applied, even if somebody has changed it since. That
        // change starts another pass.
        let live = match synced {
            Some(synced) => Some(synced),
            None => self.get(&ObjectKey::agent(agent)).await?,
        };
        // Watches do not report a new namespace or a new role, so a refused manifest is retried.
        let is_not_applied = !is_synced && managing.as_ref().is_some_and(|(_, loaded)| loaded.has_manifest(agent));
        let retry = is_not_applied.then(|| self.later(Task::Agent(agent.clone()), REFUSED_RETRY));
        // Before the deletion of an agent, Serin gives the objects of the user their values back.
        let is_deleted = live.as_ref().is_some_and(|live| live.is_terminating());
        let is_namespace_forbidden = source.is_none() && !is_deleted && !self.sources.allows_by_hand(&agent.namespace);
        if live.is_some() && is_namespace_forbidden {
            event::rollout::namespace_not_allowed(agent);
        }
        let Some(live) = live.filter(|live| !is_namespace_forbidden && (is_deleted || !self.sources.is_foreign(live)))
        else {
            // The status branch shows why the agent does not exist.
            let news = source.filter(|_| refusal() != refusal_before);
            let now = news.map(|source| Task::Status(source.options.name.clone())).into_iter().collect();
            return Ok(NextTasks { now, later: self.forget(agent).into_iter().chain(retry).collect() });
        };

        // 2. Read the objects around the agent, and evaluate its rollout.
        let origin = self.origin(agent, &live, managing.as_ref(), manifest, is_synced, &state_of(&live)).await?;
        let world = self.observe(agent, live, origin, source, remembered).await?;
        let now = self.clock.now();
        let evaluation = evaluate(&world, now);

        // 3. Take back a decision that is no longer due. If its push has begun, the engine has to
        //    know that before anything else is written.
        let other_syncs = source.map(|source| self.retract_elsewhere(agent, source)).unwrap_or_default();
        if evaluation.decision.is_none() {
            let is_known =
                matches!(&world.origin, AgentOrigin::Git(GitView { decision: DecisionProgress::Pushing { .. }, .. }));
            if source.is_some_and(|source| source.outbox.retract(agent) == Retraction::TooLate) && !is_known {
                return Err(PassError::Pushing(agent.clone()));
            }
        }

        // 4. Carry out the plan.
        let mut next = self.carry_out(leading, agent, &world, managing.as_ref(), evaluation, now).await?;
        next.later.extend(retry);
        next.later.extend(self.retry_for_signing_keys(agent, &world));
        next.now.extend(other_syncs);
        if source.is_none() && self.sources.possible_owner_of(&world.agent).is_some() {
            next.later.push(self.later(Task::Agent(agent.clone()), UNLOADED_RETRY));
        }
        if is_name_taken(&world) {
            next.later.push(self.later(Task::Agent(agent.clone()), NAME_RETRY));
        }
        Ok(next)
    }

    /// Takes back decisions about the agent from all sources but its own. Returns the syncs of
    /// sources that contain the agent too and may have treated it as theirs.
    fn retract_elsewhere(&self, agent: &AgentKey, source: &Arc<Source>) -> Vec<Task> {
        let mut syncs = Vec::new();
        for other in self.sources.iter().filter(|other| !Arc::ptr_eq(other, source)) {
            let (Retraction::Done | Retraction::TooLate) = other.outbox.retract(agent);
            if other.loaded().is_some_and(|loaded| loaded.has_manifest(agent)) && other.sync_state.compare_all_next() {
                syncs.push(Task::Sync(other.options.name.clone()));
            }
        }
        syncs
    }

    /// Carries out the evaluation of `now`: writes the plan in its order, then logs, records
    /// Events, updates the status branch, and hands over the decision.
    async fn carry_out(
        &self,
        leading: &Leading,
        agent: &AgentKey,
        world: &World,
        managing: Option<&(Arc<Source>, Arc<LoadedCommit>)>,
        evaluation: Evaluation,
        now: Timestamp,
    ) -> Result<NextTasks, PassError> {
        let source = managing.map(|(source, _)| source);
        let commit = match source.zip(world.origin.synced()) {
            Some((source, tip)) => {
                Some(self.last_change(source, &world.agent, tip, !evaluation.facts.is_empty()).await)
            }
            None => None,
        };
        let commit = commit.as_ref();
        let again = Task::Agent(agent.clone());
        let writer = self.sources.user_for(agent, source.map(AsRef::as_ref));
        // The rights of a tenant may be deleted before its agents.
        let writer = writer.as_deref().filter(|_| !world.agent.is_terminating());
        let mut next = NextTasks::default();
        // A refusal is forgotten if its write is not tried again when it is due.
        let can_wait =
            evaluation.plan.writes().iter().any(|action| action.can_wait) && self.refused_writes.first(agent).is_none();
        let deferred_until = self.agent_cache.deferred_until(agent, can_wait, self.clock.now());
        let (record, rest): (Vec<_>, Vec<_>) =
            evaluation.plan.writes().iter().partition(|action| action.stage == Stage::Record);
        for action in record {
            let refusal_changed = self.write(leading, agent, writer, &action.write).await?;
            next.now.extend(refusal_changed.then(|| again.clone()));
            if refusable(&action.write).is_some_and(|write| self.refused_writes.contains(agent, &write)) {
                // Nothing may follow from a state that was not stored. The next pass reports it.
                self.note_refusals(agent);
                return Ok(NextTasks { now: vec![again], ..NextTasks::default() });
            }
        }
        // The state is stored, so no later evaluation reports these facts again.
        for fact in &evaluation.facts {
            log_fact(agent, fact, &evaluation.report, &self.metrics);
            self.agent_cache.add_fact(agent, fact, commit, &evaluation.report, now);
        }
        if evaluation.report.state.active.is_none() {
            self.measurements.forget(agent);
        }
        self.measurements.request(agent, evaluation.measurements.clone());
        let mut outcome = Ok(());
        for action in rest.into_iter().filter(|action| !action.can_wait || deferred_until.is_none()) {
            match self.write(leading, agent, writer, &action.write).await {
                Ok(refusal_changed) => next.now.extend(refusal_changed.then(|| again.clone())),
                Err(error) => {
                    outcome = Err(error);
                    break;
                }
            }
        }
        // Events are recorded last, so that they do not delay traffic, and also after an error.
        let recorded = self.record_events(leading, agent, world, &evaluation.facts).await;
        outcome.and(recorded)?;
        leading.check()?;
        let retry_at = self.refused_writes.next_retry(agent, now);
        self.note_refusals(agent);
        let due =
            [retry_at, deferred_until, evaluation.wake_at, self.missing_pods.next_read(agent)].into_iter().flatten();
        next.later.extend(due.map(|at| (again.clone(), at)));
        if let Some(live) = self.cluster.get(&ObjectKey::agent(agent)).await? {
            let live = self.with_planned_conditions(live, &evaluation);
            // An agent with an unreadable manifest stays on the status branch, with the reason.
            let source = source.or_else(|| self.sources.owner_of(&live));
            next.later.extend(self.update_status(agent, source.map(AsRef::as_ref), commit, &live, &evaluation));
        }
        // Nothing can fail after this, so the push is always queued.
        if let (Some(decision), Some((source, loaded))) = (&evaluation.decision, managing)
            && source.add_decision(decision, &loaded.commit)
        {
            next.now.push(Task::Publish(source.options.name.clone()));
        }
        Ok(next)
    }

    /// A refused write does not end a pass, but the pass has failed in part.
    fn note_refusals(&self, agent: &AgentKey) {
        self.refused_writes.first(agent).iter().for_each(|why| self.note_failure(&Task::Agent(agent.clone()), why));
    }

    /// The agent with the conditions of this evaluation. Their write may have to wait, and the
    /// watch shows it later.
    fn with_planned_conditions(&self, live: Arc<Object>, evaluation: &Evaluation) -> Arc<Object> {
        let planned = evaluation.plan.writes().iter().find(|action| action.stage == Stage::Status);
        let conditions = |status: &Object| status.at("/status/conditions").cloned();
        let is_refused = self.refused_writes.contains(&live.agent_key(), &(live.key(), WriteKind::Apply));
        let conditions = match planned.map(|action| &action.write) {
            _ if is_refused => self.failing_status(&live).as_ref().and_then(conditions),
            Some(Write::Apply(planned)) => conditions(&planned.object),
            Some(Write::Patch(_) | Write::Delete(..)) | None => None,
        };
        let Some(conditions) = conditions else { return live };
        let mut live = Arc::unwrap_or_clone(live);
        live.set(&["status", "conditions"], conditions);
        Arc::new(live)
    }

    /// Performs a write. Returns whether the server refuses it for a new reason, or accepts it
    /// again. Both need another evaluation. `writer` is the user who writes for the agent.
    ///
    /// A refusal is not an error, so that the other writes follow: pods still get their weight if
    /// an admission policy refuses a Role, or the webhook for Roles is down.
    async fn write(
        &self,
        leading: &Leading,
        agent: &AgentKey,
        writer: Option<&str>,
        write: &Write,
    ) -> Result<bool, PassError> {
        let cluster = self.cluster.as_writer(leading, writer.filter(|_| !is_record(write)))?;
        let answer = match write {
            Write::Apply(apply) => cluster.apply(apply).await.map(drop),
            Write::Delete(key, uid) => cluster.delete(key, uid).await,
            Write::Patch(patch) => cluster.patch(patch).await.map(drop),
        };
        let Some(write) = refusable(write) else { return Ok(answer.map(|()| false)?) };
        match answer {
            Ok(()) => Ok(self.refused_writes.remove(agent, &write)),
            // The next evaluation leaves these fields out.
            Err(ClusterError::Invalid { why, .. })
                if write.0.kind == Kind::AGENT_RUNTIME && self.refused_writes.add_unknown_fields(&why) =>
            {
                Ok(true)
            }
            Err(error)
                if matches!(error, ClusterError::Invalid { .. } | ClusterError::Forbidden { .. })
                    || error.is_of_webhook() =>
            {
                let why = why_refused(&write.0, &error);
                let is_new = self.refused_writes.add(agent, write, &why, self.clock.now());
                if is_new {
                    event::rollout::workload_rejected(agent, &why);
                }
                Ok(is_new)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Records Kubernetes Events. An error of the server is only logged.
    async fn record_events(
        &self,
        leading: &Leading,
        agent: &AgentKey,
        world: &World,
        facts: &[Fact],
    ) -> Result<(), PassError> {
        let Some(uid) = world.agent.uid() else { return Ok(()) };
        let records = facts.iter().filter_map(|fact| fact.event(world.agent.key(), uid.clone()));
        for record in records.chain(uncounted_event(world, facts)) {
            if let Err(error) = self.cluster.as_leader(leading)?.record(&record).await {
                event::rollout::event_not_recorded(agent, &error);
            }
        }
        Ok(())
    }

    /// Updates the status of an agent for people. Returns which status branches to write, and when.
    fn update_status(
        &self,
        agent: &AgentKey,
        source: Option<&Source>,
        config_commit: Option<&CommitSha>,
        live: &Object,
        evaluation: &Evaluation,
    ) -> Vec<(Task, Timestamp)> {
        let (branches, now) = (&self.status_branches, self.clock.now());
        let name = source.map(|source| &source.options.name);
        let update = self.agent_cache.update(agent, name, config_commit, live, evaluation);
        log_changes(agent, update.before.as_ref(), evaluation, &self.metrics);
        if update.is_changed {
            self.metrics.problems.set_of_agent(agent, update.problem.as_deref());
        }
        let mut due = Vec::new();
        // Two sources can share a status branch. Then the status stays there.
        if let Some(left) = update.left
            && name.is_none_or(|name| branches.writer_of(name) != branches.writer_of(&left))
        {
            branches.agent_left(&left, agent);
            due.push((Task::Status(left), now));
        }
        if let Some((writer, at)) = source
            .filter(|_| update.is_changed || self.failures.of(&Task::Agent(agent.clone())).is_some())
            .and_then(|source| branches.next_write(source, now))
        {
            due.push((Task::Status(writer), at));
        }
        due
    }

    /// Forgets a deleted agent. Returns the task that removes it from the status branch.
    fn forget(&self, agent: &AgentKey) -> Option<(Task, Timestamp)> {
        self.reference_index.remove(agent);
        self.refused_writes.forget(agent);
        self.missing_pods.forget(agent);
        self.measurements.forget(agent);
        let source = self.agent_cache.source_of(agent);
        if self.agent_cache.remove(agent, self.clock.now()) {
            event::rollout::agent_deleted(&self.metrics, agent);
        }
        let source = source?;
        self.status_branches.agent_left(&source, agent);
        Some((Task::Status(source), self.clock.now()))
    }
}

/// The write, if the engine can continue after a refusal. After a refused decision about an agent
/// that is not in git, it cannot.
fn refusable(write: &Write) -> Option<RefusableWrite> {
    match write {
        Write::Apply(apply) => Some((apply.object.key(), WriteKind::Apply)),
        Write::Patch(patch) if patch.part == Part::Main && patch.key.kind == Kind::AGENT_RUNTIME => None,
        Write::Patch(patch) => Some((patch.key.clone(), WriteKind::Apply)),
        Write::Delete(key, _) => Some((key.clone(), WriteKind::Delete)),
    }
}

/// Whether a write is about the state or the status of a rollout, which only Serin itself writes.
fn is_record(write: &Write) -> bool {
    let (kind, part) = match write {
        Write::Apply(apply) => (apply.object.kind(), apply.part),
        Write::Delete(key, _) => (key.kind.clone(), Part::Main),
        Write::Patch(patch) => (patch.key.kind.clone(), patch.part),
    };
    kind == Kind::AGENT_ROLLOUT || part == Part::Status
}

/// Whether an object that the agent does not control has a name that the agent needs.
fn is_name_taken(world: &World) -> bool {
    let uid = world.agent.uid();
    let is_ours = |object: &Object| uid.as_ref().is_some_and(|uid| object.is_controlled_by(uid));
    world.live.iter().any(|object| !object.is_of(&Kind::AGENT_RUNTIME) && !is_ours(object))
}
