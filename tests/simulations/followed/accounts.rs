//! A source that allows the ServiceAccount of a followed Deployment, whatever its name.

use super::*;
use crate::telling::Inbox;
use crate::workload_ref::{DEPLOYMENT, OTHERS};
use serin_api::workload::FOLLOWED_ACCOUNTS;
use serin_controller::notification::NotificationFilter;
use serin_io::clock::Clock as _;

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

#[test]
fn the_removal_of_an_app_calls_nobody_and_ends_its_pods_in_steps() {
    let mut test = following_with("own");
    test.push_files(&[(AGENT, following("replicas: 4", "steps: [{setWeight: 50}, {pause: {duration: 2m}}]"))]);
    let inbox = Arc::new(Inbox::default());
    test.tell("chat", NotificationFilter::default(), &inbox);
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"replicas": 4}}));
    test.run_for(1800);
    let removal = [(TreePath::new(AGENT), None)].into();
    test.repository.person("A Person").commit(&test.branch, removal, "remove the agent\n\nConfirm-Prune: 1\n");
    test.fetch();
    let mut steps = Vec::new();
    test.run_looking(300, |test| {
        assert!(test.live_agent().is_none() || !test.health().1.contains("not allowed"), "{:?}", test.health());
        let pods = test.live(Kind::DEPLOYMENT, "agent-stable").and_then(|stable| stable.integer("/spec/replicas"));
        let is_explained = |status: &Value| status.to_string().contains("being deleted");
        let status = test.live_agent().and_then(|agent| {
            agent.at("/status/conditions").filter(|_| agent.at("/status/rollout").is_some_and(is_explained)).cloned()
        });
        assert!(status.is_none_or(|conditions| !conditions.to_string().contains("replicas to 0")));
        if steps.last().is_none_or(|(last, _)| *last != pods) {
            steps.push((pods, test.clock.now().as_second()));
        }
    });
    assert_eq!(Vec::from_iter(steps.iter().map(|(pods, _)| *pods)), [Some(4), Some(3), Some(2), Some(1), None]);
    assert!(steps[1..].windows(2).all(|pair| pair[1].1 - pair[0].1 >= 10), "{steps:?}");
    assert_eq!((test.live_agent(), inbox.attempts.lock().clone()), (None, Vec::new()));
}

#[test]
fn an_agent_without_a_manifest_keeps_its_account() {
    let mut test = following_with("own");
    test.write(AGENT, "kind: [");
    test.fetch();
    test.run_for(120);
    let conditions = test.live_agent().unwrap().at("/status/conditions").unwrap().to_string();
    assert!(!conditions.contains("not allowed"), "{conditions}");
}

#[test]
fn pods_of_the_apps_own_deployment_call_a_person_after_hours_or_with_a_release() {
    for has_release in [false, true] {
        let mut test = following_with("own");
        let inbox = Arc::new(Inbox::default());
        test.tell("chat", NotificationFilter::default(), &inbox);
        test.patch(Kind::DEPLOYMENT, &json!({"spec": {"replicas": 4}}));
        if has_release {
            with_account(&mut test, "renamed");
        }
        test.run_for(if has_release { 60 } else { 4 * 3600 + 60 });
        assert!(inbox.attempts.lock().iter().any(|(told, _)| told.event.as_str() == "stuck"), "{has_release}");
    }
}
