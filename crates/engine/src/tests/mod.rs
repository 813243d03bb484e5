//! Tests of the engine on plain objects. The tests set how many pods are available.
//!
//! `tests/scenarios` has whole rollouts as timelines.

mod access;
mod analysis;
mod changes;
mod external;
mod freeze;
mod invalid;
mod mesh;
mod omnia_operator;
mod on_edit;
mod overrides;
mod pack_content;
mod promotion;
mod rollback;
mod room;
mod scaling;
mod settled;
mod standalone;
mod start;
mod status;
mod steps;
mod synced;
mod trigger;
mod upgrade;
mod watch;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::engine::{Evaluation, evaluate};
use crate::facts::Fact;
use crate::input::git::{AgentOrigin, DecisionProgress, GitView, ManifestStatus};
use crate::input::world::World;
use crate::state::recorded::RolloutState;
use crate::{StepPosition, Write};
use serin_api::field_ownership::field_set::managed_fields;
use serin_base::ids::CommitSha;
use serin_base::object::{Apply, Kind, Object, ObjectKey, Part};
use serin_manifest::decision::Decision;
use serin_workload::WorkloadSettings;

/// An agent, the objects around it, and a clock.
pub(super) struct Bench {
    pub(super) world: World,
    pub(super) now: Timestamp,
    /// All reported facts, in order.
    pub(super) facts: Vec<Fact>,
    uids: u32,
}

impl Bench {
    /// An agent in git with 4 replicas, pack 1.0.0 and this `spec.rollout`. Nothing is deployed
    /// yet.
    pub(super) fn new(rollout: Value) -> Self {
        let agent = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
            "metadata": {"name": "support", "namespace": "prod", "uid": "agent-uid", "generation": 1, "resourceVersion": "1"},
            "spec": {
                "facades": [{"type": "websocket", "port": 8080}],
                "promptPackRef": {"name": "pack", "version": "1.0.0"},
                "runtime": {"replicas": 4},
                "rollout": rollout,
            },
        });
        let agent = Object::from_value(agent).unwrap();
        let origin = AgentOrigin::Git(GitView {
            synced: Some(CommitSha::new("c1")),
            ancestors: BTreeSet::new(),
            removals: BTreeMap::new(),
            manifest: Some(Arc::new(agent.clone())),
            edit: None,
            manifest_status: ManifestStatus::Valid,
            decision: DecisionProgress::Idle,
        });
        let mut world = World::new(Arc::new(agent), origin, Arc::new(WorkloadSettings::default()));
        world.references.packs = ["1.0.0", "2.0.0", "3.0.0"].into_iter().map(pack).collect();
        Self { world, now: "2026-01-01T00:00:00Z".parse().unwrap(), facts: Vec::new(), uids: 0 }
    }

    /// As [`Bench::new`], with stable deployed and healthy and the candidate pack 2.0.0 set.
    pub(super) fn with_candidate(mut rollout: Value) -> Self {
        rollout["candidate"] = json!({"promptPackRef": {"name": "pack", "version": "2.0.0"}});
        let mut bench = Self::new(json!({"steps": rollout["steps"]}));
        bench.settle();
        bench.all_ready();
        bench.settle();
        bench.push(|spec| spec["rollout"] = rollout);
        bench
    }

    /// Evaluates once and carries out the plan.
    pub(super) fn pass(&mut self) -> Evaluation {
        self.world.state = self.state();
        let evaluation = evaluate(&self.world, self.now);
        for action in evaluation.plan.writes() {
            self.perform(&action.write);
        }
        self.world.state = self.state();
        self.facts.extend(evaluation.facts.iter().cloned());
        evaluation
    }

    /// Evaluates until the plan is empty. The pods do not change.
    #[track_caller]
    pub(super) fn settle(&mut self) -> Evaluation {
        for _ in 0..30 {
            let evaluation = self.pass();
            if evaluation.plan.is_empty() {
                return evaluation;
            }
        }
        panic!("no fixpoint: {:#?}", evaluate(&self.world, self.now).plan);
    }

    /// Evaluates and makes all pods ready until nothing changes.
    #[track_caller]
    pub(super) fn run(&mut self) -> Evaluation {
        for _ in 0..30 {
            let evaluation = self.settle();
            if !self.all_ready() {
                return evaluation;
            }
        }
        panic!("no end");
    }

    pub(super) fn advance(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
    }

    pub(super) fn perform(&mut self, write: &Write) {
        match write {
            Write::Apply(apply) if apply.part == Part::Status => self.apply_status(apply),
            Write::Apply(apply) => self.apply(apply),
            Write::Delete(key, uid) => {
                self.world.live.retain(|object| object.key() != *key || object.uid().as_ref() != Some(uid));
            }
            Write::Patch(patch) => {
                let mut objects = self.world.live.iter_mut().chain(&mut self.world.routers.user_objects);
                let live = objects.find(|live| live.key() == patch.key).unwrap_or(&mut self.world.agent);
                let spec = live.at("/spec").cloned();
                let live = Arc::make_mut(live);
                live.merge(&patch.patch);
                if live.at("/spec") != spec.as_ref() {
                    let generation = live.generation() + 1;
                    live.set(&["metadata", "generation"], generation);
                }
            }
        }
    }

    fn apply_status(&mut self, apply: &Apply) {
        let key = apply.object.key();
        let live = self.world.live.iter_mut().find(|live| live.key() == key);
        let object = Arc::make_mut(live.unwrap_or(&mut self.world.agent));
        object.set(&["status"], apply.object.at("/status").unwrap().clone());
        object.set(&["metadata", "managedFields"], managed_fields(&apply.object, apply.manager, apply.part));
    }

    fn apply(&mut self, apply: &Apply) {
        let key = apply.object.key();
        let mut object = apply.object.clone();
        let old = self.world.live.iter().position(|live| live.key() == key).map(|i| self.world.live.remove(i));
        self.uids += 1;
        let uid =
            old.as_ref().and_then(|old| old.uid()).map_or_else(|| format!("uid-{}", self.uids), |uid| uid.to_string());
        let generation =
            old.as_ref().map_or(1, |old| old.generation() + i64::from(old.at("/spec") != object.at("/spec")));
        object.set(&["metadata", "uid"], uid);
        object.set(&["metadata", "resourceVersion"], "1");
        object.set(&["metadata", "generation"], generation);
        let created = old.as_ref().and_then(|old| old.text("/metadata/creationTimestamp").map(str::to_owned));
        object.set(&["metadata", "creationTimestamp"], created.unwrap_or_else(|| self.now.to_string()));
        object.set(&["metadata", "managedFields"], managed_fields(&apply.object, apply.manager, apply.part));
        if let Some(status) = old.as_ref().and_then(|old| old.at("/status")) {
            object.fields_mut().insert("status".into(), status.clone());
        }
        self.world.live.push(Arc::new(object));
    }

    /// Pushes another spec and applies it.
    pub(super) fn push(&mut self, edit: impl FnOnce(&mut Value)) {
        let AgentOrigin::Git(git) = &mut self.world.origin else { panic!("not from git") };
        let mut manifest = git.manifest.as_deref().unwrap().clone();
        edit(manifest.fields_mut().get_mut("spec").unwrap());
        let number: u32 = git.synced.as_ref().unwrap().as_str()[1..].parse().unwrap();
        git.ancestors.insert(git.synced.clone().unwrap());
        git.synced = Some(CommitSha::new(format!("c{}", number + 1)));
        let spec = manifest.at("/spec").unwrap().clone();
        git.manifest = Some(Arc::new(manifest));
        self.edit_spec(|live| *live = spec);
    }

    /// Changes the live spec.
    pub(super) fn edit_spec(&mut self, edit: impl FnOnce(&mut Value)) {
        let agent = Arc::make_mut(&mut self.world.agent);
        edit(agent.fields_mut().get_mut("spec").unwrap());
        let generation = agent.generation() + 1;
        agent.set(&["metadata", "generation"], generation);
    }

    /// Applies a decision to the manifest in git.
    pub(super) fn land(&mut self, decision: &Decision) {
        let manifest = match &self.world.origin {
            AgentOrigin::Git(git) => git.manifest.as_deref().unwrap().clone(),
            AgentOrigin::ByHand => panic!("not from git"),
        };
        let serin_manifest::decision::PlannedObject::Changed(new) =
            serin_manifest::decision::plan_object(decision, &manifest)
        else {
            panic!("the decision does not apply: {decision:?}")
        };
        let spec = new.at("/spec").unwrap().clone();
        self.push(|old| *old = spec);
    }

    /// Sets an annotation in git and applies it.
    pub(super) fn annotate(&mut self, name: &str, value: &str) {
        let path = ["metadata", "annotations", name];
        Arc::make_mut(&mut self.world.agent).set(&path, value);
        if let AgentOrigin::Git(GitView { manifest: Some(manifest), .. }) = &mut self.world.origin {
            Arc::make_mut(manifest).set(&path, value);
        }
    }

    /// The recorded state.
    pub(super) fn state(&self) -> RolloutState {
        let recorded = self.world.live.iter().find(|object| object.is_of(&Kind::AGENT_ROLLOUT));
        RolloutState::read(&self.world.agent, recorded.map(AsRef::as_ref)).unwrap()
    }

    /// Deletes the AgentRollout.
    pub(super) fn lose_state(&mut self) {
        self.world.live.retain(|object| !object.is_of(&Kind::AGENT_ROLLOUT));
    }

    pub(super) fn status(&self, pointer: &str) -> Value {
        self.world.agent.at("/status").and_then(|status| status.pointer(pointer)).cloned().unwrap_or(Value::Null)
    }

    pub(super) fn message(&self) -> String {
        self.status("/rollout/message").as_str().unwrap_or_default().to_owned()
    }

    pub(super) fn condition(&self, kind: &str) -> (String, String) {
        let conditions = self.status("/conditions");
        let found = conditions.as_array().unwrap().iter().find(|c| c["type"] == kind).expect(kind).clone();
        (found["status"].as_str().unwrap().to_owned(), found["reason"].as_str().unwrap().to_owned())
    }

    fn deployment(&self, name: &str) -> Option<&Arc<Object>> {
        self.world.live(&Kind::DEPLOYMENT, name)
    }

    /// The desired pods of stable and of the candidate. `None` without a Deployment.
    pub(super) fn wanted(&self) -> (Option<i64>, Option<i64>) {
        let wanted = |name| self.deployment(name).map(|deployment| deployment.integer("/spec/replicas").unwrap());
        (wanted("support"), wanted("support-canary"))
    }

    /// The ConfigMap of the pack that a Deployment mounts.
    pub(super) fn pack_of(&self, name: &str) -> String {
        let volumes = self.deployment(name).unwrap().at("/spec/template/spec/volumes").unwrap().clone();
        let volume = volumes.as_array().unwrap().iter().find(|v| v["name"] == "promptpack-config").unwrap().clone();
        volume["configMap"]["name"].as_str().unwrap().to_owned()
    }

    /// Sets what the Deployment controller says: this many pods, all of the newest template, this
    /// many available.
    pub(super) fn pods(&mut self, name: &str, pods: u32, available: u32) {
        let object =
            self.world.live.iter_mut().find(|object| object.name() == name && object.key().kind == Kind::DEPLOYMENT);
        let object = Arc::make_mut(object.unwrap());
        let generation = object.generation();
        let mut status = object.at("/status").cloned().unwrap_or_else(|| json!({}));
        for (field, value) in [
            ("observedGeneration", generation),
            ("replicas", pods.into()),
            ("updatedReplicas", pods.into()),
            ("readyReplicas", available.into()),
            ("availableReplicas", available.into()),
        ] {
            status[field] = value.into();
        }
        object.fields_mut().insert("status".into(), status);
    }

    /// Makes all desired pods available. Returns whether that changed anything.
    pub(super) fn all_ready(&mut self) -> bool {
        let before = self.world.live.clone();
        for name in ["support", "support-canary"] {
            if let Some(wanted) = self.deployment(name).and_then(|deployment| deployment.integer("/spec/replicas")) {
                let wanted = u32::try_from(wanted).unwrap();
                self.pods(name, wanted, wanted);
            }
        }
        self.world.live != before
    }

    /// Makes it an agent that is not in git.
    pub(super) fn by_hand(mut self) -> Self {
        self.world.origin = AgentOrigin::ByHand;
        self
    }

    pub(super) fn publish(&mut self, publish: DecisionProgress) {
        let AgentOrigin::Git(git) = &mut self.world.origin else { panic!("not from git") };
        git.decision = publish;
    }

    pub(super) fn count(&self, is_it: impl Fn(&Fact) -> bool) -> usize {
        self.facts.iter().filter(|fact| is_it(fact)).count()
    }
}

fn step(number: usize, of: usize) -> Option<StepPosition> {
    Some(StepPosition { number, of })
}

fn pack(version: &str) -> Arc<Object> {
    let mut object = Object::bare(&ObjectKey::new(Kind::PROMPT_PACK, "prod", format!("pack-{version}")));
    object.set(&["metadata", "generation"], 1);
    object.set(
        &["spec"],
        json!({"packName": "pack", "version": version, "source": {"type": "configmap", "configMapRef": {"name": format!("content-{version}")}}}),
    );
    Arc::new(object)
}
