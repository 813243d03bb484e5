//! Objects that agents refer to: packs, the credentials of Providers, and other agents.

use super::*;
use serin_api::names::CREDENTIALS_LABEL;

const SECRET: &str = "provider-key";

/// The manifest of an agent with a Provider.
fn agent_with_provider(candidate: &str, steps: &str) -> String {
    agent(candidate, steps)
        .replace("  rollout:", "  providers: [{name: default, providerRef: {name: openai}}]\n  rollout:")
}

impl AgentTest {
    /// The agent has a Provider with a credential.
    fn with_credential() -> Self {
        let test = Self::new(STEPS);
        let provider = json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "Provider",
            "metadata": {"name": "openai", "namespace": "prod"},
            "spec": {"type": "openai", "credential": {"secretRef": {"name": SECRET}}},
        });
        let (label, value) = CREDENTIALS_LABEL;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": SECRET, "namespace": "prod", "labels": {label: value}},
            "data": {"OPENAI_API_KEY": "Zmlyc3Q="},
        });
        for object in [provider, secret] {
            test.cluster.create("kubectl", &Object::from_value(object).unwrap()).unwrap();
        }
        test.write(AGENT, &agent_with_provider("", STEPS));
        test
    }

    fn rotate_credential(&self) {
        let change = |secret: &mut Object| secret.set(&["data", "OPENAI_API_KEY"], "c2Vjb25k");
        self.cluster.edit("kubectl", &ObjectKey::new(Kind::SECRET, "prod", SECRET), change).unwrap();
    }

    /// Pods are replaced when this annotation changes.
    fn config_hash(&self) -> Option<String> {
        let live = self.live(Kind::DEPLOYMENT, "agent")?;
        live.text("/spec/template/metadata/annotations/omnia.altairalabs.ai~1config-hash").map(str::to_owned)
    }

    fn fail_reads_of_secrets(&self, error: ClusterError) {
        self.cluster.inject_faults(Box::new(move |call| match call.verb {
            Verb::Get if call.key.kind == Kind::SECRET => ClusterFault::FailBefore(error.clone()),
            _ => ClusterFault::None,
        }));
    }
}

fn unavailable() -> ClusterError {
    ClusterError::Unavailable { why: "500".into() }
}

fn forbidden() -> ClusterError {
    ClusterError::Forbidden { verb: "get", kind: Kind::SECRET, namespace: "prod".into(), why: "no".into() }
}

#[test]
fn a_candidate_waits_for_its_pack() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    test.push_candidate("9.0.0", STEPS);
    test.run_for(60);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.message().contains("9.0.0"), "{}", test.message());
    test.write("prod/pack-9.yaml", &pack("prod", "9.0.0"));
    test.fetch();
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "9.0.0".to_owned()));
}

#[test]
fn a_deleted_pack_wakes_only_the_agents_that_used_it() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(20);
    let other = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "PromptPack",
        "metadata": {"name": "other-1-0-0", "namespace": "prod"},
        "spec": {"packName": "other", "version": "1.0.0"},
    });
    test.cluster.create("kubectl", &Object::from_value(other).unwrap()).unwrap();
    let woken_by_deletion = |name: &str| {
        let key = ObjectKey::new(Kind::PROMPT_PACK, "prod", name);
        test.cluster.delete_by_hand("kubectl", &key);
        test.controller.agents_with_pack(&key).now_or_never().unwrap().unwrap()
    };
    assert!(woken_by_deletion("other-1-0-0").is_empty());
    assert_eq!(woken_by_deletion("pack-1-0-0"), [AgentKey::new("prod", "agent")].into());
}

#[test]
fn a_rotated_credential_replaces_the_pods() {
    let mut test = AgentTest::with_credential();
    test.run_for(20);
    let before = test.config_hash().unwrap();
    test.rotate_credential();
    test.run_for(5);
    assert_ne!(test.config_hash().unwrap(), before);
}

#[test]
fn a_failed_read_of_a_credential_replaces_no_pods() {
    let mut test = AgentTest::with_credential();
    test.run_for(20);
    let before = test.config_hash();
    test.fail_reads_of_secrets(unavailable());
    test.write(AGENT, &agent_with_provider("2.0.0", "[{setWeight: 50}, {pause: {}}]"));
    test.fetch();
    test.run_for(400);
    assert_eq!(test.config_hash(), before);
    assert!(test.message().contains("pause until resumed"), "{}", test.message());
}

#[test]
fn pods_wait_for_the_first_read_of_their_credential() {
    let mut test = AgentTest::with_credential();
    test.fail_reads_of_secrets(unavailable());
    test.run_for(20);
    assert_eq!(test.config_hash(), None);
    test.cluster.clear_faults();
    test.run_for(20);
    assert!(test.config_hash().is_some());
}

#[test]
fn a_forbidden_credential_delays_no_pods_and_its_last_digest_stays() {
    let mut test = AgentTest::with_credential();
    test.fail_reads_of_secrets(forbidden());
    test.run_for(20);
    let without = test.config_hash().unwrap();
    test.cluster.clear_faults();
    test.rotate_credential();
    test.run_for(20);
    let with = test.config_hash().unwrap();
    assert_ne!(with, without);
    test.fail_reads_of_secrets(forbidden());
    test.queue.wake(Task::Agent(AgentKey::new("prod", "agent")));
    test.run_for(400);
    assert_eq!(test.config_hash().unwrap(), with);
}

#[test]
fn a_deleted_credential_replaces_the_pods() {
    let mut test = AgentTest::with_credential();
    test.run_for(20);
    let before = test.config_hash().unwrap();
    test.cluster.delete_by_hand("kubectl", &ObjectKey::new(Kind::SECRET, "prod", SECRET));
    test.run_for(400);
    test.queue.wake(Task::Agent(AgentKey::new("prod", "agent")));
    test.run_for(5);
    assert_ne!(test.config_hash().unwrap(), before);
}

#[test]
fn an_agent_gets_the_addresses_of_the_agents_that_it_calls() {
    let mut test = AgentTest::new(STEPS);
    let clients = "{type: a2a, a2a: {clients: [{name: helper, agentRuntimeRef: {name: agent}}, \
                   {name: late, agentRuntimeRef: {name: late}}]}}";
    test.write("prod/caller.yaml", &agent_named("caller", "", STEPS).replace("{type: websocket}", clients));
    test.run_for(30);
    let address = |name: &str| format!("http://{name}.prod.svc.cluster.local:8080");
    let variable = |test: &AgentTest| {
        let live = test.live(Kind::DEPLOYMENT, "caller").unwrap();
        let env = live.at("/spec/template/spec/containers/0/env").unwrap().as_array().unwrap().clone();
        let found = env.into_iter().find(|entry| entry["name"] == "OMNIA_A2A_CLIENTS").unwrap();
        found["value"].as_str().unwrap().to_owned()
    };
    let helper = json!([{"name": "helper", "url": address("agent")}]);
    assert_eq!(variable(&test), helper.to_string());
    let status =
        |test: &AgentTest| test.live(Kind::AGENT_RUNTIME, "caller").unwrap().at("/status/a2a").unwrap().clone();
    assert_eq!(
        status(&test),
        json!({
            "endpoint": address("caller"),
            "agentCardURL": format!("{}/.well-known/agent.json", address("caller")),
            "clients": [
                {"name": "helper", "ready": true, "resolvedURL": address("agent")},
                {"name": "late", "ready": false, "error": "AgentRuntime prod/late not found"},
            ],
        })
    );
    test.write("prod/late.yaml", &agent_named("late", "", STEPS));
    test.fetch();
    test.run_for(30);
    assert!(variable(&test).contains(&address("late")), "{}", variable(&test));
    assert_eq!(status(&test)["clients"][1]["ready"], true);
}

#[test]
fn the_status_has_the_endpoints_of_the_agent() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(20);
    let live = test.live_agent().unwrap();
    assert_eq!(live.at("/status/managementEndpoints"), Some(&json!({"ws": 18080})));
    assert_eq!(live.text("/status/serviceEndpoint"), Some("agent.prod.svc.cluster.local:8080"));
    assert!(live.at("/status/a2a").is_none());
}

#[test]
fn a_provider_in_a_namespace_that_serin_may_not_read_is_in_the_status() {
    let mut test = AgentTest::new(STEPS);
    test.write(AGENT, &agent_with_provider("", STEPS).replace("{name: openai}", "{name: openai, namespace: models}"));
    test.cluster.inject_faults(Box::new(|call| {
        let (kind, namespace) = (call.key.kind.clone(), call.key.namespace.clone());
        if namespace != "models" {
            return ClusterFault::None;
        }
        ClusterFault::FailBefore(ClusterError::Forbidden { verb: "get", kind, namespace, why: "forbidden".into() })
    }));
    test.fetch();
    test.run_for(20);
    let message = &test.condition("ProviderReady").unwrap()["message"];
    assert_eq!(message, "Provider models/openai not found, or Serin has no Role to read it");
}
