//! Gateway API. Several tests are about bugs of Flagger and of the plugin of Argo Rollouts.

use super::*;
use serin_api::routing::gateway::items;
use serin_base::object::MergePatch;
use serin_cluster::Cluster as _;
use serin_report::view::AgentView;

const PAUSED: &str = "[{setWeight: 10}, {pause: {duration: 5m}}, {setWeight: 50}, {pause: {duration: 5m}}]";
const OWN: &str = "{gateway: {parentRefs: [{name: edge}]}}";
const OF_USER: &str = "{gateway: {httpRoute: {name: web}}}";
const WITH_HEADERS: &str = "{gateway: {httpRoute: {name: web, copyNamedRules: true}},
      previewHeader: {name: X-Preview, value: yes-please}}
    stickySession: {hashOn: X-User, pinVersion: true}";

/// A route as the API server stores it, with filters in no alphabetical order, and a rule for
/// another Service.
fn route(name: &str) -> Value {
    let set = json!([{"name": "x-zone", "value": "a"}, {"name": "x-app", "value": "b"}]);
    let filters = json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": set}}]);
    let chat = json!({
        "name": "chat", "matches": [{"path": {"type": "PathPrefix", "value": "/chat"}}], "timeouts": {"request": "0s"},
        "filters": filters, "backendRefs": [{"name": "agent", "port": 8080, "weight": 1, "filters": filters}],
    });
    let rest = json!({"backendRefs": [{"name": "shop", "port": 80, "weight": 1}]});
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"name": name, "namespace": "prod"},
        "spec": {"parentRefs": [{"name": "edge"}], "rules": [chat, rest]},
    })
}

/// An agent whose candidate was pushed 90 seconds ago.
fn started(routing: &str, prepare: impl FnOnce(&mut AgentTest)) -> AgentTest {
    let mut test = AgentTest::alone(PAUSED);
    test.write(AGENT, &format!("{}    trafficRouting: {routing}\n", agent("2.0.0", PAUSED)));
    prepare(&mut test);
    test.run_for(90);
    test
}

fn with_route(routing: &str) -> AgentTest {
    started(routing, |test| test.create("kubectl", route("web")))
}

/// The API server refuses the fields that Omnia's CRD lacks.
fn install_omnias_crd(test: &mut AgentTest) {
    test.cluster.set_admission(Box::new(|object| {
        let fields = ["trafficRouting.gateway", "trafficRouting.previewHeader", "stickySession.pinVersion"];
        let has = |field: &&str| object.at(&format!("/spec/rollout/{}", field.replace('.', "/"))).is_some();
        fields
            .into_iter()
            .find(has)
            .map_or(Ok(()), |it| Err(format!(".spec.rollout.{it}: field not declared in schema")))
    }));
}

impl AgentTest {
    fn route_spec(&self, name: &str) -> Value {
        self.live(Kind::HTTP_ROUTE, name).unwrap().spec().clone()
    }

    /// The backends of each rule.
    fn backends(&self, name: &str) -> Vec<String> {
        let backend = |it: &Value| format!("{} {}", it["name"].as_str().unwrap(), it["weight"]);
        let rule = |rule: &Value| items(&rule["backendRefs"]).iter().map(backend).collect::<Vec<_>>().join(", ");
        items(&self.route_spec(name)["rules"]).iter().map(rule).collect()
    }

    fn writes_of_routes(&self) -> usize {
        let log = self.cluster.write_log();
        log.iter().filter(|write| write.key.kind == Kind::HTTP_ROUTE && write.manager.starts_with("serin")).count()
    }

    pub(super) fn view(&self) -> AgentView {
        AgentView::of_cluster(&self.live_agent().unwrap(), &self.cluster.all_objects(), self.clock.now())
    }

    fn delivered(&self) -> u32 {
        self.view().status.rollout.unwrap().delivered_weight.percent()
    }

    fn edit_route(&self, manager: &str, change: impl FnOnce(&mut Object)) {
        self.cluster.edit(manager, &ObjectKey::new(Kind::HTTP_ROUTE, "prod", "web"), change).unwrap();
    }

    fn withdraw_candidate(&mut self, routing: &str) {
        self.write(AGENT, &format!("{}    trafficRouting: {routing}\n", agent("", PAUSED)));
        self.fetch();
        self.run_for(120);
    }

    /// How many of the candidate's Deployment and the Services of the tracks exist.
    fn objects_of_rollout(&self) -> usize {
        let keys =
            [(Kind::DEPLOYMENT, "agent-canary"), (Kind::SERVICE, "agent-canary"), (Kind::SERVICE, "agent-stable")];
        keys.into_iter().filter_map(|(kind, name)| self.live(kind, name)).count()
    }
}

#[test]
fn each_track_has_a_service_and_the_one_of_the_agent_selects_only_stable() {
    let mut test = started(OWN, |_| {});
    assert_eq!(test.backends("agent-rollout"), ["agent-stable 90, agent-canary 10"]);
    assert_eq!((test.split(), test.delivered()), (("gateway".to_owned(), true, String::new()), 10));
    for (service, track) in [("agent", "stable"), ("agent-stable", "stable"), ("agent-canary", "canary")] {
        assert_eq!(test.live(Kind::SERVICE, service).unwrap().spec()["selector"]["omnia.altairalabs.ai/track"], track);
    }
    test.run_for(900);
    assert_eq!((test.promoted(), test.objects_of_rollout()), ((1, "2.0.0".to_owned()), 0));
    assert_eq!(test.backends("agent-rollout"), ["agent 1"]);

    test.write(AGENT, &agent("", PAUSED).replace("1.0.0", "2.0.0"));
    test.fetch();
    test.run_for(10);
    assert!(test.live(Kind::HTTP_ROUTE, "agent-rollout").is_none());
    assert!(test.live(Kind::SERVICE, "agent").unwrap().spec()["selector"]["omnia.altairalabs.ai/track"].is_null());
}

#[test]
fn a_step_costs_one_write_also_of_a_route_in_git() {
    for routing in [OWN, OF_USER, WITH_HEADERS] {
        let mut test = started(routing, |test| test.write("prod/route.json", &route("web").to_string()));
        let before = test.writes_of_routes();
        test.resync();
        test.run_for(300);
        test.resync();
        test.run_for(10);
        assert_eq!((test.delivered(), test.writes_of_routes() - before), (50, 1), "{routing}");
    }
}

#[test]
fn a_change_of_the_route_in_git_keeps_the_split() {
    let mut test = started(WITH_HEADERS, |test| test.write("prod/route.json", &route("web").to_string()));
    let (backends, before) = (test.backends("web"), test.writes_of_routes());
    test.write("prod/route.json", &route("web").to_string().replace("/chat", "/talk"));
    test.fetch();
    test.run_for(30);
    assert_eq!((test.backends("web"), test.writes_of_routes() - before), (backends, 1));
    assert!(!test.route_spec("web").to_string().contains("/chat"));

    // A change by hand is still reverted.
    let split = test.route_spec("web");
    test.edit_route("kubectl", |route| route.fields_mut()["spec"]["rules"][1]["backendRefs"][0]["port"] = 81.into());
    test.run_for(30);
    assert_eq!(test.route_spec("web"), split);
}

/// Flagger #1857.
#[test]
fn a_route_of_the_user_with_the_name_of_serins_stays_as_it_is() {
    let test = started(OWN, |test| test.create("kubectl", route("agent-rollout")));
    test.assert_not_enforced("gateway", "HTTPRoute prod/agent-rollout already exists");
    assert_eq!(test.route_spec("agent-rollout"), route("agent-rollout")["spec"]);
    assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_none());
}

/// Flagger #1732 and #1713.
#[test]
fn annotations_of_the_gateway_and_unsorted_filters_cause_no_write_and_no_restart() {
    for (routing, name) in [(OWN, "agent-rollout"), (WITH_HEADERS, "web")] {
        let mut test = with_route(routing);
        let (before, message) = (test.writes_of_routes(), test.message());
        let annotate = |route: &mut Object| route.set(&["metadata", "annotations", "example.com/id"], "7");
        test.cluster.edit("gateway", &ObjectKey::new(Kind::HTTP_ROUTE, "prod", name), annotate).unwrap();
        test.resync();
        test.run_for(120);
        assert_eq!((test.writes_of_routes(), test.message()), (before, message));
    }
}

/// Plugin #158 and #115.
#[test]
fn the_weight_does_not_land_in_rules_for_headers() {
    let mut with_debugging = route("web");
    let header = json!([{"headers": [{"name": "x-debug", "value": "1"}]}]);
    let rule = json!({"matches": header, "backendRefs": [{"name": "agent-canary", "port": 8080, "weight": 1}]});
    with_debugging["spec"]["rules"].as_array_mut().unwrap().push(rule);
    let test = started(WITH_HEADERS, |test| test.create("kubectl", with_debugging));
    let of_user = ["agent-stable 90, agent-canary 10", "shop 1", "agent-canary 1"];
    assert_eq!(test.backends("web"), [of_user, ["agent-canary 1", "agent-canary 1", "agent-stable 1"]].concat());
    let rules = &test.route_spec("web")["rules"];
    assert_eq!(
        rules[3]["matches"][0]["headers"],
        json!([{"name": "x-preview", "type": "Exact", "value": "yes-please"}])
    );
    for copy in &items(rules)[3..] {
        for kept in ["/timeouts", "/filters", "/matches/0/path", "/backendRefs/0/filters/0/requestHeaderModifier/set/0"]
        {
            assert_eq!(copy.pointer(kept), route("web")["spec"]["rules"][0].pointer(kept));
        }
    }
}

/// Plugin #217 and #147.
#[test]
fn the_end_of_a_rollout_removes_the_rules_of_serin_and_keeps_those_of_the_user() {
    let mut test = with_route(WITH_HEADERS);
    let added = json!({"matches": [{"headers": [{"name": "x-user", "value": "7"}]}], "backendRefs": [{"name": "vip"}]});
    test.edit_route("kubectl", |route| route.fields_mut()["spec"]["rules"].as_array_mut().unwrap().push(added.clone()));
    test.run_for(300);
    assert_eq!((test.delivered(), test.backends("web").len()), (50, 6));
    test.run_for(600);
    let mut expected = route("web")["spec"].take();
    expected["rules"].as_array_mut().unwrap().push(added);
    assert_eq!((test.promoted().0, test.route_spec("web"), test.objects_of_rollout()), (1, expected, 0));
}

/// Plugin #208.
#[test]
fn a_route_that_another_tool_resets_gets_its_weights_again_and_never_a_label() {
    let mut test = with_route(WITH_HEADERS);
    let split = test.route_spec("web");
    test.edit_route("argocd", |live| live.set(&["spec"], route("web")["spec"].take()));
    test.run_for(5);
    assert_eq!(test.route_spec("web"), split);
    let live = test.live(Kind::HTTP_ROUTE, "web").unwrap();
    assert_eq!((live.at("/metadata/labels"), live.at("/metadata/annotations")), (None, None));
}

#[test]
fn without_a_gateway_the_candidate_waits_and_does_not_fail() {
    let mut test = started(&format!("{OWN}\n    rollback: {{mode: automatic}}"), |test| {
        test.cluster.set_gateway_running(false);
    });
    assert!(test.view().next.unwrap().what.ends_with("accepted the route"));
    test.run_for(3600);
    test.assert_not_enforced("gateway", "prod/edge has not accepted HTTPRoute prod/agent-rollout");
    assert!(
        test.message().ends_with("that its controller runs") && test.live(Kind::DEPLOYMENT, "agent-canary").is_none()
    );
    test.cluster.set_gateway_running(true);
    test.run_for(60);
    assert_eq!((test.delivered(), test.commits("roll back")), (10, 0));
}

#[test]
fn pods_and_services_stay_until_the_gateway_has_accepted_the_rollback() {
    let mut test = with_route(WITH_HEADERS);
    test.cluster.set_gateway_running(false);
    test.withdraw_candidate(WITH_HEADERS);
    assert_eq!((test.route_spec("web"), test.objects_of_rollout()), (route("web")["spec"].take(), 3));
    test.cluster.set_gateway_running(true);
    test.run_for(60);
    assert_eq!(test.objects_of_rollout(), 0);
}

#[test]
fn each_parent_has_to_accept_the_route_and_a_refusal_is_shown() {
    let mut test = with_route(OF_USER);
    test.cluster.set_gateway_running(false);
    test.edit_route("kubectl", |route| {
        route.set(&["spec", "parentRefs"], json!([{"name": "edge"}, {"name": "inner"}]));
    });
    let mut report = |inner: Value| {
        let live = test.live(Kind::HTTP_ROUTE, "web").unwrap();
        let accepted = json!({"type": "Accepted", "status": "True", "observedGeneration": live.generation()});
        let mut other = accepted.clone();
        other.as_object_mut().unwrap().extend(inner.as_object().unwrap().clone());
        let parents = [
            ("edge", json!([accepted])),
            ("inner", if other["type"] == "Accepted" { json!([other]) } else { json!([accepted, other]) }),
        ]
        .map(|(name, conditions)| json!({"parentRef": {"name": name, "namespace": "prod"}, "conditions": conditions}));
        let patch = MergePatch::of(&live, Part::Status, json!({"status": {"parents": parents}})).unwrap();
        test.cluster.patch(&patch).now_or_never().unwrap().unwrap();
        test.run_for(30);
        (test.delivered(), test.split().2)
    };
    assert!(
        matches!(report(json!({"observedGeneration": 1})), (0, why) if why.starts_with("prod/inner has not accepted"))
    );
    let refusal = json!({"status": "False", "reason": "NotAllowedByListeners", "message": "no"});
    assert!(
        matches!(report(refusal.clone()), (0, why) if why.contains("prod/inner refuses HTTPRoute prod/web: NotAllowedByListeners: no;"))
    );
    // Serin has restored the route. The objection stays, so the split is not its cause.
    report(refusal);
    let unresolved = json!({"type": "ResolvedRefs", "status": "False", "reason": "BackendNotFound"});
    report(unresolved.clone());
    report(unresolved.clone());
    assert_eq!(
        report(unresolved),
        (10, "prod/inner cannot use a backend of HTTPRoute prod/web: BackendNotFound".to_owned())
    );
    assert_eq!(report(json!({})), (10, String::new()));
}

#[test]
fn a_track_without_endpoints_gets_no_weight() {
    let mut test = started(OWN, |test| {
        let is_refused = |key: &ObjectKey| key.kind == Kind::SERVICE && key.name == "agent-canary";
        test.fail_writes(move |key| {
            is_refused(key).then(|| ClusterError::Invalid { key: key.clone(), why: "quota".into() })
        });
    });
    assert_eq!(test.backends("agent-rollout"), ["agent 1"]);
    test.assert_not_enforced("gateway", "quota");
    test.cluster.clear_faults();
    test.run_for(240);
    assert_eq!(test.delivered(), 10);
}

#[test]
fn routes_that_cannot_be_split_start_no_rollout() {
    started(OWN, |test| test.cluster.stop_serving(&Kind::HTTP_ROUTE)).assert_not_enforced("", "CRDs of Gateway API");
    started(OF_USER, |_| {}).assert_not_enforced("", "HTTPRoute prod/web not found");
    with_route("{gateway: {httpRoute: {name: web, rules: [talk]}}}").assert_not_enforced("", "has no rule \"talk\"");
    let chat = route("web")["spec"]["rules"][0].take();
    for (pointer, value, why) in [
        ("/0/backendRefs/0/name", json!("other"), "has no rule with the Service agent"),
        (
            "/0/backendRefs",
            json!([{"name": "agent"}, {"name": "spare"}]),
            "in rule \"chat\" of HTTPRoute prod/web, only the Service agent",
        ),
        ("/0/backendRefs/0/filters/0/requestHeaderModifier/set/0/name", json!("X-Omnia-Variant"), "Serin sets it"),
        ("/0/matches", json!(vec![&chat["matches"][0]; 32]), "would need 129 matches"),
        ("", json!(vec![chat; 5]), "would need 20 rules"),
    ] {
        let mut route = route("web");
        *route["spec"]["rules"].pointer_mut(pointer).unwrap() = value;
        let test = started(WITH_HEADERS, |test| test.create("kubectl", route));
        test.assert_not_enforced("", why);
        assert_eq!((test.writes_of_routes(), test.objects_of_rollout()), (0, 0));
    }
}

#[test]
fn a_deleted_agent_restores_the_route_first() {
    let mut test = with_route(WITH_HEADERS);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(60);
    assert!(test.live_agent().is_none());
    assert_eq!(test.route_spec("web"), route("web")["spec"]);
}

#[test]
fn a_header_without_any_routes_is_reported() {
    started("{previewHeader: {name: a, value: b}}", |_| {}).assert_not_enforced("replicaWeighted", "need Istio or");
}

#[test]
fn a_preview_in_a_route_in_git_stays_if_the_installed_crd_lacks_the_fields() {
    let test = started(WITH_HEADERS, |test| {
        let steps = "[{setWeight: 0}, {pause: {}}]";
        test.write(AGENT, &format!("{}    trafficRouting: {WITH_HEADERS}\n", agent("2.0.0", steps)));
        test.write("prod/route.json", &route("web").to_string());
        install_omnias_crd(test);
    });
    assert_eq!(test.live_agent().unwrap().at("/spec/rollout/trafficRouting/gateway"), None);
    assert_eq!(test.backends("web"), ["agent-stable 100, agent-canary 0", "shop 1", "agent-canary 1"]);
    assert_eq!(test.writes_of_routes(), 2);
}

#[test]
fn routes_stay_without_a_valid_manifest_if_the_installed_crd_lacks_the_fields() {
    let routing = format!("{OWN}\n    stickySession: {{hashOn: x-user, pinVersion: true}}");
    for seconds in [0, 900] {
        let mut test = started(&routing, install_omnias_crd);
        test.run_for(seconds);
        let before = (test.route_spec("agent-rollout"), test.writes_of_routes());
        test.write(AGENT, &format!("{}    typo: 1\n", agent("", PAUSED)));
        test.restart();
        test.run_for(120);
        assert_eq!((test.route_spec("agent-rollout"), test.writes_of_routes()), before);
    }
}

#[test]
fn two_agents_share_a_route_without_a_fight() {
    let mut shared = route("web");
    shared["spec"]["rules"][1]["backendRefs"][0]["name"] = "other".into();
    for is_in_git in [false, true] {
        let mut test = started(WITH_HEADERS, |test| {
            let other = format!("{}    trafficRouting: {WITH_HEADERS}\n", agent_named("other", "2.0.0", PAUSED));
            test.write("prod/other.yaml", &other);
            if is_in_git {
                test.write("prod/route.json", &shared.to_string());
            } else {
                test.create("kubectl", shared.clone());
            }
        });
        let before = test.writes_of_routes();
        test.resync();
        test.run_for(60);
        assert_eq!((test.backends("web").len(), test.writes_of_routes()), (8, before));
        test.run_for(900);
        assert_eq!((test.commits("promote "), test.route_spec("web")), (2, shared["spec"].clone()));
    }
}

#[test]
fn a_renamed_rule_is_restored_and_delivers_nothing() {
    let routing = "{gateway: {httpRoute: {name: web, rules: [chat]}}}";
    let mut test = with_route(routing);
    test.edit_route("kubectl", |route| route.fields_mut()["spec"]["rules"][0]["name"] = "talk".into());
    test.run_for(30);
    assert_eq!((test.backends("web")[0].as_str(), test.delivered()), ("agent 1", 0));
    test.withdraw_candidate(routing);
    assert_eq!(test.objects_of_rollout(), 0);
}

#[test]
fn a_named_rule_gets_no_copies_without_a_confirmation() {
    let unconfirmed = WITH_HEADERS.replace(", copyNamedRules: true", "");
    let test = with_route(&unconfirmed);
    test.assert_not_enforced("", "set trafficRouting.gateway.httpRoute.copyNamedRules to true");
    assert_eq!((test.writes_of_routes(), test.objects_of_rollout()), (0, 0));

    // The rule gets its name during the rollout. Its pause does not count meanwhile.
    let unnamed = route("web").to_string().replace(r#""name":"chat","#, "");
    let mut test = started(&unconfirmed, |test| test.write("prod/route.json", &unnamed));
    assert_eq!((test.delivered(), test.backends("web").len()), (10, 5));
    test.cluster.set_admission(Box::new(|it| {
        let rules = items(&it.spec()["rules"]);
        assert!(!it.is_of(&Kind::HTTP_ROUTE) || rules.len() == 2 || rules[0]["name"].is_null(), "{it:?}");
        Ok(())
    }));
    test.write("prod/route.json", &route("web").to_string());
    test.fetch();
    test.run_for(3600);
    assert_eq!((test.route_spec("web"), test.commits("roll back")), (route("web")["spec"].take(), 0));
    assert!(test.message().contains("copyNamedRules"), "{}", test.message());

    test.cluster.set_admission(Box::new(|_| Ok(())));
    test.write(AGENT, &format!("{}    trafficRouting: {WITH_HEADERS}\n", agent("2.0.0", PAUSED)));
    test.fetch();
    test.run_for(60);
    assert_eq!((test.delivered(), test.backends("web").len()), (10, 5));
}

/// NGINX Gateway Fabric fails the requests of a backend that has a filter.
#[test]
fn weights_and_cohorts_need_no_filters_on_backends() {
    let mut plain = route("web");
    plain["spec"]["rules"][0]["backendRefs"][0].as_object_mut().unwrap().remove("filters");
    for (routing, name, rules) in [(OWN, "agent-rollout", 1), (WITH_HEADERS, "web", 5)] {
        let routing = routing.replace("{gateway: {", "{gateway: {backendFilters: false, ");
        let mut test = started(&routing, |test| test.write("prod/route.json", &plain.to_string()));
        let (spec, before) = (test.route_spec(name), test.writes_of_routes());
        assert_eq!((test.delivered(), test.backends(name).len()), (10, rules));
        assert!(items(&spec["rules"]).iter().all(|rule| !rule["backendRefs"].to_string().contains("filters")));
        test.resync();
        test.run_for(30);
        assert_eq!(test.writes_of_routes(), before);
        test.run_for(900);
        assert_eq!((test.promoted().0, test.route_spec("web")), (1, plain["spec"].clone()));
        assert_eq!(test.backends(name)[0], "agent 1");
    }
}

#[test]
fn each_rule_of_serins_route_has_the_timeout() {
    let routing =
        "{gateway: {parentRefs: [{name: edge}], timeout: 10m}}\n    stickySession: {hashOn: a, pinVersion: true}";
    let timeouts = |test: &AgentTest| -> Vec<Value> {
        items(&test.route_spec("agent-rollout")["rules"]).iter().map(|it| it["timeouts"]["request"].clone()).collect()
    };
    let mut test = started(routing, |_| {});
    assert_eq!(timeouts(&test), ["10m"; 3]);
    test.withdraw_candidate(routing);
    assert_eq!(timeouts(&test), ["10m"]);
    test.withdraw_candidate(OWN);
    assert_eq!(timeouts(&test), [Value::Null]);
}

/// The gateway objects with this condition to a route whose first rule is split.
fn object_to_split(route: &Object, conditions: &mut Vec<Value>, kind: &str, status: &str) {
    if items(&route.spec()["rules"][0]["backendRefs"]).len() > 1 {
        conditions.retain(|it| it["type"] != kind);
        conditions.push(json!({"type": kind, "status": status, "reason": "UnsupportedValue", "message": "not here"}));
    }
}

#[test]
fn a_split_that_the_gateway_objects_to_is_undone_at_once_and_not_written_again() {
    let gateways: [fn(&Object, &mut Vec<Value>); 3] = [
        |route, conditions| object_to_split(route, conditions, "Accepted", "False"),
        |route, conditions| object_to_split(route, conditions, "ResolvedRefs", "False"),
        |route, conditions| object_to_split(route, conditions, "PartiallyInvalid", "True"),
    ];
    for gateway in gateways {
        for (routing, name, writes) in [(OWN, "agent-rollout", 3), (OF_USER, "web", 2), (WITH_HEADERS, "web", 2)] {
            let mut test = started(&format!("{routing}\n    rollback: {{mode: automatic}}"), |test| {
                test.cluster.set_gateway_rule(gateway);
                test.create("kubectl", route("web"));
            });
            assert_eq!((test.backends(name)[0].as_str(), test.delivered()), ("agent 1", 0));
            test.restart();
            test.run_for(3600);
            assert_eq!((test.route_spec("web"), test.writes_of_routes()), (route("web")["spec"].take(), writes));
            assert_eq!(
                (test.commits("roll back"), test.commits("promote"), test.health().0),
                (0, 0, AgentHealth::Degraded)
            );
            let message = test.message();
            assert!(
                message.contains("has restored the route") && message.contains("UnsupportedValue: not here"),
                "{message}"
            );
        }
    }
}

#[test]
fn a_refused_split_is_tried_again_after_a_change_of_the_routing() {
    let mut test = started(OWN, |test| {
        test.cluster.set_gateway_rule(|route, conditions| {
            if route.spec()["rules"][0]["backendRefs"].to_string().contains("filters") {
                object_to_split(route, conditions, "ResolvedRefs", "False");
            }
        });
    });
    assert!(test.message().ends_with("set trafficRouting.gateway.backendFilters to false"), "{}", test.message());
    let routing = OWN.replace("{gateway: {", "{gateway: {backendFilters: false, ");
    test.write(AGENT, &format!("{}    trafficRouting: {routing}\n", agent("2.0.0", PAUSED)));
    test.fetch();
    test.run_for(900);
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn a_promotion_in_git_ends_although_the_gateway_refuses_its_weight() {
    let mut test = started(OF_USER, |test| {
        test.create("kubectl", route("web"));
        test.cluster.set_gateway_rule(|route, conditions| {
            if route.spec()["rules"][0]["backendRefs"][0]["weight"] == 0 {
                object_to_split(route, conditions, "Accepted", "False");
            }
        });
    });
    test.run_for(900);
    assert_eq!((test.promoted().0, test.objects_of_rollout(), test.health().0), (1, 0, AgentHealth::Healthy));
    assert_eq!(test.route_spec("web"), route("web")["spec"]);
}

#[test]
fn a_missing_backend_of_another_rule_holds_no_rollout_and_dropped_rules_do() {
    let mut test = started(OF_USER, |test| {
        test.create("kubectl", route("web"));
        test.cluster.set_gateway_rule(|_, conditions| conditions[1]["status"] = "False".into());
    });
    test.run_for(300);
    assert_eq!((test.delivered(), test.writes_of_routes()), (50, 2));

    let test = started(OF_USER, |test| {
        test.create("kubectl", route("web"));
        test.cluster.set_gateway_rule(|_, all| all.push(json!({"type": "PartiallyInvalid", "status": "True"})));
    });
    test.assert_not_enforced("gateway", "prod/edge ignores a part of HTTPRoute prod/web");
    assert_eq!(test.writes_of_routes(), 0);
}

/// As Linkerd does.
#[test]
fn a_parent_need_not_report_the_generation() {
    let mut test = started(OWN, |test| {
        test.cluster.set_gateway_rule(|_, all| all.iter_mut().for_each(|it| it["observedGeneration"] = Value::Null));
    });
    test.run_for(900);
    assert_eq!(test.promoted().0, 1);
}

#[test]
fn serins_route_disables_the_default_timeout_only_at_gateways_that_have_one() {
    for (controller, timeout) in
        [("gateway.envoyproxy.io/gatewayclass-controller", json!("0s")), ("istio.io/gateway-controller", Value::Null)]
    {
        let mut test = started(OWN, |_| {});
        test.cluster.set_gateway_running(false);
        let live = test.live(Kind::HTTP_ROUTE, "agent-rollout").unwrap();
        let mut parents = live.at("/status/parents").unwrap().clone();
        parents[0]["controllerName"] = controller.into();
        let patch = MergePatch::of(&live, Part::Status, json!({"status": {"parents": parents}})).unwrap();
        test.cluster.patch(&patch).now_or_never().unwrap().unwrap();
        test.run_for(5);
        assert_eq!(test.route_spec("agent-rollout")["rules"][0]["timeouts"]["request"], timeout, "{controller}");
    }
}
