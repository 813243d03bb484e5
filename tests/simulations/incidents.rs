//! What people do during an incident, also while git is down.

use super::deployment_fields::tested;
use super::workload_ref::{DEPLOYMENT, OTHERS, PAUSES, SERVICE, deployment, prompt, running};
use super::*;
use serin_cluster::simulated::PodBehaviour;
use serin_git::simulated::{GitCall, GitFault};

impl AgentTest {
    fn set_git_down(&self, is_down: bool) {
        self.repository.inject_faults(move |call| match call {
            GitCall::Fetch | GitCall::Publish(_) if is_down => {
                GitFault::FailBefore(RepositoryError::Unreachable { address: "git".into(), why: "gone".into() })
            }
            _ => GitFault::None,
        });
    }

    fn kubectl_patch(&mut self, kind: Kind, name: &str, patch: &Value) {
        self.cluster.edit("kubectl-patch", &ObjectKey::new(kind, "prod", name), |it| it.merge(patch)).unwrap();
        self.run_for(0);
    }

    fn annotate_live(&mut self, name: &str, value: impl Into<Value>) {
        self.kubectl_patch(
            Kind::AGENT_RUNTIME,
            "agent",
            &json!({"metadata": {"annotations": {format!("serin.dev/{name}"): value.into()}}}),
        );
    }

    fn annotate_in_git(&mut self, name: &str, value: &str) {
        self.write(
            AGENT,
            &self.in_git(AGENT).replace("annotations: {", &format!("annotations: {{serin.dev/{name}: '{value}', ")),
        );
        self.fetch();
    }

    fn rollout_id(&self) -> String {
        self.live(Kind::AGENT_ROLLOUT, "agent").unwrap().text("/status/active/id").unwrap().to_owned()
    }

    fn condition_message(&self, kind: &str) -> String {
        self.condition(kind).unwrap_or_default()["message"].as_str().unwrap_or_default().to_owned()
    }
}

fn rolling_out(steps: &str) -> AgentTest {
    let mut test = running(steps);
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    test
}

#[test]
fn an_emergency_abort_needs_no_git_and_is_committed_later() {
    for (steps, restarts) in [("steps: [{setWeight: 75}, {pause: {}}]", false), (PAUSES, false), (PAUSES, true)] {
        let mut test = rolling_out(steps);
        test.set_git_down(true);
        test.run_for(300);
        if restarts {
            test.restart();
            test.set_git_down(true);
        }
        let has_traffic = |test: &AgentTest| test.endpoints().iter().any(|pod| pod.contains("canary"));
        test.annotate_live("abort", "an-earlier-rollout");
        assert!(has_traffic(&test));
        test.annotate_live("abort", test.rollout_id() + " wrong\nprices");
        assert!(!has_traffic(&test), "{}", test.message());
        test.restart();
        test.set_git_down(true);
        test.run_for(60);
        assert_eq!(test.both(), ["4 bot:1 brief", "none"]);
        test.set_git_down(false);
        test.run_for(400);
        assert_eq!(test.in_git(DEPLOYMENT), deployment("bot:1"));
        assert!(
            serin_base::text::one_line(&test.repository.log(&test.branch)[0].message)
                .contains("aborted in the cluster (wrong prices)")
        );
        test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
        assert!(has_traffic(&test));
    }
}

#[test]
fn an_outage_since_the_last_poll_holds_the_promotion_and_a_higher_weight() {
    for steps in [PAUSES, "steps: [{setWeight: 50}, {pause: {duration: 2m}}, {setWeight: 100}]"] {
        let mut test = running(steps);
        test.write(DEPLOYMENT, &deployment("bot:2"));
        test.fetch();
        test.run_for(116);
        test.set_git_down(true);
        test.run_for(600);
        assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 brief"]);
        assert!(test.message().contains("waiting for the git server"), "{}", test.message());
        test.set_git_down(false);
        test.run_for(400);
        assert_eq!(test.both(), ["4 bot:2 brief", "none"]);
    }
}

#[test]
fn a_candidate_that_fails_after_its_last_step_is_rolled_back_after_a_restart_without_git() {
    let mut test = rolling_out(PAUSES);
    test.set_git_down(true);
    test.run_for(300);
    test.restart();
    test.set_git_down(true);
    test.cluster.fail_pods(&ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent-canary"), PodCount::All);
    test.run_for(120);
    assert_eq!(test.both(), ["4 bot:1 brief", "none"]);
}

#[test]
fn a_suspended_agent_keeps_manual_changes_and_its_pause_stands_still() {
    let mut test = running(PAUSES);
    test.write(DEPLOYMENT, &deployment("bot:2"));
    test.fetch();
    test.run_for(60);
    test.annotate_live("suspend", "true");
    assert_eq!(test.condition_message("Suspended"), "unsuspending overwrites no manual change");
    test.kubectl_patch(Kind::DEPLOYMENT, "agent", &json!({"spec": {"replicas": 7}}));
    test.kubectl_patch(Kind::CONFIG_MAP, "prompt", &json!({"data": {"PROMPT": "by hand"}}));
    let (agent, writes) = (test.in_git(AGENT), test.cluster.write_log().len());
    test.remove(&[AGENT]);
    test.restart();
    test.run_for(900);
    test.push_files(&[(AGENT, agent)]);
    let mut written = test.cluster.write_log().split_off(writes);
    written.retain(|it| {
        it.manager.starts_with("serin")
            && it.key.namespace == "prod"
            && ![Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT].contains(&it.key.kind)
    });
    assert_eq!((test.both(), written), (["7 bot:1 brief", "2 bot:2 brief"].map(str::to_owned), Vec::new()));
    assert_eq!(
        test.condition_message("Suspended"),
        "unsuspending overwrites Deployment agent: spec.replicas changed from 2 to 7 by kubectl-patch; \
         ConfigMap prompt: data.PROMPT changed by kubectl-patch"
    );
    assert!(
        matches!(test.health(), (AgentHealth::Paused, message) if message.contains("suspended")),
        "{:?}",
        test.health()
    );
    assert!(test.controller.metrics.render().contains("serin_agent_suspended{"));

    test.annotate_live("suspend", Value::Null);
    test.run_for(50);
    assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:2 brief"]);
    assert_eq!(test.live(Kind::CONFIG_MAP, "prompt").unwrap().text("/data/PROMPT"), Some("brief"));
    test.run_for(30);
    assert_eq!(test.both(), ["4 bot:2 brief", "none"]);
    assert!(!test.controller.metrics.render().contains("serin_agent_suspended{"));
}

#[test]
#[ignore = "slow"]
fn suspended_time_counts_for_no_deadline_and_git_cannot_suspend() {
    let mut test = running(PAUSES);
    test.write(DEPLOYMENT, &deployment("bad:2"));
    test.annotate_in_git("suspend", "true");
    test.run_for(10);
    test.annotate_live("suspend", "true");
    test.run_for(1200);
    test.annotate_live("suspend", Value::Null);
    for has_failed in [false, true] {
        test.run_for(7);
        assert_eq!(test.message().contains("before the rollback"), has_failed, "{}", test.message());
    }
    assert!(test.seconds_until(|test| test.commits("roll back") == 1) <= 15);
}

#[test]
fn only_manual_changes_are_reported_as_drift() {
    let mut test = rolling_out(PAUSES);
    test.run_for(200);
    let events = |test: &AgentTest| test.cluster.events().iter().filter(|it| it.reason == "DriftCorrected").count();
    let mut template = test.live(Kind::DEPLOYMENT, "agent").unwrap().spec()["template"].clone();
    template["spec"]["containers"][0]["image"] = "bot:0".into();
    let changes = [
        (
            Kind::DEPLOYMENT,
            json!({"replicas": 0}),
            "Deployment agent: spec.replicas changed from 4 to 0 by kubectl-patch",
        ),
        (
            Kind::DEPLOYMENT,
            json!({"template": template}),
            "containers[bot].image changed from \"bot:2\" to \"bot:0\" by kubectl-patch",
        ),
        (Kind::DEPLOYMENT, json!({"paused": true}), "spec.paused changed by kubectl-patch"),
        (Kind::SERVICE, json!({"selector": {"app": "other"}}), "Service agent: spec.selector"),
        (Kind::AGENT_RUNTIME, json!({"rollout": {"steps": [{"setWeight": 1}]}}), "spec.rollout.steps changed by"),
    ];
    for (before, (kind, spec, expected)) in changes.into_iter().enumerate() {
        assert_eq!(events(&test), before);
        test.kubectl_patch(kind, "agent", &json!({"spec": spec}));
        test.run_for(30);
        let (health, message) = test.health();
        assert!(
            health == AgentHealth::Healthy
                && message.contains(expected)
                && message.contains("serin suspend prod/agent"),
            "{message}"
        );
    }
    test.run_for(3600);
    test.resync();
    test.run_for(5);
    assert_eq!(test.condition("DriftCorrected"), None);
}

#[test]
fn the_previous_version_keeps_its_copy_unless_a_quota_is_full() {
    let mut test = running(PAUSES);
    for text in ["kind", "polite"] {
        test.push_files(&[(OTHERS, format!("{SERVICE}{}", prompt(text)))]);
        test.run_for(200);
    }
    test.restart();
    test.run_for(200);
    let copies = test.cluster.all_objects().into_iter().filter(|it| it.name().starts_with("prompt-serin"));
    let mut texts = Vec::from_iter(copies.map(|it| it.text("/data/PROMPT").unwrap().to_owned()));
    texts.sort();
    assert_eq!(texts, ["kind", "polite"]);

    test.cluster.set_admission(Box::new(|it| {
        if it.name().starts_with("prompt-serin") { Err("exceeded quota".to_owned()) } else { Ok(()) }
    }));
    test.push_files(&[(OTHERS, format!("{SERVICE}{}", prompt("new")))]);
    assert_eq!(test.cluster.all_objects().iter().filter(|it| it.name().starts_with("prompt-serin")).count(), 1);
}

#[test]
fn a_hotfix_skips_all_steps_but_its_tests_and_only_git_can_ask_for_that() {
    for (answer, result) in [("hello", "4 bot:2 brief"), ("no", "4 bot:1 brief")] {
        let mut test = tested(
            &deployment("bot:1"),
            "{setWeight: 25}, {pause: {}}, {setWeight: 0}, {pause: {}}, {analysis: {templateName: smoke}}, {setWeight: 50}, {pause: {}}",
        );
        test.run_for(100);
        let id = test.rollout_id();
        test.annotate_live("promote-after-tests", id.as_str());
        test.run_for(100);
        assert!(test.message().starts_with("step 4"), "{}", test.message());
        test.metrics.set_answers(Arc::new(move |side, _| {
            if side == serin_workload::AgentSide::Stable { "hello" } else { answer }.to_owned()
        }));
        let strict = test
            .in_git("prod/smoke.yaml")
            .replace("message: hi", "message: hi, assert: [{type: contains, value: hello}]");
        test.write("prod/smoke.yaml", &strict);
        test.annotate_in_git("promote-after-tests", &id);
        test.run_for(400);
        assert_eq!(test.both(), [result, "none"], "{}", test.message());
    }
}

#[test]
fn a_retry_starts_a_rejected_version_that_git_still_has() {
    let mut test = running(PAUSES);
    test.repository.protect(Some(&test.branch));
    test.write(DEPLOYMENT, &deployment("bad:2"));
    test.fetch();
    test.run_for(5);
    let id = test.rollout_id();
    test.run_for(100);
    test.cluster.set_pod_script(Box::new(|_, _| PodBehaviour::ReadyAfter(SignedDuration::from_secs(1))));
    for (named, result) in [("another", "4 bot:1 brief"), (&id, "4 bad:2 brief")] {
        test.write(AGENT, &super::workload_ref::referring(PAUSES));
        test.annotate_in_git("retry", named);
        test.run_for(200);
        assert_eq!(test.both(), [result, "none"], "{}", test.message());
    }
}

#[test]
fn a_worker_with_the_image_of_a_suspended_agent_stays_stopped() {
    let mut test = super::workload_ref::empty(|it| it.rules.kinds = vec![serin_manifest::KindRule::Any]);
    test.write(
        "prod/worker.yaml",
        &deployment("bot:0").replace("name: agent", "name: worker").replace("app: bot", "app: worker"),
    );
    test.push_files(&super::workload_ref::files(PAUSES));
    test.annotate_live("suspend", "true");
    test.kubectl_patch(Kind::DEPLOYMENT, "worker", &json!({"spec": {"replicas": 0}}));
    test.resync();
    test.run_for(60);
    assert!(test.health().1.contains("Deployment worker: spec.replicas changed from 4 to 0"), "{:?}", test.health());
    // As `kubectl rollout undo` does.
    let earlier = json!({"metadata": {"annotations": {"serin.dev/applied": "earlier"}}});
    test.kubectl_patch(Kind::DEPLOYMENT, "worker", &earlier);
    test.resync();
    test.run_for(60);
    assert!(test.health().1.contains("Deployment worker: spec.replicas changed from 4 to 0"), "{:?}", test.health());
    test.annotate_live("suspend", Value::Null);
    test.run_for(60);
    assert_eq!(test.pods_of("worker"), "4 bot:0 brief");
}

#[test]
fn an_agent_is_not_healthy_before_its_conditions_show_the_end_of_a_rollout() {
    let steps = "[{setWeight: 50}, {pause: {}}]";
    let mut test = AgentTest::alone(steps);
    test.push_candidate("2.0.0", steps);
    test.run_for(120);
    let mut status: AgentStatus = read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
    status.rollout = None;
    assert_eq!(status.health(), AgentHealth::Progressing);
}

#[test]
fn a_hotfix_rolls_out_beside_the_version_to_which_a_person_has_returned_a_suspended_agent() {
    let mut test = running(PAUSES);
    let of_first = test.live(Kind::DEPLOYMENT, "agent").unwrap();
    test.push_files(&[(DEPLOYMENT, deployment("bot:2"))]);
    test.run_for(300);
    assert_eq!(test.both(), ["4 bot:2 brief", "none"]);
    test.annotate_live("suspend", "true");
    // As `kubectl rollout undo` does.
    let undo = |live: &mut Object| {
        live.set(&["spec", "template"], of_first.spec()["template"].clone());
        live.set(&["metadata", "annotations"], of_first.at("/metadata/annotations").unwrap().clone());
    };
    test.cluster.edit("kubectl", &ObjectKey::new(Kind::DEPLOYMENT, "prod", "agent"), undo).unwrap();
    test.run_for(30);
    test.push_files(&[(DEPLOYMENT, deployment("bot:3"))]);
    test.annotate_live("suspend", Value::Null);
    test.run_for(50);
    assert_eq!(test.both(), ["2 bot:1 brief", "2 bot:3 brief"], "{}", test.message());
}
