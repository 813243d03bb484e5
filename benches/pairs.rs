//! Replays real answers and a real judge's verdicts through `serin eval`, with and without a
//! `verdict`. `README.md` describes the data.
//!
//! `SERIN_PAIRS=DIR cargo bench --profile dev --bench pairs -- --runs=500`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "../tests/it/support/mod.rs"]
mod support;

use std::process::Command;
use std::sync::Arc;
use std::{env, fs};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use common::{Goal, Table, option};
use serde::Deserialize;
use serde_json::{Value, json};
use support::http_server::HttpServer;
use support::shoe_shop::{KNOWN_WINNERS, random_number};

#[derive(Clone, Deserialize)]
struct RecordedPair {
    stable: String,
    candidate: String,
    winner_stable_first: String,
    winner_candidate_first: String,
    /// Whether the agents exchange their answers.
    #[serde(skip)]
    is_swapped: bool,
}

struct Rates {
    rejected_percent: f64,
    mean_cases: f64,
}

fn main() {
    let directory = env::var("SERIN_PAIRS").expect("SERIN_PAIRS names the directory of the data set");
    let read = |name: &str| -> Vec<RecordedPair> {
        let text = fs::read_to_string(format!("{directory}/{name}.jsonl")).expect("the data set");
        text.lines().map(|line| serde_json::from_str(line).expect("a pair")).collect()
    };
    let swapped = read("swallow-70b").into_iter().map(|pair| RecordedPair { is_swapped: true, ..pair });
    let equal = swapped.chain(read("swallow-70b")).collect();
    let runs = option("runs", 500);
    let mut table = Table::default();
    let mut add = |name: &str, pairs: Vec<RecordedPair>, runs: u64, of_rejections: Goal, of_cases: Goal| {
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
    add("llm-jp-lora", read("llm-jp-lora"), runs, Goal::AtLeast(90.0), Goal::None);
    add("equal", equal, runs, Goal::AtMost(1.0), Goal::AtMost(60.0));
    for name in ["swallow-70b", "calm2-7b", "rinna-ppo", "rinna-sft", "llm-jp-full"] {
        add(name, read(name), runs.div_ceil(10), Goal::None, Goal::None);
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
         {{conversation: {{judge: {{providerRef: {{name: a}}}}, pairwise: {{purpose: Help}}, tests: {tests}}}}}}}]}}"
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

/// In each run, a question stands for a pair that is drawn with replacement.
async fn complete(
    State(pairs): State<Arc<Vec<RecordedPair>>>,
    Path((run, party)): Path<(u64, String)>,
    body: String,
) -> String {
    let drawn = |question: &Value| &pairs[random_number(&format!("{run} {question}")) as usize % pairs.len()];
    let request: Value = serde_json::from_str(&body).expect("JSON");
    let text = if party == "judge" {
        let task: Value =
            serde_json::from_str(request["messages"][1]["content"].as_str().expect("a task")).expect("JSON");
        let turn = &task["turns"][0];
        json!({"winner": winner(drawn(&turn["message"]), turn["replies"]["A"].as_str().expect("an answer"))})
            .to_string()
    } else {
        let pair = drawn(&request["messages"][0]["content"]);
        if (party == "stable") == pair.is_swapped { pair.candidate.clone() } else { pair.stable.clone() }
    };
    json!({"choices": [{"message": {"content": text}}]}).to_string()
}

/// The recorded verdict for the order with this `first` answer, or the right one for a known pair.
fn winner(pair: &RecordedPair, first: &str) -> &'static str {
    let (verdict, side) = if first.trim() == pair.stable.trim() {
        (&pair.winner_stable_first, "stable")
    } else if first.trim() == pair.candidate.trim() {
        (&pair.winner_candidate_first, "candidate")
    } else {
        return if KNOWN_WINNERS.iter().any(|words| first.contains(words)) { "A" } else { "B" };
    };
    match verdict.as_str() {
        "tie" => "tie",
        _ if verdict == side => "A",
        _ => "B",
    }
}
