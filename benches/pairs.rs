//! Replays real answers and a real judge's verdicts through `serin eval`, with and without a
//! `verdict`. `README.md` describes the data.
//!
//! `SERIN_PAIRS=DIR cargo bench --profile dev --bench pairs -- --runs=500`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[path = "common/recorded_pairs.rs"]
mod recorded_pairs;
use std::fs;
use std::process::Command;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use common::{Goal, Table, option};
use recorded_pairs::RecordedPairs;
use serde_json::{Value, json};
use serin_test_support::http_server::HttpServer;

struct Rates {
    rejected_percent: f64,
    mean_cases: f64,
}

fn main() {
    let runs = option("runs", 500);
    let mut table = Table::default();
    let mut add = |name: &str, pairs: RecordedPairs, runs: u64, of_rejections: Goal, of_cases: Goal| {
        let routes = Router::new().route("/{run}/{party}/v1/chat/completions", post(complete));
        let server = HttpServer::start(0, None, routes.with_state(Arc::new(pairs)));
        let ours = rates(&server, "verdict: {onUndecided: pass}", 182, runs);
        let fixed = rates(&server, "count: 1", 60, runs);
        table.row(
            &format!("{name}: rejected"),
            ours.rejected_percent,
            Some(fixed.rejected_percent),
            "%",
            of_rejections,
        );
        table.row(&format!("{name}: cases"), ours.mean_cases, Some(fixed.mean_cases), "", of_cases);
    };
    add("llm-jp-lora", RecordedPairs::read("llm-jp-lora"), runs, Goal::AtLeast(90.0), Goal::None);
    add("equal", RecordedPairs::equal(), runs, Goal::AtMost(1.0), Goal::AtMost(60.0));
    for name in ["swallow-70b", "calm2-7b", "rinna-ppo", "rinna-sft", "llm-jp-full"] {
        add(name, RecordedPairs::read(name), runs.div_ceil(10), Goal::None, Goal::None);
    }
    table.print("60 cases without a verdict");
}

/// `extent` is the field of the metric that says how many of the `questions` run.
fn rates(server: &HttpServer, extent: &str, questions: usize, runs: u64) -> Rates {
    let directory = tempfile::tempdir().expect("a directory");
    let tests = Value::from_iter((0..questions).map(|number| json!({"turns": [{"message": format!("q{number}")}]})));
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: pairs}}\n\
         spec: {{metrics: [{{name: a, interval: 1m, {extent}, successCondition: 'result[0] >= 0.85', provider: \
         {{conversation: {{confirm: false, judge: {{providerRef: {{name: a}}}}, pairwise: {{purpose: Help}}, tests: {tests}}}}}}}]}}"
    );
    fs::write(directory.path().join("pairs.yaml"), template).expect("a file");
    let mut rejected = 0;
    let mut cases = 0;
    for run in 0..runs {
        let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
        command.current_dir(&directory).args(["eval", "pairs", "-ojson", "--judge-model=recorded"]);
        for (flag, party) in [("--url", "candidate"), ("--baseline-url", "stable"), ("--judge-url", "judge")] {
            command.args([flag, &format!("http://127.0.0.1:{}/{run}/{party}/v1", server.port)]);
        }
        let output = command.output().expect("serin starts");
        rejected += output.status.code().filter(|code| *code <= 1).expect("a verdict");
        let report: Value = serde_json::from_slice(&output.stdout).expect("a report");
        cases += report["metrics"][0]["cases"].as_array().expect("cases").len();
    }
    Rates { rejected_percent: 100.0 * f64::from(rejected) / runs as f64, mean_cases: cases as f64 / runs as f64 }
}

async fn complete(
    State(pairs): State<Arc<RecordedPairs>>,
    Path((run, party)): Path<(u64, String)>,
    body: String,
) -> String {
    let text = pairs.reply(run, &party, &serde_json::from_str(&body).expect("JSON"));
    json!({"choices": [{"message": {"content": text}}]}).to_string()
}
