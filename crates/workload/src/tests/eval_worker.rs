//! The eval worker of a service group.

use super::*;

fn object(value: Value) -> Object {
    Object::from_value(value).unwrap()
}

#[test]
fn the_worker_starts_for_the_same_agents_as_with_the_omnia_operator() {
    let is_needed = |evals: Value, framework: &str, enabled_group: &str| {
        let agent =
            Fixture::new().with(&["spec", "evals"], evals).with(&["spec", "framework"], json!({"type": framework}));
        let groups = json!([{"name": enabled_group, "evalWorker": {"enabled": true}}, {"name": "other"}]);
        let workspace = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "Workspace", "metadata": {"name": "shop"},
            "spec": {"services": groups},
        });
        needs_eval_worker(&object(agent.agent), &object(workspace))
    };
    let enabled = || json!({"enabled": true});
    assert!(is_needed(enabled(), "langchain", "another"));
    assert!(!is_needed(Value::Null, "langchain", "another"));
    assert!(!is_needed(json!({"enabled": false}), "langchain", "default"));
    assert!(!is_needed(enabled(), "promptkit", "another"));
    assert!(is_needed(enabled(), "promptkit", "default"));
}

#[test]
fn the_worker_has_the_redis_and_the_version_of_session_api() {
    let worker = |image: &str, container: Value| {
        let mut session_api = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "session-shop-default"},
            "spec": {"template": {"spec": {"containers": [container], "imagePullSecrets": [{"name": "registry"}]}}},
        });
        session_api["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
        render_eval_worker(&object(full().agent), &object(session_api), &full().settings)
    };
    let secret = json!({"name": "REDIS_URL", "valueFrom": {"secretKeyRef": {"name": "redis", "key": "url"}}});
    let found = worker(
        "registry:5000/omnia-session-api:0.9@sha256:12",
        json!({"args": ["--redis-url=$(REDIS_URL)"], "env": [{"name": "A", "value": "b"}, secret]}),
    );
    let found = found.expect("a worker");
    assert_eq!(container(&found, "eval-worker")["image"], "registry:5000/omnia-eval-worker:0.9");
    assert_eq!(container(&found, "eval-worker")["env"][3], secret);
    assert_eq!(found.text("/spec/template/spec/imagePullSecrets/0/name"), Some("registry"));
    let found = worker("mirror/sessions:1", json!({"args": ["--workspace=shop", "--redis-url=redis://r:6379"]}));
    let found = found.expect("a worker");
    assert_eq!(variable(&found, "eval-worker", "REDIS_URL").as_deref(), Some("redis://r:6379"));
    assert_eq!(container(&found, "eval-worker")["image"], "ghcr.io/altairalabs/omnia-eval-worker:latest");
    assert_eq!(worker("omnia-session-api:1", json!({"args": ["--workspace=shop"]})), Err("session-api has no Redis"));
    let mut of_agent = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "session-shop-default"},
        "spec": {"template": {"spec": {"containers": [{"image": "evil/omnia-session-api:1", "env": [secret]}]}}},
    });
    let render = |server: &Value| render_eval_worker(&object(full().agent), &object(server.clone()), &full().settings);
    assert!(render(&of_agent).is_ok());
    of_agent["metadata"]["ownerReferences"] = json!([{"kind": "AgentRuntime", "name": "session-shop-default"}]);
    assert_eq!(render(&of_agent), Err("the Deployment of session-api belongs to an agent"));
}
