//! What the status says about the objects around a Deployment.

use super::*;
use crate::deployment_fields::tested;

fn policy(name: &str, rules: &str) -> String {
    format!(
        "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: {name}}}, \
         spec: {{podSelector: {{}}, ingress: [{rules}]}}}}"
    )
}

fn warnings(test: &AgentTest) -> String {
    let condition = test.condition("Guarded").unwrap_or_default();
    let message = condition["message"].as_str().unwrap_or_default();
    message.split_once("warning: ").unwrap_or_default().1.to_owned()
}

#[test]
fn a_network_policy_that_blocks_the_tests_is_a_warning_until_another_has_the_printed_rule() {
    for mut test in [guarded("replicas: 2", STEPS), tested(&deployment("bot:1"), "{setWeight: 100}")] {
        test.run_for(300);
        assert_eq!(warnings(&test), "");
        test.install(&policy("deny", ""), &json!({}));
        test.run_for(10);
        assert_eq!(test.health().0, AgentHealth::Healthy);
        let found = warnings(&test);
        test.install(&policy("allow", found.split_once("`ingress` rule: ").unwrap().1), &json!({}));
        test.run_for(10);
        assert_eq!(warnings(&test), "");
    }
}

#[test]
fn a_warning_ends_with_its_cause() {
    let mut test = guarded("replicas: 2", STEPS);
    let binding = "{apiVersion: eks.amazonaws.com/v1, kind: TargetGroupBinding, metadata: {name: web}, \
                   spec: {targetType: ip, serviceRef: {name: agent}}}";
    test.install(binding, &json!({}));
    test.run_for(610);
    assert!(warnings(&test).contains("ignores the readiness gate"));
    let kind = Kind::from_api_version("eks.amazonaws.com/v1", "TargetGroupBinding");
    test.cluster.delete_by_hand("helm", &key(kind, "web"));
    test.run_for(10);
    assert_eq!(warnings(&test), "");
}

#[test]
fn other_services_that_fit_only_the_new_version_are_named_until_its_promotion() {
    let mut test = guarded("replicas: 2", STEPS);
    test.install(&SERVICE.replace("app: bot", "tier: api"), &json!({"name": "labelled"}));
    test.install(&SERVICE.replace("http", "9000"), &json!({"name": "moved"}));
    let release = |live: &mut Object| {
        let template = &mut live.fields_mut()["spec"]["template"];
        template["metadata"]["labels"]["tier"] = "api".into();
        template["spec"]["containers"][0]["ports"][0]["containerPort"] = 9000.into();
    };
    test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), release).unwrap();
    test.run_for(15);
    let found = warnings(&test);
    assert!(found.contains("\"labelled\" selects the new version, but not the stable pods"), "{found}");
    assert!(found.contains("\"moved\" targets a port that only the new version declares"), "{found}");
    test.run_for(600);
    assert_eq!(warnings(&test), "");
}

#[test]
fn a_kind_that_cannot_be_read_is_reported_as_not_checked_and_holds_no_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    test.restart();
    test.cluster.inject_faults(Box::new(|call| {
        let kind = call.key.kind.clone();
        ClusterFault::FailBefore(match &*call.key.kind.kind {
            "NetworkPolicy" => {
                ClusterError::Forbidden { verb: "list", kind, namespace: String::new(), why: "no".into() }
            }
            "Canary" => ClusterError::Unavailable { why: "conversion webhook failed".into() },
            "Rollout" => ClusterError::NotServed { kind },
            _ => return ClusterFault::None,
        })
    }));
    test.release("1.0.0", "2.0.0", 700);
    assert_eq!((test.health().0, test.message().as_str()), (AgentHealth::Healthy, "promoted"));
    assert!(warnings(&test).starts_with("not checked: Canary, NetworkPolicy;"), "{}", warnings(&test));
    assert!(warnings(&test).contains("`rbac.neighbours`"), "{}", warnings(&test));
}

#[test]
fn a_load_balancer_that_ignores_the_gate_gets_no_untested_candidate() {
    let mut test = guarded("replicas: 2", STEPS);
    let binding = "{apiVersion: eks.amazonaws.com/v1, kind: TargetGroupBinding, metadata: {name: web}, \
                   spec: {targetType: ip, serviceRef: {name: agent}}}";
    test.install(binding, &json!({}));
    test.run_for(610);
    test.release("brief", "kind", 60);
    assert!(test.message().contains("begin the steps with a weight above 0"), "{}", test.message());
    assert_eq!(test.pods_of("agent-canary"), "none");

    test.push_files(&[(AGENT, following("replicas: 2", &STEPS.replace("setWeight: 0", "setWeight: 1")))]);
    test.run_for(600);
    assert_eq!(test.versions(), ["2 bot:1.0.0 kind", "none"], "{}", test.message());
}
