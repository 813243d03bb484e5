//! People who may edit AgentRuntimes, and nothing else, get no other rights through Serin.

use super::*;

/// An agent, and its pack, that somebody creates without git.
fn create_by_hand(test: &AgentTest, namespace: &str, annotations: Value) {
    let pack = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "PromptPack",
        "metadata": {"name": "pack", "namespace": namespace},
        "spec": {"packName": "pack", "version": "1.0.0", "source": {"type": "configmap", "configMapRef": {"name": "c"}}},
    });
    let agent = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "AgentRuntime",
        "metadata": {"name": "mine", "namespace": namespace, "annotations": annotations},
        "spec": {
            "facades": [{"type": "websocket"}], "promptPackRef": {"name": "pack", "version": "1.0.0"},
            "podOverrides": {"serviceAccountName": "privileged"},
        },
    });
    for object in [pack, agent] {
        test.cluster.create("kubectl", &Object::from_value(object).unwrap()).unwrap();
    }
}

fn deployment(test: &AgentTest, namespace: &str, name: &str) -> Option<Arc<Object>> {
    test.cluster.live(&ObjectKey::new(Kind::DEPLOYMENT, namespace, name))
}

#[test]
fn an_agent_that_is_not_in_git_does_not_run_beside_serin_or_kubernetes() {
    let mut test = AgentTest::new(STEPS);
    for namespace in ["serin", "kube-system", "team"] {
        create_by_hand(&test, namespace, json!({}));
        let key = ObjectKey::new(Kind::AGENT_RUNTIME, namespace, "mine");
        test.cluster.edit("kubectl", &key, |agent| agent.set(&["spec", "podOverrides"], json!({}))).unwrap();
    }
    test.run_for(60);
    assert!(deployment(&test, "team", "mine").is_some());
    assert!(deployment(&test, "serin", "mine").is_none());
    assert!(deployment(&test, "kube-system", "mine").is_none());
}

#[test]
fn the_accounts_of_a_source_are_only_for_agents_in_git() {
    let mut options = SourceOptions::unrestricted("main", "prod");
    options.rules.service_accounts = vec!["privileged".to_owned()];
    let start = "2026-01-01T00:00:00Z".parse().unwrap();
    let mut test = AgentTest(Simulation::new(start, vec![options]));
    test.write("prod/pack.yaml", &pack("prod", "1.0.0"));
    test.write(AGENT, &agent("", STEPS));
    test.fetch();
    test.run_for(20);
    let tracking = "main:omnia.altairalabs.ai/AgentRuntime:team/mine";
    create_by_hand(&test, "team", json!({"serin.dev/tracking": tracking}));
    // Somebody gives the agent in git another image and the account.
    let key = ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "agent");
    let edit = |agent: &mut Object| {
        agent.set(&["spec", "framework", "image"], "evil/image");
        agent.set(&["spec", "podOverrides", "serviceAccountName"], "privileged");
    };
    test.cluster.edit("kubectl", &key, edit).unwrap();
    test.run_for(60);
    assert!(deployment(&test, "team", "mine").is_none());
    let text = serde_json::to_string(deployment(&test, "prod", "agent").unwrap().fields()).unwrap();
    assert!(!text.contains("evil/image") && !text.contains("privileged"), "{text}");
}
