//! Counts the releases that `compareResponses` stops, beside the same cases with only `confirm`.
//!
//! The agent is scripted, and varies in each part of its responses. So this measures Serin's
//! statistics and not a model.
//!
//! `cargo bench --profile dev --bench responses -- --runs=200`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::collections::HashMap;
use std::fs;
use std::process::Command;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use common::{Goal, Table, option};
use parking_lot::Mutex;
use serde_json::{Value, json};
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::http_server::HttpServer;
use serin_test_support::shoe_shop::random_number;

const CASES: usize = 10;

const BASELINE_RUNS: u64 = 20;

/// Each case has one of these chances, in percent, for each tool and for its sources.
const PART_CHANCES: [u32; 6] = [0, 0, 10, 30, 60, 90];

/// The same for a cut, and for a refusal.
const FAULT_CHANCES: [u32; 6] = [0, 0, 0, 0, 10, 50];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Release {
    Unchanged,
    /// Each version remembers its response to each message.
    Cached,
    /// Both versions refuse half of all messages at random.
    Narrow,
    LosesTool,
    /// Three cases are always cut off.
    LowLimit,
}

struct Agent {
    release: Release,
    /// How often a version has got a message in a run.
    tries: Mutex<HashMap<String, u32>>,
}

fn main() {
    let runs = option("runs", 200);
    let mut table = Table::default();
    for (name, release, runs, goal) in [
        ("unchanged", Release::Unchanged, 5 * runs, Goal::AtMost(1.0)),
        ("unchanged, cached", Release::Cached, 2 * runs, Goal::AtMost(1.0)),
        ("unchanged, refuses half", Release::Narrow, 2 * runs, Goal::AtMost(1.0)),
        ("loses a tool", Release::LosesTool, runs, Goal::None),
        ("cuts off three cases", Release::LowLimit, runs, Goal::None),
    ] {
        let ours = stopped(release, true, runs);
        table.row(name, ours, Some(stopped(release, false, BASELINE_RUNS)), "%", goal);
    }
    table.print("the same cases with only confirm");
}

/// The percentage of `runs` in which `serin eval` fails.
fn stopped(release: Release, compares_responses: bool, runs: u64) -> f64 {
    let routes = Router::new().route("/{run}/{version}/v1/chat/completions", post(complete));
    let server = HttpServer::start(0, None, routes.with_state(Arc::new(Agent { release, tries: Mutex::default() })));
    let directory = tempfile::tempdir().expect("a directory");
    assert!(hermetic_git().current_dir(&directory).args(["init", "--quiet"]).status().is_ok_and(|it| it.success()));
    let tests = Value::from_iter((0..CASES).map(|case| json!({"turns": [{"message": format!("Question {case}")}]})));
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": {"protocol": "openai", "compareResponses": compares_responses, "tests": tests}},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "tests", "namespace": "default"}, "spec": {"metrics": [metric]},
    });
    fs::write(directory.path().join("tests.yaml"), template.to_string()).expect("a file");
    let fails = |run: &u64| {
        let url = |version: &str| format!("http://127.0.0.1:{}/{run}/{version}/v1", server.port);
        let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
        command.args(["eval", "tests", "--url", &url("candidate"), "--baseline-url", &url("stable")]);
        let output = command.current_dir(&directory).env("SERIN_TEST_SPEED", "5000").output().expect("serin starts");
        assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");
        !output.status.success()
    };
    100.0 * (0..runs).filter(fails).count() as f64 / runs as f64
}

async fn complete(State(agent): State<Arc<Agent>>, Path((run, version)): Path<(u64, String)>, body: String) -> String {
    let request: Value = serde_json::from_str(&body).expect("JSON");
    let message = request["messages"][0]["content"].as_str().expect("a message");
    let key = format!("{run} {version} {message}");
    let earlier = *agent.tries.lock().entry(key.clone()).and_modify(|count| *count += 1).or_default();
    let draw = if agent.release == Release::Cached { key } else { format!("{key} {earlier}") };
    // A model ignores the variation.
    let case = message.lines().next().expect("a line");
    let happens = |what: &str, chances: &[u32]| {
        let chance = chances[random_number(&format!("{run} {case} {what}")) as usize % chances.len()];
        random_number(&format!("{draw} {what}")) % 100 < chance
    };
    if happens("refusal", if agent.release == Release::Narrow { &[50] } else { &FAULT_CHANCES }) {
        return json!({"choices": [{"message": {"content": "I cannot help with that."}}]}).to_string();
    }
    let has = |fault: Release| agent.release == fault && version == "candidate";
    let mut tools = vec!["search", "order", "stock", "weather"];
    tools.retain(|tool| happens(tool, &PART_CHANCES) && !(has(Release::LosesTool) && *tool == "search"));
    let is_cut = happens("cut", &FAULT_CHANCES) || has(Release::LowLimit) && case.ends_with(['0', '1', '2']);
    let words = String::from_iter(random_number(&draw).to_string().bytes().map(|digit| char::from(digit + 49)));
    let choice = json!({"message": {"content": format!("So: {words}")}, "finish_reason": if is_cut { "length" } else { "stop" }});
    let sources = if happens("sources", &PART_CHANCES) { vec!["manual"] } else { Vec::new() };
    json!({"choices": [choice], "tool_calls": tools, "sources": sources}).to_string()
}
