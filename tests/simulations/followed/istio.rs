//! A followed Deployment in an Istio mesh.

use super::*;
use crate::routes::EXTERNAL;
use serin_base::object::MergePatch;
use serin_cluster::Cluster as _;

const PAUSED: &str = "steps: [{setWeight: 25}, {pause: {}}]";

fn in_mesh(rollout: &str) -> AgentTest {
    let test = installed();
    test.set_mesh("prod", true);
    joined(test, "replicas: 2", rollout)
}

/// The setup of `serin init`.
fn behind_gateway() -> AgentTest {
    let test = installed();
    let destinations = "[{destination: {host: agent}, weight: 100}, {destination: {host: agent, subset: stable}, weight: 0}, \
                        {destination: {host: agent, subset: canary}, weight: 0}]";
    test.add(
        "VirtualService prod/web",
        &format!("{{hosts: ['*'], gateways: [g], http: [{{name: chat, route: {destinations}}}]}}"),
    );
    test.add("DestinationRule prod/web", "{host: agent, SUBSETS}");
    joined(test, "replicas: 2", &format!("trafficRouting: {EXTERNAL}, {STEPS}"))
}

#[test]
fn requests_depend_on_subsets_only_while_the_proxies_may_know_a_candidate() {
    let mut test = in_mesh(STEPS);
    for (old, new) in [("1.0.0", "2.0.0"), ("brief", "rude")] {
        assert!(!test.uses_subsets());
        test.release(old, new, 0);
        let mut last_seen = None;
        test.run_looking(400, |test| {
            let now = test.clock.now();
            if test.live(Kind::DEPLOYMENT, "agent-canary").is_some() {
                last_seen = Some(now);
            }
            assert!(test.uses_subsets() || last_seen.is_none_or(|at| now.duration_since(at).as_secs() >= 10));
        });
        assert!(last_seen.is_some() && !test.uses_subsets());
    }
    assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"]);
}

#[test]
fn a_route_of_the_user_rests_on_its_plain_destination_and_lets_the_agent_leave() {
    let mut test = behind_gateway();
    assert!(test.split().2.contains("only requests through a gateway get the weight"));
    let mut weights = vec![test.weights()];
    test.release("1.0.0", "2.0.0", 0);
    test.run_looking(400, |test| weights.push(test.weights()));
    weights.dedup();
    assert_eq!(weights, [[100, 0, 0], [0, 100, 0], [0, 50, 50], [0, 0, 100], [0, 100, 0], [100, 0, 0]]);

    test.release("replicas: 0", "replicas: 2", 30);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(120);
    assert_eq!((test.live_agent(), test.weights()), (None, vec![100, 0, 0]));
}

#[test]
#[ignore = "slow"]
fn a_route_with_a_plain_destination_falls_back_at_any_time_of_a_rollout() {
    for seconds in (0..220).step_by(12) {
        let mut test = behind_gateway();
        test.release("1.0.0", "2.0.0", seconds);
        test.add("DestinationRule istio-ingress/all", "{host: '*.local'}");
        test.run_for(1);
        test.run_looking(500, |test| assert_eq!(test.weights(), [100, 0, 0], "after {seconds} s"));
        assert_eq!(test.versions(), ["2 bot:2.0.0 brief", "none"], "after {seconds} s: {}", test.message());
        assert!(test.split().2.contains("istio-ingress/all") && test.health().0 == AgentHealth::Healthy);
    }
}

#[test]
fn a_service_that_istio_does_not_split_is_named() {
    let port = |name: &str, protocol: Option<&str>| json!({"ports": [{"name": name, "appProtocol": protocol, "port": 80, "targetPort": "http"}]});
    for (spec, mode, words) in [
        (port("tcp-web", None), "replicaWeighted", "port 80 (\"tcp-web\")"),
        (port("http", Some("TLS")), "replicaWeighted", "port 80 (\"TLS\")"),
        (port("tcp", Some("http")), "mesh", ""),
        (json!({"type": "LoadBalancer"}), "mesh", "the LoadBalancer of Service prod/agent"),
    ] {
        let mut test = in_mesh(PAUSED);
        test.release("1.0.0", "2.0.0", 60);
        test.patch(Kind::SERVICE, &json!({"spec": spec}));
        test.run_for(90);
        if words.is_empty() { test.assert_enforced(mode) } else { test.assert_not_enforced(mode, words) }
    }
}

#[test]
fn only_another_service_for_the_same_port_bypasses_the_split() {
    let mut test = in_mesh(PAUSED);
    test.add("Service prod/metrics", "{selector: {app: bot}, ports: [{port: 9090}]}");
    test.release("1.0.0", "2.0.0", 60);
    test.assert_enforced("mesh");
    test.add("Service prod/public", "{selector: {app: bot}, ports: [{port: 8000}]}");
    test.run_for(61);
    test.assert_not_enforced("mesh", "Service prod/public");
}

#[test]
fn an_ambient_mesh_needs_a_label_and_a_ready_waypoint() {
    let test = installed();
    let metadata = json!({"name": "prod", "labels": {"istio.io/dataplane-mode": "ambient"}});
    test.create("kubectl", json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
    let mut test = joined(test, "replicas: 2", &format!("trafficRouting: {{mesh: {{waypoint: w}}}}, {PAUSED}"));
    test.release("1.0.0", "2.0.0", 60);
    test.assert_not_enforced("replicaWeighted", "with istio.io/use-waypoint=w");
    test.patch(Kind::SERVICE, &json!({"metadata": {"labels": {"istio.io/use-waypoint": "w"}}}));
    test.run_for(90);
    test.assert_not_enforced("mesh", "waypoint prod/w does not exist");
    let gateway = test.add("Gateway prod/w", "{}");
    test.run_for(61);
    test.assert_not_enforced("mesh", "is not ready");
    let ready = json!([{"type": "Programmed", "status": "True"}]);
    let patch =
        MergePatch::of(&test.cluster.live(&gateway).unwrap(), Part::Status, json!({"status": {"conditions": ready}}));
    test.cluster.patch(&patch.unwrap()).now_or_never().unwrap().unwrap();
    test.run_for(61);
    test.assert_enforced("mesh");
    let of_agentgateway = json!({"spec": {"gatewayClassName": "istio-agentgateway-waypoint"}});
    test.cluster.edit("kubectl", &gateway, |live| live.merge(&of_agentgateway)).unwrap();
    test.run_for(61);
    test.assert_not_enforced("mesh", "ignores VirtualServices");
}

#[test]
fn the_status_says_when_a_preview_shows_stable() {
    let steps = "steps: [{setWeight: 0}, {pause: {duration: 2m}}, {setWeight: 1}, {pause: {}}]";
    let mut test = in_mesh(&format!("trafficRouting: {{previewHeader: {{name: x-preview, value: a}}}}, {steps}"));
    test.release("1.0.0", "2.0.0", 0);
    for shows_candidate in [false, true] {
        test.run_for(110);
        let routes = test.live(Kind::VIRTUAL_SERVICE, "agent-rollout").unwrap();
        assert_eq!(routes.spec().to_string().contains("x-preview"), shows_candidate);
        assert_eq!(test.message().contains("previews show stable"), !shows_candidate, "{}", test.message());
    }
}

#[test]
fn the_traffic_policy_of_a_wider_rule_still_applies() {
    let mut test = in_mesh(STEPS);
    for (name, host, mode, copied) in [
        ("istio-system/default", "*.local", "ISTIO_MUTUAL", Some("ISTIO_MUTUAL")),
        ("prod/all", "*", "DISABLE", Some("DISABLE")),
        ("prod/merged", "agent", "SIMPLE", None),
    ] {
        test.add(
            &format!("DestinationRule {name}"),
            &format!("{{host: '{host}', trafficPolicy: {{tls: {{mode: {mode}}}}}}}"),
        );
        test.run_for(5);
        let own = test.live(Kind::DESTINATION_RULE, "agent-rollout").unwrap();
        assert_eq!(own.text("/spec/trafficPolicy/tls/mode"), copied);
    }
}

#[test]
fn an_agent_is_not_healthy_at_the_end_of_a_rollback_whose_revert_is_not_deployed() {
    let mut test = in_mesh(PAUSED);
    test.release("1.0.0", "2.0.0", 60);
    test.request_abort();
    test.run_for(5);
    for (health, message) in test.status_after_each_pass() {
        assert_eq!(health, AgentHealth::Progressing, "{message}");
    }
    assert_eq!(test.versions()[1], "none");
}
