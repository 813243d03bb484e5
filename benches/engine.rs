//! Measures the engine alone: it evaluates a whole rollout in memory.
//!
//! The rollout has four steps and four pods. The cluster is a minimal model: an apply replaces an
//! object, and pods are available at once. The floor is to serialize and parse each applied object
//! once. All times are CPU times of the thread.
//!
//! `cargo bench --bench engine -- --rollouts=2000`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use common::{Goal, Table, cpu, option};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value, json};
use serin_api::field_ownership::field_set::managed_fields;
use serin_base::object::{Apply, Kind, Object, ObjectKey, Part};
use serin_engine::facts::Fact;
use serin_engine::{AgentOrigin, RolloutState, World, Write, evaluate};
use serin_workload::WorkloadSettings;

/// More passes than a rollout needs.
const MAX_PASSES: usize = 200;

/// How long the controller delays a write that can wait.
const MAX_DELAY: SignedDuration = SignedDuration::from_secs(3);

fn main() {
    let rollouts = option("rollouts", 2_000);
    let settled = Model::settled();
    // The first run warms up, and checks the result.
    let mut once = settled.clone();
    let applied = once.roll_out();
    let passes = once.passes;

    let whole = measured(rollouts, || drop(settled.clone().roll_out()));

    let texts: Vec<String> = applied.iter().map(|object| Value::Object(object.fields().clone()).to_string()).collect();
    let floor = measured(rollouts, || {
        for (object, text) in applied.iter().zip(&texts) {
            black_box(serde_json::to_vec(object.fields()).expect("JSON"));
            black_box(serde_json::from_str::<Map<String, Value>>(text).expect("JSON"));
        }
    });

    // The same evaluations again, without the work of the model.
    let worlds = settled.clone().worlds();
    let evaluating = measured(rollouts, || {
        for (world, now) in &worlds {
            black_box(evaluate(world, *now));
        }
    });
    let (rest, now) = worlds.last().expect("a rollout has passes");
    assert!(evaluate(rest, *now).plan.is_empty(), "it ends at rest");
    let resting = measured(rollouts, || drop(black_box(evaluate(rest, *now))));

    let mut table = Table::default();
    let per_second = |time: Duration| 1.0 / time.as_secs_f64();
    let microseconds = |time: Duration| time.as_secs_f64() * 1e6;
    let floor = Some(microseconds(floor));
    table.row("one rollout: all its evaluations", microseconds(evaluating), floor, "us", Goal::None);
    table.row("one rollout: with the model of a cluster", microseconds(whole), floor, "us", Goal::None);
    table.row("agents at rest evaluated per second and core", per_second(resting), None, "", Goal::None);
    table.row("evaluations of one rollout", passes as f64, None, "", Goal::None);
    table.row("objects applied by one rollout", applied.len() as f64, None, "", Goal::None);
    table.print("each object that was applied, serialized once and parsed once");
}

/// The average CPU time of `turn`.
fn measured(turns: u64, mut turn: impl FnMut()) -> Duration {
    let started = cpu();
    for _ in 0..turns {
        turn();
    }
    (cpu() - started).div_f64(turns as f64)
}

/// An agent and a minimal cluster.
#[derive(Clone)]
struct Model {
    world: World,
    now: Timestamp,
    uids: u32,
    passes: usize,
    seen: Vec<(World, Timestamp)>,
    keeps: bool,
    /// The first pass with a write that can wait, and that is not done yet.
    delayed_since: Option<Timestamp>,
}

impl Model {
    /// An agent with all pods and a new candidate.
    fn settled() -> Self {
        let agent = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
            "metadata": {"name": "support", "namespace": "prod", "uid": "agent-uid", "generation": 1, "resourceVersion": "1"},
            "spec": {
                "facades": [{"type": "websocket", "port": 8080}],
                "promptPackRef": {"name": "pack", "version": "1.0.0"},
                "runtime": {"replicas": 4},
            },
        });
        let agent = Arc::new(Object::from_value(agent).expect("an object"));
        let mut world = World::new(agent, AgentOrigin::ByHand, Arc::new(WorkloadSettings::default()));
        world.references.packs = ["1.0.0", "2.0.0"].into_iter().map(pack).collect();
        let mut model = Self {
            world,
            now: "2026-01-01T00:00:00Z".parse().expect("a time"),
            uids: 0,
            passes: 0,
            seen: Vec::new(),
            keeps: false,
            delayed_since: None,
        };
        model.run(|_| false);
        let rollout = json!({
            "steps": [{"setWeight": 25}, {"pause": {"duration": "5m"}}, {"setWeight": 50}, {"setWeight": 100}],
            "trafficRouting": {"mode": "replicaWeighted"},
            "candidate": {"promptPackRef": {"name": "pack", "version": "2.0.0"}},
        });
        let agent = Arc::make_mut(&mut model.world.agent);
        agent.set(&["spec", "rollout"], rollout);
        agent.set(&["metadata", "generation"], 2);
        model.passes = 0;
        model
    }

    /// Runs until the candidate is promoted. Returns all applied objects.
    fn roll_out(&mut self) -> Vec<Object> {
        let applied = self.run(|fact| matches!(fact, Fact::Promoted { .. }));
        assert!(self.world.live(&Kind::DEPLOYMENT, "support-canary").is_none(), "the candidate is gone");
        assert_eq!(self.world.agent.text("/spec/promptPackRef/version"), Some("2.0.0"), "the candidate is promoted");
        applied
    }

    /// All worlds that a rollout evaluates, with their times.
    fn worlds(mut self) -> Vec<(World, Timestamp)> {
        self.keeps = true;
        let _applied = self.roll_out();
        self.seen
    }

    /// Runs passes until nothing changes any more and `is_end` was true for a fact.
    fn run(&mut self, is_end: impl Fn(&Fact) -> bool) -> Vec<Object> {
        let mut applied = Vec::new();
        let mut has_ended = false;
        for _ in 0..MAX_PASSES {
            let recorded = self.world.agent_rollout();
            self.world.state = RolloutState::read(&self.world.agent, recorded).expect("a valid state");
            if self.keeps {
                self.seen.push((self.world.clone(), self.now));
            }
            let evaluation = evaluate(&self.world, self.now);
            self.passes += 1;
            has_ended |= evaluation.facts.iter().any(&is_end);
            let writes = evaluation.plan.writes();
            let delayed_until = self.delayed_until(writes.iter().any(|action| action.can_wait));
            let due: Vec<_> = writes.iter().filter(|action| !action.can_wait || delayed_until.is_none()).collect();
            for action in &due {
                self.perform(&action.write, &mut applied);
            }
            if due.is_empty() && !self.update_pods() {
                if has_ended && delayed_until.is_none() {
                    return applied;
                }
                match delayed_until.into_iter().chain(evaluation.wake_at).filter(|at| *at > self.now).min() {
                    Some(at) => self.now = at,
                    None => return applied,
                }
            }
            self.now += SignedDuration::from_millis(100);
        }
        panic!("no end after {MAX_PASSES} passes");
    }

    /// Until when the writes that can wait are delayed. `None`: they are due.
    fn delayed_until(&mut self, has_delayable: bool) -> Option<Timestamp> {
        let due = has_delayable.then(|| *self.delayed_since.get_or_insert(self.now) + MAX_DELAY);
        let until = due.filter(|due| *due > self.now);
        if until.is_none() {
            self.delayed_since = None;
        }
        until
    }

    fn perform(&mut self, write: &Write, applied: &mut Vec<Object>) {
        match write {
            Write::Apply(apply) => {
                applied.push(apply.object.clone());
                match apply.part {
                    Part::Status => self.apply_status(apply),
                    Part::Main => self.apply(apply),
                }
            }
            Write::Delete(key, _) => self.world.live.retain(|object| object.key() != *key),
            Write::Patch(patch) => {
                let live = self.world.live.iter_mut().find(|live| live.key() == patch.key);
                let object = Arc::make_mut(live.unwrap_or(&mut self.world.agent));
                object.merge(&patch.patch);
                if patch.part == Part::Main {
                    let generation = object.generation() + 1;
                    object.set(&["metadata", "generation"], generation);
                }
                applied.push(object.clone());
            }
        }
    }

    fn apply_status(&mut self, apply: &Apply) {
        let key = apply.object.key();
        let live = self.world.live.iter_mut().find(|live| live.key() == key);
        let object = Arc::make_mut(live.unwrap_or(&mut self.world.agent));
        object.set(&["status"], apply.object.at("/status").cloned().unwrap_or_default());
        object.set(&["metadata", "managedFields"], managed_fields(&apply.object, apply.manager, apply.part));
    }

    fn apply(&mut self, apply: &Apply) {
        let key = apply.object.key();
        let entries = managed_fields(&apply.object, apply.manager, apply.part);
        let mut object = apply.object.clone();
        let place = self.world.live.iter().position(|live| live.key() == key);
        let old = place.map(|place| self.world.live.swap_remove(place));
        self.uids += 1;
        let uid = old.as_ref().and_then(|old| old.uid()).map_or(format!("uid-{}", self.uids), |uid| uid.to_string());
        let generation =
            old.as_ref().map_or(1, |old| old.generation() + i64::from(old.at("/spec") != object.at("/spec")));
        let created = old.as_ref().and_then(|old| old.text("/metadata/creationTimestamp").map(str::to_owned));
        object.set(&["metadata", "uid"], uid);
        object.set(&["metadata", "resourceVersion"], "1");
        object.set(&["metadata", "generation"], generation);
        object.set(&["metadata", "creationTimestamp"], created.unwrap_or_else(|| self.now.to_string()));
        object.set(&["metadata", "managedFields"], entries);
        if let Some(status) = old.as_ref().and_then(|old| old.at("/status")) {
            object.fields_mut().insert("status".to_owned(), status.clone());
        }
        self.world.live.push(Arc::new(object));
    }

    /// Makes all desired pods available. Returns whether that has changed anything.
    fn update_pods(&mut self) -> bool {
        let mut has_changed = false;
        for object in self.world.live.iter_mut().filter(|object| object.key().kind == Kind::DEPLOYMENT) {
            let (wanted, generation) = (object.integer("/spec/replicas").unwrap_or(1), object.generation());
            let status = json!({
                "observedGeneration": generation, "replicas": wanted, "updatedReplicas": wanted, "readyReplicas": wanted,
                "availableReplicas": wanted,
            });
            if object.at("/status") != Some(&status) {
                has_changed = true;
                Arc::make_mut(object).fields_mut().insert("status".to_owned(), status);
            }
        }
        has_changed
    }
}

fn pack(version: &str) -> Arc<Object> {
    let mut object = Object::bare(&ObjectKey::new(Kind::PROMPT_PACK, "prod", format!("pack-{version}")));
    object.set(&["metadata", "generation"], 1);
    let source = json!({"type": "configmap", "configMapRef": {"name": format!("content-{version}")}});
    object.set(&["spec"], json!({"packName": "pack", "version": version, "source": source}));
    Arc::new(object)
}
