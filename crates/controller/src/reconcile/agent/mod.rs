//! One pass over one agent: applies its manifest, reads the objects around it, lets the engine
//! evaluate its rollout, and carries out the plan.

pub mod access;
mod apply;
mod carry_out;
mod clock_jumps;
mod content;
pub mod credential_digests;
pub(super) mod evidence;
mod last_change;
mod measurements;
mod memory;
pub mod neighbours;
pub mod observe;
mod origin;
mod own_writes;
pub(super) mod pods;
mod recheck;
mod refused_writes;
pub(super) mod remembered_state;
mod routers;
mod signing_keys;
mod upcoming;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::reconcile::leader::Leading;
use crate::reconcile::sources::Source;
use crate::reconcile::sources::outbox::Retraction;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::telemetry::event;
use apply::{AgentPass, AppliedAgent};
use serin_api::switches::is_suspended;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_engine::engine::{Evaluation, evaluate};
use serin_engine::input::deployed::VersionOrigin;
use serin_engine::input::git::GitReach;
use serin_engine::input::world::World;
use serin_engine::{AgentOrigin, DecisionProgress, GitView};

pub(super) use memory::AgentMemory;

/// How long until a pass checks again whether a name is free. The watches do not show the object
/// that has the name.
const NAME_RETRY: SignedDuration = SignedDuration::from_secs(30);

/// How long until a pass checks again whether all sources were loaded. Until then, any of them may
/// contain an agent that has no tracking annotation, or the template of an analysis.
const UNLOADED_RETRY: SignedDuration = SignedDuration::from_secs(3);

/// How often a suspended agent looks for manual changes of its workers, which no watch shows.
const SUSPENDED_POLL: SignedDuration = SignedDuration::from_secs(5);

impl Controller {
    /// Applies the manifest of an agent, and continues its rollout.
    pub(super) async fn agent(&self, leading: &Leading, agent: &AgentKey) -> Result<NextTasks, PassError> {
        self.agents.own_writes.forget(agent);
        self.agents.upcoming.remove(agent);

        // 1. Apply the manifest.
        let Some(pass) = self.begin_pass(agent).await? else {
            // The first sync of the source queues all its agents.
            return Ok(NextTasks::default());
        };
        let refusal_before = pass.refusal();
        let applied = self.apply_agent(leading, &pass).await?;
        let Some(live) = self.agent_to_evaluate(&pass, &applied).await? else {
            let is_deleted = pass.live.is_none() && pass.managing.is_none();
            let orphan_check = if is_deleted { self.delete_orphan(leading, agent).await? } else { None };
            let mut next = self.forget_agent(&pass, applied, refusal_before);
            next.later.extend(orphan_check);
            return Ok(next);
        };

        // 2. Read the objects around the agent, and evaluate its rollout.
        let mut world = self.read_world(&pass, &applied, live).await?;
        let now = self.clock.now();
        let jumped = self.clock.jumped();
        world.clock_jump = self.agents.clock_jumps.since_last_pass(agent, jumped);
        let mut evaluation = self.evaluate_with_evidence(&mut world, now).await?;
        if let Some((source, loaded)) = &pass.managing
            && let Some(abort) = last_change::abort_in_git(source, agent, &loaded.commit, &evaluation.facts).await
        {
            world.blockers.vetoes.push(abort);
            evaluation = evaluate(&world, now);
        }
        if let Some(source) = pass.source()
            && let Some(commit) = self.commit_of_edit(source, &world, &evaluation).await
        {
            world.telling.commit = Some(commit);
            evaluation = evaluate(&world, now);
        }

        // 3. Take back a decision that is no longer due.
        let other_syncs = self.retract_decisions(&pass, &world, &evaluation)?;

        // 4. Carry out the plan.
        // Each failed fetch wakes the agents that wait for it, so another one at once would loop.
        let awaits_retry = evaluation.awaits_fetch && world.blockers.git == GitReach::Unreachable;
        let mut next = self.finish_pass(leading, &pass, &applied, &world, evaluation, now).await?;
        self.agents.clock_jumps.note_pass(agent, jumped);
        next.now.extend(applied.next.now.into_iter().filter(|task| !(awaits_retry && matches!(task, Task::Fetch(_)))));
        next.now.extend(other_syncs);
        next.later.extend(applied.retry);
        next.later.extend(applied.next.later);
        next.later.extend(self.polls(&pass, &world));
        Ok(next)
    }

    /// The live agent. `None`: it does not exist, or this Serin must not manage it.
    async fn agent_to_evaluate(
        &self,
        pass: &AgentPass<'_>,
        applied: &AppliedAgent,
    ) -> Result<Option<Arc<Object>>, PassError> {
        // The engine sees the agent as it was applied, even if somebody has changed it since. That
        // change starts another pass.
        let live = match &applied.synced {
            Some(synced) => Some(Arc::clone(synced)),
            None => self.get(&ObjectKey::agent(pass.agent)).await?,
        };
        let Some(live) = live else { return Ok(None) };
        // An agent that is being deleted still gets its pass, so that Serin can undo its changes to
        // objects of the user.
        if live.is_terminating() {
            return Ok(Some(live));
        }
        if pass.source().is_none() && !self.sources.allows_by_hand(&pass.agent.namespace) {
            event::rollout::namespace_not_allowed(pass.agent);
            return Ok(None);
        }
        Ok(if self.sources.is_foreign(&live) { None } else { Some(live) })
    }

    /// Ends the pass of an agent that is not evaluated.
    fn forget_agent(&self, pass: &AgentPass<'_>, applied: AppliedAgent, refusal_before: Option<String>) -> NextTasks {
        let mut now = self.release_copies(pass.agent, applied.object(), &[]);
        // The status branch shows why the agent does not exist.
        if pass.refusal() != refusal_before {
            now.extend(pass.source().map(|source| Task::Status(source.options.name.clone())));
        }
        self.agents.forget(pass.agent);
        self.reference_index.remove(pass.agent);
        NextTasks { now, later: self.remove_status(pass.agent).into_iter().chain(applied.retry).collect() }
    }

    async fn read_world(
        &self,
        pass: &AgentPass<'_>,
        applied: &AppliedAgent,
        live: Arc<Object>,
    ) -> Result<World, PassError> {
        let manifest = applied.manifest.clone();
        let is_synced = applied.synced.is_some();
        let origin = self.origin(pass.agent, &live, pass.managing.as_ref(), manifest, is_synced, pass.state()).await?;
        let mut world = self.observe(pass.agent, live, origin, pass.source(), pass.remembered.clone()).await?;
        if let VersionOrigin::Cluster(update) = &mut world.version_origin {
            *update = applied.deploy_update.clone();
        }
        if let Some(objects) = &mut world.other_tool {
            objects.release.clone_from(&pass.release);
        }
        self.observe_pods(pass.agent, &mut world).await;
        self.observe_app(&mut world, pass.managing.as_ref()).await;
        world.blockers.earlier_stage = self.earlier_stage(&world, pass.source().map(AsRef::as_ref)).await;
        if let Some((source, loaded)) = &pass.managing {
            world.overlay = source.overlay_view(loaded, &world).await;
            if is_suspended(&world.agent) {
                world.telling.spared = self.spared_changes(&world.agent, loaded).await;
            }
        }
        if let Some(fetched) = self.fetched_source(pass, &world) {
            let reach = pass.reaches.iter().find(|(source, _)| Arc::ptr_eq(source, fetched));
            world.blockers.git = reach.map(|(_, reach)| *reach).unwrap_or_default();
        }
        Ok(world)
    }

    /// The source of the agent, if it has a branch on which a revert could appear.
    fn fetched_source<'a>(&'a self, pass: &'a AgentPass<'_>, world: &World) -> Option<&'a Arc<Source>> {
        pass.source().or_else(|| self.sources.owner_of(&world.agent)).filter(|source| source.options.branch.is_some())
    }

    /// Returns the syncs that other sources need.
    ///
    /// # Errors
    /// If the push of a retracted decision has begun. The engine has to know that before any write.
    fn retract_decisions(
        &self,
        pass: &AgentPass<'_>,
        world: &World,
        evaluation: &Evaluation,
    ) -> Result<Vec<Task>, PassError> {
        let Some(source) = pass.source() else { return Ok(Vec::new()) };
        let other_syncs = self.retract_elsewhere(pass.agent, source);
        let is_push_known =
            matches!(&world.origin, AgentOrigin::Git(GitView { decision: DecisionProgress::Pushing { .. }, .. }));
        if evaluation.decision.is_none() && source.outbox.retract(pass.agent) == Retraction::TooLate && !is_push_known {
            return Err(PassError::Pushing(pass.agent.clone()));
        }
        Ok(other_syncs)
    }

    /// Carries out the evaluation, and releases the copies that no pod needs any more.
    async fn finish_pass(
        &self,
        leading: &Leading,
        pass: &AgentPass<'_>,
        applied: &AppliedAgent,
        world: &World,
        evaluation: Evaluation,
        now: Timestamp,
    ) -> Result<NextTasks, PassError> {
        let agent = pass.agent;
        let Evaluation { has_only_current_pods, awaits_fetch, .. } = evaluation;
        let is_informed = pass.knows_source && !world.analysis.awaits_source && !awaits_push(world, &evaluation);
        let has_new_release = evaluation.report.state.release_check().map(|check| check.since)
            != applied.state.release_check().map(|check| check.since);
        let mut next = self.carry_out(leading, agent, world, pass.managing.as_ref(), evaluation, now).await?;
        // After a refused write, the next pass reports the refusal.
        if is_informed && !next.now.contains(&Task::Agent(agent.clone())) {
            self.status.cache.confirm_status(agent);
        }
        if has_only_current_pods {
            let naming = applied.object().into_iter().chain([&*world.agent]);
            // The copies of the previous version must not keep a new one out.
            let is_quota_full = pass.refusal().is_some_and(|why| why.contains("exceeded quota"));
            let proven = if is_quota_full { Vec::new() } else { applied.state.earlier_versions() };
            next.now.extend(self.release_copies(agent, naming, &proven));
        }
        // The tool may have fetched the commit behind a changed sibling before Serin.
        if has_new_release
            && applied.state.release_check().is_some()
            && let Some(source) = self.fetched_source(pass, world)
        {
            next.now.push(Task::Fetch(source.options.name.clone()));
        }
        if awaits_fetch && let Some(source) = self.fetched_source(pass, world) {
            source.remote.wait_for_fetch(agent);
            // A fetch that has failed is repeated anyway.
            if world.blockers.git == GitReach::Unchecked {
                next.now.push(Task::Fetch(source.options.name.clone()));
            }
        }
        Ok(next)
    }

    /// The later passes that look for changes which no watch shows.
    fn polls(&self, pass: &AgentPass<'_>, world: &World) -> Vec<(Task, Timestamp)> {
        let again_after = |delay| self.later(Task::Agent(pass.agent.clone()), delay);
        let mut polls = Vec::from_iter(self.retry_for_signing_keys(pass.agent, world));
        let may_get_source = pass.source().is_none() && self.sources.possible_owner_of(&world.agent).is_some();
        if world.analysis.awaits_source || may_get_source {
            polls.push(again_after(UNLOADED_RETRY));
        }
        if is_suspended(&world.agent) {
            polls.push(again_after(SUSPENDED_POLL));
        }
        if is_name_taken(world) {
            polls.push(again_after(NAME_RETRY));
        }
        polls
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
}

/// Whether a decision is due, and no push has shown yet whether the git server takes it.
fn awaits_push(world: &World, evaluation: &Evaluation) -> bool {
    evaluation.decision.as_ref().is_some_and(|decision| world.origin.will_push(decision.rollout.as_ref()))
}

/// Whether an object that the agent does not control has a name that the agent needs.
fn is_name_taken(world: &World) -> bool {
    let uid = world.agent.uid();
    let is_ours = |object: &Object| uid.as_ref().is_some_and(|uid| object.is_controlled_by(uid));
    world.live.iter().any(|object| !object.is_of(&Kind::AGENT_RUNTIME) && !is_ours(object))
}
