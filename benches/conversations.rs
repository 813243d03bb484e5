//! Measures `serin eval` with many cases against an agent that takes 100 ms for each answer.
//!
//! The floor is a bare HTTP client that sends the same number of requests with the same concurrency.
//!
//! `cargo bench --bench conversations -- --cases=200`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;

use std::process::Command;
use std::time::Duration;

use axum::Router;
use axum::routing::post;
use futures::{StreamExt as _, stream};
use serde_json::json;

use common::{Goal, Table, median, now, option};

const ANSWER_TIME: Duration = Duration::from_millis(100);

const RUNS: usize = 3;

#[tokio::main]
async fn main() {
    let cases = option("cases", 200);
    let answer = || async {
        tokio::time::sleep(ANSWER_TIME).await;
        json!({"choices": [{"message": {"content": "A refund takes 5 days."}}]}).to_string()
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/chat", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, Router::new().route("/chat", post(answer))).into_future());
    #[expect(deprecated, reason = "Serin is built with ring")]
    rustls::crypto::ring::default_provider().install_default().expect("the first provider");

    let mut table = Table::default();
    for concurrency in [4, 16] {
        let ours = median((0..RUNS).map(|_| eval(&url, cases, concurrency)).collect());
        let (client, started) = (reqwest::Client::new(), now());
        let request = async |_| drop(client.post(&url).send().await.expect("a response"));
        stream::iter(0..cases).for_each_concurrent(concurrency, request).await;
        let allowed = ANSWER_TIME.as_secs_f64() * cases.div_ceil(concurrency as u64) as f64;
        let (what, floor) = (format!("{cases} cases, {concurrency} at a time"), started.elapsed().as_secs_f64());
        table.row(&what, ours, Some(floor), "s", Goal::AtMost(1.2 * allowed));
    }
    table.print("the same requests of a bare HTTP client");
}

/// The seconds from the start of the program to its end.
fn eval(url: &str, cases: u64, concurrency: usize) -> f64 {
    let assertions = json!([{"type": "icontains", "value": "5 days"}, {"type": "regex", "value": r"\d+ days"}]);
    let case = |i| json!({"turns": [{"message": format!("question {i}"), "assert": assertions}]});
    let conversation = json!({"concurrency": concurrency, "tests": (0..cases).map(case).collect::<Vec<_>>()});
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "smoke"}, "spec": {"metrics": [metric]},
    });
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("smoke.json"), template.to_string()).expect("a file");
    let (mut command, started) = (Command::new(env!("CARGO_BIN_EXE_serin")), now());
    let output = command.args(["eval", "smoke", "--url", url]).current_dir(directory.path()).output().expect("serin");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    started.elapsed().as_secs_f64()
}
