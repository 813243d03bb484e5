//! The input of the engine as the other files need it: parsed, and with all references resolved.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::api::duration::{after, parse_duration};
use crate::api::{AgentRuntime, FieldError, Rollout, Step, Version, names};
use crate::ids::{AgentKey, Digest, Uid, Weight};
use crate::object::{Kind, Object, ObjectKey, short_hash};
use crate::rollout::freeze::{ActiveFreeze, active_freeze};
use crate::rollout::input::{AgentOrigin, DecisionProgress, GitView, World};
use crate::rollout::pods::{self, Pod, PodRecord, time};
use crate::rollout::routing::gateway::GatewayRecord;
use crate::rollout::routing::{LiveRoutes, ROUTERS, Replicas, RoutedAgent, RoutingMode, SeenRoutes};
use crate::rollout::state::{ActiveRollout, ObservedRoutes, RolloutState};
use crate::rollout::version::{AgentVersion, read_versions};
use crate::rollout::{isolation, scaling};
use crate::workload::AgentSide;

/// The default of `progressDeadlineSeconds` in Kubernetes.
const DEFAULT_PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_secs(600);

/// How long proxies may need to follow a change of the routes.
pub(crate) const PROPAGATION_TIME: SignedDuration = SignedDuration::from_secs(10);

/// When to look again at routes that are not accepted.
const ACCEPTANCE_RETRY: SignedDuration = SignedDuration::from_mins(1);

/// How long the number of available candidate pods of `agent` may stay too small without growing.
pub(crate) fn progress_deadline(agent: &Object) -> SignedDuration {
    agent
        .annotation(names::PROGRESS_DEADLINE_ANNOTATION)
        .and_then(|text| parse_duration(text).ok())
        .filter(|deadline| !deadline.is_zero())
        .unwrap_or(DEFAULT_PROGRESS_DEADLINE)
}

/// The Deployments of stable and of the candidate in `live`, if `agent` owns them.
pub(crate) fn own_deployments(agent: &Object, live: &[Arc<Object>]) -> [Option<Deployment>; 2] {
    [agent.name().to_owned(), names::candidate_deployment(agent.name())].map(|name| {
        let key = ObjectKey::new(Kind::DEPLOYMENT, agent.namespace(), name);
        let found = live.iter().find(|object| object.is_named_by(&key));
        found.filter(|object| agent.uid().is_some_and(|uid| object.is_controlled_by(&uid))).map(Deployment::read)
    })
}

/// The share of traffic that reaches available pods with `version`, the one of the candidate.
/// During a promotion, pods of `stable` run it too. `routed` is the share that routes give to the
/// candidate. Without routes, all pods get the same share.
pub(crate) fn delivered_weight(
    stable: Option<&Deployment>,
    candidate: Option<&Deployment>,
    version: &Digest,
    routed: Option<Weight>,
) -> Weight {
    let promoted = stable.map_or(0, |stable| stable.available_of(version));
    let on_old_version = stable.map_or(0, |stable| stable.available) - promoted;
    let of_candidate = candidate.map_or(0, |candidate| candidate.available);
    match routed.map(Weight::percent) {
        None => Weight::from_pods(of_candidate + promoted, on_old_version),
        Some(routed) => {
            let of_stable = Weight::from_pods(promoted, on_old_version).percent();
            let to_candidate = if of_candidate > 0 { routed } else { 0 };
            Weight::new((to_candidate + (100 - routed) * of_stable / 100).into()).unwrap_or(Weight::FULL)
        }
    }
}

/// One agent with a valid spec.
pub(crate) struct AgentContext<'a> {
    pub(crate) world: &'a World,
    pub(crate) now: Timestamp,
    pub(crate) key: AgentKey,
    pub(crate) uid: Uid,
    pub(crate) spec: AgentRuntime,
    /// The version in `spec`.
    pub(crate) stable: AgentVersion,
    /// The version on trial: that of `spec.rollout.candidate`, or an edit in git.
    pub(crate) candidate: Option<AgentVersion>,
    /// The Deployment of stable, if this agent owns it.
    pub(crate) stable_deployment: Option<Deployment>,
    /// The Deployment of the candidate, if this agent owns it.
    pub(crate) candidate_deployment: Option<Deployment>,
    /// The pods of both versions. `None`: they were not read.
    pub(crate) pods: Option<Vec<Pod<'a>>>,
    /// The recorded state.
    pub(crate) state: RolloutState,
    /// What is recorded about the pods.
    pub(crate) pod_record: PodRecord,
    /// The routes that split the traffic. `None`: there are none.
    pub(crate) routes: Option<LiveRoutes>,
    /// Whether the Service selects only the pods of stable.
    pub(crate) is_candidate_hidden: bool,
    /// Since when the routes are as they are.
    pub(crate) observed_routes: Option<ObservedRoutes>,
    /// What the parents of its HTTPRoute have said against it.
    pub(crate) gateway: GatewayRecord,
}

impl<'a> AgentContext<'a> {
    /// Parses the live AgentRuntime and everything around it.
    ///
    /// # Errors
    /// All invalid fields of the spec.
    pub(crate) fn read(world: &'a World, now: Timestamp) -> Result<Self, Vec<FieldError>> {
        let agent = &world.agent;
        let spec = AgentRuntime::read(agent)?;
        let key = agent.agent_key();
        let uid = agent.uid().unwrap_or_else(|| Uid::new(""));
        let (stable, candidate) = read_versions(world);
        let [stable_deployment, candidate_deployment] = own_deployments(agent, &world.live);
        // People read the recorded times: milliseconds are enough.
        let now = Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now);
        let state = world.recorded_state();
        let seen = SeenRoutes::read(RoutedAgent { object: agent, state: &state, spec: Some(&spec) }, world.objects());
        let routes = seen.routes;
        let observed_routes = observed_routes(world, seen, state.routes.as_ref(), now);
        let agent = Self {
            world,
            now,
            candidate,
            stable,
            stable_deployment,
            candidate_deployment,
            pods: pods::read(world, &spec, &state, now),
            pod_record: PodRecord::read(world.agent_rollout()),
            is_candidate_hidden: isolation::hides_candidate(agent, &world.live),
            observed_routes,
            gateway: GatewayRecord::default(),
            routes,
            state,
            key,
            uid,
            spec,
        };
        Ok(Self { gateway: GatewayRecord::observe(&agent), ..agent })
    }

    /// The AgentRollout of this agent.
    pub(crate) fn agent_rollout(&self) -> Option<&Object> {
        self.world.agent_rollout()
    }

    /// Why this agent cannot use this name for a Deployment: another AgentRuntime uses it, or a
    /// Deployment that this agent does not control. Checked before any write or delete.
    pub(crate) fn name_conflict(&self, deployment: &str) -> Option<String> {
        let other = AgentKey::new(&self.key.namespace, deployment);
        if other != self.key && self.world.live_at(&ObjectKey::agent(&other)).is_some() {
            return Some(format!(
                "name {deployment} is already used by AgentRuntime {other}; rename one of the agents"
            ));
        }
        let live = self.world.live(&Kind::DEPLOYMENT, deployment);
        let is_foreign = live.is_some_and(|live| !live.is_controlled_by(&self.uid));
        is_foreign.then(|| name_taken(&ObjectKey::new(Kind::DEPLOYMENT, &self.key.namespace, deployment)))
    }

    /// The Deployment of a version, if this agent owns it.
    pub(crate) fn deployment(&self, side: AgentSide) -> Option<&Deployment> {
        match side {
            AgentSide::Stable => self.stable_deployment.as_ref(),
            AgentSide::Candidate => self.candidate_deployment.as_ref(),
        }
    }

    /// The pods of both versions, as far as they are known.
    pub(crate) fn all_pods(&self) -> impl Iterator<Item = &Pod<'a>> {
        self.pods.iter().flatten()
    }

    /// The same for one version.
    pub(crate) fn pods_of(&self, side: AgentSide) -> impl Iterator<Item = &Pod<'a>> {
        self.all_pods().filter(move |pod| pod.side == side)
    }

    pub(crate) fn rollout_spec(&self) -> Option<&Rollout> {
        self.spec.rollout.as_ref()
    }

    pub(crate) fn steps(&self) -> &[Step] {
        self.rollout_spec().map(|rollout| rollout.steps.as_slice()).unwrap_or_default()
    }

    /// `spec.rollout.steps` as written.
    pub(crate) fn steps_as_written(&self) -> &[Value] {
        let steps = self.world.agent.at("/spec/rollout/steps").and_then(Value::as_array);
        steps.map(Vec::as_slice).unwrap_or_default()
    }

    /// The routing mode that the spec asks for.
    ///
    /// # Errors
    /// Why the traffic cannot be split as the spec says.
    pub(crate) fn routing_mode(&self) -> Result<RoutingMode, String> {
        RoutingMode::of(self.world, &self.spec)
    }

    /// When all proxies follow the routes. `None` if they already do.
    pub(crate) fn routes_effective_at(&self) -> Option<Timestamp> {
        let since = self.observed_routes.as_ref()?.since;
        let effective_at = after(since, PROPAGATION_TIME);
        // A watch reports the acceptance.
        let unknown = self.routes.filter(|routes| !routes.is_accepted).map(|_| after(self.now, ACCEPTANCE_RETRY));
        (self.now < effective_at).then_some(effective_at).or(unknown)
    }

    /// Whether the routes have been as they are for longer than a change takes.
    pub(crate) fn have_routes_propagated(&self) -> bool {
        self.observed_routes.as_ref().is_some_and(|routes| self.now >= after(routes.since, PROPAGATION_TIME))
    }

    /// Whether the gateway has refused the split of this rollout, so that stable has all traffic.
    pub(crate) fn is_split_refused(&self) -> bool {
        self.gateway.is_refused()
    }

    /// Whether the proxies can reach all available pods.
    pub(crate) fn routers_know_pods(&self) -> bool {
        ROUTERS.iter().all(|router| router.knows_pods(self))
    }

    /// The candidate's share in the routes, if all proxies follow them.
    pub(crate) fn effective_weight(&self) -> Option<Weight> {
        self.routes.filter(|_| self.routes_effective_at().is_none())?.weight
    }

    /// How many pods both versions have together.
    pub(crate) fn total_replicas(&self) -> u32 {
        match &self.spec.autoscaling {
            Some(autoscaling) => scaling::replicas(self, autoscaling),
            None => self.spec.total_replicas(),
        }
    }

    /// How many pods each version needs for the desired weight.
    pub(crate) fn replicas(&self, rollout: &ActiveRollout) -> Replicas {
        let total = self.total_replicas();
        if isolation::is_due(self, rollout) {
            return Replicas { candidate: 1, stable: total };
        }
        rollout.routing.implementation().replicas(total, rollout.desired_weight(total))
    }

    /// How many pods of the candidate's Deployment are available to users.
    pub(crate) fn candidate_available(&self) -> u32 {
        self.candidate_deployment
            .as_ref()
            .filter(|_| !self.is_candidate_hidden)
            .map_or(0, |deployment| deployment.available)
    }

    /// Whether the candidate's Deployment is deleted. One without pods counts too, if the API
    /// server refuses to delete it.
    pub(crate) fn is_candidate_gone(&self) -> bool {
        let Some(deployment) = &self.candidate_deployment else { return true };
        let name = names::candidate_deployment(&self.key.name);
        let has_no_pods = deployment.is_observed && deployment.desired == 0 && deployment.pods == 0;
        has_no_pods
            && self.world.refused_deletes.contains_key(&ObjectKey::new(Kind::DEPLOYMENT, &self.key.namespace, name))
    }

    /// The share of traffic that may reach available pods with the version of `rollout`. Proxies
    /// can follow routes before they say so.
    pub(crate) fn delivered_weight(&self, rollout: &ActiveRollout) -> Weight {
        let routed = isolation::reaching_users(self.routes, self.is_candidate_hidden).and_then(|it| it.weight);
        let routed = routed.or(rollout.routing.weight_without_routes());
        let (stable, candidate) = (self.stable_deployment.as_ref(), self.candidate_deployment.as_ref());
        delivered_weight(stable, candidate, &rollout.candidate.digest, routed)
    }

    /// How long the number of available candidate pods may stay too small without growing.
    pub(crate) fn progress_deadline(&self) -> SignedDuration {
        progress_deadline(self.edited_object())
    }

    /// The freeze that holds rollouts now.
    pub(crate) fn freeze(&self) -> Option<ActiveFreeze> {
        active_freeze(&self.world.freezes, self.now)
    }

    /// Whether people change the agent with commits.
    pub(crate) fn is_in_git(&self) -> bool {
        matches!(self.world.origin, AgentOrigin::Git(_))
    }

    /// Whether failed candidates are rolled back.
    pub(crate) fn rolls_back_automatically(&self) -> bool {
        self.edited_object().text("/spec/rollout/rollback/mode") == Some("automatic")
    }

    /// Whether the live spec is that of the manifest in git. Otherwise, anybody who may edit
    /// AgentRuntimes can have written it. Always true for agents that are not in git.
    pub(crate) fn is_synced(&self) -> bool {
        !matches!(&self.world.origin, AgentOrigin::Git(git) if git.synced.is_none())
    }

    /// The object that people edit: the manifest, or the live object of an agent that is not in
    /// git. Unlike the manifest, the live object can have fields that people added in the cluster.
    pub(crate) fn edited_object(&self) -> &'a Object {
        match &self.world.origin {
            AgentOrigin::Git(GitView { synced: Some(_), manifest: Some(manifest), .. }) => manifest,
            // A manifest that was not applied has not run.
            AgentOrigin::Git(_) | AgentOrigin::ByHand => &self.world.agent,
        }
    }

    /// The version of stable as people have written it, without the defaults of the API server.
    pub(crate) fn stable_as_edited(&self) -> Version {
        Version::references_of(self.edited_object().spec()).with_pods_of(&self.stable.written)
    }

    /// Whether all pods of stable run the version in the spec.
    pub(crate) fn is_stable_complete(&self) -> bool {
        self.stable_deployment.as_ref().is_some_and(|deployment| deployment.is_complete(&self.stable.digest))
    }

    /// Whether stable has `total` pods, and all of them run the version in the spec.
    pub(crate) fn has_all_stable_pods(&self, total: u32) -> bool {
        self.is_stable_complete() && self.stable_deployment.as_ref().is_some_and(|stable| stable.desired == total)
    }

    /// Whether the promotion of `rollout` may already be on the config branch: its push has
    /// started, or Serin does not know the state of git.
    pub(crate) fn may_be_promoted(&self, rollout: &ActiveRollout) -> bool {
        let AgentOrigin::Git(git) = &self.world.origin else { return false };
        match &git.decision {
            DecisionProgress::Pushing { rollout: pushed, .. } if pushed.as_ref() == Some(&rollout.id) => true,
            DecisionProgress::Pushing { .. }
            | DecisionProgress::Idle
            | DecisionProgress::ReadOnly
            | DecisionProgress::Elsewhere
            | DecisionProgress::Pending { .. }
            | DecisionProgress::Proposed { .. }
            | DecisionProgress::Blocked { .. } => git.synced.is_none(),
        }
    }
}

/// Finds out since when the routes of an agent are as they are. `None`: it has none.
fn observed_routes(
    world: &World,
    seen: SeenRoutes,
    recorded: Option<&ObservedRoutes>,
    now: Timestamp,
) -> Option<ObservedRoutes> {
    let mut routes = seen.content;
    if routes.is_empty() {
        return None;
    }
    // Proxies also need time to learn which pods the Service selects.
    routes.extend(isolation::hides_candidate(&world.agent, &world.live).then_some(Value::Null));
    routes.extend(seen.routes.filter(|routes| routes.added.has_preview).map(|_| Value::from(true)));
    let revision = short_hash(&serde_json::to_vec(&routes).expect("maps with string keys"));
    // If the clock was set back, the recorded time says nothing.
    let recorded = recorded.filter(|recorded| recorded.revision == revision && recorded.since <= now);
    Some(recorded.cloned().unwrap_or(ObservedRoutes { revision, since: now }))
}

/// The error message for a name that an object of another owner has.
pub(crate) fn name_taken(key: &ObjectKey) -> String {
    format!("{key} already exists and does not belong to this agent; delete it or rename the agent")
}

/// The fields of a live Deployment that the engine uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deployment {
    pub(crate) uid: Uid,
    /// The version that its pod template runs.
    pub(crate) digest: Option<Digest>,
    /// `spec.replicas`.
    pub(crate) desired: u32,
    /// `status.replicas`.
    pub(crate) pods: u32,
    /// `status.availableReplicas`.
    pub(crate) available: u32,
    /// `status.readyReplicas`.
    pub(crate) ready: u32,
    /// `status.updatedReplicas`: pods of the newest template.
    pub(crate) updated: u32,
    /// Whether the status is about the newest spec.
    pub(crate) is_observed: bool,
    /// Whether Kubernetes reports `ProgressDeadlineExceeded`.
    pub(crate) has_exceeded_deadline: bool,
    /// The condition `ReplicaFailure`.
    pub(crate) refusal: Option<PodRefusal>,
    pub(crate) is_terminating: bool,
}

/// The API server refuses the pods of a Deployment, for example because of a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodRefusal {
    pub(crate) why: String,
    pub(crate) since: Timestamp,
}

impl Deployment {
    pub(crate) fn read(object: &Arc<Object>) -> Self {
        // The API allows an `int32`, so sums do not overflow.
        let pods =
            |pointer| object.integer(pointer).and_then(|n| i32::try_from(n).ok()).and_then(|n| u32::try_from(n).ok());
        let count = |pointer| pods(pointer).unwrap_or(0);
        let replica_failure = object.condition("ReplicaFailure").filter(|condition| condition["status"] == "True");
        Self {
            uid: object.uid().unwrap_or_else(|| Uid::new("")),
            digest: object.annotation(names::VERSION_ANNOTATION).map(Digest::new),
            desired: pods("/spec/replicas").unwrap_or(1),
            pods: count("/status/replicas"),
            available: count("/status/availableReplicas"),
            ready: count("/status/readyReplicas"),
            updated: count("/status/updatedReplicas"),
            is_observed: object.integer("/status/observedGeneration").unwrap_or(0) >= object.generation(),
            has_exceeded_deadline: object.condition("Progressing").is_some_and(|condition| {
                condition["status"] == "False" && condition["reason"] == "ProgressDeadlineExceeded"
            }),
            refusal: replica_failure.map(|condition| PodRefusal {
                why: condition["message"].as_str().unwrap_or_default().to_owned(),
                since: time(&condition["lastTransitionTime"]).unwrap_or(Timestamp::MIN),
            }),
            is_terminating: object.is_terminating(),
        }
    }

    /// Whether a quota has no room for its pods.
    pub(crate) fn is_over_quota(&self) -> bool {
        self.refusal.as_ref().is_some_and(|refusal| refusal.why.contains("exceeded quota"))
    }

    /// Whether it waits for pods of its newest template.
    pub(crate) fn lacks_pods(&self) -> bool {
        self.available < self.desired || self.updated < self.desired || self.available < self.pods
    }

    /// How many available pods run `digest` for certain. During a rolling update, each pod of an
    /// old template may be an available one.
    pub(crate) fn available_of(&self, digest: &Digest) -> u32 {
        if self.digest.as_ref() != Some(digest) || !self.is_observed {
            return 0;
        }
        self.available.saturating_sub(self.pods.saturating_sub(self.updated))
    }

    /// Whether it has exactly the desired pods, all of them available and running `digest`.
    pub(crate) fn is_complete(&self, digest: &Digest) -> bool {
        self.digest.as_ref() == Some(digest)
            && self.is_observed
            && self.updated == self.desired
            && self.pods == self.desired
            && self.available == self.desired
    }
}
