//! Routes of the user beside those of Serin, and what the status says about the split.

use super::*;

const PAUSED: &str = "[{setWeight: 50}, {pause: {}}]";

pub(super) const EXTERNAL: &str =
    "{istio: {virtualService: {name: web, routes: [chat]}, destinationRule: {name: web}}}";

/// An agent in a mesh, paused at 50 %.
pub(super) fn paused(routing: &str, prepare: impl FnOnce(&mut AgentTest)) -> AgentTest {
    let mut test = AgentTest::alone(PAUSED);
    test.set_mesh("prod", true);
    test.write(AGENT, &format!("{}    trafficRouting: {routing}\n", agent("2.0.0", PAUSED)));
    prepare(&mut test);
    test.run_for(90);
    test
}

fn virtual_service(namespace: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({"name": name, "namespace": namespace});
    json!({"apiVersion": "networking.istio.io/v1beta1", "kind": "VirtualService", "metadata": metadata, "spec": spec})
}

/// The routes of the user in git, in an older version of the API.
pub(super) fn write_routes(test: &AgentTest, host: &str, [stable, candidate, other]: [u32; 3], before: &[Value]) {
    let to = |subset: &str, weight| json!({"destination": {"host": host, "subset": subset}, "weight": weight});
    let route =
        json!([to("stable", stable), to("canary", candidate), {"destination": {"host": "spare"}, "weight": other}]);
    let http = [before, &[json!({"name": "chat", "route": route})]].concat();
    test.write("prod/routes.json", &virtual_service("prod", "web", json!({"hosts": [host], "http": http})).to_string());
    let subsets =
        ["stable", "canary"].map(|name| json!({"name": name, "labels": {"omnia.altairalabs.ai/track": name}}));
    let rule = json!({
        "apiVersion": "networking.istio.io/v1alpha3", "kind": "DestinationRule",
        "metadata": {"name": "web", "namespace": "prod"}, "spec": {"host": host, "subsets": subsets},
    });
    test.write("prod/rule.json", &rule.to_string());
}

impl AgentTest {
    /// The routing mode, whether the weight is enforced, and the message of `TrafficRouting`.
    pub(super) fn split(&self) -> (String, bool, String) {
        let agent = self.live_agent().unwrap();
        let mode = agent.text("/status/rollout/trafficRoutingMode").unwrap_or_default().to_owned();
        let why = self.condition("TrafficRouting").map(|it| it["message"].as_str().unwrap().to_owned());
        (mode, agent.at("/status/rollout/trafficWeightEnforced") == Some(&json!(true)), why.unwrap_or_default())
    }

    #[track_caller]
    pub(super) fn assert_not_enforced(&self, mode: &str, why: &str) {
        let split = self.split();
        assert!(split.0 == mode && !split.1 && split.2.contains(why), "{split:?}");
    }

    pub(super) fn weights(&self) -> Vec<u64> {
        let routes = self.live(Kind::VIRTUAL_SERVICE, "web").unwrap();
        routes
            .at("/spec/http/0/route")
            .unwrap()
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["weight"].as_u64().unwrap())
            .collect()
    }
}

#[test]
fn serin_adds_no_second_virtual_service_for_a_host() {
    for host in ["agent", "agent.prod.svc.cluster.local", "agent.prod.svc.corp.example"] {
        let timeout = virtual_service("prod", "timeout", json!({"hosts": [host]}));
        let mut test = paused("{}", |test| test.create("kubectl", timeout));
        test.assert_not_enforced("replicaWeighted", "VirtualService prod/timeout has a host of this agent too");
        assert!(test.split().2.ends_with("use trafficRouting.istio"));
        assert!(test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").is_none());

        test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::VIRTUAL_SERVICE, "prod", "timeout"));
        test.run_for(90);
        assert_eq!(test.split(), ("mesh".to_owned(), true, String::new()));
    }
}

#[test]
fn only_virtual_services_that_sidecars_follow_for_the_agent_make_the_split_uncertain() {
    let mut test = paused("{}", |test| {
        test.create("kubectl", virtual_service("prod", "edge", json!({"hosts": ["agent"], "gateways": ["public"]})));
        test.create("kubectl", virtual_service("other", "namesake", json!({"hosts": ["agent"]})));
    });
    assert_eq!(test.split(), ("mesh".to_owned(), true, String::new()));
    let routes = test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap();
    assert_eq!(routes.at("/spec/hosts"), Some(&json!(["agent"])), "Istio adds the domain of the cluster");

    test.create("kubectl", virtual_service("other", "retries", json!({"hosts": ["agent.prod.svc.cluster.local"]})));
    test.run_for(5);
    test.assert_not_enforced("mesh", "VirtualService other/retries");
}

#[test]
fn hosts_that_istio_does_not_take_for_the_service_are_named() {
    let test = paused("{mode: mesh, mesh: {hosts: [agent.prod]}}", |_| {});
    test.assert_not_enforced("replicaWeighted", "not the Service of this agent for Istio; write \"agent\"");
    let test = paused("{mesh: {hosts: [chat.example.com]}}", |_| {});
    test.assert_not_enforced("mesh", "add \"agent\" to mesh.hosts");
    let routes = test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap();
    assert_eq!(routes.integer("/spec/http/0/route/1/destination/port/number"), Some(8080));
    let test = paused(EXTERNAL, |test| write_routes(test, "agent.prod", [100, 0, 0], &[]));
    test.assert_not_enforced("", "write \"agent\"");
}

#[test]
fn the_mesh_is_detected_by_the_rules_of_the_injector() {
    let inject = |map: &str, value: &str| format!("{{{map}: {{sidecar.istio.io/inject: \"{value}\"}}}}");
    for (namespace, pods, mode) in [
        (json!({"istio-injection": "enabled"}), inject("annotations", "false"), "replicaWeighted"),
        (json!({"istio-injection": "disabled"}), inject("labels", "true"), "replicaWeighted"),
        (json!({"team": "a"}), inject("annotations", "true"), "replicaWeighted"),
        (json!({"team": "a"}), inject("labels", "true"), "mesh"),
        (json!({"team": "a"}), "{labels: {istio.io/rev: canary}}".to_owned(), "mesh"),
        (json!({"istio.io/rev": "canary", "istio.io/dataplane-mode": "ambient"}), "{}".to_owned(), "mesh"),
    ] {
        let test = paused(&format!("{{}}\n  podOverrides: {pods}"), |test| {
            let key = ObjectKey::new(Kind::NAMESPACE, "", "prod");
            test.cluster.edit("kubectl", &key, |live| live.set(&["metadata", "labels"], namespace.clone())).unwrap();
        });
        assert_eq!(test.split().0, mode, "{namespace} {pods}");
    }
}

#[test]
fn routes_in_another_api_version_and_cluster_domain_get_their_weights() {
    let mut test = paused(EXTERNAL, |test| write_routes(test, "agent.prod.svc.corp.example", [100, 0, 0], &[]));
    test.resync();
    test.run_for(10);
    assert_eq!((test.weights(), test.split()), (vec![50, 50, 0], ("external".to_owned(), true, String::new())));

    let catch_all = json!({"name": "all", "route": [{"destination": {"host": "agent"}}]});
    write_routes(&test, "agent", [100, 0, 0], &[catch_all]);
    test.fetch();
    test.run_for(10);
    test.assert_not_enforced("external", "an earlier route has no `match`");
}

#[test]
fn a_route_to_another_destination_is_applied_as_written() {
    for candidate in ["", "2.0.0"] {
        let mut test = paused(EXTERNAL, |test| {
            test.write(AGENT, &format!("{}    trafficRouting: {EXTERNAL}\n", agent(candidate, PAUSED)));
            write_routes(test, "agent", [100, 0, 0], &[]);
        });
        write_routes(&test, "agent", [0, 0, 100], &[]);
        test.fetch();
        test.run_for(60);
        assert_eq!(test.weights(), [0, 0, 100]);
        assert!(test.split().2.contains("sends 100% to another destination"));
    }
}
