//! The condition `Released`, as `serin wait --in-cluster` reads it.

use futures::FutureExt as _;

use super::floating_tags::{push_image, with_latest};
use super::*;
use crate::wait::LiveObjects;
use serin_controller::reconcile::follow::live::release_id;
use serin_engine::input::deployed::ReleaseId;
use serin_engine::status::details::with_details;
use serin_report::commit_lookup::{ChangedFiles, CommitLookup};
use serin_report::release_result::{AwaitedRelease, ReleaseWait};
use serin_report::wait::ChangeResult;

impl AgentTest {
    fn live_release(&self) -> Option<ReleaseId> {
        release_id(&LiveObjects(&self.cluster), &self.cluster.workload_key("prod", "agent"))
            .now_or_never()
            .unwrap()
            .unwrap()
    }

    /// What `serin wait --in-cluster --commit` says now.
    pub(super) fn result_of(&self, commit: &CommitSha) -> String {
        let lookup = CommitLookup::new(commit.clone(), commit.clone(), ChangedFiles::RevertPaths);
        self.poll(&mut ReleaseWait::new(AwaitedRelease::Commit(vec![lookup])))
    }

    #[track_caller]
    pub(super) fn assert_result(&self, commit: &CommitSha, words: &str) {
        assert!(self.result_of(commit).contains(words), "{}", self.result_of(commit));
    }

    pub(super) fn poll(&self, wait: &mut ReleaseWait) -> String {
        let recorded = self.live(Kind::AGENT_ROLLOUT, "agent");
        let live = self.live_agent();
        let agent = live.as_deref().map(|live| with_details(live, recorded.as_deref()));
        format!("{:?}", wait.result(self.live_release().as_ref(), agent.as_deref()))
    }

    pub(super) fn result_of_live_release(&self) -> ChangeResult {
        self.begin_wait().result(self.live_release().as_ref(), self.live_agent().as_deref())
    }

    pub(super) fn begin_wait(&self) -> ReleaseWait {
        ReleaseWait::new(AwaitedRelease::Live(self.live_release().unwrap()))
    }

    /// The first result, or where the release stands after ten minutes.
    fn end_wait(&mut self, mut wait: ReleaseWait) -> String {
        let mut result = ChangeResult::Replaced;
        for _ in 0..600 {
            result = wait.result(self.live_release().as_ref(), self.live_agent().as_deref());
            if !matches!(result, ChangeResult::Pending(_)) {
                break;
            }
            self.run_for(1);
        }
        format!("{}: {result:?}", self.condition("Released").unwrap()["status"].as_str().unwrap())
    }

    #[track_caller]
    pub(super) fn assert_verdict(&mut self, start: &str) {
        let result = self.end_wait(self.begin_wait());
        assert!(result.starts_with(start), "{result}");
    }
}

#[test]
fn each_release_gets_its_own_verdict_although_the_wait_begins_before_serin_has_seen_it() {
    let mut test = guarded("replicas: 2", STEPS);
    test.assert_verdict("True: Live(\"live: stable runs image bot:1.0.0\")");
    test.set("brief", "rude");
    test.deploy();
    test.assert_verdict("False: Failed(\"rolled back ");
    assert_eq!(test.in_git(VALUES), FIRST);

    test.set("1.0.0", "2.0.0");
    test.deploy();
    test.assert_verdict("True: Live(\"live: stable runs image bot:2.0.0\")");
    assert_eq!(test.serving(), [2, 0]);
}

#[test]
fn another_version_ends_the_wait_but_a_restart_does_not() {
    let mut test = guarded("replicas: 2", STEPS);
    test.release("1.0.0", "2.0.0", 10);
    let replaced = test.begin_wait();
    test.release("brief", "kind", 10);
    assert_eq!(test.end_wait(replaced), "Unknown: Replaced");

    let restarted = test.begin_wait();
    test.restart_app();
    assert!(test.end_wait(restarted).starts_with("True: Live"));
    assert_eq!(test.pods_of("agent-stable"), "2 bot:2.0.0 kind");
}

#[test]
fn a_restart_is_released_only_after_the_new_pods_have_answered() {
    let mut test = guarded("replicas: 2", STEPS);
    test.metrics.set_answers(Arc::new(|_, _| String::new()));
    test.restart_app();
    test.assert_verdict("False: Failed(\"stable does not answer test messages");
}

#[test]
fn a_restart_with_a_moved_tag_is_released_only_after_its_rollout() {
    let mut test = with_latest();
    push_image(&test, "02");
    test.restart_app();
    test.assert_verdict("True: Live");
    assert_eq!(test.pods_of("agent-stable"), "2 bot:latest@sha256:02 brief");
}

#[test]
fn a_release_that_serin_does_not_process_never_gets_the_earlier_verdict() {
    let mut test = guarded("replicas: 2", STEPS);
    test.patch(Kind::AGENT_RUNTIME, &json!({"metadata": {"annotations": {"serin.dev/suspend": "true"}}}));
    assert_eq!(test.condition("Released").unwrap()["status"], "True");
    test.release("1.0.0", "2.0.0", 0);
    test.assert_verdict("Unknown: Pending(\"the agent is suspended");

    test.patch(Kind::AGENT_RUNTIME, &json!({"metadata": {"annotations": {"serin.dev/suspend": null}}}));
    test.patch(Kind::DEPLOYMENT, &json!({"spec": {"strategy": {"type": "Recreate"}}}));
    test.assert_verdict("Unknown: NotApplied(\"not applied");
}

#[test]
fn a_refused_service_fails_the_wait() {
    for (spec, verdict) in [
        (json!({"selector": {"app": "other"}}), "False: Failed(\"the Service no longer selects the stable pods"),
        (
            json!({"publishNotReadyAddresses": true, "ports": [{"port": 80, "targetPort": "web"}]}),
            "False: Failed(\"the Service targets port web",
        ),
        (json!({"publishNotReadyAddresses": true}), "Unknown: NotApplied("),
    ] {
        let mut test = guarded("replicas: 2", STEPS);
        test.patch(Kind::SERVICE, &json!({"spec": spec}));
        test.assert_verdict(verdict);
    }
}

#[test]
fn the_verdict_is_in_the_agent_rollout_if_the_crd_has_no_details() {
    let test = installed();
    test.cluster.set_admission(Box::new(|object| match object.at("/status/details") {
        Some(_) => Err(".status.details: field not declared in schema".to_owned()),
        None => Ok(()),
    }));
    let mut test = joined(test, "replicas: 2", STEPS);
    let commit = test.release("1.0.0", "2.0.0", 10);
    test.assert_result(&commit, "Pending");
    test.run_for(600);
    assert_eq!(test.live_agent().unwrap().at("/status/details"), None);
    test.assert_result(&commit, "Live");
    let published: AgentStatus =
        serin_engine::stored::read_document(test.published("prod/agent/status.yaml").as_bytes()).unwrap();
    assert_eq!(published.verdict().unwrap(), test.view().status.verdict().unwrap());

    let revision = test.cluster.revision();
    test.run_for(600);
    assert_eq!(test.cluster.revision(), revision);
}
