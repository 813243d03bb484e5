//! What a new cluster takes over from the status branch.

use super::*;
use serin_engine::state::recorded::RolloutState;

impl AgentTest {
    /// A promotion, and then the loss of the cluster. Returns the state for the new one.
    fn lose_cluster_after_promotion(&mut self) -> RolloutState {
        self.run_for(60);
        self.push_candidate("2.0.0", STEPS);
        self.run_for(60);
        assert_eq!(self.promoted(), (1, "2.0.0".to_owned()));
        let state = self.published_state();
        assert_eq!(state.promotions.len(), 1);
        self.cluster.lose_everything();
        state
    }

    pub(super) fn published_state(&self) -> RolloutState {
        let files = self.repository.files(&self.repository.tip(&BranchName::new(STATUS_BRANCH)).unwrap());
        let status: AgentStatus = read_document(&files[&TreePath::new("prod/agent/status.yaml")]).unwrap();
        *status.state.expect("a state for a new cluster")
    }

    /// What the live AgentRollout has for the next cluster.
    fn recorded_state(&self) -> RolloutState {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent");
        RolloutState::read(&self.live_agent().unwrap(), recorded.as_deref())
            .unwrap()
            .without_cluster()
            .expect("a state for a new cluster")
    }
}

#[test]
fn the_state_stays_on_the_branch_while_the_agent_cannot_be_created() {
    let mut test = AgentTest::alone(STEPS);
    let state = test.lose_cluster_after_promotion();
    test.fail_writes(|object| {
        let error = ClusterError::NotFound { key: object.clone(), why: "namespaces \"prod\" not found".into() };
        (object.kind == Kind::AGENT_RUNTIME).then_some(error)
    });
    test.restart();
    test.run_for(120);
    assert!(test.live_agent().is_none());
    assert_eq!(test.published_state(), state);

    test.cluster.clear_faults();
    test.run_for(120);
    assert_eq!(test.recorded_state(), state);
}

#[test]
fn no_state_is_recorded_before_git_answers() {
    let mut test = AgentTest::alone(STEPS);
    let state = test.lose_cluster_after_promotion();
    // Serin crashes as soon as it has created the agent.
    test.cluster.inject_faults(Box::new(|call| match call.verb {
        Verb::Apply(..) if call.key.kind == Kind::AGENT_RUNTIME => ClusterFault::CrashAfter,
        _ => ClusterFault::None,
    }));
    test.restart();
    test.run_for(1);
    assert!(test.live_agent().is_some());
    test.cluster.clear_faults();
    test.repository.set_reachable(false);
    test.restart();
    test.run_for(60);
    test.repository.set_reachable(true);
    test.run_for(600);
    assert_eq!(test.recorded_state(), state);
}
