//! Carries out the plan for one agent, and passes on its news, measurements and decision.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::reconcile::agent::refused_writes::{RefusableWrite, WriteKind};
use crate::reconcile::follow::live::tool_objects;
use crate::reconcile::leader::Leading;
use crate::reconcile::news::News;
use crate::reconcile::sources::{LoadedCommit, Source};
use crate::reconcile::sync::apply_manifest::why_refused;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event;
use serin_api::conditions::ConditionType;
use serin_api::inherited::{has_app_metadata, with_app_metadata};
use serin_api::version::without_pod_values;
use serin_base::ids::AgentKey;
use serin_base::object::{Apply, Kind, MergePatch, Object, ObjectKey, Part};
use serin_cluster::{Cluster, ClusterError};
use serin_engine::engine::Evaluation;
use serin_engine::facts::Fact;
use serin_engine::input::deployed::VersionOrigin;
use serin_engine::input::world::World;
use serin_engine::status::details::with_details;
use serin_engine::{Stage, Write};

impl Controller {
    /// Carries out the evaluation of `now`: writes the plan in its order, tells the news, updates
    /// the status, and hands over the decision.
    pub(super) async fn carry_out(
        &self,
        leading: &Leading,
        agent: &AgentKey,
        world: &World,
        managing: Option<&(Arc<Source>, Arc<LoadedCommit>)>,
        evaluation: Evaluation,
        now: Timestamp,
    ) -> Result<NextTasks, PassError> {
        let source = managing.map(|(source, _)| source);
        let commit = match (source.zip(world.origin.synced()), &world.version_origin) {
            (Some(_), VersionOrigin::Cluster(_)) => evaluation.report.state.deployed_commit().cloned(),
            // This pass has already searched for it.
            (Some(_), VersionOrigin::Git) if world.telling.commit.is_some() => {
                world.telling.commit.as_ref().map(|commit| commit.hash.clone())
            }
            (Some((source, tip)), VersionOrigin::Git) => {
                let has_changed = world.agent.at("/status").is_some() && !evaluation.plan.writes().is_empty();
                let has_news = has_changed || !evaluation.facts.is_empty();
                Some(self.last_change(source, &world.agent, tip, has_news).await)
            }
            (None, _) => None,
        };
        let commit = commit.as_ref();
        let again = Task::Agent(agent.clone());
        let writer = self.sources.user_for(agent, source.map(AsRef::as_ref));
        // Serin itself writes for an agent that is being deleted, because the rights of a tenant
        // may be deleted before its agents.
        let writer = writer.as_deref().filter(|_| !world.agent.is_terminating());
        let mut next = NextTasks::default();
        // After a refusal, no write is delayed. Serin would forget a refusal whose retry it skips.
        let can_wait = evaluation.plan.writes().iter().any(|action| action.can_wait)
            && self.agents.refused_writes.first(agent).is_none();
        let deferred_until = self.status.cache.deferred_until(agent, can_wait, self.clock.now());
        let (record, rest): (Vec<_>, Vec<_>) =
            evaluation.plan.writes().iter().partition(|action| action.stage == Stage::Record);
        for action in record {
            if let Some(recorded) =
                world.live_at(&ObjectKey::agent_rollout(agent)).filter(|_| evaluation.adds_only_measurements)
            {
                self.agents.own_writes.expect(Arc::clone(recorded), &action.write);
            }
            let refusal_changed = self.write(leading, &world.agent, writer, &action.write).await?;
            next.now.extend(refusal_changed.then(|| again.clone()));
            if refusable(&action.write).is_some_and(|write| self.agents.refused_writes.contains(agent, &write)) {
                // Nothing may follow from a state that was not stored. The next pass reports it.
                self.note_refusals(agent);
                return Ok(NextTasks { now: vec![again], ..NextTasks::default() });
            }
        }
        // The state is stored, so no later evaluation reports these facts again.
        let news = News::Facts { world, facts: &evaluation.facts, report: &evaluation.report, commit };
        self.note(&news, now);
        if evaluation.facts.iter().any(|fact| matches!(fact, Fact::Started { .. })) {
            self.status.drift.forget(&world.agent.key());
        }
        if evaluation.report.state.active.is_none() && evaluation.measurements.is_empty() {
            self.agents.measurements.keep_only(agent, &evaluation.upcoming);
        }
        self.agents.measurements.request(agent, evaluation.measurements.clone());
        self.agents.upcoming.set(agent, &evaluation.upcoming);
        let (mut outcome, mut drift) = (Ok(()), Vec::new());
        for action in rest.into_iter().filter(|action| !action.can_wait || deferred_until.is_none()) {
            if action.stage == Stage::Status {
                // `world.agent` has more fields than the API server, such as those of the preset.
                let stored = self.get(&ObjectKey::agent(agent)).await?;
                if let Some(stored) = stored.filter(|it| it.resource_version() == world.agent.resource_version()) {
                    self.agents.own_writes.expect(stored, &action.write);
                }
            }
            match self.write(leading, &world.agent, writer, &action.write).await {
                Ok(refusal_changed) => next.now.extend(refusal_changed.then(|| again.clone())),
                Err(error) => {
                    outcome = Err(error);
                    break;
                }
            }
            let is_refused =
                || refusable(&action.write).is_some_and(|it| self.agents.refused_writes.contains(agent, &it));
            drift.extend(world.overwritten_by(&action.write).filter(|_| !is_refused()));
        }
        // `serin unsuspend` has shown these changes already.
        drift.retain(|_| world.agent.condition(&ConditionType::Suspended.to_string()).is_none());
        for (changed, changes) in drift {
            self.report_drift(leading, changed, [agent.clone()].into(), &changes).await?;
        }
        // Send the news last, so that it does not delay traffic, and also after an error.
        let sent = self.send(leading, &news).await;
        outcome.and(sent)?;
        leading.check()?;
        let retry_at = self.agents.refused_writes.next_retry(agent, now);
        self.note_refusals(agent);
        let due = [retry_at, deferred_until, evaluation.wake_at, self.next_pod_poll(world, now)].into_iter().flatten();
        next.later.extend(due.map(|at| (again.clone(), at)));
        if let Some(live) = self.cluster.get(&ObjectKey::agent(agent)).await? {
            let live = with_planned_details(self.with_planned_status(live, &evaluation), world, &evaluation);
            // An agent with an unreadable manifest stays on the status branch, with the reason.
            let source = source.or_else(|| self.sources.owner_of(&live));
            next.later.extend(self.update_status(agent, source.map(AsRef::as_ref), commit, &live, &evaluation));
        }
        // A request may be obsolete now.
        let has_request = |source: &&Arc<Source>| source.host.as_ref().is_some_and(|host| host.book.has_agent(agent));
        let is_undecided = evaluation.decision.is_none();
        next.now.extend(
            source.filter(has_request).filter(|_| is_undecided).map(|it| Task::Requests(it.options.name.clone())),
        );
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
        self.agents
            .refused_writes
            .first(agent)
            .iter()
            .for_each(|why| self.note_failure(&Task::Agent(agent.clone()), why));
    }

    /// The agent with the conditions and the verdict of this evaluation. The live object may not
    /// have them yet, because their write can be delayed and the watch shows it later.
    fn with_planned_status(&self, live: Arc<Object>, evaluation: &Evaluation) -> Arc<Object> {
        let write = evaluation.plan.writes().iter().find(|action| action.stage == Stage::Status);
        let planned = match write.map(|action| &action.write) {
            Some(Write::Apply(planned)) => Some(&planned.object),
            Some(Write::Patch(_) | Write::Delete(..)) | None => None,
        };
        let conditions = |status: &Object| status.at("/status/conditions").cloned();
        let is_refused = self.agents.refused_writes.contains(&live.agent_key(), &(live.key(), WriteKind::Apply));
        let conditions = if is_refused {
            self.failing_status(&live).as_ref().and_then(conditions)
        } else {
            planned.and_then(conditions)
        };
        let Some(conditions) = conditions else { return live };
        let mut live = Arc::unwrap_or_clone(live);
        live.set(&["status", "conditions"], conditions);
        if let Some(planned) = planned {
            live.set(&["status", "details"], planned.at("/status/details").cloned());
        }
        Arc::new(live)
    }

    /// Applies an object of an `agent`. A policy may require the metadata of a followed app.
    async fn apply_derived(
        &self,
        cluster: &dyn Cluster,
        agent: &Object,
        apply: &Apply,
    ) -> Result<Arc<Object>, ClusterError> {
        let answer = cluster.apply(apply).await;
        if answer.as_ref().is_err_and(ClusterError::is_denial)
            && apply.part == Part::Main
            && !has_app_metadata(&apply.object)
            && let Some(objects) = tool_objects(&*self.cluster, agent).await?
            && let Some(original) = objects.original_of(&apply.object)
        {
            let object = with_app_metadata(apply.object.clone(), original);
            return cluster.apply(&Apply { object, ..apply.clone() }).await;
        }
        answer
    }

    /// Performs a write. Returns whether the server refuses it for a new reason, or accepts it
    /// again. Both need another evaluation. `writer` is the user who writes for the agent.
    ///
    /// A refusal is not an error, so that the other writes follow: pods still get their weight if
    /// an admission policy refuses a Role, or the webhook for Roles is down.
    async fn write(
        &self,
        leading: &Leading,
        live: &Object,
        writer: Option<&str>,
        write: &Write,
    ) -> Result<bool, PassError> {
        let agent = &live.agent_key();
        let cluster = self.cluster.as_writer(leading, writer.filter(|_| !is_record(write)))?;
        let answer = match write {
            Write::Apply(apply) => match self.apply_derived(&*cluster, live, apply).await {
                // The next evaluation leaves these fields out.
                Ok(stored) if self.agents.refused_writes.add_dropped_fields(&apply.object, &stored) => return Ok(true),
                answer => answer.map(drop),
            },
            Write::Delete(key, uid) => cluster.delete(key, uid).await,
            Write::Patch(patch) => cluster.patch(patch).await.and_then(|stored| check_recorded(patch, &stored)),
        };
        let Some(write) = refusable(write) else { return Ok(answer.map(|()| false)?) };
        match answer {
            Ok(()) => Ok(self.agents.refused_writes.remove(agent, &write)),
            // The next evaluation leaves these fields out.
            Err(ClusterError::Invalid { why, .. })
                if write.0.kind == Kind::AGENT_RUNTIME && self.agents.refused_writes.add_unknown_fields(&why) =>
            {
                Ok(true)
            }
            Err(error)
                if matches!(error, ClusterError::Invalid { .. } | ClusterError::Forbidden { .. })
                    || error.is_of_webhook() =>
            {
                let why = without_pod_values(live, &why_refused(&write.0, &error));
                let is_new = self.agents.refused_writes.add(agent, write, &why, self.clock.now());
                if is_new {
                    event::rollout::workload_rejected(agent, &why);
                }
                Ok(is_new)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The agent with the details of this evaluation, if only its AgentRollout has room for them.
fn with_planned_details(live: Arc<Object>, world: &World, evaluation: &Evaluation) -> Arc<Object> {
    let Some(recorded) = world.agent_rollout().filter(|_| world.server.prunes_details()) else { return live };
    let mut recorded = recorded.clone();
    for planned in evaluation.plan.writes() {
        if let Write::Patch(patch) = &planned.write
            && recorded.is_named_by(&patch.key)
        {
            recorded.merge(&patch.patch);
        }
    }
    Arc::new(with_details(&live, Some(&recorded)).into_owned())
}

/// Fails if the API server has silently dropped a part of the state, as with an earlier CRD.
fn check_recorded(patch: &MergePatch, stored: &Object) -> Result<(), ClusterError> {
    let fields = patch.patch["status"].as_object().filter(|_| patch.key.kind == Kind::AGENT_ROLLOUT);
    let is_dropped =
        |(name, value): &(&String, &Value)| !value.is_null() && stored.at(&format!("/status/{name}")).is_none();
    let Some((name, _)) = fields.into_iter().flatten().find(is_dropped) else { return Ok(()) };
    let why = format!("the installed CRD has no status.{name}; update it with `serin crds | kubectl apply -f -`");
    Err(ClusterError::Invalid { key: patch.key.clone(), why })
}

/// The key of a write, if the engine can continue after its refusal. `None` for the patch with a
/// decision about an agent that is not in git.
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
