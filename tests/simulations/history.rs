//! A promotion and its revert arrive in one fetch, with many other commits.

use super::*;

/// Serin has pushed the promotion of 2.0.0, and has not seen it in the cluster yet.
fn just_promoted(file: &dyn Fn(&str) -> String) -> AgentTest {
    let mut test = AgentTest::alone(STEPS);
    test.write(AGENT, &file(""));
    test.run_for(20);
    test.write(AGENT, &file("2.0.0"));
    test.fetch();
    test.run_until_publish();
    test.run(&Task::Publish(SourceName::new("main"))).unwrap();
    test
}

/// A person reverts the promotion, and changes the file `changes` times, while Serin is down.
fn revert(test: &mut AgentTest, file: &dyn Fn(&str) -> String, changes: usize) {
    for change in 0..=changes {
        test.write(AGENT, &format!("{}# {change}\n", file("2.0.0")));
    }
    test.restart();
    test.run_for(60);
}

#[test]
fn a_revert_is_found_in_a_large_file_and_behind_many_changes() {
    let padding = format!(
        "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: big, namespace: prod}}\ndata: {{a: {}}}\n",
        "x".repeat(100_000)
    );
    let file = |candidate: &str| agent(candidate, STEPS) + &padding;
    let mut test = just_promoted(&file);
    revert(&mut test, &file, 30);
    assert_eq!((test.promoted(), test.commits("roll back ")), ((1, "1.0.0".to_owned()), 1));
}

#[test]
fn a_promotion_is_held_if_the_history_cannot_be_searched_to_the_end() {
    let file = |candidate: &str| agent(candidate, STEPS);
    let mut test = just_promoted(&file);
    test.repository.set_max_changes(50);
    revert(&mut test, &file, 60);
    assert_eq!(test.promoted(), (1, "1.0.0".to_owned()));
    let (health, message) = test.health();
    assert_eq!(health, AgentHealth::Degraded);
    assert!(
        message.contains("cannot tell whether the promotion was reverted: prod/agent.yaml has changed"),
        "{message}"
    );
}

#[test]
#[ignore = "slow"]
fn the_commits_of_serin_about_other_agents_in_the_file_do_not_count() {
    let file = |candidate: &str| {
        let others = (0..60).map(|i| format!("---\n{}", agent_named(&format!("other-{i}"), candidate, STEPS)));
        agent(candidate, STEPS) + &others.collect::<String>()
    };
    let mut test = AgentTest::alone(STEPS);
    test.repository.set_max_changes(50);
    test.write(AGENT, &file(""));
    test.run_for(30);
    test.repository.refuse_pushes(Some("not yet"));
    test.write(AGENT, &file("2.0.0"));
    test.fetch();
    test.run_for(30);
    let candidate = ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent-canary");
    test.cluster.fail_pods(&candidate, PodCount::All);
    test.repository.refuse_pushes(None);
    test.run_for(90);
    assert_eq!(test.commits("promote "), 60);
    test.cluster.recover_pods(&candidate);
    // Pods that have failed must stay ready for the progress deadline.
    test.run_for(630);
    assert_eq!(test.promoted(), (61, "2.0.0".to_owned()), "{}", test.message());
}
