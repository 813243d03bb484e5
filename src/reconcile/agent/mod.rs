//! One pass over one agent: applies its manifest, reads the objects around it, lets the engine
//! evaluate its rollout, and carries out the plan.

pub(crate) mod access;
mod carry_out;
mod content;
pub(crate) mod credential_digests;
pub(super) mod evidence;
mod last_change;
mod measurements;
mod memory;
pub(crate) mod observe;
mod origin;
mod own_writes;
pub(super) mod pods;
mod refused_writes;
pub(super) mod remembered_state;
mod routers;
mod signing_keys;
mod upcoming;

use std::sync::Arc;

use jiff::SignedDuration;

use super::follow::Followed;
use crate::api::switches::is_suspended;
use crate::ids::AgentKey;
use crate::object::{Kind, Object, ObjectKey};
use crate::reconcile::leader::Leading;
use crate::reconcile::sources::Source;
use crate::reconcile::sources::outbox::Retraction;
use crate::reconcile::sync::REFUSED_RETRY;
use crate::reconcile::{Controller, NextTasks, PassError, Task};
use crate::rollout::engine::{Evaluation, evaluate};
use crate::rollout::input::deployed::VersionOrigin;
use crate::rollout::input::git::GitReach;
use crate::rollout::input::world::World;
use crate::rollout::state::recorded::{RolloutState, recorded_state};
use crate::rollout::{AgentOrigin, ClusterManifest, DecisionProgress, GitView, is_contested};
use crate::telemetry::event;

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

        // Read before the manifest, so that the fetch is not newer than the commit of this pass.
        let reaches = Vec::from_iter(self.sources.iter().map(|it| (it, it.remote.take_reach(agent, self.clock.now()))));
        // 1. Apply the manifest.
        let live = self.get(&ObjectKey::agent(agent)).await?;
        let recorded = self.get(&ObjectKey::agent_rollout(agent)).await?;
        if live.as_ref().is_some_and(|live| self.awaits_source(live, recorded.as_deref())) {
            // The first sync of the source queues all its agents.
            return Ok(NextTasks::default());
        }
        let managing = self.sources.managing(agent, live.as_deref());
        let source = managing.as_ref().map(|(source, _)| source);
        // Only a sync finds out which of the objects that the agent uses are not applied.
        let knows_source = match &managing {
            Some((source, loaded)) => source.has_synced() || !loaded.has_manifest(agent),
            None => live.as_ref().and_then(|live| self.sources.owner_of(live)).is_none_or(|it| it.loaded().is_some()),
        };
        let refusal = || source.and_then(|source| source.unapplied.refusal(&ObjectKey::agent(agent)));
        let refusal_before = refusal();
        let mut remembered = self.remembered_state(agent, live.as_deref(), recorded.as_deref(), source).await?;
        if let Some((source, loaded)) = &managing
            && live.as_ref().is_none_or(|live| recorded_state(live, recorded.as_deref()).is_none())
        {
            self.forget_unusable_versions(source, loaded, agent, &mut remembered).await?;
        }
        let state_of = |live: &Object| RolloutState::read_or(live, recorded.as_deref(), &remembered);
        let manifest = managing.as_ref().and_then(|(_, loaded)| loaded.manifest(agent));
        let mut state = live.as_deref().map_or_else(|| remembered.clone(), state_of);
        if let Some(live) = &live {
            self.hold_copies(agent, live, &state);
        }
        let mut followed = match managing.as_ref().zip(manifest) {
            Some(((source, loaded), manifest)) => {
                self.follow((source, loaded), manifest, live.as_deref(), &state).await?
            }
            None => Followed::default(),
        };
        let manifest = followed.manifest.take();
        if let Some((manifest, live)) = manifest.as_ref().zip(live.as_ref()) {
            self.assume_content(&mut state, manifest, live).await?;
        }
        let manifest = manifest.map(|manifest| ClusterManifest::of(manifest, &state));
        let as_applied = manifest.as_ref().map(|manifest| Arc::clone(&manifest.object));
        let is_left_alone =
            live.as_ref().is_some_and(|live| is_suspended(live) || is_contested(live, self.clock.now()));
        let synced = match (&managing, &manifest, &followed.refusal) {
            (Some((source, _)), _, Some(why)) => {
                source.refuse(&ObjectKey::agent(agent), why);
                None
            }
            (Some((source, loaded)), Some(manifest), None) if !is_left_alone => {
                self.sync_agent(leading, source, loaded, &manifest.object, live).await?
            }
            (Some(_) | None, ..) => None,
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
        // An agent that is being deleted still gets its pass, so that Serin can undo its changes to
        // objects of the user.
        let is_deleted = live.as_ref().is_some_and(|live| live.is_terminating());
        let is_namespace_forbidden = source.is_none() && !is_deleted && !self.sources.allows_by_hand(&agent.namespace);
        if live.is_some() && is_namespace_forbidden {
            event::rollout::namespace_not_allowed(agent);
        }
        let Some(live) = live.filter(|live| !is_namespace_forbidden && (is_deleted || !self.sources.is_foreign(live)))
        else {
            // The status branch shows why the agent does not exist.
            let news = source.filter(|_| refusal() != refusal_before);
            let mut now = self.release_copies(agent, as_applied.as_deref(), &[]);
            now.extend(news.map(|source| Task::Status(source.options.name.clone())));
            self.agents.forget(agent);
            self.reference_index.remove(agent);
            return Ok(NextTasks { now, later: self.remove_status(agent).into_iter().chain(retry).collect() });
        };

        // 2. Read the objects around the agent, and evaluate its rollout.
        let origin = self.origin(agent, &live, managing.as_ref(), manifest, is_synced, &state_of(&live)).await?;
        let mut world = self.observe(agent, live, origin, source, remembered).await?;
        if let VersionOrigin::Cluster(update) = &mut world.version_origin {
            update.record = if is_left_alone { None } else { followed.record.map(Box::new) };
            update.is_retried = followed.is_retried;
        }
        self.observe_pods(agent, &mut world).await;
        world.blockers.earlier_stage = self.earlier_stage(&world, source.map(AsRef::as_ref)).await;
        if let Some((source, loaded)) = &managing {
            world.overlay = source.overlay_view(loaded, &world).await;
            if is_suspended(&world.agent) {
                world.telling.spared = self.spared_changes(&world.agent, loaded).await;
            }
        }
        let fetched = source.or_else(|| self.sources.owner_of(&world.agent)).filter(|it| it.options.branch.is_some());
        let reach = reaches.into_iter().find(|(it, _)| fetched.is_some_and(|fetched| Arc::ptr_eq(it, fetched)));
        world.blockers.git = reach.map(|(_, reach)| reach).unwrap_or_default();
        let now = self.clock.now();
        let mut evaluation = evaluate(&world, now);
        if let Some((source, loaded)) = &managing
            && let Some(abort) = last_change::abort_in_git(source, agent, &loaded.commit, &evaluation.facts).await
        {
            world.blockers.vetoes.push(abort);
            evaluation = evaluate(&world, now);
        }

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
        let Evaluation { has_only_current_pods, awaits_fetch, .. } = evaluation;
        let is_informed = knows_source && !world.analysis.awaits_source && !awaits_push(&world, &evaluation);
        let mut next = self.carry_out(leading, agent, &world, managing.as_ref(), evaluation, now).await?;
        // After a refused write, the next pass reports the refusal.
        if is_informed && !next.now.contains(&Task::Agent(agent.clone())) {
            self.status.cache.confirm_status(agent);
        }
        if has_only_current_pods {
            let naming = as_applied.as_deref().into_iter().chain([&*world.agent]);
            // The copies of the previous version must not keep a new one out.
            let is_quota_full = refusal().is_some_and(|why| why.contains("exceeded quota"));
            let proven = if is_quota_full { Vec::new() } else { state.proven_versions() };
            next.now.extend(self.release_copies(agent, naming, &proven));
        }
        if let Some((source, reach)) = reach.filter(|_| awaits_fetch) {
            source.remote.wait_for_fetch(agent);
            // A fetch that has failed is repeated anyway.
            next.now.extend((reach == GitReach::Unchecked).then(|| Task::Fetch(source.options.name.clone())));
        }
        next.later.extend(retry.into_iter().chain(followed.next.later));
        next.now.extend(followed.next.now);
        next.later.extend(self.retry_for_signing_keys(agent, &world));
        next.now.extend(other_syncs);
        if world.analysis.awaits_source || source.is_none() && self.sources.possible_owner_of(&world.agent).is_some() {
            next.later.push(self.later(Task::Agent(agent.clone()), UNLOADED_RETRY));
        }
        if is_suspended(&world.agent) {
            next.later.push(self.later(Task::Agent(agent.clone()), SUSPENDED_POLL));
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
