//! Autoscaled agents.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::facts::Fact;
use serin_base::object::{Kind, Object, ObjectKey};

const AUTOSCALERS: [Kind; 2] = [Kind::HORIZONTAL_POD_AUTOSCALER, Kind::SCALED_OBJECT];

impl Bench {
    /// Writes the subresource `scale` of the AgentRollout.
    fn scale(&mut self, replicas: u32) {
        let recorded = self.world.live.iter_mut().find(|live| live.is_of(&Kind::AGENT_ROLLOUT)).unwrap();
        Arc::make_mut(recorded).set(&["spec", "replicas"], replicas);
    }

    fn live(&self, kind: &Kind) -> Option<&Arc<Object>> {
        self.world.live(kind, "support")
    }

    fn autoscalers(&self) -> [bool; 2] {
        AUTOSCALERS.map(|kind| self.live(&kind).is_some())
    }

    fn try_version(&mut self, version: &str) {
        self.push(|spec| spec["rollout"]["candidate"] = json!({"promptPackRef": {"name": "pack", "version": version}}));
    }
}

/// An agent with 4 pods that is not autoscaled.
fn fixed() -> Bench {
    Bench::new(json!({"steps": [{"pause": {}}]}))
}

/// An agent with 4 pods and this autoscaler, without a rollout.
fn autoscaled(autoscaling: Value, rollout: Value) -> Bench {
    let mut bench = Bench::new(rollout);
    bench.run();
    // As people do it: `replicas` goes, and its default is 1.
    bench.push(|spec| spec["runtime"] = json!({"replicas": 1, "autoscaling": autoscaling}));
    bench.run();
    bench
}

/// An autoscaled agent in the first step of a rollout.
fn stepping(weight: u32, routing: Value) -> Bench {
    let rollout = json!({"steps": [{"setWeight": weight}, {"pause": {}}], "trafficRouting": routing});
    let mut bench = autoscaled(json!({"enabled": true, "type": "keda"}), rollout);
    assert_eq!(bench.wanted(), (Some(4), None), "the pods stay until the autoscaler decides");
    bench.try_version("2.0.0");
    bench.run();
    bench
}

#[test]
fn the_split_follows_the_autoscaler() {
    let mut bench = stepping(50, json!({"mode": "replicaWeighted"}));
    let mut wanted = vec![bench.wanted()];
    for replicas in [8, 3, 0, 6] {
        bench.scale(replicas);
        bench.run();
        wanted.push(bench.wanted());
    }
    let pods = [(2, 2), (4, 4), (1, 2), (0, 1), (3, 3)];
    assert_eq!(wanted, pods.map(|(stable, candidate)| (Some(stable), Some(candidate))));
    assert_eq!(bench.count(|fact| matches!(fact, Fact::RolledBack { .. })), 0);
}

#[test]
fn stable_has_all_pods_in_a_mesh_and_the_candidate_its_share_of_them() {
    let mut bench = stepping(50, json!({"mode": "mesh"}));
    bench.world.settings = Arc::new(serin_workload::WorkloadSettings {
        mesh: serin_workload::MeshUse::Always,
        ..(*bench.world.settings).clone()
    });
    for _ in 0..3 {
        bench.run();
        bench.advance(10);
    }
    assert_eq!(bench.wanted(), (Some(4), Some(2)));
    bench.scale(8);
    bench.run();
    assert_eq!(bench.wanted(), (Some(8), Some(4)));
    // The agent is idle, and its candidate is removed.
    bench.scale(0);
    bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
    for _ in 0..3 {
        bench.run();
        bench.advance(10);
    }
    assert_eq!(bench.wanted(), (Some(0), None));
}

#[test]
fn an_autoscaled_agent_keeps_its_pods_after_a_rollback_and_if_its_state_is_lost() {
    for weight in [50, 100] {
        let mut bench = stepping(weight, json!({}));
        bench.scale(8);
        bench.run();
        bench.push(|spec| spec["rollout"]["candidate"] = Value::Null);
        bench.run();
        assert_eq!(bench.wanted(), (Some(8), None));
        bench.lose_state();
        bench.run();
        assert_eq!(bench.wanted(), (Some(8), None));
    }
}

#[test]
fn an_autoscaler_reads_the_number_and_the_selector_of_all_pods() {
    let mut bench = stepping(50, json!({}));
    let recorded = |bench: &Bench| bench.live(&Kind::AGENT_ROLLOUT).unwrap().as_ref().clone();
    let selector = recorded(&bench).text("/status/selector").unwrap().to_owned();
    for name in ["support", "support-canary"] {
        let deployment = bench.world.live(&Kind::DEPLOYMENT, name).unwrap();
        let has = |label: &str| {
            let (name, value) = label.split_once('=').unwrap();
            deployment.at("/spec/template/metadata/labels").unwrap()[name] == value
        };
        assert!(selector.split(',').all(has), "{selector}");
    }
    assert_eq!(recorded(&bench).integer("/status/replicas"), Some(4));
    bench.push(|spec| spec["runtime"] = json!({"replicas": 2}));
    bench.run();
    for field in ["/spec/replicas", "/status/selector"] {
        assert_eq!(recorded(&bench).at(field), None);
    }
    assert_eq!((bench.wanted(), bench.autoscalers()), ((Some(1), Some(1)), [false, false]));
}

#[test]
fn an_agent_has_one_autoscaler_at_a_time() {
    let mut bench = autoscaled(json!({"enabled": true}), json!({"steps": [{"pause": {}}]}));
    assert_eq!((bench.autoscalers(), bench.condition("AutoscalingReady").1.as_str()), ([true, false], "Scaling"));
    bench.push(|spec| spec["runtime"]["autoscaling"]["type"] = "keda".into());
    let mut seen = vec![bench.autoscalers()];
    for _ in 0..4 {
        bench.pass();
        seen.push(bench.autoscalers());
    }
    seen.dedup();
    assert_eq!(seen, [[true, false], [false, false], [false, true]]);
}

#[test]
fn an_agent_that_keda_scaled_to_zero_starts_again_with_another_autoscaler() {
    let mut bench = autoscaled(json!({"enabled": true, "type": "keda"}), json!({"steps": [{"pause": {}}]}));
    bench.scale(0);
    bench.run();
    assert_eq!(bench.wanted(), (Some(0), None));
    bench.push(|spec| spec["runtime"]["autoscaling"] = json!({"enabled": true, "minReplicas": 2}));
    bench.run();
    let scale = bench.live(&Kind::AGENT_ROLLOUT).unwrap().integer("/spec/replicas");
    assert_eq!((bench.wanted(), scale), ((Some(2), None), Some(2)));
}

#[test]
fn without_keda_the_agent_runs_and_says_so() {
    let mut bench = fixed();
    bench.world.server.missing_kinds = [Kind::SCALED_OBJECT].into();
    bench.push(|spec| spec["runtime"]["autoscaling"] = json!({"enabled": true, "type": "keda"}));
    bench.run();
    assert_eq!(bench.condition("AutoscalingReady"), ("False".to_owned(), "KEDANotInstalled".to_owned()));
    assert_eq!((bench.status("/phase"), bench.wanted()), (json!("Running"), (Some(4), None)));
}

#[test]
fn the_autoscaler_of_somebody_else_stays() {
    let mut bench = fixed();
    let mut theirs = Object::bare(&ObjectKey::new(Kind::HORIZONTAL_POD_AUTOSCALER, "prod", "support"));
    theirs.set(&["metadata", "uid"], "theirs");
    let theirs = Arc::new(theirs);
    bench.world.live.push(Arc::clone(&theirs));
    bench.push(|spec| spec["runtime"]["autoscaling"] = json!({"enabled": true}));
    bench.run();
    assert_eq!(bench.condition("AutoscalingReady"), ("False".to_owned(), "Error".to_owned()));
    bench.push(|spec| spec["runtime"]["autoscaling"] = Value::Null);
    bench.run();
    assert_eq!(bench.live(&Kind::HORIZONTAL_POD_AUTOSCALER), Some(&theirs));
}

#[test]
fn only_agents_with_several_pods_have_a_disruption_budget() {
    let mut bench = fixed();
    bench.run();
    let has_budget = |bench: &Bench| bench.live(&Kind::POD_DISRUPTION_BUDGET).is_some();
    let mut seen = vec![has_budget(&bench)];
    for replicas in [1, 2, 0] {
        bench.push(|spec| spec["runtime"]["replicas"] = replicas.into());
        bench.run();
        seen.push(has_budget(&bench));
    }
    assert_eq!(seen, [true, false, true, false]);
}

#[test]
fn an_autoscaler_that_is_added_during_a_rollout_starts_with_the_pods_of_both_versions() {
    let rollout = json!({"steps": [{"setWeight": 50}, {"pause": {}}], "trafficRouting": {"mode": "replicaWeighted"}});
    let mut bench = Bench::with_candidate(rollout);
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
    bench.push(|spec| spec["runtime"] = json!({"autoscaling": {"enabled": true, "type": "keda"}}));
    bench.run();
    assert_eq!(bench.wanted(), (Some(2), Some(2)));
}
