//! Agents of the Omnia operator.

use std::sync::Arc;

use serde_json::{Value, json};

use super::Bench;
use crate::Write;
use serin_api::names::{OPERATOR_FINALIZER, TRACKING_ANNOTATION};
use serin_base::object::{Kind, Object};

const TRACKING: &str = "config:omnia.altairalabs.ai/AgentRuntime:prod/support";

impl Bench {
    fn add_finalizer(&mut self) {
        Arc::make_mut(&mut self.world.agent).set(&["metadata", "finalizers"], json!(["x/y", OPERATOR_FINALIZER]));
    }

    fn finalizers_left(&self) -> Value {
        self.world.agent.at("/metadata/finalizers").cloned().unwrap_or_default()
    }
}

/// An agent in git with a Deployment of the operator, which mounts this ConfigMap.
fn of_operator(pack: &str) -> Bench {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
    let agent = Arc::make_mut(&mut bench.world.agent);
    agent.set(&["metadata", "annotations", TRACKING_ANNOTATION], TRACKING);
    agent.set(&["status"], json!({"observedGeneration": 1}));
    bench.add_finalizer();
    let fields = json!({
        "f:metadata": {"f:ownerReferences": {}}, "f:spec": {"f:replicas": {}, "f:selector": {}, "f:template": {}},
    });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {
            "name": "support", "namespace": "prod", "uid": "d", "resourceVersion": "1", "generation": 1,
            "ownerReferences": [{"uid": "agent-uid", "controller": true}],
            "managedFields": [{"manager": "manager", "operation": "Update", "apiVersion": "apps/v1", "fieldsV1": fields}],
        },
        "spec": {"replicas": 4, "selector": {}, "template": {"spec": {
            "containers": [{"name": "theirs"}],
            "volumes": [{"name": "promptpack-config", "configMap": {"name": pack}}],
        }}},
    });
    bench.world.live.push(Arc::new(Object::from_value(deployment).unwrap()));
    bench
}

fn container(bench: &Bench) -> Value {
    let deployment = bench.world.live(&Kind::DEPLOYMENT, "support").unwrap();
    deployment.at("/spec/template/spec/containers/0/name").unwrap().clone()
}

#[test]
fn pods_of_the_operator_keep_their_template_until_the_spec_changes() {
    let mut bench = of_operator("content-1.0.0");
    assert_eq!(bench.pass().plan.writes().len(), 1);
    assert_eq!(bench.finalizers_left(), json!(["x/y"]));
    assert!(bench.pass().plan.is_empty(), "the operator may still write");
    bench.advance(5);
    bench.run();
    assert_eq!((container(&bench), bench.wanted().0), (json!("theirs"), Some(4)));
    bench.push(|spec| spec["runtime"]["replicas"] = 3.into());
    bench.run();
    assert_eq!((container(&bench), bench.wanted().0), (json!("theirs"), Some(3)));
    bench.push(|spec| spec["promptPackRef"]["version"] = "2.0.0".into());
    bench.run();
    assert_eq!(container(&bench), "facade");
}

#[test]
fn pods_with_another_spec_or_prompt_are_replaced() {
    let mut edited = of_operator("content-1.0.0");
    edited.push(|_| {});
    for mut bench in [edited, of_operator("other")] {
        bench.pass();
        bench.advance(5);
        bench.run();
        assert_eq!(container(&bench), "facade");
    }
}

#[test]
fn an_edited_template_is_replaced() {
    let mut bench = of_operator("content-1.0.0");
    bench.pass();
    bench.advance(5);
    bench.run();
    let live = bench.world.live.iter_mut().find(|live| live.is_of(&Kind::DEPLOYMENT)).unwrap();
    Arc::make_mut(live).set(&["spec", "template", "spec", "containers"], json!([{"name": "edited"}]));
    bench.run();
    assert_eq!(container(&bench), "facade");
}

#[test]
fn a_finalizer_that_comes_back_stops_everything_until_the_next_attempt() {
    let mut bench = of_operator("content-1.0.0");
    bench.pass();
    bench.add_finalizer();
    bench.advance(5);
    let evaluation = bench.pass();
    assert_eq!(evaluation.plan.writes().len(), 1);
    assert_eq!(bench.condition("Synced"), ("False".to_owned(), "ManagedByOperator".to_owned()));
    assert!(bench.pass().plan.is_empty());
    bench.advance(25);
    bench.pass();
    assert_eq!(bench.finalizers_left(), json!(["x/y"]));
    bench.advance(119);
    assert!(bench.pass().plan.is_empty(), "a busy operator may still come back");
    bench.advance(1);
    assert!(!bench.pass().plan.is_empty());
}

#[test]
fn a_new_agent_from_kubectl_is_left_to_the_operator_where_there_is_a_workspace() {
    let mut bench = Bench::new(json!({"steps": [{"setWeight": 100}]}));
    Arc::make_mut(&mut bench.world.agent).remove_annotation(TRACKING_ANNOTATION);
    let workspace = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "Workspace", "metadata": {"name": "shop", "uid": "w"},
    });
    let settings = bench.world.settings.with_workspace("prod", &Object::from_value(workspace).unwrap());
    bench.world.settings = Arc::new(settings);
    assert!(bench.pass().plan.is_empty());
}

#[test]
fn an_agent_that_is_not_in_git_stays_with_the_operator() {
    let mut bench = of_operator("content-1.0.0");
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "annotations"], json!({}));
    assert!(bench.pass().plan.is_empty());
    bench.add_finalizer();
    let agent = Arc::make_mut(&mut bench.world.agent);
    agent.set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    assert!(bench.pass().plan.is_empty());
}

#[test]
fn an_agent_that_leaves_git_keeps_only_the_conditions_of_the_operator() {
    let mut bench = of_operator("content-1.0.0");
    bench.pass();
    bench.add_finalizer();
    bench.pass();
    assert_eq!(bench.condition("Synced").1, "ManagedByOperator");
    let agent = Arc::make_mut(&mut bench.world.agent);
    agent.set(&["metadata", "annotations"], json!({}));
    let ready = json!({"type": "Ready", "status": "True"});
    let mut conditions = agent.at("/status/conditions").and_then(Value::as_array).unwrap().clone();
    conditions.extend([ready.clone(), json!({"type": "Reconciled", "status": "False"})]);
    agent.set(&["status", "conditions"], conditions);
    bench.pass();
    assert_eq!(bench.status("/conditions"), json!([ready]));
    assert!(bench.pass().plan.is_empty());
}

#[test]
fn a_deleted_agent_in_git_does_not_wait_for_the_operator() {
    let mut bench = of_operator("content-1.0.0");
    Arc::make_mut(&mut bench.world.agent).set(&["metadata", "deletionTimestamp"], "2026-01-01T00:00:00Z");
    let evaluation = bench.pass();
    assert!(matches!(evaluation.plan.writes()[0].write, Write::Patch(_)));
    assert_eq!(bench.finalizers_left(), json!(["x/y"]));
}
