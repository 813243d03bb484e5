//! The writes for the Deployments of an agent and the objects that their pods need. An object that
//! is already as desired is not written.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{followed, pod_template, readiness_gate};
use crate::input::context::{AgentContext, name_taken};
use crate::input::deployment::{Deployment, own_canary};
use crate::input::git::{AgentOrigin, GitView, ManifestStatus};
use crate::plan::{Plan, PlannedWrite, Stage, Write};
use crate::routing::{ROUTERS, RouteChanges, bypasses_service};
use crate::rules::control::LonePod;
use crate::rules::inherited;
use crate::rules::replicas::{DeploymentTarget, DeploymentTargets};
use crate::rules::{isolation, routes};
use crate::state::active::{ActiveRollout, Phase};
use crate::state::recorded::RolloutState;
use crate::writes::autoscaler;
use crate::writes::autoscaler::ScalingObjects;
use crate::writes::earlier_template::{keep_overwritten_label, kept_deployment};
use crate::writes::rendering::render;
use crate::writes::restart::annotate_restart;
use crate::writes::{omnia_operator, user_objects};
use serin_api::conditions::{ConditionType, Reason};
use serin_api::names;
use serin_api::other_tools::is_kept;
use serin_api::workload::UpdateLimits;
use serin_api::workload::stable_name;
use serin_base::ids::Uid;
use serin_base::object::{
    Apply, CONTROLLER_ANNOTATION, Expect, FieldManager, Kind, MergePatch, Object, ObjectKey, Part,
};
use serin_manifest::apply::hand_over::give_back;
use serin_manifest::apply::{Difference, add_hash, difference, owned_fields};
use serin_workload::AgentSide;

/// Why objects cannot be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WorkloadErrors {
    /// Errors of the stable version, by the condition of the AgentRuntime that shows them.
    pub(crate) stable: BTreeMap<ConditionType, (Reason, String)>,
    /// The error of the candidate.
    pub(crate) candidate: Option<String>,
    /// The error of the routes.
    pub(crate) routes: Option<String>,
}

/// Plans the writes for both versions.
pub(crate) fn plan(
    agent: &AgentContext<'_>,
    state: &RolloutState,
    targets: DeploymentTargets,
    lone_pod: Option<&LonePod>,
    plan: &mut Plan,
) -> WorkloadErrors {
    let mut workloads =
        Workloads { agent, plan, can_wait: targets.scale_down_can_wait, errors: WorkloadErrors::default() };
    let rollout = state.active.as_ref();
    workloads.routes(state);
    workloads.signing_keys();
    workloads.stable(state, targets.stable);
    workloads.candidate(state, targets.candidate, lone_pod);
    workloads.errors.candidate = readiness_gate::plan(agent, state, workloads.plan).or(workloads.errors.candidate);
    workloads.scaling(rollout);
    workloads.eval_worker();
    workloads.errors
}

/// Which objects of the candidate stay, besides its Deployment.
enum Needed {
    All,
    Only(Vec<ObjectKey>),
}

/// Why an object cannot be written.
enum WriteError {
    /// The API server refuses it.
    Refused(String),
    /// An object with this name exists and does not belong to the agent.
    NameTaken(String),
}

struct Workloads<'a> {
    agent: &'a AgentContext<'a>,
    plan: &'a mut Plan,
    /// Whether a scale-down may be delayed.
    can_wait: bool,
    errors: WorkloadErrors,
}

impl Workloads<'_> {
    /// Plans the writes that split the traffic.
    fn routes(&mut self, state: &RolloutState) {
        if routes::are_held(self.agent, state.active.as_ref()) {
            return;
        }
        let (agent, split) = (self.agent, routes::split(self.agent, state.active.as_ref()));
        let mode = state.routing().or(agent.routing.as_ref().ok());
        let mut of_user = Vec::new();
        for router in ROUTERS {
            let RouteChanges { own, obsolete, edited, problem } = router.plan(agent, state, mode, split.as_ref());
            self.errors.routes = self.errors.routes.take().or(problem);
            for (stage, object) in own {
                if !object.is_of(&Kind::SERVICE) {
                    self.remove_foreign_fields(&object);
                }
                if let Some(WriteError::Refused(why) | WriteError::NameTaken(why)) = self.ensure(stage, object) {
                    self.errors.routes = Some(why);
                }
            }
            obsolete.into_iter().for_each(|key| self.delete_if_own(key));
            of_user.extend(edited);
        }
        let refused = user_objects::plan(agent, state, of_user, self.plan);
        self.errors.routes = self.errors.routes.take().or(refused);
    }

    /// Removes the fields of `spec` that somebody has added to an object of the agent.
    fn remove_foreign_fields(&mut self, desired: &Object) {
        let live = self.agent.world.live_at(&desired.key()).filter(|live| live.is_controlled_by(&self.agent.uid));
        let Some(live) = live else { return };
        let fields = live.at("/spec").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        let foreign = fields.filter(|field| desired.at("/spec").and_then(|spec| spec.get(field)).is_none());
        let removal: Map<String, Value> = foreign.map(|field| (field.clone(), Value::Null)).collect();
        if !removal.is_empty()
            && let Some(patch) = MergePatch::of(live, Part::Main, json!({"spec": removal}))
        {
            self.plan.add(Stage::TakeWeight, Write::Patch(Box::new(patch)));
        }
    }

    /// Plans the Secret with the keys of the OIDC issuer.
    fn signing_keys(&mut self) {
        let why =
            match &self.agent.world.references.signing_keys {
                None => return,
                Some(Err(why)) => Some((Reason::DiscoveryFailed, why.clone())),
                Some(Ok(keys)) => serin_workload::render_signing_keys(&self.agent.world.agent, keys).ok().and_then(
                    |secret| match self.ensure(Stage::AddPods, secret)? {
                        WriteError::Refused(why) => Some((Reason::SecretWriteFailed, why)),
                        WriteError::NameTaken(why) => Some((Reason::NameTaken, why)),
                    },
                ),
            };
        self.errors.stable.extend(why.map(|why| (ConditionType::OIDCJWKSReady, why)));
    }

    /// Plans the objects of the stable version.
    fn stable(&mut self, state: &RolloutState, target: DeploymentTarget) {
        let (name, rollout) = (&stable_name(&self.agent.world.agent), state.active.as_ref());
        if let Some(why) = self.agent.name_conflict(name) {
            self.errors.stable.insert(ConditionType::DeploymentReady, (Reason::NameTaken, why));
            return;
        }
        let (replicas, keeps_template) = match target {
            DeploymentTarget::Update { replicas } => (replicas, false),
            DeploymentTarget::Scale { replicas } => (replicas, true),
            DeploymentTarget::Delete => return,
        };
        match render(self.agent, AgentSide::Stable, &self.agent.stable, replicas) {
            Ok(mut objects) => {
                for deployment in objects.iter_mut().filter(|object| object.is_of(&Kind::DEPLOYMENT)) {
                    pod_template::complete(
                        self.agent,
                        AgentSide::Stable,
                        &self.agent.stable,
                        &state.pods.running.images,
                        deployment,
                    );
                    if rollout.is_some_and(|rollout| routes::replaces_in_place(self.agent, rollout)) {
                        without_surge(deployment);
                    }
                }
                let services = objects.iter_mut().filter(|it| it.is_of(&Kind::SERVICE));
                let hides = isolation::must_hide(self.agent, rollout);
                if self.agent.has_labelled_pods(state) && bypasses_service(&self.agent.world.agent, state) {
                    services.for_each(isolation::selector::hide_candidate_beside_gateway);
                } else if hides {
                    services.for_each(isolation::selector::hide_candidate);
                }
                let deployment = objects.iter().find(|object| object.is_of(&Kind::DEPLOYMENT) && !keeps_template);
                let kept = deployment.and_then(|deployment| omnia_operator::with_kept_template(self.agent, deployment));
                // Pods that keep their template also keep their ConfigMaps.
                let is_unchanged = |object: &Object| {
                    (keeps_template || kept.is_some())
                        && [Kind::DEPLOYMENT, Kind::CONFIG_MAP].iter().any(|kind| object.is_of(kind))
                };
                let changed: Vec<Object> = objects.into_iter().filter(|object| !is_unchanged(object)).collect();
                for object in changed.into_iter().chain(kept) {
                    let (condition, failed) = if object.is_of(&Kind::SERVICE) {
                        (ConditionType::ServiceReady, Reason::ServiceFailed)
                    } else {
                        (ConditionType::DeploymentReady, Reason::DeploymentFailed)
                    };
                    let stage = if hides && object.is_of(&Kind::SERVICE) { Stage::TakeWeight } else { Stage::AddPods };
                    let entry = match self.ensure(stage, object) {
                        None => continue,
                        Some(WriteError::Refused(why)) => (failed, why),
                        Some(WriteError::NameTaken(why)) => (Reason::NameTaken, why),
                    };
                    self.errors.stable.insert(condition, entry);
                }
                if keeps_template {
                    self.scale(name, replicas);
                }
            }
            Err(obstacle) => {
                // The template stays, but the number of pods still follows the weight.
                // `NotChecked` is not reported, or each restart of Serin would degrade the agent.
                // Without a readable manifest, the settings of its source do not apply either.
                let is_unreadable = matches!(
                    self.agent.world.origin,
                    AgentOrigin::Git(GitView { manifest: None, manifest_status: ManifestStatus::Invalid(_), .. })
                );
                if obstacle.reason != Reason::NotChecked
                    && !(is_unreadable && obstacle.reason == Reason::DeploymentFailed)
                {
                    self.errors.stable.insert(obstacle.condition, (obstacle.reason, obstacle.message));
                }
                self.scale(name, replicas);
            }
        }
    }

    /// Plans the objects of the candidate.
    fn candidate(&mut self, state: &RolloutState, target: DeploymentTarget, lone_pod: Option<&LonePod>) {
        let name = names::candidate_deployment(&self.agent.key.name);
        let needed = match target {
            DeploymentTarget::Update { replicas } => self.update_candidate(state, &name, replicas, lone_pod),
            DeploymentTarget::Scale { replicas } => {
                self.scale(&name, replicas);
                Needed::All
            }
            DeploymentTarget::Delete => self.delete_candidate(&name),
        };
        if let Needed::Only(needed) = needed {
            self.delete_leftovers(&needed);
        }
    }

    fn update_candidate(
        &mut self,
        state: &RolloutState,
        name: &str,
        replicas: u32,
        lone_pod: Option<&LonePod>,
    ) -> Needed {
        let rollout = state.active.as_ref().filter(|_| lone_pod.is_none());
        let version = match rollout.map(|rollout| &rollout.phase) {
            // The commit of the promotion has moved the candidate into the spec.
            Some(Phase::Promoting) => Some(&self.agent.stable),
            Some(Phase::Stepping(_) | Phase::AwaitingPromotion { .. } | Phase::RollingBack { .. }) => {
                self.agent.candidate.as_ref()
            }
            None => lone_pod.map(|pod| &pod.version),
        };
        let Some(version) = version.filter(|_| self.agent.name_conflict(name).is_none()) else {
            return Needed::Only(Vec::new());
        };
        match render(self.agent, AgentSide::Candidate, version, replicas) {
            Ok(mut objects) => {
                for deployment in objects.iter_mut().filter(|it| it.is_of(&Kind::DEPLOYMENT)) {
                    annotate_restart(self.agent, deployment);
                    readiness_gate::add(self.agent, rollout, &version.digest, deployment);
                    if let Some(UpdateLimits { max_surge, max_unavailable }) =
                        inherited::update_limits(self.agent, state)
                    {
                        let limits = json!({"maxSurge": max_surge, "maxUnavailable": max_unavailable});
                        deployment.set(&["spec", "strategy", "rollingUpdate"], limits);
                    }
                    let mut images = state.pods.running.images.clone();
                    images.pins.extend(lone_pod.map(|pod| (pod.annotation().clone(), pod.pins.clone())));
                    pod_template::complete(self.agent, AgentSide::Candidate, version, &images, deployment);
                }
                let needed = objects.iter().map(Object::key).collect();
                for object in objects {
                    if let Some(WriteError::Refused(why) | WriteError::NameTaken(why)) =
                        self.ensure(Stage::AddPods, object)
                    {
                        self.errors.candidate = Some(why);
                    }
                }
                Needed::Only(needed)
            }
            Err(problem) => {
                // The template stays, but the number of pods follows the weight.
                self.errors.candidate = Some(problem.message);
                self.scale(name, replicas);
                Needed::All
            }
        }
    }

    fn delete_candidate(&mut self, name: &str) -> Needed {
        let world = self.agent.world;
        let Some(live) = own_canary(&world.agent, &world.live) else { return Needed::Only(Vec::new()) };
        let deployment = Deployment::read(live);
        let key = live.key();
        if deployment.is_terminating {
            return Needed::All;
        }
        if !followed::keeps_canary(self.agent) || world.server.refused_applies.contains_key(&key) {
            if world.server.refused_deletes.contains_key(&key) {
                // The Deployment stays, but without pods.
                self.scale(name, 0);
            }
            self.delete(key, deployment.uid);
        } else if !deployment.is_retired {
            self.apply(Stage::RemovePods, followed::retired(live), Some(live), false);
        }
        // The pods still mount its ConfigMaps.
        Needed::All
    }

    /// Plans the autoscaler and the PodDisruptionBudget of the agent.
    fn scaling(&mut self, rollout: Option<&ActiveRollout>) {
        let ScalingObjects { needed, unneeded, problem } = autoscaler::objects(self.agent, rollout);
        self.errors.stable.extend(problem.map(|problem| (ConditionType::AutoscalingReady, problem)));
        for live in unneeded.into_iter().filter(|live| !live.is_terminating()) {
            if is_kept(live) && live.annotation(CONTROLLER_ANNOTATION).is_some() {
                let patch = MergePatch::of(live, Part::Main, give_back(live));
                patch.into_iter().for_each(|patch| self.plan.add(Stage::CleanUp, Write::Patch(Box::new(patch))));
            } else if let Some(uid) = live.uid() {
                self.delete(live.key(), uid);
            }
        }
        for object in needed {
            let is_autoscaler = !object.is_of(&Kind::POD_DISRUPTION_BUDGET);
            if let Some(WriteError::Refused(why) | WriteError::NameTaken(why)) = self.ensure(Stage::CleanUp, object)
                && is_autoscaler
            {
                self.errors.stable.insert(ConditionType::AutoscalingReady, (Reason::Error, why));
            }
        }
    }

    /// Plans the eval worker of the service group.
    fn eval_worker(&mut self) {
        if let Some(Ok(worker)) = self.agent.world.references.missing_eval_worker.clone()
            && let Some(WriteError::Refused(why) | WriteError::NameTaken(why)) = self.ensure(Stage::CleanUp, worker)
        {
            self.errors.stable.entry(ConditionType::DeploymentReady).or_insert((Reason::DeploymentFailed, why));
        }
    }

    /// Deletes the objects of the candidate that no pod needs.
    fn delete_leftovers(&mut self, needed: &[ObjectKey]) {
        let keys = serin_workload::version_keys(&self.agent.key, AgentSide::Candidate);
        for key in keys.into_iter().filter(|key| key.kind != Kind::DEPLOYMENT && !needed.contains(key)) {
            self.delete_if_own(key);
        }
    }

    fn delete_if_own(&mut self, key: ObjectKey) {
        if let Some(live) = self.agent.world.live_at(&key)
            && live.is_controlled_by(&self.agent.uid)
            && !live.is_terminating()
            && let Some(uid) = live.uid()
        {
            self.delete(key, uid);
        }
    }

    /// Deletes an object. After a refusal, waits until the next attempt is due.
    fn delete(&mut self, key: ObjectKey, uid: Uid) {
        let refused = self.agent.world.server.refused_deletes.get(&key);
        if let Some(refused) = refused {
            self.errors.candidate.get_or_insert_with(|| format!("{key} cannot be deleted: {}", refused.why));
        }
        if refused.is_none_or(|refused| refused.is_due) {
            let stage = if key.kind == Kind::DEPLOYMENT { Stage::RemovePods } else { Stage::CleanUp };
            self.plan.add(stage, Write::Delete(key, uid));
        }
    }

    /// Applies an object if it differs from the live one. `stage` is for writes that remove no
    /// pods.
    fn ensure(&mut self, stage: Stage, object: Object) -> Option<WriteError> {
        let key = object.key();
        let live = self.agent.world.live_at(&key);
        if live.is_some_and(|live| !live.is_controlled_by(&self.agent.uid)) {
            return Some(WriteError::NameTaken(name_taken(&key)));
        }
        if live.is_some_and(|live| live.is_terminating()) {
            return None;
        }
        let live = live.map(AsRef::as_ref);
        let mut object = followed::with_metadata(self.agent, object, live);
        live.into_iter().for_each(|live| keep_overwritten_label(live, &mut object));
        add_hash(&mut object);
        if let Some(live) = live.filter(|live| live.is_of(&Kind::DEPLOYMENT)) {
            object = kept_deployment(&self.agent.world.agent, live, &object).unwrap_or(object);
        }
        let difference = difference(&object, live, FieldManager::Rollout);
        let refused = self.agent.world.server.refused_applies.get(&key);
        let is_due = refused.is_none_or(|refused| refused.is_due);
        if difference == Difference::None {
            // Kubernetes does not replace the pods of a Deployment that somebody has paused.
            let paused = live.filter(|live| live.at("/spec/paused") == Some(&Value::Bool(true)))?;
            let patch = MergePatch::of(paused, Part::Main, json!({"spec": {"paused": null}})).filter(|_| is_due);
            patch.into_iter().for_each(|patch| self.plan.add(stage, Write::Patch(Box::new(patch))));
            return refused.map(|refused| WriteError::Refused(refused.why.clone()));
        }
        let after = object.integer("/spec/replicas");
        if is_due {
            if let Some(patch) = live.and_then(|live| omnia_operator::take_fields(self.agent, live))
                && difference == Difference::Fields
            {
                self.plan.add(stage, Write::Patch(Box::new(patch)));
                return None;
            }
            let before = live.and_then(|live| live.integer("/spec/replicas"));
            let removes_pods = before.zip(after).is_some_and(|(before, after)| after < before);
            let can_wait = self.can_wait && difference == Difference::Replicas;
            let stage = if removes_pods { Stage::RemovePods } else { stage };
            self.apply(stage, object, live, removes_pods && can_wait);
        } else if let Some(replicas) = after.and_then(|after| u32::try_from(after).ok()) {
            // The template stays, but the number of pods still follows the weight.
            self.scale(&key.name, replicas);
        }
        refused.map(|refused| WriteError::Refused(refused.why.clone()))
    }

    /// Changes only the number of pods. All other fields are applied with their live values.
    fn scale(&mut self, name: &str, replicas: u32) {
        let live = self.agent.world.live(&Kind::DEPLOYMENT, name);
        let Some(live) = live.filter(|live| live.is_controlled_by(&self.agent.uid)) else { return };
        let before = live.integer("/spec/replicas").unwrap_or(1);
        let after = i64::from(replicas);
        // A retired Deployment has the template of an earlier candidate.
        if before == after || live.is_terminating() || Deployment::read(live).is_retired {
            return;
        }
        let mut object = owned_fields(live, FieldManager::Rollout, Part::Main);
        object.set(&["spec", "replicas"], replicas);
        let stage = if after < before { Stage::RemovePods } else { Stage::AddPods };
        self.apply(stage, object, Some(live), after < before && self.can_wait);
    }

    fn apply(&mut self, stage: Stage, object: Object, live: Option<&Object>, can_wait: bool) {
        self.plan.push(PlannedWrite { stage, write: apply(object, live, Part::Main), can_wait });
    }
}

/// Lets a Deployment remove an old pod before it adds a new one.
pub(super) fn without_surge(deployment: &mut Object) {
    deployment.set(&["spec", "strategy", "rollingUpdate", "maxSurge"], 0);
    // Kubernetes refuses 0 for both.
    if deployment.at("/spec/strategy/rollingUpdate/maxUnavailable").is_some_and(|it| it == 0 || it == "0%") {
        deployment.set(&["spec", "strategy", "rollingUpdate", "maxUnavailable"], 1);
    }
}

/// Applies an object as the rollout engine.
pub(crate) fn apply(object: Object, live: Option<&Object>, part: Part) -> Write {
    Write::Apply(Box::new(Apply { object, manager: FieldManager::Rollout, expect: Expect::of(live), part }))
}
