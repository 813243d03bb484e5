//! An error of Argo CD or Flux fails a commit once the tool has given up, or after a deadline.

use super::tool_progress::in_sync;
use super::tools::{APPLICATION, KUSTOMIZATION, of_argo, of_flux};
use super::*;

const WEBHOOK_DOWN: &str = "failed calling webhook \"policy\": no endpoints available";

fn cannot_compare(test: &AgentTest, kind: &str) {
    let conditions = json!([{"type": kind, "message": WEBHOOK_DOWN, "lastTransitionTime": test.clock.now()}]);
    test.tool_reports(APPLICATION, &json!({"status": {"sync": {"status": "Unknown"}, "conditions": conditions}}));
}

fn flux_reports(test: &AgentTest, commit: &CommitSha, status: &str, reason: &str) {
    let ready = json!({"type": "Ready", "status": status, "reason": reason, "message": "yaml: line 3 (Invalid)"});
    test.tool_reports(KUSTOMIZATION, &json!({"status": {"lastAttemptedRevision": commit, "conditions": [ready]}}));
}

#[test]
fn a_commit_waits_while_argo_cd_retries_fails_at_the_deadline_and_still_goes_live() {
    for kind in ["ComparisonError", "InvalidSpecError"] {
        let mut test = in_sync(APPLICATION);
        let commit = test.set("brief", "kind");
        cannot_compare(&test, kind);
        test.run_for(300);
        test.restart();
        test.run_for(280);
        test.assert_result(&commit, &format!("Pending(\"Application prod/bot reports {kind}"));
        assert_ne!(test.health().0, AgentHealth::Degraded);
        test.run_for(45);
        test.assert_result(&commit, "Failed(\"Application prod/bot has failed to deploy");
        test.assert_status(AgentHealth::Degraded, "and keeps trying");

        test.tool_reports(APPLICATION, &json!({"status": of_argo(&[commit.as_str()])}));
        test.tool_reports(APPLICATION, &json!({"status": {"conditions": null}}));
        test.deploy();
        test.run_for(400);
        test.assert_result(&commit, "Live(");
    }
}

#[test]
fn neither_a_new_attempt_nor_another_reason_restarts_the_deadline() {
    let mut test = in_sync(KUSTOMIZATION);
    let commit = test.set("brief", "kind");
    for reason in ["BuildFailed", "ReconciliationFailed"] {
        flux_reports(&test, &commit, "False", reason);
        test.run_for(200);
        test.assert_result(&commit, &format!("Pending(\"Kustomization prod/bot reports {reason}"));
        flux_reports(&test, &commit, "Unknown", "Progressing");
        test.run_for(60);
    }
    test.run_for(110);
    test.assert_result(&commit, "Failed(");

    test.tool_reports(KUSTOMIZATION, &json!({"status": of_flux(commit.as_str())}));
    test.deploy();
    test.run_for(400);
    test.assert_result(&commit, "Live(");
}

#[test]
fn a_longer_progress_deadline_gives_the_tool_more_time() {
    let mut test = in_sync(APPLICATION);
    test.push_files(&[(AGENT, test.in_git(AGENT).replace("deadline: 20s", "deadline: 20m"))]);
    let commit = test.set("brief", "kind");
    cannot_compare(&test, "ComparisonError");
    test.run_for(19 * 60);
    test.assert_result(&commit, "Pending(");
    test.run_for(90);
    test.assert_result(&commit, "Failed(");
}
