//! What common events cost, by counts. A change that needs more must raise these limits on purpose.

use super::background::{PAUSED, QUALITY, rollout};
use super::workload_ref::{application, running};
use super::*;

/// The numbers of agents.
pub(super) const SIZES: [usize; 2] = [8, 32];

const THREE_WEIGHTS: &str = "[{setWeight: 25}, {setWeight: 50}, {setWeight: 100}]";

/// The reconciles, the requests that a watch cannot answer, and the calls to git.
pub(super) type Cost = [usize; 3];

impl AgentTest {
    /// The cost of `event`, and of the minute after it.
    pub(super) fn cost_of(&mut self, event: impl FnOnce(&mut Self)) -> Cost {
        event(self);
        let [requests, calls] = [0; 2].map(|count| Arc::new(AtomicUsize::new(count)));
        let (of_cluster, of_git) = (Arc::clone(&requests), Arc::clone(&calls));
        self.cluster.inject_faults(Box::new(move |call| {
            let is_watched = [Verb::Get, Verb::List, Verb::Serves].contains(&call.verb);
            of_cluster.fetch_add(usize::from(!is_watched), Ordering::Relaxed);
            ClusterFault::None
        }));
        self.repository.inject_faults(move |_| {
            of_git.fetch_add(1, Ordering::Relaxed);
            simulated::GitFault::None
        });
        let (end, mut reconciles) = (self.clock.now() + SignedDuration::from_mins(1), 0);
        loop {
            while let Some((task, outcome)) = self.run_next() {
                assert!(outcome.is_ok(), "{task}");
                reconciles += 1;
            }
            if !self.advance_to_next_event(end) {
                return [reconciles, requests.load(Ordering::Relaxed), calls.load(Ordering::Relaxed)];
            }
        }
    }

    /// How many objects Serin lists in the minute after `event`.
    pub(super) fn objects_listed_after(&mut self, event: impl FnOnce(&mut Self)) -> usize {
        let before = self.cluster.listed_objects();
        self.cost_of(event);
        self.cluster.listed_objects() - before
    }

    pub(super) fn push_agents(&mut self, agents: std::ops::Range<usize>, manifest: impl Fn(&str) -> String) {
        let file = |i| (TreePath::new(format!("prod/{i}.yaml")), Some(manifest(&format!("agent-{i}")).into_bytes()));
        self.commit(agents.map(file).collect());
        self.fetch();
    }
}

/// The costs of an install, of one change, of one rollout, and of a restart during rollouts.
fn costs(size: usize) -> [Cost; 4] {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    let manifest =
        |candidate, steps| move |name: &str| agent_named(name, candidate, steps).replace("replicas: 2", "replicas: 4");
    let install = test.cost_of(|test| test.push_agents(0..size, manifest("", THREE_WEIGHTS)));
    let change = test.cost_of(|test| test.push_agents(0..1, |name| agent_named(name, "", THREE_WEIGHTS)));
    let rollout = test.cost_of(|test| test.push_agents(1..2, manifest("2.0.0", THREE_WEIGHTS)));
    assert_eq!(test.commits("promote"), 1);
    test.cost_of(|test| test.push_agents(0..size, manifest("3.0.0", "[{setWeight: 50}, {pause: {}}]")));
    [install, change, rollout, test.cost_of(|test| test.restart())]
}

/// The same events for agents with a `workloadRef`.
fn costs_with_deployments(size: usize) -> [Cost; 4] {
    let mut test = running("");
    test.run_for(60);
    let manifest = |image, steps| move |name: &str| application(name, image, steps);
    let install = test.cost_of(|test| test.push_agents(0..size, manifest("bot:1", THREE_WEIGHTS)));
    let change = test.cost_of(|test| test.push_agents(0..1, manifest("bot:1", STEPS)));
    let rollout = test.cost_of(|test| test.push_agents(1..2, manifest("bot:2", THREE_WEIGHTS)));
    assert_eq!(test.pods_of("agent-1"), "4 bot:2 brief");
    test.cost_of(|test| test.push_agents(0..size, manifest("bot:3", "[{setWeight: 50}, {pause: {}}]")));
    [install, change, rollout, test.cost_of(|test| test.restart())]
}

/// `limits` has each event, with its limits for the whole source and for each agent.
fn assert_within(costs: fn(usize) -> [Cost; 4], limits: [(&str, Cost, Cost); 4]) {
    for size in SIZES {
        for (cost, (event, once, each)) in costs(size).into_iter().zip(limits) {
            let limit: Cost = std::array::from_fn(|i| once[i] + each[i] * size);
            assert!(
                cost.iter().zip(limit).all(|(cost, limit)| *cost <= limit),
                "{event} of {size}: {cost:?} > {limit:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn agents_with_a_deployment_cost_the_same_however_many_share_their_namespace() {
    let limits = [
        ("install", [6, 0, 20], [10, 9, 5]),
        ("one change", [5, 2, 37], [0; 3]),
        // The preset fetches before each higher weight, and reviews the texts and the logs.
        ("one rollout", [43, 29, 82], [0; 3]),
        // Early in a step, the logs are read every 10 seconds.
        ("restart", [6, 0, 20], [8, 0, 0]),
    ];
    assert_within(costs_with_deployments, limits);
}

#[test]
#[ignore = "slow"]
fn an_install_and_a_restart_cost_the_same_for_each_agent_and_one_change_does_not_grow_with_them() {
    let limits = [
        ("install", [6, 0, 20], [6, 10, 4]),
        ("one change", [6, 6, 13], [0; 3]),
        ("one rollout", [34, 23, 40], [0; 3]),
        ("restart", [6, 0, 15], [3, 0, 0]),
    ];
    assert_within(costs, limits);
}

#[test]
fn a_round_of_measurements_that_changes_no_verdict_costs_one_pass_for_each_write() {
    let metrics = ["name: a, interval: 10s", "name: b, interval: 10s", "name: c, interval: 10s"];
    let metrics = metrics.map(|metric| format!("{metric}, count: 100"));
    // In a step, a second pass writes the measurements to the status of the agent, after a delay.
    let in_step = "[{setWeight: 50}, {analysis: {templateName: quality}}]";
    for (steps, background, writes) in [(PAUSED, QUALITY, 1), (in_step, "", 2)] {
        let (mut test, taken) = rollout(&metrics.each_ref().map(String::as_str), steps, background, |_, _| Some(1.0));
        test.run_for(60);
        let [reconciles, requests, _] = test.cost_of(|_| taken.lock().clear());
        assert_eq!(taken.lock().len(), 3 * 6);
        assert_eq!([reconciles, requests], [6 * writes; 2], "{steps}");
    }
}

#[test]
fn the_wait_for_the_first_status_commit_does_not_list_the_agents_after_each_pass() {
    let lists_of_restart = |size| {
        let mut test = AgentTest::alone(STEPS);
        test.push_agents(0..size, |name| agent_named(name, "", STEPS));
        test.run_for(60);
        test.restart();
        let lists = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&lists);
        test.cluster.inject_faults(Box::new(move |call| {
            if call.verb == Verb::List && call.key.kind == Kind::AGENT_RUNTIME {
                counter.fetch_add(1, Ordering::Relaxed);
            }
            ClusterFault::None
        }));
        test.run_for(60);
        lists.load(Ordering::Relaxed)
    };
    assert_eq!(lists_of_restart(SIZES[0]), lists_of_restart(SIZES[1]));
}

#[test]
fn a_pass_does_not_read_the_workspaces_of_other_namespaces() {
    let [few, many] = SIZES.map(|size| {
        let mut test = AgentTest::alone(STEPS);
        for name in (0..size).map(|index| format!("team-{index}")) {
            let mut workspace = Object::bare(&ObjectKey::new(Kind::WORKSPACE, "", &name));
            workspace.set(&["spec", "namespace", "name"], name);
            test.cluster.create("kubectl", &workspace).unwrap();
        }
        test.run_for(60);
        test.objects_listed_after(|test| test.restart())
    });
    assert_eq!(few, many);
}
