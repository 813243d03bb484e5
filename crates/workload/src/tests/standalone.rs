//! Agents that are one container of the user.

use super::*;

fn standalone(fields: Value) -> Fixture {
    let mut fixture = Fixture::new()
        .facades(json!([{"type": "custom", "port": 8000}]))
        .with(&["spec", "framework"], json!({"type": "custom", "image": "bot:1", "standalone": fields}));
    let provider = fixture.providers[0].1.as_mut().unwrap();
    provider["spec"]["baseURL"] = "http://models/v1".into();
    provider["spec"]["credential"] = json!({"secretRef": {"name": "claude-key"}});
    fixture
}

fn plain() -> Fixture {
    standalone(json!({"healthPath": "/up"}))
}

fn only_container(fixture: &Fixture, side: AgentSide) -> Value {
    let deployment = fixture.deployment(side);
    let [container] = &deployment.at("/spec/template/spec/containers").unwrap().as_array().unwrap()[..] else {
        panic!("not one container")
    };
    container.clone()
}

fn variable(container: &Value, name: &str) -> Value {
    container["env"].as_array().unwrap().iter().find(|entry| entry["name"] == name).cloned().unwrap_or_default()
}

#[test]
fn the_objects_of_a_standalone_agent() {
    let fields = json!({"healthPath": "/up", "command": ["python"], "args": ["bot.py"], "metricsPort": 9090});
    let objects = standalone(fields).render(AgentSide::Stable).unwrap();
    insta::assert_json_snapshot!(objects.into_iter().map(Object::into_value).collect::<Vec<_>>());
}

#[test]
fn a_candidate_is_only_a_deployment_with_its_own_variant_and_model() {
    let mut fixture =
        plain().with(&["spec", "runtime"], json!({"extraEnv": [{"name": "OMNIA_VARIANT", "value": "x"}]}));
    fixture.providers = vec![("long-context", Some(provider("large", "opus")))];
    assert_eq!(fixture.render(AgentSide::Candidate).unwrap().len(), 1);
    let container = only_container(&fixture, AgentSide::Candidate);
    assert_eq!(variable(&container, "OMNIA_VARIANT")["value"], "candidate");
    assert_eq!(variable(&container, "OMNIA_PROVIDER_LONG_CONTEXT_MODEL")["value"], "opus");
    assert_eq!(variable(&container, "OMNIA_PROVIDER_LONG_CONTEXT_API_KEY"), Value::Null);
}

#[test]
fn the_fields_of_a_provider_cannot_refer_to_other_variables() {
    let mut fixture = plain();
    fixture.providers[0].1.as_mut().unwrap()["spec"]["baseURL"] = "http://x/$(KEY)".into();
    let container = only_container(&fixture, AgentSide::Stable);
    assert_eq!(variable(&container, "OMNIA_PROVIDER_DEFAULT_BASE_URL")["value"], "http://x/$$(KEY)");
}

#[test]
fn metrics_on_the_port_of_the_facade_stay_in_the_mesh() {
    let fixture = standalone(json!({"healthPath": "/up", "metricsPath": "/stats"}));
    assert_eq!(only_container(&fixture, AgentSide::Stable)["ports"].as_array().unwrap().len(), 1);
    let deployment = fixture.deployment(AgentSide::Stable);
    let annotations = deployment.at("/spec/template/metadata/annotations").unwrap();
    assert_eq!(
        (&annotations["prometheus.io/port"], &annotations["prometheus.io/path"]),
        (&json!("8000"), &json!("/stats"))
    );
    assert_eq!(annotations.get("traffic.sidecar.istio.io/excludeInboundPorts"), None);
}

#[test]
fn a_volume_of_the_user_replaces_the_one_at_tmp() {
    let runtime = json!({"volumes": [{"name": "big"}], "volumeMounts": [{"name": "big", "mountPath": "/tmp/"}]});
    let container = only_container(&plain().with(&["spec", "runtime"], runtime), AgentSide::Stable);
    let names: Vec<&Value> = container["volumeMounts"].as_array().unwrap().iter().map(|mount| &mount["name"]).collect();
    assert_eq!(names, ["promptpack-config", "big"]);
}

#[test]
fn a_key_in_another_namespace_and_an_unread_provider_are_errors() {
    let mut fixture = plain();
    fixture.providers[0].1.as_mut().unwrap()["metadata"]["namespace"] = "models".into();
    let expected = RenderError::CredentialCrossNamespace { name: "claude".into(), namespace: "models".into() };
    assert_eq!(fixture.render(AgentSide::Stable), Err(expected));
    fixture.providers[0].1 = None;
    assert_eq!(fixture.render(AgentSide::Stable), Err(RenderError::ProviderUnknown { name: "default".into() }));
}

#[test]
fn a_second_pod_does_not_replace_the_first() {
    let template = |replicas: u32| {
        let deployment =
            plain().with(&["spec", "runtime"], json!({"replicas": replicas})).deployment(AgentSide::Stable);
        deployment.at("/spec/template").cloned()
    };
    assert_eq!(template(1), template(2));
}
