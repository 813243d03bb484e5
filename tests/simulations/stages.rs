//! `rollout.after`: an agent waits for another one.

use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_controller::simulation::pack_version;

const ROLLOUT: &str = "[{setWeight: 100}]\n    rollback: {mode: automatic, cooldown: 1s}";

impl AgentTest {
    /// The agent `early` and the agent `agent`, which has this `after`.
    fn in_stages(after: &str) -> Self {
        let mut test = Self::alone(ROLLOUT);
        test.push_to_both("1.0.0", after);
        test.run_for(60);
        test
    }

    fn push_to_both(&mut self, version: &str, after: &str) {
        self.push_edit("early", version, "");
        self.push_edit("agent", version, &format!("\n    after: {after}"));
    }

    fn push_edit(&mut self, name: &str, version: &str, more: &str) {
        let manifest = agent_named(name, "", &format!("{ROLLOUT}{more}")).replace("1.0.0", version);
        let manifest = manifest.replace("metadata:\n", "metadata:\n  annotations: {serin.dev/on-edit: rollout}\n");
        self.write(&format!("prod/{name}.yaml"), &manifest);
        self.fetch();
    }

    fn started(&self) -> Option<i64> {
        self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().integer("/status/startedRollouts")
    }
}

#[test]
fn a_version_starts_after_its_soak_and_a_return_does_not_wait() {
    let after = "{name: early, soak: 1h}";
    let mut test = AgentTest::in_stages(after);
    test.push_to_both("2.0.0", after);
    test.run_for(2);
    assert_eq!(test.message(), "pack 2.0.0 not started: waiting for prod/early to promote it; it runs pack 1.0.0");
    test.run_for(3500);
    test.restart();
    test.run_for(30);
    let message = test.message();
    assert!(message.starts_with("pack 2.0.0 not started: waiting until 2026-01-01T01:01:"), "{message}");
    assert_eq!((test.started(), test.alerts()), (Some(0), Vec::new()));
    test.run_for(200);
    assert_eq!((test.started(), test.promoted().1.as_str()), (Some(1), "2.0.0"));

    test.push_edit("agent", "1.0.0", "\n    after: {name: gone}");
    test.run_for(30);
    assert_eq!(test.promoted().1, "1.0.0");
}

#[test]
fn an_agent_that_waits_is_woken_by_the_earlier_stage() {
    let after = "{name: early}";
    let mut test = AgentTest::in_stages(after);
    test.push_edit("agent", "2.0.0", &format!("\n    after: {after}"));
    test.run_for(70);
    let [reconciles, ..] = test.cost_of(|_| ());
    assert!(reconciles <= 2, "{reconciles} reconciles in a minute");

    test.push_edit("early", "2.0.0", "");
    test.run_for(20);
    assert_eq!(test.started(), Some(1));
}

#[test]
#[ignore = "slow"]
fn a_version_that_has_failed_or_was_replaced_too_early_does_not_start() {
    let after = "{name: early, soak: 1h}";
    let mut test = AgentTest::in_stages(after);
    test.cluster.set_pod_script(Box::new(|_, template| match pack_version(template) {
        Some("2.0.0") => PodBehaviour::NeverReady,
        _ => PodBehaviour::ReadyAfter(SignedDuration::from_secs(1)),
    }));
    test.push_to_both("2.0.0", after);
    test.run_for(7200);
    assert!(test.message().ends_with("to promote it; it was rolled back there"), "{}", test.message());

    test.push_to_both("3.0.0", after);
    test.run_for(600);
    test.write("prod/pack-4.yaml", &pack("prod", "4.0.0"));
    test.push_edit("early", "4.0.0", "");
    test.run_for(7200);
    assert!(test.message().ends_with("prod/early has replaced it before it ran there for 1h"), "{}", test.message());
    // A promotion that is reverted is no evidence.
    test.push_edit("agent", "4.0.0", "\n    after: {name: early, soak: 9h}");
    test.push_edit("early", "3.0.0", "");
    test.run_for(10 * 3600);
    assert!(test.message().ends_with("it runs pack 3.0.0"), "{}", test.message());
    assert_eq!(test.started(), Some(0));
}

#[test]
fn a_version_counts_after_staging_has_moved_on() {
    let after = "\n    after: {name: early, soak: 1m}";
    let mut test = AgentTest::in_stages("{name: early, soak: 1m}");
    for version in ["2.0.0", "3.0.0", "4.0.0", "5.0.0"] {
        test.write(&format!("prod/pack-{version}.yaml"), &pack("prod", version));
        test.push_edit("early", version, "");
        test.run_for(120);
    }
    test.restart();
    test.push_edit("agent", "2.0.0", after);
    test.run_for(30);
    assert_eq!(test.promoted().1, "2.0.0", "{}", test.message());
}

#[test]
fn the_reason_for_a_wait_is_true_for_each_field_of_a_version() {
    let mut test = AgentTest::alone(ROLLOUT);
    test.remove(&[AGENT]);
    test.fetch();
    test.run_for(60);
    let push = |test: &mut AgentTest, name: &str, tag: u32, value: u32| {
        let rollout =
            format!("{ROLLOUT}\n    after: {{name: early}}\n  framework: {{type: custom, image: 'bot:{tag}'}}");
        let manifest = agent_named(name, "", &rollout)
            + &format!("  podOverrides: {{extraEnv: [{{name: A, value: '{value}'}}]}}\n");
        let manifest = manifest.replace("metadata:\n", "metadata:\n  annotations: {serin.dev/on-edit: rollout-all}\n");
        test.write(&format!("prod/{name}.yaml"), &manifest);
        test.fetch();
        test.run_for(700);
    };
    push(&mut test, "early", 2, 0);
    push(&mut test, "agent", 1, 0);
    // Staging has never run this image, and variables do not count.
    push(&mut test, "agent", 1, 1);
    assert_eq!(test.started(), Some(1), "{}", test.message());
    test.fail_candidates();
    push(&mut test, "early", 3, 0);
    push(&mut test, "agent", 3, 1);
    assert!(test.message().ends_with("; it was rolled back there"), "{}", test.message());
    push(&mut test, "agent", 4, 1);
    assert!(test.message().ends_with("; it runs pack 1.0.0 with bot:2"), "{}", test.message());
}

#[test]
fn the_evidence_of_another_cluster_is_its_status_branch() {
    let after = "{cluster: staging, name: early}";
    let mut test = AgentTest::in_stages(after);
    test.push_to_both("2.0.0", after);
    test.run_for(60);
    assert!(test.message().ends_with("in cluster staging to promote it: branch serin/status/staging not found"));
    let (status, branch) = (test.published("prod/early/status.yaml"), BranchName::new("serin/status/staging"));
    let with_image = status.replace("pack: pack 2.0.0", "images: [agent:2]\n      pack: pack 2.0.0");
    for (text, expected) in
        [("{", "cannot read prod/early/status.yaml"), (&with_image, "it runs pack 2.0.0 with agent:2")]
    {
        test.repository.person("Serin").write(&branch, "prod/early/status.yaml", text);
        test.run_for(330);
        assert!(test.message().contains(expected), "{}\n{text}", test.message());
    }
    test.repository.person("Serin").write(&branch, "prod/early/status.yaml", &status);
    test.run_for(330);
    assert_eq!((test.started(), test.promoted().1.as_str()), (Some(1), "2.0.0"));
}

#[test]
fn an_agent_does_not_wait_for_itself_or_look_into_a_forbidden_namespace() {
    let mut test = AgentTest::in_stages("{name: early}");
    test.push_to_both("2.0.0", "{namespace: kube-system}");
    test.run_for(60);
    assert!(test.message().ends_with("namespace \"kube-system\" is not allowed"), "{}", test.message());
    test.push_to_both("2.0.0", "{cluster: simulation}");
    test.run_for(60);
    assert_eq!(test.promoted().1, "2.0.0");
}
