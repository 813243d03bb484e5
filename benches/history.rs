//! Measures the CPU time of `serin wait`, `history` and `rollback` in an old repository.
//!
//! Each commit adds a file, and each 25th is a release of the app, with three commits on the status
//! branch. The floor is `git fetch`, and `git show` of the agent's status.
//!
//! `cargo bench --bench history -- --commits=50000`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use common::{Goal, Table, option, runs};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use serin_engine::state::releases::MAX_RELEASES;
use serin_test_support::git_clone::git_with_input;

const SERIN: &str = env!("CARGO_BIN_EXE_serin");
const COMMITS_PER_RELEASE: usize = 25;
const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: shop}
spec: {workloadRef: {kind: Deployment, name: bot, follow: {revertPaths: [app]}}}
";

fn main() {
    let commits = option("commits", 50_000) as usize;
    let directory = tempfile::tempdir().expect("a directory");
    let server = directory.path();
    git_with_input(server, &["init", "--quiet", "--bare", "--initial-branch=main"], b"");
    git_with_input(server, &["fast-import", "--quiet"], config_branch(commits).as_bytes());
    let listed = git_with_input(server, &["rev-list", "--reverse", "main"], b"");
    let releases = Vec::from_iter(listed.lines().skip(COMMITS_PER_RELEASE - 1).step_by(COMMITS_PER_RELEASE));
    git_with_input(server, &["fast-import", "--quiet"], status_branch(&releases).as_bytes());
    git_with_input(server, &["repack", "-adq"], b"");
    git_with_input(server, &["clone", "--quiet", ".", "clone"], b"");
    let clone = server.join("clone");

    let mut table = Table::default();
    let old = format!("--commit={}", releases[releases.len() / 2]);
    for _ in 0..runs() {
        let floor = cpu_of(&clone, "git", &["fetch"], "")
            + cpu_of(&clone, "git", &["show", "origin/serin/status/prod:shop/bot/status.yaml"], "");
        for (what, arguments, words) in [
            ("wait for the last release", &["wait"][..], "is live"),
            ("wait for the release in the middle", &["wait", &old], "was live"),
            ("history", &["history", "shop/bot", "--from-git"], "(live)"),
            ("rollback --dry-run", &["rollback", "shop/bot", "--dry-run", "--path=serin"], "+tag"),
        ] {
            table.row(what, cpu_of(&clone, SERIN, arguments, words), Some(floor), "s", Goal::AtMost(1.0));
        }
    }
    table.print("`git fetch` and `git show`");
}

fn time_of(number: usize) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(400_000 + number as i64)
}

/// Adds a commit in the format of `git fast-import`.
fn add_commit(stream: &mut String, branch: &str, number: usize, files: &[(String, String)]) {
    let time = time_of(number).as_second();
    write!(stream, "commit refs/heads/{branch}\ncommitter P <p@example.com> {time} +0000\ndata 8\na change\n")
        .expect("a string");
    for (path, text) in files {
        write!(stream, "M 100644 inline {path}\ndata {}\n{text}\n", text.len()).expect("a string");
    }
}

fn config_branch(commits: usize) -> String {
    let mut stream = String::new();
    for number in 1..=commits {
        let file = match number {
            1 => ("serin/bot.yaml".to_owned(), AGENT.to_owned()),
            _ if number % COMMITS_PER_RELEASE == 0 => ("app/values.yaml".to_owned(), format!("tag: {number}\n")),
            _ => (format!("teams/{}/{number}.yaml", number % 200), format!("value: {number}\n")),
        };
        add_commit(&mut stream, "main", number, &[file]);
    }
    stream
}

fn status_branch(releases: &[&str]) -> String {
    let mut stream = String::new();
    let agent = json!({"namespace": "shop", "name": "bot"});
    let cluster = json!({"version": 2, "cluster": "prod", "activeOn": "9000-01-01", "decides": [{"branch": "main", "path": "serin"}]});
    for (index, commit) in releases.iter().enumerate() {
        let record = json!({
            "version": 2, "branch": "main", "path": "serin", "defaultNamespace": "shop", "revertPaths": "app", "commit": commit,
        });
        let rollout = format!("{}-{index:08}-{index}", time_of(index).strftime("%Y%m%dt%H%M%S"));
        for (state, cause) in [("Pending", "Settling"), ("Pending", "OnTrial"), ("Live", "Stable")] {
            let history = json!({
                "version": 2, "agent": agent, "rollout": rollout, "candidate": "image", "configCommit": commit,
                "startedAt": time_of(index), "detail": cause.repeat(400),
            });
            let status =
                status(&agent, &releases[..=index], &json!({"state": state, "cause": cause, "message": cause}));
            let files = [
                (serin_report::status_branch::CLUSTER.to_owned(), cluster.to_string()),
                ("_sources/main.yaml".to_owned(), record.to_string()),
                ("shop/bot/status.yaml".to_owned(), status.to_string()),
                (format!("shop/bot/history/{rollout}.yaml"), history.to_string()),
            ];
            add_commit(&mut stream, "serin/status/prod", index, &files);
        }
    }
    stream
}

/// The status during the last one of these `releases`.
fn status(agent: &Value, releases: &[&str], verdict: &Value) -> Value {
    let listed = || releases.iter().enumerate().rev().take(MAX_RELEASES);
    let state = |index| if index + 1 == releases.len() { "Deployed" } else { "Released" };
    let commits = Vec::from_iter(listed().map(|(index, commit)| json!({"commit": commit, "state": state(index)})));
    let release = |(index, commit): (usize, _)| {
        json!({
            "number": index + 1, "at": time_of(index), "digest": format!("{index:016}"), "title": "image", "outcome": "promoted",
            "commits": [commit], "revision": commit, "profile": {"cases": 12, "milliseconds": 900, "tokens": 400},
        })
    };
    json!({
        "version": 2, "agent": agent, "phase": "idle",
        "details": {"release": {"id": "1", "message": "", "verdict": verdict, "commits": commits}},
        "state": {"releases": Vec::from_iter(listed().rev().map(release)), "followed": {"changes": {"pushed": releases.last()}}},
    })
}

/// The seconds of CPU time that a program and its children take. Its output must have these `words`.
fn cpu_of(clone: &Path, program: &str, arguments: &[&str], words: &str) -> f64 {
    let of_children = || {
        let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
        let ticks = stat.rsplit(") ").next().expect("a name").split(' ').skip(13).take(2);
        ticks.map(|ticks| ticks.parse::<f64>().expect("a number")).sum::<f64>() / 100.0
    };
    let before = of_children();
    let mut command = Command::new(program);
    command.args(arguments).current_dir(clone).env("GIT_CONFIG_GLOBAL", "/dev/null").env("KUBECONFIG", "/dev/null");
    let output = command.output().expect("an installed program");
    let is_right = output.status.success() && String::from_utf8_lossy(&output.stdout).contains(words);
    assert!(is_right, "{program} {arguments:?}: {output:?}");
    of_children() - before
}
