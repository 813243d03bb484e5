//! A restart is an operation on the versions that run, and no version of its own.

use super::*;

fn reload(test: &AgentTest) {
    reload_by_variable(test, "SECRET", "key");
}

/// What Reloader does with the strategy `annotations`.
fn reload_by_annotation(test: &AgentTest, kind: &str, name: &str) {
    let source = json!({"type": kind, "name": name, "namespace": "prod", "hash": test.clock.now().to_string()});
    let path = ["spec", "template", "metadata", "annotations", "reloader.stakater.com/last-reloaded-from"];
    test.cluster.edit("reloader", &key(Kind::DEPLOYMENT, "agent"), |live| live.set(&path, source.to_string())).unwrap();
}

/// What Reloader does with its default strategy.
fn reload_by_variable(test: &AgentTest, kind: &str, name: &str) {
    let name = format!("STAKATER_{}_{kind}", name.to_uppercase());
    let add_variable = |live: &mut Object| {
        let mut containers = live.spec()["template"]["spec"]["containers"].clone();
        containers[0]["env"] = json!([{"name": name, "value": test.clock.now().to_string()}]);
        live.set(&["spec", "template", "spec", "containers"], containers);
    };
    test.cluster.edit("reloader", &key(Kind::DEPLOYMENT, "agent"), add_variable).unwrap();
}

/// `helm uninstall` and `helm install`.
fn reinstall(test: &AgentTest) {
    test.cluster.delete_by_hand("helm", &key(Kind::DEPLOYMENT, "agent"));
    test.deploy();
}

/// Whether `restart` gives stable and the candidate new pods within a second.
fn restarted(test: &mut AgentTest, restart: fn(&AgentTest)) -> [bool; 2] {
    let before = test.templates();
    restart(test);
    test.run_for(1);
    let after = test.templates();
    [before[0] != after[0], before[1] != after[1]]
}

#[test]
#[ignore = "slow"]
fn a_restart_reaches_each_version_at_once_and_starts_no_rollout() {
    for restart in [AgentTest::restart_app, reload, reinstall] {
        let mut test = guarded("replicas: 2", STEPS);
        assert_eq!(restarted(&mut test, restart), [true, false]);
        test.run_for(60);
        assert_eq!((test.started_rollouts(), test.health().0), (0, AgentHealth::Healthy));

        let stable = test.templates()[0].clone();
        test.release("1.0.0", "2.0.0", 15);
        assert_eq!(test.templates()[0], stable);
        for _ in ["during the tests", "in the pause"] {
            assert_eq!(restarted(&mut test, restart), [true, true]);
            test.run_for(70);
            assert_eq!(test.versions(), ["1 bot:1.0.0 brief", "1 bot:2.0.0 brief"], "{}", test.message());
        }
        test.run_for(400);
        assert_eq!((test.started_rollouts(), test.message().as_str()), (1, "promoted"));
    }
}

#[test]
fn a_restart_reaches_stable_and_does_not_revive_a_rejected_version() {
    let mut test = guarded("replicas: 2", STEPS);
    test.repository.refuse_changes_of(VALUES);
    test.release("1.0.0", "2.0.0", 70);
    test.abort_in_cluster();
    assert_eq!(restarted(&mut test, AgentTest::restart_app), [true, false]);
    test.run_for(120);
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_restart_neither_hides_nor_delays_the_return_to_a_proven_version() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("1.0.0", "2.0.0", 400);
    test.restart_app();
    test.write(VALUES, FIRST);
    test.deploy();
    test.run_for(1);
    let revert = test.repository.tip(&test.branch).unwrap();
    assert_eq!(
        test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/followed/version/commit"),
        Some(revert.as_str())
    );
    assert_eq!(test.versions(), ["2 bot:1.0.0 brief", "none"]);
    assert_eq!(test.started_rollouts(), 1);
}

#[test]
fn a_lost_state_repeats_no_restart() {
    let mut test = guarded("replicas: 2", STEPS);
    test.restart_app();
    test.run_for(30);
    let templates = test.templates();
    test.cluster.delete_by_hand("kubectl", &key(Kind::AGENT_ROLLOUT, "agent"));
    test.follow();
    test.run_looking(60, |test| assert_eq!(test.templates(), templates));
}

#[test]
fn a_restart_that_breaks_stable_degrades_the_agent() {
    let mut test = guarded("replicas: 2", STEPS);
    test.metrics.set_answers(Arc::new(|_, _| String::new()));
    test.restart_app();
    test.run_for(20);
    test.assert_status(AgentHealth::Degraded, "stable does not answer test messages");
}

#[test]
fn reloader_restarts_stable_only_for_what_its_pods_do_not_read_from_a_copy() {
    for reload in [reload_by_variable, reload_by_annotation] {
        let mut test = guarded("replicas: 2", STEPS);
        test.restart_app();
        reload(&test, "SECRET", "prompt");
        test.run_for(60);
        let stable = test.templates()[0].clone();
        test.set("brief", "rude");
        for _ in ["the edit", "its revert"] {
            test.deploy();
            reload(&test, "CONFIGMAP", "prompt");
            test.run_for(60);
            assert_eq!(test.templates()[0], stable);
        }
        assert_eq!((test.commits("roll back"), test.health().0), (1, AgentHealth::Healthy));

        reload(&test, "CONFIGMAP", "flags");
        test.run_for(1);
        assert_ne!(test.templates()[0], stable);
    }
}
