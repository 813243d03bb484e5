//! Times the gate of `serin init` for a good release, beside the same files with `concurrency: 4`.
//!
//! The app and the judge are scripted, and answer [`SPEED`] times as fast as the figures say.
//!
//! `cargo bench --profile dev --bench gate_time -- --runs=3`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use common::{Goal, Table, now, runs};
use parking_lot::Mutex;
use serde_json::{Value, json};
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::http_server::HttpServer;
use serin_test_support::shoe_shop::{self, random_number};
use tempfile::TempDir;
use tokio::sync::Semaphore;
use tokio::time::sleep;

const SPEED: u32 = 20;

/// The mean. An answer takes between half and one and a half times as long.
const ANSWER: Duration = Duration::from_secs(8);

const GRADE: Duration = Duration::from_secs(2);

/// Each gets two cases.
const RULES: usize = 39;

/// Both versions of the app, and the judge.
struct Servers {
    /// Each version works on so many requests at a time, and queues the others.
    workers: BTreeMap<String, Semaphore>,
    observed: Mutex<Observed>,
}

#[derive(Default)]
struct Observed {
    requests: u64,
    at_stable: usize,
    most_at_stable: usize,
    /// When each metric got its first and its last answer, by whether it tests rules.
    spans: BTreeMap<bool, (Instant, Instant)>,
}

fn main() {
    let mut table = Table::default();
    for (app, workers, goal) in [("keeps up", 100, Goal::AtMost(8.0)), ("has two workers", 2, Goal::None)] {
        let workers = ["candidate", "stable"].map(|version| (version.to_owned(), Semaphore::new(workers)));
        let servers = Arc::new(Servers { workers: workers.into(), observed: Mutex::default() });
        let routes = Router::new().route("/{party}/v1/chat/completions", post(complete));
        let server = HttpServer::start(0, None, routes.with_state(Arc::clone(&servers)));
        let url = |party: &str| format!("http://127.0.0.1:{}/{party}/v1", server.port);
        let gate = init(&url("stable"), &url("judge"));
        let of_init = std::mem::take(&mut *servers.observed.lock());
        table.row(&format!("{app}: most requests of init"), of_init.most_at_stable as f64, None, "", Goal::AtMost(4.0));

        let file = gate.path().join("deploy/serin-agent.yaml");
        let written = fs::read_to_string(&file).expect("a template");
        let evaluate = |template: &str| {
            fs::write(&file, template).expect("a file");
            let urls = ["--url", &url("candidate"), "--baseline-url", &url("stable"), "--judge-url", &url("judge")];
            let started = now();
            serin(&gate, &[&["eval", "assistant-smoke"], &urls[..]].concat());
            (minutes(started.elapsed()), std::mem::take(&mut *servers.observed.lock()))
        };
        for _ in 0..runs() {
            let (ours, observed) = evaluate(&written);
            let (baseline, of_baseline) = evaluate(&written.replace("concurrency: 16", "concurrency: 4"));
            table.row(&format!("{app}: eval"), ours, Some(baseline), "min", goal);
            table.row(&format!("{app}: longest metric"), observed.longest(), Some(of_baseline.longest()), "min", goal);
            let most = Some(of_baseline.most_at_stable as f64);
            table.row(&format!("{app}: most requests at stable"), observed.most_at_stable as f64, most, "", Goal::None);
        }
    }
    table.print("the same files with concurrency: 4");
}

impl Observed {
    fn longest(&self) -> f64 {
        minutes(self.spans.values().map(|(first, last)| *last - *first).max().expect("an answer"))
    }
}

fn minutes(elapsed: Duration) -> f64 {
    (elapsed * SPEED).as_secs_f64() / 60.0
}

/// Runs a command that must succeed, and returns its notes.
fn serin(directory: &TempDir, arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let output = command.current_dir(directory).args(arguments).output().expect("serin starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[expect(clippy::print_stderr, reason = "the estimate is compared by eye")]
fn init(stable: &str, judge: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    assert!(hermetic_git().current_dir(&directory).args(["init", "--quiet"]).status().is_ok_and(|it| it.success()));
    let prompt = Vec::from_iter((0..RULES).map(|number| format!("Always follow rule {number} of the shop.")));
    fs::write(directory.path().join("prompt.txt"), prompt.join("\n")).expect("a file");
    let flags = ["--url", stable, "--judge-url", judge, "--judge-model=script", "--prompt=prompt.txt", "--yes"];
    let notes = serin(&directory, &[&["init"], &flags[..]].concat());
    eprintln!("{}", notes.lines().find(|line| line.contains("a good release takes")).expect("an estimate"));
    directory
}

async fn complete(State(servers): State<Arc<Servers>>, Path(party): Path<String>, body: String) -> String {
    let request: Value = serde_json::from_str(&body).expect("JSON");
    let message = request["messages"].as_array().and_then(|all| all.last()?["content"].as_str()).expect("a message");
    let text = if party == "judge" {
        sleep(GRADE / SPEED).await;
        judge(&serde_json::from_str(message).expect("a task")).to_string()
    } else {
        servers.work(&party, message).await;
        format!("Happy to help with {message}")
    };
    json!({"choices": [{"message": {"content": text}}]}).to_string()
}

impl Servers {
    async fn work(&self, version: &str, message: &str) {
        let of_stable = usize::from(version == "stable");
        let started = now();
        let number = {
            let mut observed = self.observed.lock();
            observed.at_stable += of_stable;
            observed.most_at_stable = observed.most_at_stable.max(observed.at_stable);
            observed.requests += 1;
            observed.requests
        };
        let _worker = self.workers[version].acquire().await.expect("an open semaphore");
        sleep(ANSWER * (50 + random_number(&number.to_string()) % 101) / 100 / SPEED).await;
        let mut observed = self.observed.lock();
        observed.at_stable -= of_stable;
        observed.spans.entry(message.contains("Rule")).or_insert((started, started)).1 = now();
    }
}

fn judge(task: &Value) -> Value {
    if let Some(passages) = task["passages"].as_object() {
        let case =
            |rule: &Value, number: u8| json!({"messages": [format!("Rule {rule}, {number}?")], "rubric": "Helps."});
        let rule =
            |(number, rule)| json!({"passages": [number], "title": rule, "cases": [case(rule, 1), case(rule, 2)]});
        return json!({"rules": Value::from_iter(passages.iter().map(rule))});
    }
    if task["answer"].is_string() {
        return json!({"reason": "It helps.", "pass": true});
    }
    let mut reply = shoe_shop::judge(0, task);
    if task["kind"].as_str().is_some_and(|kind| kind.contains("two messages")) {
        for question in reply["questions"].as_array_mut().expect("questions") {
            *question = format!("{} || And then?", question.as_str().expect("a question").replace("||", "")).into();
        }
    }
    reply
}
