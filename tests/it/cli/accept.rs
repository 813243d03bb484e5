//! `serin retry --accept` for a followed Deployment, with real git and a status branch.

use serde_json::{Value, json};

use super::program::{Output, serin_in};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::process::scratch;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata:
  name: bot # the support bot
  namespace: shop
spec:
  workloadRef: {kind: Deployment, name: bot, follow: {revertPaths: [app]}}
  rollout: {preset: safe}
";

const CAUSE: &str = "case \"refund time\" is broken: contains \"5 days\"";

/// A clone in which Serin has reverted the commit of a `release`, and has written its status.
pub(crate) fn reverted(release: impl Fn(&Clone), waivable: &Value) -> Clone {
    reverted_with(release, waivable, |_, revert| json!({"digest": "good", "searched": revert, "revert": revert}))
}

/// `record` makes the status of the Deployment from the rejected commit and its revert.
fn reverted_with(release: impl Fn(&Clone), waivable: &Value, record: fn(&str, &str) -> Value) -> Clone {
    let server = scratch("server");
    assert!(
        hermetic_git().args(["init", "-q", "--bare", "--initial-branch=main"]).arg(&server).status().unwrap().success()
    );
    let clone = Clone::of(server.to_str().unwrap());
    clone.write("app/rules.txt", "Be kind.\n");
    clone.write("app/prompt.txt", "Refunds take 5 days.\n");
    clone.push_file("serin/bot.yaml", AGENT, "add the bot");
    release(&clone);
    let commit = clone.commit("Extend the refund time");
    clone.git(&["revert", "--no-commit", "HEAD"]);
    clone.commit("roll back\n\nRollout-Agent: shop/bot\nRollout-Id: r-1\nRollout-Outcome: rolled-back");
    clone.push();
    let revert = clone.git(&["rev-parse", "HEAD"]).trim().to_owned();

    let (title, at) = ("ConfigMap prompt edited", "2026-01-01T00:00:00Z");
    let detail = format!("Step 2 of 5: analysis smoke: smoke is worse than stable: {CAUSE}");
    let rejected = json!({
        "rollout": "r-1", "reason": "analysisFailed", "detail": detail, "at": at,
        "candidate": {"digest": "bad", "title": title, "version": "1", "commit": {"hash": commit, "subject": "Extend the refund time"}},
        "explanation": {"cause": CAUSE, "waivable": waivable},
    });
    let status = json!({
        "version": 1, "agent": {"namespace": "shop", "name": "bot"}, "labels": {"serin.dev/source": "main"}, "phase": "idle",
        "stableVersion": "bot:1", "message": format!("last rollout: {title} rolled back (analysis failed): {detail}"),
        "conditions": [{"type": "RolloutActive", "status": "False", "reason": "NoActiveRollout", "message": format!("auto-rollback: analysis failed: {detail}")}],
        "lastOutcome": {"rollout": "r-1", "outcome": "rolled-back", "reason": "analysis failed", "candidate": title, "at": at},
        "state": {"rejected": [rejected], "followed": record(&commit, &revert)},
    });
    let serin = Clone::of(server.to_str().unwrap());
    serin.git(&["switch", "--quiet", "--orphan", "serin/status/prod"]);
    serin.write("shop/bot/status.yaml", &status.to_string());
    serin.commit("status");
    serin.git(&["push", "--quiet", "origin", "serin/status/prod"]);
    clone.git(&["fetch", "--quiet"]);
    clone
}

fn refund_case() -> Value {
    json!([{"analysis": "smoke", "metric": "smoke", "cases": ["refund time"]}])
}

fn extend_time(clone: &Clone) {
    clone.write("app/prompt.txt", "Refunds take 7 days.\n");
}

fn accept(clone: &Clone, flags: &[&str]) -> Output {
    serin_in(
        clone.directory(),
        &[&["retry", "shop/bot", "--yes", "--revert-path=app", "--accept", "the law has changed"], flags].concat(),
    )
}

#[test]
fn the_status_says_the_cause_once_and_its_command_brings_the_version_back_in_one_commit() {
    let clone = reverted(extend_time, &refund_case());
    let page = serin_in(clone.directory(), &["status", "shop/bot", "--from-git"]).stdout;
    let lead =
        ["100% stable", "\"Extend the refund time\" (analysis failed)", CAUSE, "serin retry shop/bot --accept REASON"];
    assert!(lead.map(|text| page.find(text).unwrap_or_else(|| panic!("{text}: {page}"))).is_sorted(), "{page}");
    assert!(page.matches(CAUSE).count() == 1 && !page.contains("edited"), "{page}");

    let output = accept(&clone, &[]);
    assert!(
        output.code == 0 && output.stderr.contains("waives the assertions of \"refund time\""),
        "{}",
        output.stderr
    );
    let commit = clone.git(&["show", "origin/main"]);
    let parts = [
        "retry: Extend the refund time",
        "Accepted: the law has changed. This waives the assertions of",
        "+Refunds take 7 days.",
        "serin.dev/accept",
    ];
    assert!(parts.iter().all(|part| commit.contains(part)) && !commit.contains("-  name: bot"), "{commit}");
    assert!(accept(&clone, &[]).stderr.contains("already retried"));
}

#[test]
fn a_failure_that_no_waiver_ends_is_refused_and_so_is_the_placeholder() {
    let clone = reverted(extend_time, &json!([]));
    assert!(!serin_in(clone.directory(), &["status", "shop/bot", "--from-git"]).stdout.contains("--accept"));
    let output = accept(&clone, &[]);
    assert!(output.code == 1 && output.stderr.contains("not a required case"), "{}", output.stderr);
    assert_eq!(serin_in(clone.directory(), &["retry", "shop/bot", "--yes", "--accept", "REASON"]).code, 2);
}

#[test]
fn a_later_edit_is_never_overwritten() {
    let clone = reverted(extend_time, &refund_case());
    clone.push_file("app/prompt.txt", "Refunds take 6 days.\n", "a colleague's edit");
    let output = accept(&clone, &[]);
    assert!(
        output.code == 1 && output.stderr.contains("a later commit has changed app/prompt.txt"),
        "{}",
        output.stderr
    );
    assert_eq!(clone.git(&["show", "origin/main:app/prompt.txt"]).trim(), "Refunds take 6 days.");
}

#[test]
fn the_hint_works_for_a_release_that_deletes_a_file() {
    let clone = reverted(|clone| std::fs::remove_file(clone.path("app/rules.txt")).unwrap(), &refund_case());
    assert!(accept(&clone, &[]).stderr.contains("then this command with --no-push"));
    clone.git(&["revert", "--no-edit", "HEAD"]);
    assert_eq!(accept(&clone, &["--no-push"]).code, 0);
    assert!(!clone.path("app/rules.txt").exists() && clone.git(&["show"]).contains("serin.dev/accept"));
}

#[test]
fn a_colleagues_commit_after_the_revert_stays_and_gets_a_warning() {
    let clone = reverted(extend_time, &refund_case());
    clone.push_file("app/rules.txt", "Be brief.\n", "a colleague's edit");
    let output = accept(&clone, &[]);
    assert!(output.code == 0 && output.stderr.contains("the waiver does not apply to it"), "{}", output.stderr);
    let in_git = |file: &str| clone.git(&["show", &format!("origin/main:app/{file}")]).trim().to_owned();
    assert_eq!([in_git("prompt.txt"), in_git("rules.txt")], ["Refunds take 7 days.", "Be brief."]);
}

#[test]
fn a_status_from_before_the_revert_does_not_hide_it() {
    let clone = reverted_with(extend_time, &refund_case(), |commit, _| json!({"digest": "bad", "searched": commit}));
    assert_eq!(accept(&clone, &[]).code, 0);
    assert_eq!(clone.git(&["show", "origin/main:app/prompt.txt"]).trim(), "Refunds take 7 days.");
}
