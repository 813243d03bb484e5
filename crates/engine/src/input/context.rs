//! The input of the engine as the other files need it: parsed, and with all references resolved.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::input::deployment::{Deployment, delivered_weight, own_deployments};
use crate::input::freeze::{ActiveFreeze, active_freeze};
use crate::input::git::{AgentOrigin, DecisionProgress, GitReach, GitView};
use crate::input::pod::{Pod, read_pods};
use crate::input::routes::{LiveRoutes, RoutingFindings, hides_candidate, reaching_users};
use crate::input::serving::{Serving, StableFault};
use crate::input::version::{AgentVersion, read_versions};
use crate::input::world::World;
use crate::state::ObservedRoutes;
use crate::state::active::{ActiveRollout, Phase};
use crate::state::recorded::RolloutState;
use crate::state::routing::{RouteRecord, Routing};
use serin_api::duration::after;
use serin_api::preset::{Preset, Safeguards};
use serin_api::switches::is_suspended;
use serin_api::version::maintains_stable;
use serin_api::workload::{Isolation, RolloutMode, has_workload_ref, progress_deadline, service_key};
use serin_api::{AgentRuntime, AutoscalerKind, Autoscaling, FieldError, Rollout, Step, Version, names};
use serin_base::ids::{AgentKey, Uid, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::AgentSide;

/// How long proxies may need to follow a change of the routes.
pub(crate) const PROPAGATION_TIME: SignedDuration = SignedDuration::from_secs(10);

/// When to look again at routes that are not accepted.
const ACCEPTANCE_RETRY: SignedDuration = SignedDuration::from_mins(1);

/// One agent with a valid spec.
pub struct AgentContext<'a> {
    pub(crate) world: &'a World,
    pub(crate) now: Timestamp,
    pub(crate) key: AgentKey,
    /// Its Service, by which routes know it.
    pub(crate) service: AgentKey,
    pub(crate) uid: Uid,
    pub(crate) spec: AgentRuntime,
    pub(crate) mode: RolloutMode,
    pub(crate) safeguards: Safeguards,
    pub(crate) isolation: Isolation,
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
    /// The pods that the canary Deployment still has from a stuck rollout. `pods` lacks them.
    pub(crate) inherited_pods: Vec<Pod<'a>>,
    /// Whether they stay, because the candidate must get no traffic. If not, it replaces them.
    pub(crate) keeps_inherited_pods: bool,
    /// The recorded state.
    pub(crate) state: RolloutState,
    /// The routing that the spec asks for, or why the traffic cannot be split like that.
    pub(crate) routing: Result<Routing, String>,
    /// The routes that split the traffic. `None`: there are none.
    pub(crate) routes: Option<LiveRoutes>,
    /// Whether the Service selects only the pods of stable, or a gate holds the others back.
    pub(crate) is_candidate_hidden: bool,
    /// A hash of the routes, and when Serin first saw it.
    pub(crate) observed_routes: Option<ObservedRoutes>,
    /// Whether the proxies can reach all available pods.
    pub(crate) routers_know_pods: bool,
    pub(crate) route_record: RouteRecord,
    pub(crate) routing_findings: RoutingFindings,
    /// The rules get it through [`Self::serving`].
    pub(super) stable_fault: Option<StableFault>,
}

impl<'a> AgentContext<'a> {
    /// Parses the live AgentRuntime and everything around it. `routing::observe` adds the routes.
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
        let mut state = world.state.clone();
        state.note_clock_jump(world.clock_jump);
        state.note_suspension(is_suspended(agent), now);
        Ok(Self {
            world,
            now,
            safeguards: Safeguards { maintains_stable: maintains_stable(agent), ..Preset::of(agent).safeguards() },
            mode: RolloutMode::of(agent),
            isolation: Isolation::of(agent),
            candidate,
            stable,
            stable_deployment,
            candidate_deployment,
            pods: read_pods(world, &spec, &state, now),
            inherited_pods: Vec::new(),
            keeps_inherited_pods: false,
            is_candidate_hidden: hides_candidate(agent, &world.live),
            routing: Ok(Routing::Unrouted),
            routes: None,
            observed_routes: None,
            routers_know_pods: true,
            route_record: RouteRecord::default(),
            routing_findings: RoutingFindings::default(),
            stable_fault: None,
            state,
            key,
            service: service_key(agent),
            uid,
            spec,
        }
        .with_stable_fault()
        .with_inherited_pods()
        .with_gate())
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

    pub(crate) fn stable_name(&self) -> String {
        serin_api::workload::stable_name(&self.world.agent)
    }

    /// A Secret of the pods that was written after this time of the API server.
    pub(crate) fn changed_secret(&self, since: Timestamp) -> Option<&'a ObjectKey> {
        let mut writes = self.world.secret_writes.as_ref()?.iter();
        writes.find(|(_, written_at)| **written_at > since).map(|(secret, _)| secret)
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

    /// The known pods of one version.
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

    /// When all proxies follow the routes. `None` if they already do.
    pub(crate) fn routes_effective_at(&self) -> Option<Timestamp> {
        let since = self.observed_routes.as_ref()?.since;
        let effective_at = after(since, PROPAGATION_TIME);
        // A watch reports the acceptance, so this retry is only a fallback.
        let unknown = self.routes.filter(|routes| !routes.is_accepted).map(|_| after(self.now, ACCEPTANCE_RETRY));
        (self.now < effective_at).then_some(effective_at).or(unknown)
    }

    /// Whether the routes have been unchanged for as long as proxies need to follow a change.
    pub(crate) fn have_routes_propagated(&self) -> bool {
        self.observed_routes.as_ref().is_some_and(|routes| self.now >= after(routes.since, PROPAGATION_TIME))
    }

    /// Whether the proxies have refused the split of this rollout, so that stable has all traffic.
    pub(crate) fn is_split_refused(&self) -> bool {
        self.route_record.refusal.is_some()
    }

    /// The candidate's share in the routes, if all proxies follow them.
    pub(crate) fn effective_weight(&self) -> Option<Weight> {
        self.routes.filter(|_| self.routes_effective_at().is_none())?.weight
    }

    /// How many pods both versions have together.
    pub(crate) fn total_replicas(&self) -> u32 {
        match &self.spec.autoscaling {
            Some(autoscaling) => scaled_replicas(self, autoscaling),
            None => self.spec.total_replicas(),
        }
    }

    /// Whether an agent with a `workloadRef` has `replicas: 0`, so that no version may serve.
    pub(crate) fn is_switched_off(&self) -> bool {
        has_workload_ref(&self.world.agent) && self.spec.autoscaling.is_none() && self.total_replicas() == 0
    }

    /// How many pods of the candidate's Deployment are available to users.
    pub(crate) fn candidate_available(&self) -> u32 {
        self.candidate_deployment
            .as_ref()
            .filter(|_| !self.is_candidate_hidden)
            .map_or(0, |deployment| deployment.available)
    }

    /// Whether the agent needs pods, and only the candidate has an available one.
    pub(crate) fn depends_on_candidate(&self) -> bool {
        let has_pod = |side| self.deployment(side).is_some_and(|it| it.available.min(it.desired) > 0);
        self.total_replicas() > 0 && has_pod(AgentSide::Candidate) && !has_pod(AgentSide::Stable)
    }

    /// Whether the candidate's Deployment is deleted. A Deployment without pods counts as deleted
    /// if the API server refuses to delete it.
    pub(crate) fn is_candidate_gone(&self) -> bool {
        let Some(deployment) = &self.candidate_deployment else { return true };
        let name = names::candidate_deployment(&self.key.name);
        let has_no_pods = deployment.is_observed && deployment.desired == 0 && deployment.pods == 0;
        has_no_pods
            && self.world.server.refused_deletes.contains_key(&ObjectKey::new(
                Kind::DEPLOYMENT,
                &self.key.namespace,
                name,
            ))
    }

    /// The weight that the candidate is to get: that of its step, unless it takes over or its
    /// traffic is withheld.
    pub(crate) fn granted_weight(&self, rollout: &ActiveRollout) -> Option<Weight> {
        let desired = self.serving(Some(rollout)).weight().or(rollout.desired_weight(self.total_replicas()));
        if self.withholds_traffic(rollout) || self.is_barred(rollout) { Some(Weight::ZERO) } else { desired }
    }

    /// Whether the candidate is on trial, and has no traffic because it cannot be measured, or is
    /// held for review.
    pub(crate) fn withholds_traffic(&self, rollout: &ActiveRollout) -> bool {
        (self.state.pods.withholds_traffic() || self.review(rollout).is_some())
            && self.serving(Some(rollout)) == Serving::AsPlanned
            && self.state.rollout() == Some(&rollout.id)
            && matches!(rollout.phase, Phase::Stepping(_) | Phase::AwaitingPromotion { .. })
    }

    /// The share of traffic that may reach available pods with the version of `rollout`. Proxies
    /// can follow routes before they say so.
    ///
    /// Unlike the status, this omits the stable pods of an undone promotion. Decisions ask whether
    /// the canary Deployment gets traffic, and those pods do not belong to it.
    pub(crate) fn delivered_weight(&self, rollout: &ActiveRollout) -> Weight {
        let routed = reaching_users(self.routes, self.is_candidate_hidden).and_then(|it| it.weight);
        let routed = routed.or(rollout.routing.weight_without_routes());
        let (stable, candidate) = (self.stable_deployment.as_ref(), self.candidate_deployment.as_ref());
        let promoted = stable.map_or(0, |stable| stable.available_of(&rollout.candidate.digest));
        delivered_weight(stable, candidate, promoted, routed)
    }

    /// How long the number of available candidate pods may stay too small without growing.
    pub(crate) fn progress_deadline(&self) -> SignedDuration {
        progress_deadline(self.edited_object())
    }

    /// Whether Serin compares the logs of both versions.
    pub(crate) fn reads_logs(&self) -> bool {
        self.safeguards.needs_proof
            && self.mode.runs_pods()
            && has_workload_ref(&self.world.agent)
            && self.edited_object().annotation(names::LOGS_ANNOTATION) != Some(names::LOGS_IGNORE)
    }

    /// The freeze that holds rollouts now.
    pub(crate) fn freeze(&self) -> Option<ActiveFreeze> {
        active_freeze(&self.world.blockers.freezes, self.now)
    }

    /// Whether people change the agent with commits.
    pub(crate) fn is_in_git(&self) -> bool {
        matches!(self.world.origin, AgentOrigin::Git(_))
    }

    /// Whether a failure ends the rollout. In place it always does, because that moves no traffic.
    pub(crate) fn rolls_back_automatically(&self) -> bool {
        !self.mode.runs_pods() || self.edited_object().text("/spec/rollout/rollback/mode") == Some("automatic")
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

    /// An annotation that moves a rollout forward. Only the manifest in git counts, because more
    /// people may edit the live object.
    pub(crate) fn steering(&self, annotation: &str) -> Option<&'a str> {
        match &self.world.origin {
            AgentOrigin::Git(git) => git.manifest.as_ref().filter(|_| git.synced.is_some())?.annotation(annotation),
            AgentOrigin::ByHand => self.world.agent.annotation(annotation),
        }
    }

    /// The version of stable as people have written it, without the defaults of the API server.
    pub(crate) fn stable_as_edited(&self) -> Version {
        let (references, live) = (Version::references_of(self.edited_object().spec()), &self.stable.written);
        references.with_pods_of(live).with_content(live.content().cloned())
    }

    /// Whether all pods of stable run the version in the spec.
    pub(crate) fn is_stable_complete(&self) -> bool {
        self.stable_deployment.as_ref().is_some_and(|deployment| deployment.is_complete(&self.stable.digest))
    }

    /// Whether all pods of stable have the track label. Those of an adopted Deployment get it with
    /// their first rolling update, and those of a followed one never do.
    pub(crate) fn has_labelled_pods(&self, state: &RolloutState) -> bool {
        state.stable.is_some() || !has_workload_ref(&self.world.agent)
    }

    /// Whether stable may have pods of another version than that in the spec.
    pub(crate) fn has_old_stable_pods(&self) -> bool {
        self.stable_deployment.as_ref().is_some_and(|stable| {
            stable.digest.as_ref() != Some(&self.stable.digest) || !stable.is_observed || stable.pods > stable.updated
        })
    }

    /// How many available pods stable has with the version in the spec.
    pub(crate) fn new_stable_pods(&self) -> u32 {
        self.stable_deployment.as_ref().map_or(0, |stable| stable.available_of(&self.stable.digest))
    }

    /// Whether all pods run one of the versions that the agent has now.
    pub(crate) fn has_only_current_pods(&self) -> bool {
        let on_trial = self.candidate.as_ref().map(|candidate| &candidate.digest);
        self.world.deployments_are_current
            && !self.has_old_stable_pods()
            && self.state.pods.inherited.is_none()
            && self.candidate_deployment.as_ref().is_none_or(|it| on_trial.is_some() && it.digest.as_ref() == on_trial)
    }

    /// Whether stable has `total` pods, and all of them run the version in the spec.
    pub(crate) fn has_all_stable_pods(&self, total: u32) -> bool {
        self.is_stable_complete() && self.stable_deployment.as_ref().is_some_and(|stable| stable.desired == total)
    }

    /// Whether the promotion of `rollout` may already be on the config branch: its push has
    /// started, or Serin does not know the state of git yet. No rollback waits out an outage.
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
            | DecisionProgress::Blocked { .. } => {
                git.synced.is_none() && self.world.blockers.git != GitReach::Unreachable
            }
        }
    }
}

/// The error message for a name that an object of another owner has.
pub(crate) fn name_taken(key: &ObjectKey) -> String {
    format!("{key} already exists and does not belong to this agent; delete it or rename the agent")
}

/// How many pods both versions of an autoscaled agent have together.
fn scaled_replicas(agent: &AgentContext<'_>, autoscaling: &Autoscaling) -> u32 {
    let scaled = agent.agent_rollout().and_then(|live| live.integer("/spec/replicas"));
    let scaled = scaled.and_then(|replicas| u32::try_from(replicas).ok());
    // A HorizontalPodAutoscaler never scales up from zero, where KEDA may have left the agent.
    scaled.filter(|replicas| *replicas > 0 || autoscaling.kind == AutoscalerKind::Keda).unwrap_or_else(|| {
        // Autoscaling was just enabled. Manifests often remove `replicas` in the same commit, so
        // the agent keeps the pods that it has.
        let recorded = agent.agent_rollout().and_then(|live| live.integer("/status/replicas"));
        let recorded = recorded.and_then(|replicas| u32::try_from(replicas).ok());
        // The AgentRollout may have been deleted.
        let deployments = [&agent.stable_deployment, &agent.candidate_deployment];
        let live = || deployments.into_iter().flatten().map(|deployment| deployment.desired).max();
        autoscaling.first_replicas(agent.spec.total_replicas().max(recorded.or_else(live).unwrap_or(0)))
    })
}
