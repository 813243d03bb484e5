//! A source that allows the ServiceAccount of a followed Deployment, whatever its name.

use super::*;
use crate::workload_ref::{DEPLOYMENT, OTHERS};
use serin_api::workload::FOLLOWED_ACCOUNTS;

fn allowing() -> AgentTest {
    empty(|source| {
        source.rules.service_accounts = vec![FOLLOWED_ACCOUNTS.to_owned()];
        source.rules.revert_paths = vec![TreePath::new("app")];
    })
}

fn with_account(test: &mut AgentTest, name: &str) {
    test.cluster.create("helm", &Object::bare(&key(Kind::SERVICE_ACCOUNT, name))).unwrap();
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"spec": {"serviceAccountName": name}}}}));
}

fn account(test: &AgentTest, deployment: &str) -> Option<String> {
    test.live(Kind::DEPLOYMENT, deployment)?.text("/spec/template/spec/serviceAccountName").map(str::to_owned)
}

fn following_with(name: &str) -> AgentTest {
    let mut test = allowing();
    test.write(VALUES, FIRST);
    test.deploy();
    with_account(&mut test, name);
    joined(test, "replicas: 2", "steps: [{setWeight: 50}, {pause: {duration: 2m}}]")
}

#[test]
fn a_renamed_account_is_rolled_out() {
    let mut test = following_with("old");
    with_account(&mut test, "renamed");
    test.run_for(30);
    assert!(test.message().starts_with("step 2"), "{:?}", test.health());
    assert_eq!(["agent-stable", "agent-canary"].map(|name| account(&test, name).unwrap()), ["old", "renamed"]);
    test.run_for(400);
    assert_eq!(test.health().0, AgentHealth::Healthy);
    assert_eq!(account(&test, "agent-stable").unwrap(), "renamed");
}

#[test]
fn without_git_stable_keeps_its_account_and_an_edit_of_the_agent_gains_none() {
    let mut test = following_with("old");
    test.repository.set_reachable(false);
    test.restart();
    test.run_for(60);
    assert!(!test.health().1.contains("not allowed"), "{:?}", test.health());
    let forge =
        |agent: &mut Object| agent.set(&["spec", "workload", "template", "spec", "serviceAccountName"], "admin");
    test.cluster.edit("kubectl", &key(Kind::AGENT_RUNTIME, "agent"), forge).unwrap();
    test.cluster.delete_by_hand("kubectl", &key(Kind::DEPLOYMENT, "agent-stable"));
    test.run_looking(120, |test| assert_ne!(account(test, "agent-stable").as_deref(), Some("admin")));
}

#[test]
fn adopted_and_generated_pods_gain_no_account() {
    let adopted = deployment("bot:1.0.0").replace("automountServiceAccountToken: false", "serviceAccountName: admin");
    let generated = referring("steps: [{setWeight: 100}]").replace(
        "workloadRef: {kind: Deployment, name: agent}",
        "facades: [{type: websocket}], promptPackRef: {name: pack}, podOverrides: {serviceAccountName: admin}",
    );
    let of_adopted =
        vec![(AGENT, referring("steps: [{setWeight: 100}]")), (DEPLOYMENT, adopted), (OTHERS, SERVICE.to_owned())];
    for files in [of_adopted, vec![(AGENT, generated)]] {
        let mut test = allowing();
        test.push_files(&files);
        assert!(test.live(Kind::DEPLOYMENT, "agent").is_none());
        test.assert_status(AgentHealth::Invalid, "ServiceAccount \"admin\" is not allowed");
    }
}
