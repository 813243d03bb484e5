//! The status and the commits say what has changed, and only what is true.

use super::*;
use serin_report::view::AgentView;

fn set_checksum(test: &mut AgentTest, name: &str) {
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"template": {"metadata": {"annotations": {name: "0a1b"}}}}}));
}

pub(super) fn view(test: &AgentTest) -> AgentView {
    AgentView::of_cluster(&test.live_agent().unwrap(), &test.cluster.all_objects(), test.clock.now())
}

#[test]
fn a_revert_names_what_it_restores_and_no_checksum() {
    for (old, new, restored, title) in [
        ("brief", "rude", "the previous ConfigMap prompt", "ConfigMap prompt edited"),
        (
            "1.0.0\nprompt: brief",
            "2.0.0\nprompt: rude",
            "bot:1.0.0 and the previous prompt",
            "image bot:2.0.0 (was 1.0.0) with ConfigMap prompt edited",
        ),
        ("1.0.0", "bad", "image bot:1.0.0", "image bot:bad (was 1.0.0) with a new checksum/config"),
    ] {
        let mut test = guarded("replicas: 2", STEPS);
        test.release(old, new, 0);
        set_checksum(&mut test, "checksum/config");
        test.run_for(60);
        let message = test.repository.log(&test.branch).remove(0).message;
        assert!(message.starts_with(&format!("roll back prod/agent to {restored}\n")), "{message}");
        assert!(
            message.contains(&format!("Rollout-Candidate: {title}\nRollout-Stable: image bot:1.0.0\n")),
            "{message}"
        );
    }
}

#[test]
fn people_see_two_labels_and_only_relevant_conditions_while_the_json_stays() {
    let mut test = guarded("replicas: 2", STEPS);
    set_checksum(&mut test, "checksum/secret");
    let status = view(&test).status;
    assert_eq!(status.candidate_label().unwrap(), "bot:1.0.0 (changed)");
    assert_eq!(status.rollout.as_ref().unwrap().candidate_version, "bot:1.0.0");
    let shown = Vec::from_iter(status.relevant_conditions().map(|condition| condition.kind.as_str()));
    assert_eq!(shown, ["RolloutActive", "Synced", "DeploymentReady", "Guarded", "Released", "Ready"]);
    assert!(test.condition("ProviderReady").is_some());
}

#[test]
fn a_rollback_of_the_tool_to_a_rejected_version_is_not_blamed_on_git() {
    let mut test = guarded("replicas: 2", STEPS);
    let set_bad_image = |test: &AgentTest| {
        let edit = |live: &mut Object| {
            live.fields_mut()["spec"]["template"]["spec"]["containers"][0]["image"] = "bot:bad".into();
        };
        test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), edit).unwrap();
    };
    test.cluster.set_admission(Box::new(|object| {
        let status = object.at("/status").map(Value::to_string).unwrap_or_default();
        assert!(!status.contains("git still has") && !status.contains("is reverting"), "{status}");
        Ok(())
    }));
    set_bad_image(&test);
    test.run_for(90);
    test.release("1.0.0", "1.4.0", 600);
    set_bad_image(&test);
    test.run_for(60);
    test.assert_status(AgentHealth::Degraded, "stable still runs image bot:1.4.0");
    let message = test.message();
    assert!(message.contains("to return to an earlier release, run `serin rollback prod/agent`"), "{message}");
    assert!(!message.contains("git") && !message.contains("serin retry"), "{message}");

    test.release("1.4.0", "1.0.0", 60);
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
}

#[test]
fn each_status_from_the_rollback_to_the_revert_commit_says_that_the_commit_follows() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("1.0.0", "2.0.0", 60);
    test.request_abort();
    // The push is slower than the rollback.
    for (_, message) in test.status_after_each_pass() {
        assert!(message.contains("Serin is reverting it"), "{message}");
    }
    assert_eq!(test.versions()[1], "none");
}
