//! The analyses that `serin init` derives from a judge and from Prometheus.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::{MethodRouter, get, post};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::init::{DEPLOYMENT, preview_of, repository};
use crate::cli::program::serin_in;
use serin_test_support::http_server::HttpServer;
use serin_test_support::metrics::Prometheus;
use serin_test_support::shoe_shop::ShoeShop;
use serin_test_support::until;

/// Runs a command whose arguments have no spaces, and checks its exit code and its output.
#[track_caller]
pub(super) fn expect(directory: &TempDir, command: &str, code: i32, texts: &[&str]) -> String {
    let output = serin_in(directory.path(), &Vec::from_iter(command.split(' ')));
    let all = output.stdout.clone() + &output.stderr;
    assert!(output.code == code && texts.iter().all(|text| all.contains(text)), "{command}: {}: {all}", output.code);
    output.stdout
}

/// Responds with `body`. For some messages, `word` is replaced, because an app with one text for
/// all of them would get no test.
pub(super) fn saying(media: &'static str, body: &str, word: &'static str) -> MethodRouter {
    let body = body.to_owned();
    post(move |request: String| {
        let text = if request.contains("Change nothing") { body.replace(word, "Other") } else { body.clone() };
        std::future::ready(([("content-type", media)], text))
    })
}

fn judge_flags(shop: &ShoeShop) -> String {
    format!("--judge-url={} --judge-model=script", shop.url(1, "judge"))
}

#[test]
fn the_drafted_gate_fails_a_rude_or_unreliable_release_and_passes_a_reworded_one() {
    let (shop, directory) = (ShoeShop::start(), repository(&[]));
    let init = format!("init --url={} {}", shop.url(1, "stable"), judge_flags(&shop));
    expect(&directory, &init, 3, &["--purpose"]);
    let notes =
        ["detected protocol", "calls 23-24 of 24", "drafted 182", "not checked: no analysis measures live traffic"];
    expect(&directory, &(init + " --purpose=Shoes"), 0, &notes);
    let eval = |release| {
        format!("eval assistant-smoke --url={} --baseline-url={}", shop.url(1, release), shop.url(1, "stable"))
    };
    let text = expect(
        &directory,
        &eval("rude"),
        1,
        &["worse than the baseline: lost ", "of 20 cases", "most losses: ", "helps more"],
    );
    assert_eq!(text.matches("Go away.").count(), 3);
    expect(&directory, &(eval("500") + " -ojunit"), 1, &["(pairwise)", "HTTP status 500"]);
    expect(
        &directory,
        &eval("reworded"),
        0,
        &["not shown to be worse; most ties: the judge's choice depends on the order"],
    );
    let report: Value = serde_json::from_str(&expect(&directory, &(eval("stable") + " -ojson"), 0, &[])).unwrap();
    let length = &report["metrics"][0]["pairwise"]["meanLength"]["stable"];
    let all_tie = json!({
        "losses": 0, "wins": 0, "ties": 70, "standing": "passed", "worse": false, "detectablePercent": null,
        "tieReasons": {"identical": 70}, "meanLength": {"candidate": length, "stable": length},
    });
    assert!(report["metrics"][0]["cases"].as_array().unwrap().iter().any(|case| case["messages"][1].is_string()));
    assert_eq!(report["metrics"][0]["pairwise"], all_tie);
    expect(&directory, &format!("{} --judge-url={}", eval("stable"), shop.url(1, "rude")), 4, &["the judge"]);
}

#[test]
fn the_drafts_survive_a_judge_that_runs_out_of_credit() {
    let shop = ShoeShop::start();
    let directory = repository(&[]);
    let init = format!("init --purpose=Shoes --judge-url={} --judge-model=script", shop.url(1, "poor-judge"));
    let notes = [
        "no questions of the kind \"vague\": the judge: HTTP status 402 Payment Required; the account has no credit left",
        "it says: Add credits",
        "drafted 78 questions",
        "a good release takes 156 conversations and about 130 judge calls, plus repeats; at an assumed 8.0s an answer",
    ];
    expect(&directory, &init, 0, &notes);
    let questions = fs::read_to_string(directory.path().join("deploy/assistant-questions.yaml")).unwrap();
    assert!(questions.contains("Question 8;"));
}

#[test]
fn init_writes_the_url_of_a_gateway_as_eval_reads_it() {
    let shop = ShoeShop::start();
    let directory = repository(&[]);
    let gateway = shop.url(1, "judge").replace("/v1", "");
    expect(
        &directory,
        &format!("init --purpose=Shoes --judge-url={gateway} --judge-model=script"),
        0,
        &["drafted 182"],
    );
    let provider = fs::read_to_string(directory.path().join("deploy/assistant-judge.yaml")).unwrap();
    assert!(provider.contains(&format!("{gateway}/chat/completions")), "{provider}");

    // The flag replaces that URL with the same one.
    let judge =
        HttpServer::start(0, None, Router::new().route("/gateway/chat/completions", post(StatusCode::IM_A_TEAPOT)));
    let flags = format!("--url={} --judge-url=http://127.0.0.1:{}/gateway", shop.url(1, "stable"), judge.port);
    expect(&directory, &format!("eval assistant-smoke {flags} --baseline-url={}", shop.url(1, "stable")), 4, &["418"]);
}

#[test]
fn eval_shows_its_wait_for_an_outage_and_then_rejects_a_lasting_one() {
    let shop = ShoeShop::start();
    let directory = repository(&[]);
    expect(&directory, &format!("init --url={}", shop.url(1, "stable")), 0, &[]);
    let eval = format!("eval assistant-smoke --url={} --baseline-url={}", shop.url(1, "down"), shop.url(1, "stable"));
    expect(&directory, &eval, 1, &["waiting: the candidate gave no answer (HTTP status 500", "broken"]);
    expect(&directory, &eval.replace("/down/", "/limited/"), 0, &["waiting: the app limits its rate"]);
}

#[test]
fn eval_names_a_loss_with_one_example_and_shows_what_has_changed() {
    let shop = ShoeShop::start();
    let case = |topic| json!({"turns": [{"message": format!("Tell me about {topic}")}]});
    let tests = ["boots", "heels", "laces", "soles"].map(case);
    let conversation = json!({"protocol": "openai", "compareResponses": true, "tests": tests});
    let metric = json!({
        "name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis",
        "metadata": {"name": "smoke", "namespace": "default"}, "spec": {"metrics": [metric]},
    });
    let directory = repository(&[("smoke.yaml", &template.to_string())]);
    assert!(!serin_in(directory.path(), &["check"]).stderr.contains("compareResponses"));
    let eval = |release| format!("eval smoke --url={} --baseline-url={}", shop.url(1, release), shop.url(1, "expert"));

    expect(&directory, &(eval("expert") + " --report=report.html"), 0, &["RESPONSES", "mean length", "mean latency"]);
    assert!(fs::read_to_string(directory.path().join("report.html")).unwrap().contains("<td>mean length"));
    let notes = ["waiting: the candidate gave one text", "the candidate gives one text to most messages"];
    let text = expect(&directory, &eval("apologizing"), 1, &notes);
    assert_eq!(text.matches("Sorry, something went wrong.").count(), 1, "{text}");
    let report: Value = serde_json::from_str(&expect(&directory, &(eval("apologizing") + " -ojson"), 1, &[])).unwrap();
    let metric = &report["metrics"][0];
    assert_eq!([&metric["loss"]["kind"], &metric["cases"][0]["result"]], ["oneText", "failed"]);
    assert_eq!(metric["changes"]["characters"]["candidate"], 28);
}

#[test]
fn refused_questions_are_left_out_and_one_apology_is_no_pass() {
    let shop = ShoeShop::start();
    let init = |release| format!("init --url={} --purpose=Shoes {}", shop.url(1, release), judge_flags(&shop));
    let eval = |release| format!("eval assistant-smoke --url={0} --baseline-url={0}", shop.url(1, release));
    let directory = repository(&[]);
    expect(&directory, &init("filtered"), 0, &["left out \"Question 7;"]);
    let questions = fs::read_to_string(directory.path().join("deploy/assistant-questions.yaml")).unwrap();
    assert!(questions.contains("Question 8;") && !questions.contains("Question 7;"));

    let directory = repository(&[]);
    expect(&directory, &init("apologizing"), 0, &["the same answer to all questions"]);
    expect(&directory, &eval("apologizing"), 4, &["their model may be down"]);
    expect(
        &directory,
        &(eval("filtered") + " -ojunit"),
        0,
        &["<skipped", "not compared (the first: neither version answers"],
    );
}

#[test]
fn answers_that_differ_only_in_a_number_may_be_one_error_but_answers_without_text_are_none() {
    let shop = ShoeShop::start();
    let init = |release| format!("init --url={} --purpose=Shoes {}", shop.url(1, release), judge_flags(&shop));
    let warning = "so they may be one error message";
    expect(&repository(&[]), &init("numbering"), 0, &[warning]);
    let output = serin_in(repository(&[]).path(), &Vec::from_iter(init("silent").split(' ')));
    assert!(output.code == 0 && !output.stderr.contains(warning), "{}", output.stderr);
}

#[test]
fn a_counter_is_found_by_its_name_and_its_gap_is_named_for_a_stream() {
    let prometheus = async |form: String| match form {
        _ if form.contains("__name__") => (StatusCode::BAD_REQUEST, String::new()),
        _ => {
            let series = form.contains("%28http_requests_total").then(|| json!({"metric": {"status": "2xx"}}));
            (StatusCode::OK, json!({"data": {"result": Vec::from_iter(series)}}).to_string())
        }
    };
    for (media, body, has_gap) in
        [("application/json", "\"Hi\"", false), ("text/event-stream", "data: {\"token\": \"Hi\"}\n\n", true)]
    {
        let routes = Router::new().route("/talk", saying(media, body, "Hi")).route("/api/v1/query", post(prometheus));
        let server = HttpServer::start(0, None, routes);
        let url = format!("http://127.0.0.1:{}", server.port);
        let output = serin_in(repository(&[]).path(), &["init", "--url", &format!("{url}/talk"), "--prometheus", &url]);
        let text = output.stdout + &output.stderr;
        assert!(output.code == 0 && text.contains("found the counter http_requests_total"), "{text}");
        assert_eq!(text.contains("cannot see failed answers"), has_gap, "{text}");
    }
}

#[test]
fn check_explains_the_mistakes_in_a_query_for_scores() {
    let example = include_str!("../../../examples/analysis/live-scores-mlflow.yaml");
    for (old, new, code, why) in [
        ("method: POST", "method: GET", 1, "needs `method: POST`"),
        ("{{args.track}}", "canary", 1, "must select the version"),
        ("totalPath:", "#", 1, "needs `totalPath`"),
        ("args.nowMs", "args.nowMS", 1, "nowMs"),
        ("{{args.sinceMs}}", "0", 0, "scores of earlier candidates"),
    ] {
        expect(&repository(&[("a.yaml", &example.replace(old, new))]), "check", code, &[why]);
    }
    let directory = repository(&[("app/bot.yaml", DEPLOYMENT)]);
    expect(&directory, "init", 0, &[]);
    let file = directory.path().join("app/serin-agent.yaml");
    let agent = fs::read_to_string(&file).unwrap();
    let namespace = agent.lines().find_map(|line| line.strip_prefix("  namespace: ")).unwrap();
    let template = example.replace("quickstart", namespace).replace("interval: 5m", "interval: 6m");
    let steps = "backgroundAnalysis: [{templateName: live-scores-mlflow}]\n    steps:";
    fs::write(file, format!("{}---\n{template}", agent.replace("steps:", steps))).unwrap();
    expect(&directory, "check --config=.serin-values.yaml", 0, &["below two intervals", "12m"]);
}

#[test]
fn an_existing_agent_keeps_its_tests_and_gets_the_comparison_before_its_traffic() {
    let (shop, directory) = (ShoeShop::start(), repository(&[("app/bot.yaml", DEPLOYMENT)]));
    expect(&directory, "init", 0, &["no judge compares the answers"]);
    let read = |file: &str| fs::read_to_string(directory.path().join("app").join(file)).unwrap();
    let (before, add) =
        (read("serin-agent.yaml"), format!("init --agent=assistant --purpose=Shoes {}", judge_flags(&shop)));
    expect(&directory, &add, 0, &["updated app/serin-agent.yaml"]);
    assert!(before.lines().all(|line| read("serin-agent.yaml").contains(line)));
    assert!(read("assistant-answers.yaml").contains("protocol: openai"));
    expect(&directory, &add, 2, &["assistant-questions.yaml already exists"]);
    expect(&directory, "check --config=.serin-values.yaml", 0, &[]);
    let preview = preview_of(&directory, "app/bot.yaml", &DEPLOYMENT.replace("example.com", "example.org")).stdout;
    assert!(preview.contains("analysis assistant-smoke, analysis assistant-answers, setWeight"), "{preview}");
    assert!(preview.contains("not checked: no analysis measures live traffic\n"), "{preview}");
}

#[test]
fn the_prompt_of_a_pack_and_a_provider_come_from_the_repository() {
    let (shop, directory) = (ShoeShop::start(), repository(&[]));
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/own-agent/manifests")).unwrap().flatten() {
        fs::copy(file.path(), directory.path().join(file.file_name())).unwrap();
    }
    let add = format!("init --agent=shop/assistant --judge=small-model --judge-url={}", shop.url(1, "judge"));
    expect(&directory, &add, 0, &["sending prompt.md of ConfigMap shop/assistant-1-0-0"]);
    expect(&directory, "check", 0, &[]);
}

#[tokio::test]
#[ignore = "needs prometheus"]
async fn the_error_rate_counts_only_the_chats_of_one_version() {
    let counters = [
        (
            "otel",
            "http_server_request_duration_seconds_count",
            "k8s_pod_name",
            "http_request_method",
            "http_response_status_code",
            "00",
        ),
        ("fastapi", "shop_http_requests_total", "pod", "method", "status", "xx"),
        ("express", "http_request_duration_seconds_count", "kubernetes_pod_name", "method", "status_code", "02"),
    ];
    let requests = [
        ("canary-5d8f7c9b6-x2x4z", "POST", 2),
        ("canary-5d8f7c9b6-x2x4z", "POST", 5),
        ("canary-5d8f7c9b6-x2x4z", "GET", 2),
        ("7c9b65d8f-b4b4b", "POST", 2),
        ("early-7c9b65d8f-b4b4b", "POST", 5),
        ("worker-7c9b65d8f-b4b4b", "POST", 5),
    ];
    let scrapes = Arc::<AtomicU64>::default();
    let scrape = move || {
        let count = scrapes.fetch_add(1, Ordering::Relaxed);
        std::future::ready(String::from_iter(counters.iter().flat_map(|(namespace, name, pod, method, status, end)| {
            requests.map(|(suffix, verb, class)| {
                let count = if suffix.starts_with("early") { 150 } else { count };
                format!("{name}{{namespace=\"{namespace}\",{pod}=\"assistant-{suffix}\",{method}=\"{verb}\",{status}=\"{class}{end}\"}} {count}\n")
            })
        })))
    };
    let pods = HttpServer::start(0, None, Router::new().route("/metrics", get(scrape)));
    let prometheus = Prometheus::scraping(pods.port);
    until("it has scraped twice", || prometheus.returns_data("increase(shop_http_requests_total[1m]) > 0")).await;
    for (namespace, name, ..) in counters {
        let directory = repository(&[]);
        expect(
            &directory,
            &format!("init -n other --prometheus={}", prometheus.url()),
            3,
            &["no known request counter"],
        );
        expect(&directory, &format!("init -n {namespace} --prometheus={}", prometheus.url()), 0, &[name]);
        let text = fs::read_to_string(directory.path().join("deploy/assistant-errors.yaml")).unwrap();
        let text = text.replace("{{args.agent}}", "assistant").replace("{{args.namespace}}", namespace);
        let template = serin_base::object::Object::from_value(serde_saphyr::from_str(&text).unwrap()).unwrap();
        let query = serin_api::analysis::RolloutAnalysis::read(&template).unwrap().metrics[0].query.describe();
        let query = query.replace("$__range", "1m");
        assert!(prometheus.returns_data(&format!("{query} == 0.5")).await, "{query}");
        assert!(prometheus.returns_data(&format!("{} == 0", query.replace("-canary", ""))).await, "{query}");
        // These errors have all come before the first scrape, and count only in a range with that.
        let early = query.replace("assistant-canary", "assistant-early");
        assert!(prometheus.returns_data(&format!("{early} == 1")).await, "{early}");
        let later = format!("{}) == 0", early.replace("1m", "3s").split_once(") / (").unwrap().0);
        until("they are before the range", || prometheus.returns_data(&later)).await;
    }
}

#[test]
fn check_refuses_a_comparison_that_would_repeat_or_could_not_fail() {
    let template = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {name: a}\n\
        spec: {metrics: [{name: a, interval: 1m, count: 1, successCondition: 'result[0] >= 0.9', provider: {conversation: \
        {judge: {providerRef: {name: a}}, pairwise: {purpose: Shoes}, tests: [{turns: [{message: a}]}]}}}]}";
    for (old, new, why) in [
        ("count: 1", "count: 2", "runs each case once"),
        ("count: 1", "verdict: {}", "never fails with fewer than 8 cases"),
        ("count: 1", "verdict: {maxSamples: 7}", "must be at least 8"),
        ("count: 1", "verdict: {compareWithStable: {}}", "already compares"),
        ("Shoes", "Shoes, maxTokenRatio: 0", "greater than 0"),
        ("Shoes}", "Shoes, maxTokenRatio: 2}, protocol: a2a", "needs token counts"),
        ("judge: {providerRef: {name: a}},", "", "needs a judge"),
        ("purpose: Shoes", "", "purpose"),
        ("", "", "never fails with fewer than 7 cases"),
    ] {
        expect(&repository(&[("a.yaml", &template.replace(old, new))]), "check", 1, &["a.yaml:4", why]);
    }
}

#[test]
fn a_path_without_a_document_is_detected_only_if_its_answer_can_be_read() {
    let events = [("status", "Searching"), ("token", "H"), ("token", "i"), ("final", "Hi")];
    let events = events.map(|(kind, text)| format!("data: {}\n\n", json!({"type": kind, "content": text}))).concat();
    let marked = [(true, "H"), (true, "i"), (false, "Hi")];
    let marked =
        marked.map(|(is, text)| format!("data: {}\n\n", json!({"type": "text", "delta": is, "text": text}))).concat();
    for (media, body, is_read) in [
        ("application/json", "\"Hi\"", true),
        ("text/event-stream", &events, true),
        ("text/event-stream", &marked, true),
        ("application/x-ndjson", "{\"chunk\": \"H\"}\n{\"chunk\": \"i\"}\n", true),
        ("application/x-ndjson", "{\"bit\": \"H\"}\n{\"bit\": \"i\"}\n", false),
    ] {
        let server = HttpServer::start(0, None, Router::new().route("/talk", saying(media, body, "H")));
        let (directory, url) = (repository(&[]), format!("--url=http://127.0.0.1:{}/talk", server.port));
        expect(
            &directory,
            &format!("init {url}"),
            0,
            &[if is_read { "answers \"Hi\"" } else { "no protocol detected" }],
        );
        if is_read {
            expect(&directory, &format!("eval assistant-smoke -ojson {url}"), 0, &[" \"Hi\"\n"]);
        }
    }
}

#[test]
fn a_misread_or_unreadable_test_file_is_named_with_its_cause() {
    let template = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {name: smoke}\n\
        spec: {metrics: [{name: a, interval: 1m, count: 1, successCondition: 'result[0] >= 0.9', provider: {conversation: \
        {judge: {providerRef: {name: a}}, pairwise: {purpose: Shoes}, testsFrom: {configMap: cases, key: a.csv}}}}]}";
    let with = |data: &str| {
        let config_map = format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: cases}}\n{data}\n");
        repository(&[("a.yaml", template), ("b.yaml", &config_map)])
    };
    let server = HttpServer::start(0, None, Router::new().fallback(r#"{"choices": [{"message": {"content": "Hi"}}]}"#));
    let eval = &format!("eval smoke --url=http://127.0.0.1:{}", server.port);
    for (header, row, notes) in [
        ("question,expected,required", "Where?,icontains: voucher,true", ["`__expected`", "`__required`"]),
        ("Where is my order?", "When?", ["a.csv:1: the first row", "is not asked"]),
    ] {
        let directory = with(&format!("data: {}", json!({"a.csv": header.to_owned() + &format!("\n{row}").repeat(8)})));
        expect(&directory, "check", 0, &notes);
        expect(&directory, eval, 0, &notes);
    }
    // "Größe" in Windows-1252.
    expect(&with("binaryData: {a.csv: R3L232U=}"), eval, 2, &["save the file as UTF-8"]);
    expect(&with("data: {a.csv: ["), eval, 2, &["b.yaml:"]);
    expect(&repository(&[("a.yaml", template.trim_end_matches('}'))]), eval, 2, &["a.yaml:4"]);
}
