//! Shared objects: Service and RBAC.

use super::*;

#[test]
fn shared_objects_belong_to_the_stable_track() {
    let fixture = Fixture { registry: Some(registry("tools-v1")), ..Fixture::new() }
        .with(&["spec", "toolRegistryRef"], json!({"name": "tools-v1"}));
    assert_eq!(
        names_of(&fixture.render(AgentSide::Stable).unwrap()),
        [
            "ServiceAccount shop/support-facade",
            "Role shop/support-facade",
            "RoleBinding shop/support-facade",
            "ConfigMap shop/support-tools",
            "Service shop/support",
            "Deployment shop/support",
        ]
    );
    let candidate = fixture.render(AgentSide::Candidate).unwrap();
    assert_eq!(
        names_of(&candidate),
        [
            "ConfigMap shop/support-canary-config",
            "ConfigMap shop/support-canary-tools",
            "Deployment shop/support-canary"
        ]
    );
    for (side, objects) in
        [(AgentSide::Stable, fixture.render(AgentSide::Stable).unwrap()), (AgentSide::Candidate, candidate)]
    {
        let keys = version_keys(&AgentKey::new("shop", "support"), side);
        assert_eq!(keys[0].kind, serin_base::object::Kind::DEPLOYMENT, "the Deployment is deleted first");
        assert!(objects.iter().all(|object| keys.contains(&object.key())));
    }
}

#[test]
fn all_objects_are_controlled_by_the_agent() {
    for side in [AgentSide::Stable, AgentSide::Candidate] {
        for object in full().render(side).unwrap() {
            assert!(object.is_controlled_by(&serin_base::ids::Uid::new("uid-1")), "{object:?}");
        }
        let without_uid = full().with(&["metadata", "uid"], Value::Null);
        assert_eq!(without_uid.render(side).unwrap_err(), RenderError::NotInCluster);
    }
}

#[test]
fn the_service_has_a_port_for_each_protocol_and_each_management_plane() {
    let ports = |facades: Value| {
        let agent = Object::from_value(Fixture::new().facades(facades).agent).unwrap();
        let service = render_service(&agent, None).unwrap();
        let ports = service.at("/spec/ports").unwrap().as_array().unwrap().clone();
        assert!(ports.iter().all(|port| port["appProtocol"] == "http" && port["protocol"] == "TCP"));
        let line = |port: &Value| format!("{} {} {}", port["name"], port["port"], port["targetPort"]).replace('"', "");
        ports.iter().map(line).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(ports(json!([{"type": "websocket"}])), "facade 8080 facade, facade-mgmt 18080 18080");
    assert_eq!(ports(json!([{"type": "websocket", "port": 9090, "managementPlane": false}])), "facade 9090 facade");
    assert_eq!(
        ports(json!([{"type": "websocket"}, {"type": "a2a", "a2a": {"port": 7777}}])),
        "facade 8080 facade, a2a 7777 a2a, facade-mgmt 18080 18080, a2a-mgmt 19999 19999"
    );
    assert_eq!(
        ports(json!([{"type": "mcp"}, {"type": "rest"}])),
        "facade 8080 facade, mcp 9998 mcp, facade-mgmt 18080 18080, mcp-mgmt 19998 19998"
    );
    assert_eq!(ports(json!([{"type": "a2a", "port": 9999}])), "facade 9999 facade, facade-mgmt 18080 18080");
}

#[test]
fn the_waypoint_label_is_not_in_the_selector() {
    let agent = Object::from_value(Fixture::new().agent).unwrap();
    let plain = render_service(&agent, None).unwrap();
    let service = render_service(&agent, Some("waypoint")).unwrap();
    assert_eq!(service.label("istio.io/use-waypoint"), Some("waypoint"));
    assert_eq!(service.at("/spec"), plain.at("/spec"));
    let selector = service.at("/spec/selector").unwrap().as_object().unwrap();
    for side in [AgentSide::Stable, AgentSide::Candidate] {
        let deployment = Fixture::new().deployment(side);
        let pods = deployment.at("/spec/template/metadata/labels").unwrap();
        assert!(
            selector.iter().all(|(key, value)| pods.get(key) == Some(value)),
            "the Service selects the pods of both sides"
        );
    }
}

fn rule_about(role: &Object, resource: &str) -> Value {
    let rules = role.at("/rules").and_then(Value::as_array).unwrap();
    rules.iter().find(|rule| rule["resources"][0] == resource).unwrap().clone()
}

#[test]
fn pods_have_no_access_to_other_agents_or_the_state_of_rollouts() {
    let agent = Object::from_value(Fixture::new().agent).unwrap();
    let [_, role, _] = render_access(&agent, &BTreeSet::new(), &WorkloadSettings::default()).unwrap();
    for resource in ["agentruntimes", "agentruntimes/status"] {
        assert_eq!(rule_about(&role, resource)["resourceNames"], json!([agent.name()]));
    }
    assert!(!role.at("/rules").unwrap().to_string().contains("serin.dev"));
}

#[test]
fn pods_may_get_credentials_by_name_and_list_secrets_only_with_client_keys() {
    let secrets = |fixture: &Fixture| {
        let role = fixture.render(AgentSide::Stable).unwrap().remove(1);
        assert!(readable_secrets(&role).eq(&fixture.credentials));
        let rules = role.at("/rules").and_then(Value::as_array).unwrap().iter();
        let rules = rules.filter(|rule| rule["resources"][0] == "secrets");
        rules.map(|rule| (rule["verbs"].clone(), rule["resourceNames"].clone())).collect::<Vec<_>>()
    };
    let (by_name, all) = ((json!(["get"]), json!(["claude-key"])), (json!(["list", "watch"]), Value::Null));
    let mut fixture = Fixture::new();
    assert_eq!(secrets(&fixture), std::slice::from_ref(&by_name));
    fixture.agent["spec"]["externalAuth"] = json!({"clientKeys": {}});
    assert_eq!(secrets(&fixture), [all.clone(), by_name]);
    // An empty list of names would allow all Secrets.
    fixture.credentials.clear();
    assert_eq!(secrets(&fixture), [all]);
}

#[test]
fn the_role_is_bound_to_the_service_account_of_the_pods() {
    let mut fixture = Fixture::new();
    let accounts = |fixture: &Fixture| {
        let objects = fixture.render(AgentSide::Stable).unwrap();
        let subject = objects[2].at("/subjects").unwrap()[0]["name"].as_str().unwrap().to_owned();
        let pods = objects.last().unwrap().text("/spec/template/spec/serviceAccountName").unwrap().to_owned();
        assert_eq!(subject, pods);
        pods
    };
    assert_eq!(accounts(&fixture), "support-facade");
    let workspace = Workspace { name: "w".into(), service_account: Some("cloud".into()), ..Workspace::default() };
    fixture.settings.workspaces.insert("shop".into(), workspace);
    assert_eq!(accounts(&fixture), "cloud");
    fixture.agent["spec"]["podOverrides"] = json!({"serviceAccountName": "named"});
    for side in [AgentSide::Stable, AgentSide::Candidate] {
        let refused = fixture.render(side).unwrap_err();
        assert_eq!(refused, RenderError::ServiceAccountNotAllowed { name: "named".into() });
    }
    fixture.settings.service_accounts.insert("named".into());
    assert_eq!(accounts(&fixture), "named");
}

#[test]
fn the_tracks_share_no_object_names() {
    let agent = AgentKey::new("shop", "support");
    let stable = version_keys(&agent, AgentSide::Stable);
    assert!(version_keys(&agent, AgentSide::Candidate).iter().all(|key| !stable.contains(key)));
}
