//! `serin history` and `serin rollback`, with real git and a status branch.

use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::program::{Output, serin_in};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::process::scratch;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: shop}
spec:
  workloadRef: {kind: Deployment, name: bot, follow: {revertPaths: [app]}}
";

const VALUES: &str = "app/values.yaml";
pub(crate) const ROLLOUT: &str = "20260104t100000-44444444-3";

/// Four releases: the first one, one with five times the tokens, a rejected one, and the fix on top
/// of that one, which has come with two commits and a pull.
pub(crate) fn with_releases() -> Clone {
    let server = scratch("server");
    assert!(
        hermetic_git().args(["init", "-q", "--bare", "--initial-branch=main"]).arg(&server).status().unwrap().success()
    );
    let clone = Clone::of(server.to_str().unwrap());
    let prompt = |text: &str| format!("prompt: You answer questions about orders. {text}\n");
    clone.write("serin/bot.yaml", AGENT);
    clone.write("app/rules.txt", "Be kind.\n");
    let first = clone.push_file(VALUES, &prompt("Be brief."), "Add the bot");
    clone.write("app/policy.txt", "All of it.\n");
    clone.git(&["rm", "--quiet", "app/rules.txt"]);
    let padded = clone.push_file(VALUES, &prompt("Quote the policy."), "Quote the policy\u{202e}");
    let rude = clone.push_file(VALUES, &prompt("Quote the policy. Shout."), "Shout");
    let calm = clone.push_file(VALUES, &prompt("Quote the policy. Stay calm."), "Stay calm");
    let image = clone.push_file("app/image.yaml", "tag: 2.0.0\n", "Use the next image");
    clone.git(&["reset", "--quiet", "--hard", &first]);
    clone.write("README.md", "text");
    clone.commit("Describe the bot");
    clone.git(&["pull", "--quiet", "--no-rebase", "--no-edit", "origin", "main"]);
    clone.push();

    let release = |number: usize, outcome: &str, commits: &[&String], tokens: u32| {
        let subject = clone.git(&["log", "-1", "--format=%s", commits[0]]);
        json!({
            "number": number, "at": format!("2026-01-0{number}T10:00:00Z"), "digest": number.to_string().repeat(16),
            "title": format!("version {number}"), "outcome": outcome, "commits": commits, "revision": commits[0],
            "commit": {"hash": commits[0], "subject": subject.trim()},
            "profile": {"cases": 4, "milliseconds": 1200, "tokens": tokens, "items": 20, "casesWithTools": 2},
        })
    };
    let mut releases = [
        release(1, "applied", &[&first], 100),
        release(2, "promoted", &[&padded], 500),
        release(3, "rejected", &[&rude], 510),
        release(4, "promoted", &[&image, &calm], 505),
    ];
    releases[1]["largeChanges"] = json!(["tokens"]);
    releases[3]["rollout"] = ROLLOUT.into();
    let agent = json!({"namespace": "shop", "name": "bot"});
    let status = json!({
        "version": 2, "agent": agent, "labels": {"serin.dev/source": "main"}, "phase": "idle", "stableVersion": "bot:2",
        "state": {"releases": releases, "followed": {"changes": {"pushed": image}}},
    });
    let history = json!({
        "version": 2, "agent": agent, "rollout": ROLLOUT, "candidate": "version 4", "configCommit": image,
        "startedAt": "2026-01-04T10:00:00Z", "endedAt": "2026-01-04T10:05:00Z", "outcome": "promoted",
        "start": {"stable": {}, "candidate": {}, "isEdit": true},
    });
    let record =
        json!({"version": 2, "branch": "main", "path": "serin", "defaultNamespace": "shop", "revertPaths": "app"});
    let serin = Clone::of(server.to_str().unwrap());
    serin.git(&["switch", "--quiet", "--orphan", "serin/status/prod"]);
    serin.write("shop/bot/status.yaml", &status.to_string());
    serin.write(&format!("shop/bot/history/{ROLLOUT}.yaml"), &history.to_string());
    serin.write("_sources/main.yaml", &record.to_string());
    serin.commit("status");
    serin.git(&["push", "--quiet", "origin", "serin/status/prod"]);
    clone.git(&["fetch", "--quiet"]);
    clone
}

fn rollback(clone: &Clone, flags: &[&str]) -> Output {
    serin_in(clone.directory(), &[&["rollback", "shop/bot", "--revert-path=app"], flags].concat())
}

fn commit_with(clone: &Clone, subject: &str) -> String {
    clone.git(&["log", "-1", "--format=%H", &format!("--grep=^{subject}")]).trim().to_owned()
}

#[track_caller]
fn assert_app_is_as_in(clone: &Clone, subject: &str) {
    assert_eq!(clone.git(&["diff", &commit_with(clone, subject), "origin/main", "--", "app"]), "");
    assert_eq!(clone.git(&["status", "--porcelain"]), "");
}

#[test]
fn the_history_has_a_line_for_each_release_and_marks_a_large_change() {
    let clone = with_releases();
    let table = serin_in(clone.directory(), &["history", "bot", "--from-git"]).stdout;
    let table = regex::Regex::new("[0-9a-f]{10}").unwrap().replace_all(&table, "0123456789");
    insta::assert_snapshot!(table, @"
    RELEASE   TIME                OUTCOME           COMMITS         TOKENS   LATENCY   SOURCES   TOOLS   CHANGE
    1         2026-01-01T10:00Z   applied           0123456789      100      1.2s      5.0       50%     Add the bot
    2         2026-01-02T10:00Z   promoted          0123456789      500*     1.2s      5.0       50%     Quote the policy�
    3         2026-01-03T10:00Z   rejected          0123456789      510      1.2s      5.0       50%     Shout
    4         2026-01-04T10:00Z   promoted (live)   0123456789 +1   505      1.2s      5.0       50%     Use the next image
    ");
    let json = serin_in(clone.directory(), &["history", "shop/bot", "--repo", ".", "-o", "json"]).stdout;
    let second = &serde_json::from_str::<Value>(&json).unwrap()[1];
    assert_eq!((&second["tokens"], &second["largeChanges"]), (&json!(500.0), &json!(["tokens"])));
    assert_eq!(serin_in(clone.directory(), &["history", "shop/other", "--from-git"]).code, 3);
}

#[test]
fn a_rollback_restores_all_commits_of_the_last_release_and_skips_the_rejected_one() {
    let clone = with_releases();
    let tip = clone.head();
    let shown = rollback(&clone, &["--dry-run"]);
    assert!(
        shown.stdout.contains("-tag: 2.0.0") && shown.stderr.contains("undoes no database migration"),
        "{}",
        shown.stderr
    );
    assert_eq!((rollback(&clone, &[]).code, clone.head()), (2, tip.clone()));

    let output = rollback(&clone, &["--yes", "-m", "wrong prices"]);
    assert!(
        output.code == 0 && output.stderr.contains("release 2 (Quote the policy\u{fffd}) returns without a rollout"),
        "{}",
        output.stderr
    );
    assert_app_is_as_in(&clone, "Quote the policy");
    assert_eq!(clone.git(&["rev-parse", "origin/main^"]).trim(), tip);
    let message = clone.git(&["log", "-1", "--format=%B"]);
    assert!(message.starts_with("roll back shop/bot to release 2") && message.contains("wrong prices"), "{message}");
    assert!(rollback(&clone, &["--yes"]).stderr.contains("already have the files of release 2"));
}

#[test]
fn a_rollback_to_any_release_adds_and_deletes_files_and_names_what_it_cannot_restore() {
    let clone = with_releases();
    symlink("values.yaml", clone.path("app/link.yaml")).unwrap();
    clone.push_file("shared/values.yaml", "model: large\n", "Use the large model");
    let output = rollback(&clone, &["--yes", "--to", &commit_with(&clone, "Add the bot")[..8]]);
    for words in ["returns in part", "not restored: shared/values.yaml\n", "not restored: app/link.yaml\n"] {
        assert!(output.code == 0 && output.stderr.contains(words), "{}", output.stderr);
    }
    assert_eq!(clone.git(&["ls-tree", "--name-only", "origin/main:app"]).trim(), "link.yaml\nrules.txt\nvalues.yaml");
    assert!(clone.read(VALUES).contains("Be brief") && !clone.path("app/policy.txt").exists());
}

#[test]
fn a_refused_rollback_changes_nothing() {
    let clone = with_releases();
    let tip = clone.head();
    for (release, code, words) in [("3", 1, "has never been live"), ("9", 3, "not found"), ("4", 3, "already have")] {
        let output = rollback(&clone, &["--yes", "--to", release]);
        assert!(output.code == code && output.stderr.contains(words), "{}", output.stderr);
    }
    clone.write("app/image.yaml", "tag: unsaved\n");
    assert!(rollback(&clone, &["--yes"]).stderr.contains("app/image.yaml has uncommitted changes"));
    clone.git(&["checkout", "--quiet", "."]);

    let server = clone.git(&["remote", "get-url", "origin"]);
    symlink("/bin/false", format!("{}/hooks/pre-receive", server.trim())).unwrap();
    assert!(rollback(&clone, &["--yes", "--to=1"]).stderr.contains("--pull-request"));
    assert_eq!(clone.head(), tip);
    assert_app_is_as_in(&clone, "Use the next image");
}

#[test]
fn a_rollback_commits_nothing_if_git_cannot_show_its_diff() {
    let clone = with_releases();
    let tip = clone.git(&["rev-parse", "origin/main"]);
    clone.write(".git/info/attributes", "*.yaml diff=broken\n");
    clone.git(&["config", "diff.broken.xfuncname", "("]);
    let output = rollback(&clone, &["--yes"]);
    assert!(output.code != 0 && output.stderr.contains("git diff-tree failed"), "{}", output.stderr);
    assert_eq!(clone.git(&["rev-parse", "origin/main"]), tip);
}
