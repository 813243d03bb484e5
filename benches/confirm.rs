//! Measures both error rates of `serin eval`, with and without `confirm`. `README.md` describes
//! the noise. The rows with a judge need `SERIN_PAIRS`.
//!
//! `SERIN_PAIRS=DIR cargo bench --profile dev --bench confirm -- --runs=200`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[path = "common/recorded_pairs.rs"]
mod recorded_pairs;
use std::collections::HashMap;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, fs};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use common::{Goal, Table, now, option};
use parking_lot::Mutex;
use recorded_pairs::RecordedPairs;
use serde_json::{Value, json};
use serin_test_support::http_server::HttpServer;
use serin_test_support::shoe_shop::random_number;

/// How many of tau-bench's 50 airline tasks GPT-4o has passed in 0 to 4 of four trials.
const TASKS_BY_PASSES: [usize; 5] = [5, 13, 5, 8, 19];

/// The rates of the baseline are not small, so they need fewer runs.
const BASELINE_RUNS: u64 = 40;

const VENDOR_ERRORS: f64 = 0.01;

/// As many as `serin init` drafts for a judge.
const QUESTIONS: usize = 182;

/// How much faster than real time the waits of Serin, the outages and the limits pass.
const SPEED: u32 = 500;

/// The requests that a pod accepts in a minute.
const LIMIT: u32 = 10;

/// An answer passes its assertion if it ends with this.
const MARK: &str = "[correct]";

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    /// Always fails two cases that stable has passed in an earlier trial.
    TwoCases,
    /// Responds to a third of all requests with the status 500.
    Errors,
    /// Answers a third of all requests wrongly.
    WrongAnswers,
    /// No fault: each version remembers its answer to each message.
    Cache,
    /// The same, and the candidate always fails two cases.
    CacheAndTwoCases,
    /// No fault of the release: this version gets the status 500 for 30 seconds.
    Outage(&'static str),
    /// The candidate accepts so many requests a minute, and stable [`LIMIT`].
    Limit(u32),
}

/// What a version remembers during one run.
struct Pod {
    started: Instant,
    requests: usize,
    cache: HashMap<String, String>,
    outage_since: Option<Instant>,
    /// The number of the current window of the rate limit, and the requests in it.
    window: (u128, u32),
}

/// Both versions of an agent, and their tests.
struct Release {
    fault: Fault,
    /// The number of cases with an assertion.
    cases: usize,
    /// If set, the tests also have a judge, and [`QUESTIONS`] cases in all.
    pairs: Option<RecordedPairs>,
    /// How often a version has got a case in the current run.
    tries: Mutex<HashMap<String, u32>>,
    pods: Mutex<HashMap<String, Pod>>,
}

#[derive(Debug, Default)]
struct Rates {
    rejected_percent: f64,
    without_result_percent: f64,
    mean_conversations: f64,
}

#[expect(clippy::print_stderr, reason = "a run takes long, so it shows its progress")]
fn main() {
    let runs = option("runs", 200);
    let mut table = Table::default();
    let mut add = |name: &str, fault: Fault, cases: usize, pairs: Option<RecordedPairs>, runs: u64, goal: Goal| {
        if env::var("ROWS").is_ok_and(|wanted| !name.contains(&wanted)) {
            return;
        }
        let release = Arc::new(Release { fault, cases, pairs, tries: Mutex::default(), pods: Mutex::default() });
        let ours = rates(&release, "compareResponses: false", runs);
        let baseline = rates(&release, "confirm: false", BASELINE_RUNS.min(runs));
        eprintln!("{name}: {ours:.1?}, baseline {baseline:.1?}");
        table.row(&format!("{name}: rejected"), ours.rejected_percent, Some(baseline.rejected_percent), "%", goal);
        table.row(
            &format!("{name}: no result"),
            ours.without_result_percent,
            Some(baseline.without_result_percent),
            "%",
            Goal::None,
        );
        table.row(
            &format!("{name}: conversations"),
            ours.mean_conversations,
            Some(baseline.mean_conversations),
            "",
            Goal::None,
        );
    };
    // Rare events need more runs, and small suites allow them.
    add("unchanged, 10 cases", Fault::None, 10, None, 5 * runs, Goal::AtMost(1.0));
    add("unchanged, 40 cases", Fault::None, 40, None, 3 * runs, Goal::AtMost(1.0));
    add("unchanged, 200 cases", Fault::None, 200, None, runs, Goal::AtMost(1.0));
    add("breaks two of 40 cases", Fault::TwoCases, 40, None, runs, Goal::AtLeast(95.0));
    add("a third of errors", Fault::Errors, 40, None, runs, Goal::AtLeast(99.0));
    add("a third of errors, 10 cases", Fault::Errors, 10, None, runs, Goal::None);
    add("a third of wrong answers", Fault::WrongAnswers, 40, None, runs, Goal::None);
    add("unchanged, cached", Fault::Cache, 40, None, 3 * runs, Goal::AtMost(2.0));
    add("breaks two cases, cached", Fault::CacheAndTwoCases, 40, None, runs, Goal::None);
    add("unchanged, outage of the candidate", Fault::Outage("candidate"), 40, None, 2 * runs, Goal::AtMost(2.0));
    add("unchanged, outage of stable", Fault::Outage("stable"), 40, None, runs, Goal::AtMost(2.0));
    add("unchanged, a limit in each pod", Fault::Limit(LIMIT), 40, None, runs, Goal::AtMost(2.0));
    add("half the limit of stable", Fault::Limit(LIMIT / 2), 40, None, runs / 4, Goal::AtLeast(95.0));
    if env::var_os("SERIN_PAIRS").is_some() {
        add("unchanged, with pairwise", Fault::None, 40, Some(RecordedPairs::equal()), runs, Goal::AtMost(2.0));
        add("llm-jp-lora", Fault::None, 0, Some(RecordedPairs::read("llm-jp-lora")), runs, Goal::AtLeast(90.0));
    }
    table.print("the same template without confirm");
}

/// `confirm` is the field of the template that decides about repeats.
fn rates(release: &Arc<Release>, confirm: &str, runs: u64) -> Rates {
    let routes = Router::new().route("/{run}/{party}/v1/chat/completions", post(complete));
    let server = HttpServer::start(0, None, routes.with_state(Arc::clone(release)));
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("tests.yaml"), release.template(confirm)).expect("a file");
    let mut rates = Rates::default();
    for run in 0..runs {
        let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
        command.current_dir(&directory).args(["eval", "tests", "-ojson", "--judge-model=recorded"]);
        command.env("SERIN_TEST_SPEED", SPEED.to_string());
        for (flag, party) in [("--url", "candidate"), ("--baseline-url", "stable"), ("--judge-url", "judge")] {
            command.args([flag, &format!("http://127.0.0.1:{}/{run}/{party}/v1", server.port)]);
        }
        let output = command.output().expect("serin starts");
        match output.status.code() {
            Some(0) => {}
            Some(1) => rates.rejected_percent += 100.0 / runs as f64,
            Some(4) => rates.without_result_percent += 100.0 / runs as f64,
            _ => panic!("{output:?}"),
        }
        let conversations: u32 = release.tries.lock().drain().map(|(_, count)| count).sum();
        release.pods.lock().clear();
        rates.mean_conversations += f64::from(conversations) / runs as f64;
    }
    rates
}

impl Release {
    fn template(&self, confirm: &str) -> String {
        let (count, extent, judge) = match self.pairs {
            Some(_) => (
                QUESTIONS,
                "verdict: {onUndecided: pass}",
                "judge: {providerRef: {name: a}}, pairwise: {purpose: Help},",
            ),
            None => (self.cases, "count: 1", ""),
        };
        let case = |number: usize| {
            let assertions = Vec::from_iter((number < self.cases).then(|| json!({"type": "contains", "value": MARK})));
            json!({"turns": [{"message": format!("q{number}"), "assert": assertions}]})
        };
        let tests = Value::from_iter((0..count).map(case));
        format!(
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: tests}}\n\
             spec: {{metrics: [{{name: a, interval: 1m, {extent}, successCondition: 'result[0] >= 0.85', provider: \
             {{conversation: {{{confirm}, {judge} tests: {tests}}}}}}}]}}"
        )
    }

    fn is_broken(&self, case: usize) -> bool {
        matches!(self.fault, Fault::TwoCases | Fault::CacheAndTwoCases) && case < 2
    }

    /// The pass rate of a random task. A task is among those that stable has passed as often as it
    /// has passed.
    fn pass_rate(&self, run: u64, case: usize) -> f64 {
        let mut tasks = Vec::new();
        for (passes, count) in TASKS_BY_PASSES.into_iter().enumerate() {
            tasks.extend(vec![passes as f64 / 4.0; if self.is_broken(case) { count * passes } else { count }]);
        }
        tasks[random_number(&format!("task {run} {case}")) as usize % tasks.len()]
    }

    /// The status with which a `pod` of a `version` refuses its next request.
    fn refusal(&self, run: u64, version: &str, pod: &mut Pod) -> Option<StatusCode> {
        let minute = Duration::from_secs(60) / SPEED;
        pod.requests += 1;
        match self.fault {
            Fault::Outage(affected) if affected == version => {
                if pod.requests > random_number(&format!("outage {run}")) as usize % (2 * self.cases) {
                    pod.outage_since.get_or_insert_with(now);
                }
                let is_down = pod.outage_since.is_some_and(|since| since.elapsed() < minute / 2);
                is_down.then_some(StatusCode::INTERNAL_SERVER_ERROR)
            }
            Fault::Limit(of_candidate) => {
                // The windows of two pods begin at different times.
                let phase = u128::from(random_number(&format!("phase {run} {version}")));
                let window = (pod.started.elapsed().as_micros() + phase) / minute.as_micros();
                let used = if window == pod.window.0 { pod.window.1 + 1 } else { 1 };
                pod.window = (window, used);
                let limit = if version == "candidate" { of_candidate } else { LIMIT };
                (used > limit).then_some(StatusCode::TOO_MANY_REQUESTS)
            }
            _ => None,
        }
    }

    /// Whether the next try of a `version` passes. `None`: it gets an error.
    fn passes(&self, run: u64, version: &str, case: usize) -> Option<bool> {
        let key = format!("{run} {version} {case}");
        let number = *self.tries.lock().entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
        let happens = |event: &str, chance: f64| {
            f64::from(random_number(&format!("{event} {key} {number}"))) < chance * f64::from(u32::MAX)
        };
        let is_candidate = version == "candidate";
        let has = |fault| is_candidate && self.fault == fault && happens("fault", 1.0 / 3.0);
        if happens("vendor", VENDOR_ERRORS) || has(Fault::Errors) {
            return None;
        }
        let is_wrong = has(Fault::WrongAnswers) || is_candidate && self.is_broken(case);
        Some(!is_wrong && happens("pass", self.pass_rate(run, case)))
    }
}

async fn complete(
    State(release): State<Arc<Release>>,
    Path((run, party)): Path<(u64, String)>,
    body: String,
) -> Result<String, StatusCode> {
    // The recorded judge knows the answers without their mark.
    let mut request: Value = serde_json::from_str(&body.replace(MARK, "")).expect("JSON");
    let completion = |text: &str| json!({"choices": [{"message": {"content": text}}]}).to_string();
    let reply = |request: &Value| {
        release.pairs.as_ref().map_or_else(|| "An answer.".to_owned(), |pairs| pairs.reply(run, &party, request))
    };
    if party == "judge" {
        return Ok(completion(&reply(&request)));
    }
    let mut pods = release.pods.lock();
    let new = || Pod { started: now(), requests: 0, cache: HashMap::new(), outage_since: None, window: (0, 0) };
    let pod = pods.entry(party.clone()).or_insert_with(new);
    if let Some(status) = release.refusal(run, &party, pod) {
        return Err(status);
    }
    let message = request["messages"][0]["content"].as_str().expect("a message").to_owned();
    if let Some(text) = pod.cache.get(&message) {
        return Ok(completion(text));
    }
    // A model ignores the variation.
    let question = message.lines().next().expect("a line");
    request["messages"][0]["content"] = question.into();
    let case = question[1..].parse().expect("a number");
    let mut text = reply(&request);
    if release.passes(run, &party, case).ok_or(StatusCode::INTERNAL_SERVER_ERROR)? && case < release.cases {
        text += MARK;
    }
    if matches!(release.fault, Fault::Cache | Fault::CacheAndTwoCases) {
        pod.cache.insert(message, text.clone());
    }
    Ok(completion(&text))
}
