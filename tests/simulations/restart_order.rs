//! Which agents come first after a restart or a failover.

use super::background::PAUSED;
use super::*;

fn key(name: &str) -> AgentKey {
    AgentKey::new("prod", name)
}

/// `agent-2` and `agent-3` have a rollout. The other agents are idle, and are sorted before them.
fn with_two_rollouts() -> AgentTest {
    let mut test = AgentTest::alone(STEPS);
    test.push_agents(0..4, |name| agent_named(name, "", PAUSED));
    test.run_for(60);
    test.push_agents(2..4, |name| agent_named(name, "2.0.0", PAUSED));
    test.run_for(60);
    test
}

fn order_of_agents(test: &AgentTest) -> Vec<String> {
    let tasks = test.controller.all_tasks().now_or_never().unwrap().unwrap();
    tasks.into_iter().filter_map(|task| if let Task::Agent(agent) = task { Some(agent.name) } else { None }).collect()
}

#[test]
fn rollouts_have_priority_before_their_first_pass_and_lose_it_when_they_end() {
    let mut test = with_two_rollouts();
    test.controller.start_over();
    assert_eq!(order_of_agents(&test), ["agent-2", "agent-3", "agent", "agent-0", "agent-1"]);
    assert!(test.controller.is_rolling_out(&key("agent-2")));
    assert!(!test.controller.is_rolling_out(&key("agent-1")));

    test.push_agents(2..3, |name| agent_named(name, "", PAUSED));
    test.run_for(60);
    assert!(!test.controller.is_rolling_out(&key("agent-2")));
}

#[test]
fn an_abort_and_a_rollback_come_before_other_rollouts() {
    let mut test = with_two_rollouts();
    let agent = key("agent-3");
    let set_abort = |test: &AgentTest, value: Value| {
        let patch = json!({"metadata": {"annotations": {"serin.dev/abort": value}}});
        test.cluster.edit("kubectl", &ObjectKey::agent(&agent), |live| live.merge(&patch)).unwrap();
    };
    let recorded = test.live(Kind::AGENT_ROLLOUT, "agent-3").unwrap();
    set_abort(&test, recorded.text("/status/active/id").into());
    test.restart();
    assert_eq!(order_of_agents(&test)[..2], ["agent-3", "agent-2"]);

    test.run(&Task::Agent(agent.clone())).unwrap();
    set_abort(&test, Value::Null);
    test.restart();
    assert_eq!(order_of_agents(&test)[..2], ["agent-3", "agent-2"]);
}

#[test]
fn a_revert_that_was_pushed_during_a_restart_does_not_wait_for_the_first_sync() {
    let mut test = with_two_rollouts();
    test.write("prod/3.yaml", &agent_named("agent-3", "", PAUSED));
    test.restart();
    let reverted = Task::Agent(key("agent-3"));
    let idle = Task::Agent(key("agent-0"));
    test.run(&reverted).unwrap();
    test.run(&idle).unwrap();

    let fetch = Task::Fetch(SourceName::new("main"));
    let next = test.controller.run(&Leading::alone(), &fetch).now_or_never().unwrap().unwrap();
    assert!(next.now.contains(&reverted));
    assert!(!next.now.contains(&idle));
    test.run(&reverted).unwrap();
    assert_eq!(test.live(Kind::AGENT_ROLLOUT, "agent-3").unwrap().text("/status/summary/phase"), Some("RollingBack"));
}
