//! How the pods of Omnia's agents start and stop, and what replaces them.

use super::*;

fn template(fixture: &Fixture) -> Value {
    fixture.deployment(AgentSide::Stable).at("/spec/template").unwrap().clone()
}

#[test]
fn each_field_that_pods_read_at_their_start_changes_the_template() {
    let before = template(&Fixture::new());
    let of_spec = [
        ("externalAuth", json!({"edgeTrust": {}})),
        ("context", json!({"type": "memory", "ttl": "1h"})),
        ("inputSchema", json!({"type": "object"})),
        ("outputSchema", json!({"type": "object"})),
        ("outputFormat", json!("json")),
        ("memory", json!({"enabled": true})),
        ("evals", json!({"enabled": true})),
        ("duplex", json!({"enabled": true})),
        ("media", json!({"basePath": "/m"})),
        ("serviceGroup", json!("other")),
        ("facades", json!([{"type": "websocket", "clientToolTimeout": "9s"}])),
    ];
    for (field, value) in of_spec {
        assert_ne!(template(&Fixture::new().with(&["spec", field], value)), before, "{field}");
    }
    let of_provider = [
        ("headers", json!({"a": "b"})),
        ("platform", json!({"type": "bedrock"})),
        ("auth", json!({"type": "workloadIdentity"})),
        ("credential", json!({"secretRef": {"key": "other"}})),
        ("defaults", json!({"requestTimeout": "9s"})),
    ];
    for (field, value) in of_provider {
        let mut fixture = Fixture::new();
        fixture.providers[0].1.as_mut().unwrap()["spec"][field] = value;
        assert_ne!(template(&fixture), before, "{field}");
    }
}

#[test]
fn fields_that_no_pod_reads_leave_the_template() {
    let fixture = Fixture::new()
        .facades(json!([{"type": "websocket", "expose": {"enabled": true}}]))
        .with(&["spec", "console"], json!({"maxFiles": 1}))
        .with(&["spec", "rollout"], json!({"candidate": {"providerRefs": [{"name": "other"}]}}));
    assert_eq!(template(&fixture), template(&Fixture::new()));
}

#[test]
fn a_new_credential_of_a_cloud_platform_changes_only_the_startup_hash() {
    let with = |digest: Option<&str>| {
        let mut fixture = Fixture::new();
        fixture.providers[0].1.as_mut().unwrap()["spec"]["auth"] = json!({"credentialsSecretRef": {"name": "aws"}});
        fixture.credential = digest.map(Digest::new);
        fixture
    };
    assert_ne!(template(&with(Some("a"))), template(&with(Some("b"))));
    assert_eq!(with(Some("a")).hash(AgentSide::Stable), with(None).hash(AgentSide::Stable));
}

#[test]
fn both_containers_serve_for_the_drain_timeout() {
    for (timeout, sleep, grace) in [("2m", 120, 150), ("1s", 5, 31)] {
        let pod = &template(&Fixture::new().facades(json!([{"type": "websocket", "drainTimeout": timeout}])))["spec"];
        for container in pod["containers"].as_array().unwrap() {
            assert_eq!(container["lifecycle"]["preStop"]["sleep"]["seconds"], sleep);
        }
        assert_eq!(pod["terminationGracePeriodSeconds"], grace);
    }
}

#[test]
fn only_a_facade_that_calls_the_runtime_waits_for_it() {
    let probe = |handler: &str| {
        let fixture = Fixture::new().facades(json!([{"type": "websocket", "handler": handler}]));
        template(&fixture)["spec"]["containers"][0]["startupProbe"]["httpGet"]["port"].clone()
    };
    assert_eq!([probe("runtime"), probe("echo")], [json!(9001), Value::Null]);
}

/// The hashes are those of the Deployments that release 0.1.0 renders for these fixtures.
#[test]
fn the_deployments_of_the_first_release_are_recognized() {
    let mut with_tools = Fixture::new().with(&["spec", "toolRegistryRef"], json!({"name": "tools"}));
    with_tools.registry = Some(registry("tools"));
    let mut without_volumes = Fixture::new();
    without_volumes.pack["spec"]["source"] = json!({});
    let a2a = Fixture::new().facades(json!([{"type": "a2a", "port": 9000, "drainTimeout": "1m"}]));
    let hashes = [with_tools, without_volumes, a2a].map(|fixture| {
        let agent = Object::from_value(fixture.agent.clone()).unwrap();
        [AgentSide::Stable, AgentSide::Candidate]
            .map(|side| hash_without_replicas(earlier_deployments(&agent, &fixture.deployment(side)).pop().unwrap()))
    });
    assert_eq!(
        hashes,
        [
            ["18b3a744685f3f96", "2df19af855f5731c"],
            ["9a7a32e5fd1bfccb", "7adfe529cc0edf30"],
            ["6685c5757dfa4aec", "935bb2358b864b6d"]
        ]
    );
}

/// The hash that a live Deployment has in its annotation.
fn hash_without_replicas(deployment: Object) -> String {
    let mut deployment = deployment.into_value();
    deployment["spec"].as_object_mut().unwrap().remove("replicas");
    serin_base::object::short_hash(deployment.to_string().as_bytes())
}
