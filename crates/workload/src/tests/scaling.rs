//! The autoscalers and the PodDisruptionBudget.

use super::*;
use serin_api::Autoscaling;

fn autoscaler(settings: Value) -> Value {
    let agent = Fixture::new().with(&["spec", "runtime"], json!({"autoscaling": settings})).agent;
    let agent = Object::from_value(agent).unwrap();
    let autoscaling = Autoscaling::read(agent.at("/spec").unwrap()).unwrap();
    render_autoscaler(&agent, &autoscaling).unwrap().into_value()
}

#[test]
fn both_autoscalers_scale_the_agent_rollout() {
    let target = json!({"apiVersion": "serin.dev/v1alpha1", "kind": "AgentRollout", "name": "support"});
    for kind in ["hpa", "keda"] {
        assert_eq!(autoscaler(json!({"enabled": true, "type": kind}))["spec"]["scaleTargetRef"], target);
    }
}

#[test]
fn the_settings_of_an_autoscaler_reach_it() {
    let found = autoscaler(json!({
        "enabled": true, "minReplicas": 2, "maxReplicas": 7, "scaleDownStabilizationSeconds": 60,
        "targetCPUUtilizationPercentage": 50,
    }));
    let spec = &found["spec"];
    assert_eq!((&spec["minReplicas"], &spec["maxReplicas"]), (&json!(2), &json!(7)));
    assert_eq!(spec["behavior"]["scaleDown"]["stabilizationWindowSeconds"], 60);
    let targets = spec["metrics"].as_array().unwrap().iter().map(|metric| {
        let resource = &metric["containerResource"];
        assert_eq!(resource["container"], "runtime");
        (resource["name"].as_str().unwrap(), resource["target"]["averageUtilization"].as_u64().unwrap())
    });
    assert_eq!(targets.collect::<Vec<_>>(), [("memory", 70), ("cpu", 50)]);

    let triggers = json!([{"type": "cron", "metadata": {"desiredReplicas": "5"}}]);
    let found = autoscaler(json!({
        "enabled": true, "type": "keda", "minReplicas": 0, "keda": {"pollingInterval": 5, "triggers": triggers},
    }));
    let expected = json!({
        "scaleTargetRef": found["spec"]["scaleTargetRef"], "minReplicaCount": 0, "maxReplicaCount": 10,
        "pollingInterval": 5, "cooldownPeriod": 300, "triggers": triggers,
    });
    assert_eq!(found["spec"], expected);
}

#[test]
fn keda_scales_by_open_connections_if_the_agent_has_no_triggers() {
    let found = autoscaler(json!({"enabled": true, "type": "keda"}));
    let trigger = &found["spec"]["triggers"][0]["metadata"];
    let query = "sum(omnia_agent_connections_active{agent=\"support\",namespace=\"shop\"}) or vector(0)";
    assert_eq!((&trigger["query"], &trigger["threshold"]), (&json!(query), &json!("200")));
}

#[test]
fn the_budget_and_the_autoscaler_cover_the_pods_of_both_versions() {
    let agent = Object::from_value(Fixture::new().agent).unwrap();
    let budget = render_disruption_budget(&agent).unwrap();
    let selected = budget.at("/spec/selector/matchLabels").unwrap().as_object().unwrap();
    let text: Vec<String> =
        selected.iter().map(|(name, value)| format!("{name}={}", value.as_str().unwrap())).collect();
    assert_eq!(pod_selector("support"), text.join(","));
    for side in [AgentSide::Stable, AgentSide::Candidate] {
        let deployment = Fixture::new().deployment(side);
        let pods = deployment.at("/spec/template/metadata/labels").unwrap();
        assert!(selected.iter().all(|(name, value)| pods[name] == *value));
    }
}

#[test]
fn a_drain_leaves_half_of_the_pods_or_min_available() {
    let kept = |runtime: Value| {
        let agent = Object::from_value(Fixture::new().with(&["spec", "runtime"], runtime).agent).unwrap();
        render_disruption_budget(&agent).unwrap().integer("/spec/minAvailable").unwrap()
    };
    assert_eq!([2, 3, 4, 5, 10].map(|replicas| kept(json!({"replicas": replicas}))), [1, 1, 2, 2, 5]);
    let scaled = |min| json!({"replicas": 20, "autoscaling": {"enabled": true, "type": "keda", "minReplicas": min}});
    assert_eq!([0, 1, 6].map(|min| kept(scaled(min))), [1, 1, 3]);
    assert_eq!([0, 1, 9].map(|count| kept(json!({"replicas": 10, "minAvailable": count}))), [0, 1, 9]);
}

#[test]
fn enabling_autoscaling_does_not_replace_the_pods() {
    let template = |runtime: Value| {
        let deployment = Fixture::new().with(&["spec", "runtime"], runtime).deployment(AgentSide::Stable);
        deployment.at("/spec/template").unwrap().clone()
    };
    let autoscaling = json!({"enabled": true});
    assert_eq!(template(json!({"replicas": 4})), template(json!({"replicas": 1, "autoscaling": autoscaling})));
}
