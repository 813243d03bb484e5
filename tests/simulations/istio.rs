//! The objects of other teams that hide the subsets of an agent, or lead past its routes.

use super::routes::{EXTERNAL, paused, write_routes};
use super::*;

const SUBSETS: &str = "subsets: [{name: stable, labels: {omnia.altairalabs.ai/track: stable}}, \
    {name: canary, labels: {omnia.altairalabs.ai/track: canary}}]";

const FULL_NAME: &str = "agent.prod.svc.cluster.local";

impl AgentTest {
    /// Creates the object `KIND NAMESPACE/NAME`.
    pub(super) fn add(&self, name: &str, spec: &str) -> ObjectKey {
        let words = Vec::from_iter(name.split([' ', '/']));
        let version = match words[0] {
            "Service" => "v1",
            "Ingress" => "networking.k8s.io/v1",
            "HTTPRoute" | "Gateway" => "gateway.networking.k8s.io/v1",
            _ => "networking.istio.io/v1",
        };
        let key = ObjectKey::new(Kind::from_api_version(version, words[0]), words[1], words[2]);
        let mut object = Object::bare(&key);
        let spec = spec.replace("SUBSETS", SUBSETS).replace("FULL_NAME", FULL_NAME);
        object.set(&["spec"], serde_saphyr::from_str::<Value>(&spec).unwrap());
        self.cluster.create("kubectl", &object).unwrap();
        key
    }

    pub(super) fn uses_subsets(&self) -> bool {
        self.live(Kind::VIRTUAL_SERVICE, "agent-rollout")
            .is_some_and(|routes| routes.spec().to_string().contains("subset"))
    }

    #[track_caller]
    pub(super) fn assert_enforced(&self, mode: &str) {
        assert_eq!(self.split(), (mode.to_owned(), true, String::new()));
    }
}

#[test]
fn the_routes_leave_their_subsets_as_soon_as_another_rule_takes_them_away() {
    let mut test = paused("{}", |_| {});
    for (namespace, spec) in [
        ("web", "{host: '*.svc.cluster.local'}"),
        ("web", "{host: '*'}"),
        ("web", "{host: '*.prod.svc.corp.example', exportTo: [.]}"),
        ("web", "{host: FULL_NAME, workloadSelector: {matchLabels: {app: a}}}"),
        ("istio-system", "{host: '*.local', exportTo: [.]}"),
        ("prod", "{host: agent, subsets: [{name: canary, labels: {version: v2}}]}"),
        ("prod", "{host: agent, exportTo: [web]}"),
        ("prod", "{host: agent, workloadSelector: {matchLabels: {app: a}}}"),
    ] {
        let rule = test.add(&format!("DestinationRule {namespace}/theirs"), spec);
        test.run_for(1);
        assert!(!test.uses_subsets(), "{spec}");
        test.run_for(90);
        test.assert_not_enforced("replicaWeighted", &rule.to_string());
        assert_eq!(test.health().0, AgentHealth::Paused);
        test.cluster.delete_by_hand("kubectl", &rule);
        test.run_for(120);
        test.assert_enforced("mesh");
    }
}

#[test]
fn rules_that_istio_merges_or_ignores_change_nothing() {
    let test = paused("{}", |test| {
        test.add("DestinationRule istio-system/default", "{host: '*.local'}");
        test.add("DestinationRule prod/all", "{host: '*.svc.cluster.local'}");
        test.add("DestinationRule prod/old", "{host: agent, subsets: [{name: v1, labels: {version: v1}}]}");
        test.add("DestinationRule a/namesake", "{host: agent}");
        test.add("DestinationRule a/egress", "{host: '*.example.com'}");
        test.add("DestinationRule a/own", "{host: '*.a.svc.cluster.local'}");
        test.add("DestinationRule b/for-others", "{host: FULL_NAME, exportTo: [c]}");
        test.add("DestinationRule c/all", "{host: '*.local'}");
        test.add("DestinationRule c/agent", "{host: FULL_NAME, SUBSETS}");
    });
    test.assert_enforced("mesh");
}

#[test]
fn a_promotion_ends_although_a_rule_appears_during_it() {
    let mut test = AgentTest::alone(STEPS);
    test.set_mesh("prod", true);
    test.write(AGENT, &format!("{}    trafficRouting: {{}}\n", agent("2.0.0", STEPS)));
    while test.commits("promote") == 0 {
        test.run_for(1);
    }
    test.add("DestinationRule web/all", "{host: '*'}");
    test.run_for(1);
    assert!(!test.uses_subsets());
    test.run_for(120);
    assert_eq!(test.message(), "promoted");
}

#[test]
fn each_way_past_the_routes_is_named_and_degrades_no_agent() {
    let mut test = paused("{}", |test| {
        test.add("Sidecar prod/default", "{egress: [{hosts: ['./*']}]}");
        test.add("Sidecar a/default", "{egress: [{hosts: ['*/FULL_NAME']}]}");
        test.add("Sidecar b/default", "{egress: [{hosts: ['./*']}], outboundTrafficPolicy: {mode: REGISTRY_ONLY}}");
        test.add("VirtualService a/namesake", "{http: [{route: [{destination: {host: agent}}]}]}");
        test.add("HTTPRoute a/namesake", "{rules: [{backendRefs: [{name: agent}]}]}");
    });
    for (name, spec) in [
        ("VirtualService prod/edge", "{hosts: ['*'], gateways: [g], http: [{route: [{destination: {host: agent}}]}]}"),
        ("VirtualService web/delegate", "{http: [{route: [{destination: {host: FULL_NAME}}]}]}"),
        ("VirtualService web/raw", "{hosts: [raw], tcp: [{route: [{destination: {host: FULL_NAME}}]}]}"),
        ("Ingress prod/web", "{rules: [{http: {paths: [{backend: {service: {name: agent}}}]}}]}"),
        ("HTTPRoute web/edge", "{rules: [{backendRefs: [{name: agent, namespace: prod}]}]}"),
        ("Sidecar web/default", "{egress: [{hosts: ['./*', 'prod/agent']}]}"),
        ("Sidecar web/raw", "{egress: [{port: {number: 8080, protocol: TCP}, hosts: ['*/*']}]}"),
    ] {
        test.assert_enforced("mesh");
        let key = test.add(name, spec);
        test.run_for(61);
        test.assert_not_enforced("mesh", name);
        assert!(test.message().contains("may not follow the weight") && test.health().0 == AgentHealth::Paused);
        test.cluster.delete_by_hand("kubectl", &key);
        test.run_for(61);
    }
}

#[test]
fn a_delegate_splits_the_traffic_only_with_a_parent() {
    let mut test = paused(EXTERNAL, |test| {
        write_routes(test, "agent", [100, 0, 0], &[]);
        test.write("prod/routes.json", &test.in_git("prod/routes.json").replace(r#"["agent"]"#, "[]"));
    });
    test.assert_not_enforced("external", "no VirtualService delegates to it");
    test.add(
        "VirtualService web/root",
        "{hosts: ['*'], gateways: [g], http: [{delegate: {name: web, namespace: prod}}]}",
    );
    test.run_for(61);
    test.assert_enforced("external");
}

#[test]
fn routes_of_the_user_that_need_their_subsets_degrade_the_agent_in_a_conflict() {
    let mut test = paused(EXTERNAL, |test| write_routes(test, "agent", [100, 0, 0], &[]));
    test.add("DestinationRule web/all", "{host: '*'}");
    test.run_for(5);
    test.assert_not_enforced("external", "DestinationRule web/all hides");
    assert_eq!(test.health().0, AgentHealth::Degraded);
}

#[test]
fn a_sync_keeps_the_weights_of_a_route_with_a_plain_destination() {
    let mut test = paused(&format!("{EXTERNAL}\n    preset: safe"), |test| {
        write_routes(test, "agent", [0, 0, 100], &[]);
        test.write("prod/routes.json", &test.in_git("prod/routes.json").replace("spare", "agent"));
    });
    let assert_kept = |test: &mut AgentTest, weights: [u64; 3]| {
        test.resync();
        test.run_looking(20, |test| assert_eq!(test.weights(), weights));
    };
    assert_kept(&mut test, [50, 50, 0]);
    test.write(AGENT, &test.in_git(AGENT).replace("2.0.0", "1.0.0"));
    test.fetch();
    test.run_for(60);
    assert_kept(&mut test, [0, 0, 100]);
}

#[test]
fn a_sticky_session_without_a_pinned_version_has_a_warning() {
    let routing = format!("{EXTERNAL}\n    stickySession: {{hashOn: x-user}}");
    let test = paused(&routing, |test| write_routes(test, "agent", [100, 0, 0], &[]));
    let (_, is_enforced, message) = test.split();
    assert!(is_enforced && message.contains("add `pinVersion: true`"), "{message}");
}

#[test]
fn a_fallback_keeps_the_other_hosts_and_the_waypoint_that_callers_depend_on() {
    let mut test = paused("{mesh: {hosts: [agent, chat.example.com], waypoint: gate}}", |_| {});
    test.add("DestinationRule web/all", "{host: '*'}");
    test.run_looking(120, |test| {
        assert_eq!(
            test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap().text("/spec/hosts/1"),
            Some("chat.example.com")
        );
        assert_eq!(test.live(Kind::SERVICE, "agent").unwrap().label("istio.io/use-waypoint"), Some("gate"));
    });
    test.assert_not_enforced("replicaWeighted", "web/all");
    assert!(!test.uses_subsets() && test.live(Kind::DESTINATION_RULE, "agent-rollout").is_none());
    assert_eq!(test.health().0, AgentHealth::Paused);
}

#[test]
fn an_explicit_external_mode_needs_a_waypoint_in_an_ambient_mesh() {
    let test = paused(&EXTERNAL.replacen('{', "{mode: external, ", 1), |test| {
        write_routes(test, "agent", [100, 0, 0], &[]);
        let key = ObjectKey::new(Kind::NAMESPACE, "", "prod");
        let labels = json!({"istio.io/dataplane-mode": "ambient"});
        test.cluster.edit("kubectl", &key, |namespace| namespace.set(&["metadata", "labels"], labels)).unwrap();
    });
    test.assert_not_enforced("external", "with istio.io/use-waypoint=NAME");
}
