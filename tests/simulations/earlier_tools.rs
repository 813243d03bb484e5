//! Objects that another tool has written before: `kubectl apply`, Helm, the restore of a backup.

use super::*;

const PAUSED: &str = "[{setWeight: 50}, {pause: {}}]";

fn with_selector(manifest: &str) -> String {
    manifest.replace("replicas: 2\n", "replicas: 2\n    nodeSelector: {disk: ssd}\n")
}

#[test]
fn a_field_goes_when_git_drops_it_whoever_has_set_it_first() {
    for manager in ["kubectl-client-side-apply", "kubectl-create", "helm"] {
        let mut test = AgentTest::alone(STEPS);
        let manifest = with_selector(&agent("", STEPS));
        test.create(manager, serde_saphyr::from_str(&manifest).unwrap());
        test.write(AGENT, &manifest);
        test.run_for(30);
        let key = ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent");
        test.cluster.edit("kubectl-label", &key, |agent| agent.set(&["metadata", "labels", "team"], "a")).unwrap();
        assert!(test.live_agent().unwrap().at("/spec/runtime/nodeSelector").is_some());

        test.push_candidate("", STEPS);
        test.run_for(30);
        assert_eq!(test.live_agent().unwrap().at("/spec/runtime/nodeSelector"), None, "{manager}");
        assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().at("/spec/template/spec/nodeSelector"), None);
        assert_eq!(test.live_agent().unwrap().label("team"), Some("a"));
    }
}

#[test]
fn fields_of_kubectl_apply_stay_until_the_manifest_changes() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    // As an earlier version of Serin has left it.
    let key = ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent");
    let add = |agent: &mut Object| agent.set(&["spec", "runtime", "nodeSelector", "disk"], "ssd");
    test.cluster.edit("kubectl-client-side-apply", &key, add).unwrap();
    test.restart();
    test.run_for(30);
    assert!(test.live_agent().unwrap().at("/spec/runtime/nodeSelector").is_some());
    test.write(AGENT, &agent("", STEPS).replace("replicas: 2", "replicas: 3"));
    test.fetch();
    test.run_for(30);
    assert_eq!(test.live_agent().unwrap().at("/spec/runtime/nodeSelector"), None);
}

/// Creates all objects again, without what a backup does not have.
fn restore(test: &mut AgentTest) {
    let saved = test.cluster.all_objects();
    test.cluster.lose_everything();
    for object in saved {
        let mut object = Object::clone(&object).into_value();
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.retain(|field, _| ["name", "namespace", "labels", "annotations"].contains(&field.as_str()));
        test.create("velero", object);
    }
    test.restart();
}

#[test]
fn after_a_restore_the_agent_adopts_its_objects_and_a_revert_removes_the_candidate() {
    for is_in_mesh in [false, true] {
        let routed = |candidate| with_selector(&agent(candidate, PAUSED)) + "    trafficRouting: {}\n";
        let mut test = AgentTest::alone(PAUSED);
        test.set_mesh("prod", is_in_mesh);
        test.write(AGENT, &routed("2.0.0"));
        test.run_for(90);
        restore(&mut test);
        let uid = test.live(Kind::DEPLOYMENT, "agent").unwrap().uid();
        test.run_for(120);
        assert_eq!(test.health().0, AgentHealth::Paused, "{:?}", test.health());
        assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().uid(), uid);

        test.write(AGENT, &(agent("", PAUSED) + "    trafficRouting: {}\n"));
        test.fetch();
        test.run_for(120);
        assert_eq!(test.health().0, AgentHealth::Healthy, "{:?}", test.health());
        assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_none());
        assert_eq!(test.live(Kind::DEPLOYMENT, "agent").unwrap().at("/spec/template/spec/nodeSelector"), None);
    }
}

#[test]
fn an_object_without_the_labels_of_the_agent_is_not_adopted() {
    let mut test = AgentTest::alone(STEPS);
    let labels = json!({"app.kubernetes.io/instance": "agent"});
    let metadata = json!({"name": "agent", "namespace": "prod", "labels": labels});
    test.create("helm", json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {}}));
    test.run_for(30);
    assert_eq!(test.condition("ServiceReady").unwrap()["reason"], "NameTaken");
}
