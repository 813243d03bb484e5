//! Each kind of neighbour, beside a followed Deployment.

use serde_json::json;

use super::*;
use crate::workload::as_agent;

fn object(version: &str, kind: &str, spec: &str) -> Object {
    let mut object = Object::bare(&ObjectKey::new(Kind::from_api_version(version, kind), "shop", "bot"));
    object.set(&["spec"], serde_saphyr::from_str::<Value>(spec).unwrap());
    object
}

fn service() -> Object {
    object("v1", "Service", "{selector: {app: bot}}")
}

fn warnings(container: &str, others: Vec<Object>) -> String {
    let spec = format!("{{template: {{metadata: {{labels: {{app: bot}}}}, spec: {{containers: [{container}]}}}}}}");
    let mut agent = as_agent(&object("apps/v1", "Deployment", &spec));
    agent.set(&["spec", "workloadRef", "follow"], json!({}));
    let neighbours = Neighbours { objects: others.into_iter().map(Arc::new).collect(), ..Neighbours::default() };
    neighbours.check(&agent, TestTraffic::From("serin")).warnings.join("\n")
}

/// Without `words`, there must be no warning.
#[track_caller]
fn assert_warns(found: &str, words: &str) {
    assert!(found.contains(words) && found.is_empty() == words.is_empty(), "{words:?}: {found}");
}

#[test]
fn an_object_gets_a_warning_only_if_following_changes_its_effect() {
    for (kind, spec, words) in [
        ("VerticalPodAutoscaler", "{targetRef: {kind: Deployment, name: bot}}", "let it target bot-stable"),
        ("VerticalPodAutoscaler", "{targetRef: {kind: Deployment, name: bot-stable}}", ""),
        ("VerticalPodAutoscaler", "{targetRef: {kind: StatefulSet, name: bot}}", ""),
        ("Canary", "{targetRef: {kind: Deployment, name: bot}}", "conflicts"),
        ("Rollout", "{workloadRef: {kind: Deployment, name: bot}}", "conflicts"),
        ("ScaledObject", "{scaleTargetRef: {name: bot-stable}}", "conflicts with Serin's scaling"),
        ("ScaledObject", "{scaleTargetRef: {name: bot}, triggers: [{type: cpu}]}", ""),
        ("ScaledObject", "{scaleTargetRef: {name: bot}, triggers: [{type: aws-sqs-queue}]}", "pull jobs"),
        ("PodDisruptionBudget", "{selector: {}, maxUnavailable: 1}", "block a drain"),
        ("PodDisruptionBudget", "{selector: {}, minAvailable: 1}", ""),
        ("PodMonitor", "{selector: {}}", ""),
        ("PeerAuthentication", "{mtls: {mode: STRICT}}", "must admit"),
        ("AuthorizationPolicy", "{targetRefs: [{kind: Gateway, name: edge}]}", ""),
        ("TargetGroupBinding", "{serviceRef: {name: bot}, targetType: ip}", "ignores the readiness gate"),
        ("TargetGroupBinding", "{serviceRef: {name: bot}, targetType: instance}", ""),
        ("StatefulSet", "{template: {spec: {containers: [{image: 'bot:2'}]}}}", "shares the image"),
    ] {
        let version = kinds_for_init().find(|known| known.kind == kind).unwrap().api_version();
        assert_warns(&warnings("{image: bot}", vec![service(), object(&version, kind, spec)]), words);
    }
}

#[test]
fn a_load_balancer_of_gke_that_targets_nodes_honours_the_gate() {
    for (port, words) in [("0", ""), ("80", "ignores the readiness gate")] {
        let mut service = service();
        let status = json!({"network_endpoint_groups": {port: "group"}}).to_string();
        service.set(&["metadata", "annotations", "cloud.google.com/neg-status"], status);
        assert_warns(&warnings("{image: bot}", vec![service]), words);
    }
}

#[test]
fn a_trigger_cannot_take_its_credentials_from_the_pods() {
    let scaled = "{scaleTargetRef: {name: bot}, triggers: [{authenticationRef: {name: bot}}]}";
    for (spec, words) in [
        ("{env: [{name: KEY}]}", "takes credentials"),
        ("{podIdentity: {identityOwner: workload}}", "takes credentials"),
        ("{secretTargetRef: [{name: key}]}", ""),
    ] {
        let keda = "keda.sh/v1alpha1";
        let others = vec![object(keda, "ScaledObject", scaled), object(keda, "TriggerAuthentication", spec)];
        assert_warns(&warnings("{image: bot}", others), words);
    }
}

#[test]
fn pods_that_pull_jobs_are_recognized() {
    for (container, words) in [
        ("{env: [{name: N_JOBS_PER_WORKER, value: '5'}]}", "pull jobs"),
        ("{env: [{name: LANGGRAPH_CLOUD_LICENSE_KEY}]}", "pull jobs"),
        ("{env: [{name: N_JOBS_PER_WORKER, value: '0'}]}", "other workers"),
        ("{command: [sh, -c], args: ['/venv/bin/celery -A app worker']}", "pull jobs"),
        ("{command: [celery, flower]}", ""),
    ] {
        assert_warns(&warnings(container, Vec::new()), words);
    }
}
