//! A fault that does not end stops only its own object, and is shown.

use super::*;

const INGRESS: &str = "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: web, namespace: prod}\n";

fn running() -> AgentTest {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(30);
    assert_eq!((test.health().0, test.alerts()), (AgentHealth::Healthy, vec![]));
    test
}

fn webhook() -> ClusterError {
    ClusterError::Unavailable { why: "500 InternalError: failed calling webhook \"guard.example.com\"".into() }
}

/// All calls about a kind fail.
fn fail_all(test: &AgentTest, kind: &'static str, error: ClusterError) {
    test.cluster.inject_faults(Box::new(move |call| {
        let fails = call.key.kind.kind == kind && call.verb != Verb::Serves;
        if fails { ClusterFault::FailBefore(error.clone()) } else { ClusterFault::None }
    }));
}

fn forbidden(kind: Kind) -> ClusterError {
    ClusterError::Forbidden { verb: "get", kind, namespace: "prod".into(), why: "RBAC says no".into() }
}

#[test]
fn a_kind_without_rights_holds_no_other_object() {
    let mut test = running();
    test.write("prod/other.yaml", &agent_named("other", "", STEPS));
    test.fetch();
    test.run_for(30);
    fail_all(&test, "Ingress", forbidden(Kind::from_api_version("networking.k8s.io/v1", "Ingress")));
    test.write("prod/ingress.yaml", INGRESS);
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.remove(&["prod/other.yaml"]);
    test.push_candidate("4.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "4.0.0".to_owned()));
    assert!(test.live(Kind::AGENT_RUNTIME, "other").is_none());
    let page = test.published("README.md");
    assert!(page.contains("not applied: cannot read Ingress prod/web") && page.contains("RBAC says no"), "{page}");
    assert_eq!(test.alerts(), ["serin_source_problems{source=\"main\"} 1"]);

    test.cluster.clear_faults();
    test.run_for(60);
    assert!(!test.published("README.md").contains("Ingress"));
    assert_eq!(test.alerts(), [""; 0]);
}

#[test]
fn a_webhook_that_is_down_holds_no_promotion() {
    let mut test = AgentTest::alone(STEPS);
    test.fail_writes(|key| (key.kind == Kind::POD_DISRUPTION_BUDGET).then(webhook));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(150);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    let (health, message) = test.health();
    assert_eq!(health, AgentHealth::Degraded);
    assert!(message.contains("PodDisruptionBudget prod/agent") && message.contains("guard.example.com"), "{message}");
    assert_eq!(test.condition("Reconciled").unwrap()["message"], message);

    test.cluster.clear_faults();
    test.run_for(40);
    assert_eq!((test.condition("Reconciled"), test.health().0, test.alerts()), (None, AgentHealth::Healthy, vec![]));
}

#[test]
fn a_pass_that_fails_for_a_minute_is_shown_and_a_shorter_fault_is_not() {
    let mut test = running();
    fail_all(&test, "Service", forbidden(Kind::SERVICE));
    test.resync();
    test.run_for(50);
    assert_eq!((test.condition("Reconciled"), test.alerts()), (None, vec![]));
    test.run_for(20);
    assert!(test.condition("Reconciled").unwrap()["message"].as_str().unwrap().contains("RBAC says no"));
    assert_eq!(test.health().0, AgentHealth::Degraded);
    assert!(test.alerts()[0].contains("agentruntime=\"agent\",reason=\"ReconcileFailed\""), "{:?}", test.alerts());
    let writes =
        |test: &AgentTest| (test.cluster.write_log().len(), test.repository.tip(&BranchName::new(STATUS_BRANCH)));
    let before = writes(&test);
    test.run_for(1200);
    assert_eq!(writes(&test), before);

    test.cluster.clear_faults();
    test.run_for(40);
    assert_eq!((test.condition("Reconciled"), test.health().0), (None, AgentHealth::Healthy));
}

#[test]
fn the_status_branch_shows_a_failure_that_cannot_be_written_to_the_agent() {
    let mut test = running();
    test.fail_writes(|key| (key.kind == Kind::AGENT_RUNTIME).then(webhook));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(90);
    for _ in 0..12 {
        let (health, message) = test.health();
        assert!(health >= AgentHealth::Degraded && message.contains("guard.example.com"), "{health} {message}");
        test.run_for(10);
    }
    test.cluster.clear_faults();
    test.run_for(120);
    assert_eq!((test.promoted().0, test.health().0), (1, AgentHealth::Healthy));
}

#[test]
fn the_status_branch_shows_an_agent_that_cannot_be_created() {
    let mut test = AgentTest::alone(STEPS);
    let error = ClusterError::Unavailable { why: "etcd is full".to_owned() };
    test.fail_writes(move |key| (key.kind == Kind::AGENT_RUNTIME).then(|| error.clone()));
    test.run_for(300);
    let (health, message) = test.health();
    assert!(health >= AgentHealth::Degraded && message.contains("etcd is full"), "{health} {message}");
    test.cluster.clear_faults();
    test.run_for(400);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn an_agent_is_not_healthy_while_an_object_that_it_uses_is_not_as_in_git() {
    let provider = |name: &str, model: &str| {
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {{name: {name}, namespace: prod}}\n\
             spec: {{type: mock, model: {model}}}\n"
        )
    };
    let mut test = running();
    test.write("prod/provider.yaml", &provider("used", "a"));
    test.write(AGENT, &(agent("", STEPS) + "  providers: [{name: default, providerRef: {name: used}}]\n"));
    test.fetch();
    test.run_for(60);
    test.fail_writes(|key| (key.kind == Kind::PROVIDER).then(webhook));
    test.write("prod/unused.yaml", &provider("unused", "a"));
    test.fetch();
    test.run_for(60);
    assert_eq!(test.health().0, AgentHealth::Healthy);

    test.write("prod/provider.yaml", &provider("used", "b"));
    test.fetch();
    test.run_for(10);
    let (health, message) = test.health();
    assert!(health == AgentHealth::Invalid && message.contains("Provider prod/used was rejected"), "{message}");
    test.cluster.clear_faults();
    test.run_for(90);
    assert_eq!(test.health().0, AgentHealth::Healthy);
}

#[test]
fn an_object_that_cannot_be_deleted_is_a_problem_of_its_source() {
    let mut test = running();
    test.cluster.inject_faults(Box::new(|call| match call.verb {
        Verb::Delete => ClusterFault::FailBefore(forbidden(Kind::PROMPT_PACK)),
        _ => ClusterFault::None,
    }));
    test.remove(&["prod/pack-3.0.0.yaml"]);
    test.fetch();
    test.run_for(100);
    assert!(test.published("README.md").contains("cannot delete PromptPack prod/pack"));
}

#[test]
fn the_agents_of_a_second_source_read_the_status_branch_of_the_first() {
    let mut test = AgentTest::new(STEPS);
    test.run_for(30);
    test.write("copies/other.yaml", &agent_named("other", "2.0.0", STEPS));
    test.fetch_source("copies");
    test.run_for(90);
    assert!(test.message_of("other").starts_with("promoted"), "{}", test.message_of("other"));
}
