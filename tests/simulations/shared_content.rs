//! Content that several agents use.

use super::content::{MODEL, OLD, PROMPT, model, prompt, reader};
use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_git::host::{RequestPolicy, RequestState, RequestUse};

impl AgentTest {
    fn fail_candidate_of_agent(&self) {
        self.cluster.set_pod_script(Box::new(|deployment, _| match deployment.name == "agent-canary" {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
        }));
    }
}

fn two_agents() -> AgentTest {
    AgentTest::reading(&[("agent", "safe"), ("other", "safe")])
}

#[test]
fn an_object_that_another_agent_has_promoted_is_not_reverted() {
    let mut test = two_agents();
    test.fail_candidate_of_agent();
    test.push_files(&[(MODEL, model("small-2"))]);
    test.run_for(900);
    test.restart();
    test.run_for(900);
    assert_eq!((test.commits("roll back"), test.in_git(MODEL)), (0, model("small-2")));
    assert_eq!([test.read_by("agent"), test.read_by("other")], [OLD.into(), OLD.replace("small-1", "small-2")]);
    let message = test.health().1;
    assert!(message.contains("Provider prod/small keeps the edit, because prod/other promoted it"), "{message}");
    assert!(test.condition("Synced").unwrap()["message"].as_str().unwrap().contains("stable keeps model small-1"));

    test.write("README.md", "Another commit.");
    test.0.fetch();
    while test.run_next().is_some() {
        test.follow();
        assert_eq!(test.health().0, AgentHealth::Degraded);
    }

    test.start_all_pods();
    test.push_files(&[(MODEL, model("small-3"))]);
    test.run_for(400);
    assert_eq!([test.read_by("agent"), test.read_by("other")], [(); 2].map(|()| OLD.replace("small-1", "small-3")));
    assert_eq!(test.copies().len(), 6, "two are of previous versions");
}

#[test]
fn the_other_parts_of_such_an_edit_are_reverted() {
    let mut test = two_agents();
    test.fail_candidate_of_agent();
    test.push_files(&[(MODEL, model("small-2")), (AGENT, reader("agent", "safe").replace("bot:1", "bot:2"))]);
    test.run_for(700);
    assert_eq!((test.in_git(AGENT), test.in_git(MODEL)), (reader("agent", "safe"), model("small-2")));
    assert!(test.repository.log(&test.branch)[0].message.contains("Not reverted: Provider prod/small keeps the edit"));
}

#[test]
fn one_commit_reverts_an_object_that_fails_for_all() {
    let mut test = two_agents();
    test.fail_candidates();
    test.push_files(&[(MODEL, model("small-2"))]);
    test.run_for(900);
    assert_eq!((test.commits("roll back"), test.in_git(MODEL)), (1, model("small-1")));
    for name in ["agent", "other"] {
        assert!(test.message_of(name).starts_with("auto-rollback"), "{}", test.message_of(name));
    }
    assert_eq!((test.copies().len(), test.alerts()), (4, Vec::new()));
}

#[test]
fn a_pull_request_is_closed_when_another_agent_promotes_its_object() {
    let mut test = two_agents();
    let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: None });
    test.repository.protect(Some(&test.branch));
    test.fail_candidate_of_agent();
    test.push_files(&[("prod/other.yaml", reader("other", "safe").replace("5m", "20m")), (MODEL, model("small-2"))]);
    let states = || host.requests().iter().map(|it| it.request.state).collect::<Vec<_>>();
    test.run_for(900);
    assert_eq!(states(), [RequestState::Open]);
    test.run_for(600);
    assert_eq!(states(), [RequestState::Closed]);
}

#[test]
fn agents_without_the_preset_get_a_provider_at_once_and_refuse_a_prompt() {
    let mut test = AgentTest::reading(&[("agent", "safe"), ("other", "none")]);
    test.push_files(&[(MODEL, model("small-2")), (PROMPT, prompt("Be kind."))]);
    let new_model = OLD.replace("small-1", "small-2");
    assert_eq!([test.read_by("agent"), test.read_by("other")], [OLD, &new_model]);
    test.run_for(400);
    assert_eq!([test.read_by("agent"), test.read_by("other")], [new_model.replace("brief", "kind"), new_model]);
    assert_eq!(test.condition("Synced"), None);
    let other = test.live(Kind::AGENT_RUNTIME, "other").unwrap();
    assert_eq!(other.condition("Synced").unwrap()["reason"], "PromptPackEdited");
}

#[test]
fn an_edited_provider_writes_only_to_the_agents_that_use_it() {
    let mut test = AgentTest::reading(&[("agent", "safe")]);
    let other = |i| reader(&format!("other-{i}"), "safe").replace("{name: small}", "{name: large}");
    let others = (1..20).map(other).collect::<Vec<_>>().join("---\n");
    test.push_files(&[
        ("prod/others.yaml", others),
        ("prod/large.yaml", model("x").replace("name: small", "name: large")),
    ]);
    let before = test.cluster.write_log().len();
    test.push_files(&[(MODEL, model("small-2"))]);
    test.run_for(400);
    assert!(test.read_by("agent").contains("small-2"));
    let written: Vec<String> = test.cluster.write_log()[before..].iter().map(|write| write.key.name.clone()).collect();
    assert!(written.iter().all(|name| name.starts_with("agent") || name.starts_with("small")), "{written:?}");
}

#[test]
fn production_waits_until_staging_has_run_the_same_prompt() {
    let mut test = AgentTest::reading(&[("agent", "safe")]);
    let of_staging = |text: String| text.replace("namespace: prod", "namespace: staging");
    let staging_prompt = |text| ("prod/staging-prompt.yaml", of_staging(prompt(text)));
    let staging = agent("", STEPS)
        + "    preset: safe\n  framework: {type: custom, image: 'bot:1'}\n---\n"
        + &pack("prod", "1.0.0");
    let waiting = reader("agent", "safe").replace("  rollout:\n", "  rollout:\n    after: {namespace: staging}\n");
    let staging = ("prod/staging.yaml", staging.replace("namespace: prod", "namespace: staging"));
    test.push_files(&[(AGENT, waiting), staging, staging_prompt("Be brief.")]);

    test.push_files(&[(PROMPT, prompt("Be kind.")), staging_prompt("Be fair.")]);
    test.run_for(600);
    assert!(test.message().contains("not started: waiting for"), "{}", test.message());
    test.push_files(&[staging_prompt("Be kind.")]);
    test.run_for(600);
    assert_eq!(test.read_by("agent"), OLD.replace("brief", "kind"));
}
