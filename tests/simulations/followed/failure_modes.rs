//! What the status says if the other tool does something that Serin cannot guard.

use AgentHealth::{Degraded, Healthy, Invalid};

use super::*;
use crate::workload_ref::AUTOSCALER;

fn pod(spec: Value) -> Value {
    json!({"spec": {"template": {"spec": spec}}})
}

#[test]
fn an_original_with_pods_is_not_guarded_and_not_scaled() {
    let mut test = guarded("replicas: 2", STEPS);
    assert!(
        test.condition("Guarded").unwrap()["message"]
            .as_str()
            .unwrap()
            .contains("the rest of a release is checked after users get it")
    );
    test.release("replicas: 0", "replicas: 3", 60);
    test.assert_status(Degraded, "not guarded: Deployment prod/agent has 3 replicas");
    assert_eq!(test.pods_of("agent"), "3 bot:1.0.0 brief");
}

#[test]
fn no_rollout_starts_beside_the_autoscaler_of_the_chart() {
    let mut test = guarded("autoscaling: {enabled: true}", STEPS);
    test.install(AUTOSCALER.trim_start_matches("---\n"), &json!({}));
    test.run_for(5);
    test.assert_status(Degraded, "HorizontalPodAutoscaler prod/load scales the followed Deployment; remove it");
    test.release("1.0.0", "2.0.0", 60);
    assert_eq!(
        (test.pods_of("agent-canary").as_str(), test.live(Kind::HORIZONTAL_POD_AUTOSCALER, "agent-rollout")),
        ("none", None)
    );
    test.cluster.delete_by_hand("helm", &key(Kind::HORIZONTAL_POD_AUTOSCALER, "load"));
    test.run_for(5);
    assert_eq!(test.pods_of("agent-canary"), "1 bot:2.0.0 brief");
}

#[test]
fn changes_that_arrive_apart_are_one_version_and_a_later_one_restarts_the_rollout() {
    let mut test = guarded("replicas: 2", STEPS);
    let started = |test: &AgentTest| {
        (
            test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().integer("/status/startedRollouts").unwrap(),
            test.pods_of("agent-canary"),
        )
    };
    test.release("brief", "kind", 2);
    test.release("1.0.0", "2.0.0", 60);
    assert_eq!(started(&test), (1, "1 bot:2.0.0 kind".to_owned()));
    test.release("kind", "warm", 15);
    assert_eq!((started(&test), test.serving()), ((2, "1 bot:2.0.0 warm".to_owned()), [2, 0]));
}

#[test]
fn a_secret_that_the_tool_has_pruned_is_reported_while_stable_needs_it() {
    let mut test = installed();
    let mounting = |name: &str| pod(json!({"volumes": [{"name": "key", "secret": {"secretName": name}}]}));
    test.create("helm", Object::bare(&key(Kind::SECRET, "key-1")).into_value());
    test.patch(Kind::DEPLOYMENT, &mounting("key-1"));
    test.push_files(&[(AGENT, following("replicas: 2", STEPS))]);
    test.cluster.delete_by_hand("helm", &key(Kind::SECRET, "key-1"));
    test.patch(Kind::DEPLOYMENT, &mounting("key-2"));
    test.assert_status(Degraded, "Secret prod/key-1 not found, so new stable pods cannot start");
    test.run_for(600);
    assert_eq!((test.health().0, test.message().as_str()), (Healthy, "promoted"));
}

#[test]
fn stable_serves_on_without_the_original_and_goes_with_the_agent_after_an_uninstall() {
    let mut test = guarded("replicas: 2", STEPS);
    test.cluster.delete_by_hand("helm", &key(Kind::DEPLOYMENT, "agent"));
    test.cluster.delete_by_hand("helm", &key(Kind::CONFIG_MAP, "prompt"));
    test.restart();
    test.run_for(600);
    test.assert_status(
        Invalid,
        "followed Deployment prod/agent not found, and its pods keep running; deploy it, and patch a chart",
    );
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
    test.cluster.delete_by_hand("helm", &key(Kind::SERVICE, "agent"));
    test.run_for(5);
    assert!(test.condition("Guarded").unwrap()["message"].as_str().unwrap().contains("Service prod/agent not found"));
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(10);
    assert_eq!((test.live_agent(), test.serving()), (None, [0, 0]));
}

#[test]
fn a_new_cluster_says_that_its_only_version_was_rejected() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("chart: 7", "chart: 8", 60);
    test.rebuild();
    test.run_for(60);
    test.assert_status(Degraded, "because this cluster has no other version; deploy a good one");
    test.release("chart: 8", "chart: 7", 600);
    assert_eq!((test.health().0, test.state().releases.pop().unwrap().returns_to), (Healthy, Some(1)));
}

#[test]
fn a_template_or_service_that_serin_must_not_run_is_refused_and_stable_stays() {
    let claim = pod(json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}));
    for (kind, patch, words) in [
        (
            Kind::SERVICE,
            json!({"spec": {"publishNotReadyAddresses": true}}),
            "would send requests to an untested candidate",
        ),
        (Kind::SERVICE, json!({"spec": {"selector": {"app": "other"}}}), "no valid Service selects the pods"),
        (
            Kind::DEPLOYMENT,
            json!({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}}),
            "use `RollingUpdate`",
        ),
        (Kind::DEPLOYMENT, claim, "only one pod can mount PersistentVolumeClaim prod/data"),
        (Kind::DEPLOYMENT, pod(json!({"hostNetwork": true})), "spec.template.spec.hostNetwork"),
        (
            Kind::DEPLOYMENT,
            pod(json!({"containers": [{"name": "bot", "image": "bot:2.0.0", "hostCgroupNamespace": true,
                "ports": [{"name": "http", "containerPort": 8000}]}]})),
            "containers[0].hostCgroupNamespace",
        ),
        (
            Kind::DEPLOYMENT,
            pod(json!({"serviceAccountName": "admin"})),
            "ServiceAccount \"admin\" is not allowed for this source",
        ),
    ] {
        let mut test = guarded("replicas: 2", STEPS);
        test.install("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod]}}", &json!({}));
        test.release("1.0.0", "2.0.0", 0);
        test.patch(kind, &patch);
        test.assert_status(Invalid, words);
        assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
    }
}

#[test]
fn a_refused_deployment_stays_invalid_during_a_restart() {
    for tag in ["1.0.0", "2.0.0"] {
        let mut test = guarded("replicas: 2", STEPS);
        test.release("1.0.0", tag, 60);
        test.patch(Kind::SERVICE, &json!({"spec": {"publishNotReadyAddresses": true}}));
        test.run_for(30);
        test.restart();
        test.run_looking(30, |test| test.assert_status(Invalid, "publishNotReadyAddresses"));
    }
}

#[test]
fn a_second_service_that_ignores_readiness_is_noticed_at_once_and_so_is_its_deletion() {
    let mut test = guarded("replicas: 2", STEPS);
    test.run_for(120);
    let spec = "{selector: {app: bot}, publishNotReadyAddresses: true, ports: [{port: 80}]}";
    test.install(&format!("{{apiVersion: v1, kind: Service, metadata: {{name: peers}}, spec: {spec}}}"), &json!({}));
    test.run_for(10);
    test.assert_status(Invalid, "Service prod/peers has `publishNotReadyAddresses`");
    test.cluster.delete_by_hand("other", &key(Kind::SERVICE, "peers"));
    test.run_for(10);
    assert_eq!(test.health().0, Healthy);
}

#[test]
fn a_read_write_once_claim_is_a_warning() {
    let mut test = guarded("replicas: 1", STEPS);
    test.install(
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}",
        &json!({}),
    );
    test.patch(
        Kind::DEPLOYMENT,
        &pod(json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]})),
    );
    test.run_for(600);
    assert_eq!((test.health().0, test.message().as_str()), (Healthy, "promoted"));
    assert!(
        test.condition("Guarded").unwrap()["message"]
            .as_str()
            .unwrap()
            .contains("warning: PersistentVolumeClaim prod/data is ReadWriteOnce")
    );
}

#[test]
fn a_closed_gate_outlasts_the_progress_deadline_and_the_status_names_a_random_field() {
    let mut test = guarded("replicas: 2", "steps: [{setWeight: 0}, {pause: {duration: 1h}}]");
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": {"annotations": {"rollme": "x7Fq2"}}}}}));
    test.run_for(3000);
    assert_eq!((test.health().0, test.serving()), (AgentHealth::Paused, [2, 0]));
    assert!(
        test.condition("Synced").unwrap()["message"]
            .as_str()
            .unwrap()
            .ends_with("the pod template differs in metadata.annotations.rollme")
    );
    test.run_for(1000);
    assert_eq!((test.health().0, test.message().as_str()), (Healthy, "promoted"));
}

#[test]
fn a_gate_that_serin_may_not_open_holds_the_rollout_and_fails_no_version() {
    let mut test = guarded("replicas: 2", STEPS);
    test.fail_writes(|key| {
        (key.kind == Kind::POD).then(|| ClusterError::Invalid { key: key.clone(), why: "forbidden".into() })
    });
    test.release("1.0.0", "2.0.0", 900);
    assert!(test.message().contains("needs `rbac.follow: true`"), "{}", test.message());
    test.cluster.clear_faults();
    test.run_for(900);
    assert_eq!((test.health().0, test.message().as_str()), (Healthy, "promoted"));
}

#[test]
fn a_manifest_with_paths_or_fields_that_the_source_does_not_allow_is_invalid() {
    for (old, new, words) in [
        ("[app]", "[application]", "path \"application\" is not allowed for this source"),
        ("[app]", "[.]", "is not allowed for this source"),
        ("[app]", "[app/../prod]", "invalid value"),
        ("{revertPaths: [app]}", "null", "expected an object"),
        ("replicas: 2", "nodeSelector: {a: b}", "not allowed with `workloadRef`"),
        ("replicas: 2", "autoscaling: {enabled: true, type: keda}", "keda.triggers"),
    ] {
        let mut test = guarded("replicas: 2", STEPS);
        test.push_files(&[(AGENT, following("replicas: 2", STEPS).replace(old, new))]);
        test.assert_status(Invalid, words);
    }
}

#[test]
fn a_load_balancer_that_ignores_the_gate_is_named_while_the_candidate_is_tested() {
    for is_aws in [true, false] {
        let mut test = guarded("replicas: 2", STEPS);
        let binding = "{apiVersion: elbv2.k8s.aws/v1beta1, kind: TargetGroupBinding, metadata: {name: web}, spec: {targetType: ip, serviceRef: {name: agent}}}";
        match is_aws {
            true => test.install(binding, &json!({})),
            false => {
                test.patch(Kind::SERVICE, &json!({"metadata": {"annotations": {"cloud.google.com/neg-status": "{}"}}}));
            }
        }
        test.release("1.0.0", "2.0.0", 15);
        assert!(test.message().contains("ignores the readiness gate"), "{}", test.message());
    }
}

#[test]
fn callers_of_the_service_beside_a_gateway_are_a_warning() {
    let test =
        guarded("replicas: 2", &format!("{STEPS}, trafficRouting: {{gateway: {{parentRefs: [{{name: edge}}]}}}}"));
    assert!(
        test.published("prod/agent/status.yaml").contains("bypass"),
        "{}",
        test.published("prod/agent/status.yaml")
    );
}

#[test]
fn a_renamed_service_is_followed_with_a_warning_unless_it_has_another_port() {
    for (port, health, stable) in [("80", Healthy, "2 bot:2.0.0 brief"), ("9090", Invalid, "2 bot:1.0.0 brief")] {
        let mut test = installed();
        let naming =
            |name: &str| following("replicas: 2", STEPS).replace("follow:", &format!("service: {name}, follow:"));
        test.push_files(&[(AGENT, naming("agent"))]);
        test.install(&SERVICE.replace("name: agent", "name: chat").replace("80", port), &json!({}));
        test.release("1.0.0", "2.0.0", 0);
        test.cluster.delete_by_hand("helm", &key(Kind::SERVICE, "agent"));
        test.run_for(400);
        assert_eq!((test.health().0, test.pods_of("agent-stable").as_str()), (health, stable));
        assert!(test.guard_message().contains("`workloadRef.service`"), "{}", test.guard_message());

        test.write(AGENT, &naming("chat"));
        test.fetch();
        test.run_for(1);
        assert!(!test.guard_message().contains("not found"), "{}", test.guard_message());
    }
}

#[test]
fn a_key_that_a_release_has_renamed_is_reported_while_stable_needs_it() {
    let mut test = installed();
    let mounting = |key: &str| {
        let secret = json!({"secretName": "agent", "items": [{"key": key, "path": "key"}]});
        pod(json!({"volumes": [{"name": "key", "secret": secret}]}))
    };
    test.install("{apiVersion: v1, kind: Secret, metadata: {name: agent}, data: {old: eA==, new: eA==}}", &json!({}));
    test.patch(Kind::DEPLOYMENT, &mounting("old"));
    let mut test = joined(test, "replicas: 2", STEPS);
    test.patch(Kind::DEPLOYMENT, &mounting("new"));
    assert_eq!(test.health().0, AgentHealth::Progressing);
    test.patch(Kind::SECRET, &json!({"data": {"old": null}}));
    test.run_for(60);
    test.assert_status(Degraded, "key old of Secret prod/agent not found, so new stable pods cannot start");
}
