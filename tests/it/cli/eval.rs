//! `serin eval`, and what `check` and `preview` say about the same files.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::program::{Output, in_clone, run, serin_in};
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::http_server::HttpServer;

/// A copy of the manifests of the scenarios with conversations.
fn manifests() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for file in
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios/conversations")).unwrap().flatten()
    {
        fs::copy(file.path(), directory.path().join(file.file_name())).unwrap();
    }
    directory
}

fn edit(directory: &TempDir, file: &str, from: &str, to: &str) {
    let text = fs::read_to_string(directory.path().join(file)).unwrap();
    assert!(text.contains(from), "{from}");
    fs::write(directory.path().join(file), text.replacen(from, to, 1)).unwrap();
}

fn run_each_case_once(directory: &TempDir) {
    edit(directory, "templates.yaml", "          testsFrom:", "          confirm: false\n          testsFrom:");
}

/// A server that needs the token `t0ken`, and always says the same.
fn saying(answer: &'static str) -> (HttpServer, String) {
    let reply = move |headers: HeaderMap| async move {
        let is_known = headers.get("authorization").is_some_and(|value| value == "Bearer t0ken");
        let completion = json!({"choices": [{"message": {"content": answer}}]}).to_string();
        (if is_known { StatusCode::OK } else { StatusCode::UNAUTHORIZED }, completion)
    };
    let server = HttpServer::start(0, None, Router::new().route("/v1/chat/completions", post(reply)));
    let url = format!("http://127.0.0.1:{}", server.port);
    (server, url)
}

fn eval(directory: &TempDir, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let variables = [("SERIN_AGENT_TOKEN", "t0ken"), ("SERIN_JUDGE_API_KEY", "t0ken")];
    run(in_clone(command.arg("eval").args(args), directory.path()).envs(variables))
}

#[test]
fn two_agents_are_shown_side_by_side() {
    let (directory, (_new, new), (_old, old)) =
        (manifests(), saying("Ann, take a voucher\u{1b}[2J"), saying("Ann: 5 days"));
    run_each_case_once(&directory);
    let output = eval(&directory, &["smoke", "--url", &new, "--baseline-url", &format!("{old}/v1")]);
    assert_eq!(output.code, 1, "{}", output.stderr);
    assert!(output.stderr.lines().count() == 3 && output.stderr.contains("3/3 "), "{}", output.stderr);
    insta::assert_snapshot!(regex::Regex::new(r"\d+\.\ds").unwrap().replace_all(&output.stdout, "0.0s"));

    let output = eval(&directory, &["templates.yaml", "--url", &old, "-o", "json"]);
    let metric = &serde_json::from_str::<Value>(&output.stdout).unwrap()["metrics"][0];
    assert_eq!((output.code, &metric["result"], &metric["value"]), (0, &json!("passed"), &json!(1)));
    assert_eq!(metric["cases"][2]["answers"], json!(["Ann: 5 days", "Ann: 5 days"]));

    let junit = eval(&directory, &["shop/smoke", "--url", &new, "-o", "junit"]).stdout;
    assert!(
        junit.contains(r#"tests="3""#) && junit.contains(r#"failures="2""#) && !junit.contains('\u{1b}'),
        "{junit}"
    );
}

#[test]
fn headers_outside_of_ascii_are_sent_as_utf_8() {
    let reply = |headers: HeaderMap| async move {
        let text = |name: &str| String::from_utf8_lossy(headers[name].as_bytes()).into_owned();
        json!({"answer": format!("{} of {}", text("x-user"), text("x-team"))}).to_string()
    };
    let server = HttpServer::start(0, None, Router::new().route("/chat", post(reply)));
    let conversation = json!({
        "protocol": "http",
        "path": "/chat",
        "http": {"headers": {"x-user": "José"}, "body": {"text": "{{message}}"}, "answerPath": "{.answer}"},
        "tests": [{"turns": [{"message": "Who am I?", "assert": [{"type": "equals", "value": "José of Zürich"}]}]}],
    });
    let metric = json!({
        "name": "smoke",
        "interval": "1m",
        "count": 1,
        "successCondition": "result[0] >= 1",
        "provider": {"conversation": conversation},
    });
    let analysis = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "RolloutAnalysis",
        "metadata": {"name": "smoke", "namespace": "shop"},
        "spec": {"metrics": [metric]},
    });
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("smoke.yaml"), analysis.to_string()).unwrap();
    let url = format!("http://127.0.0.1:{}", server.port);
    let output = eval(&directory, &["smoke.yaml", "--url", &url, "-H", "x-team: Zürich"]);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
}

#[test]
fn each_problem_has_its_exit_code() {
    let (directory, (_agent, url)) = (manifests(), saying("Ann: 5 days"));
    for (args, code, text) in [
        (
            &["smoke", "--url", &url, "-H", "Authorization: Bearer other"][..],
            4,
            "401 Unauthorized; check the credential",
        ),
        (&["smok", "--url", &url], 3, "did you mean `smoke`?"),
        (&["errors", "--url", &url], 3, "has no metric with the provider `conversation`"),
        (&["smoke", "--url", "localhost:8080"], 2, "--url: invalid URL"),
        (&["smoke", "--url", &url, "--arg", "a=b"], 2, "unknown argument \"a\""),
    ] {
        let output = eval(&directory, args);
        assert!(
            output.code == code && (output.stdout.clone() + &output.stderr).contains(text),
            "{args:?}: {}{}",
            output.stdout,
            output.stderr
        );
    }
}

#[test]
fn flags_name_a_judge_whose_provider_is_elsewhere() {
    let (directory, (_agent, url), (_judge, judge)) =
        (manifests(), saying("Ann: 5 days"), saying(r#"{"pass": false, "reason": "Curt."}"#));
    edit(&directory, "templates.yaml", "type: contains, value: Ann", "type: llm-rubric, value: Is warm");
    assert!(serin_in(directory.path(), &["check"]).stdout.contains("`llm-rubric` needs a judge"));
    edit(
        &directory,
        "templates.yaml",
        "          testsFrom:",
        "          judge: {providerRef: {name: judge}}\n          testsFrom:",
    );
    assert_eq!(eval(&directory, &["smoke", "--url", &url]).code, 3);
    let output = eval(&directory, &["smoke", "--url", &url, "--judge-url", &judge, "--judge-model", "wise"]);
    assert!(output.code == 1 && output.stdout.contains("Curt."), "{}{}", output.stdout, output.stderr);
}

#[test]
fn check_finds_the_line_of_each_unknown_assertion() {
    let directory = manifests();
    edit(&directory, "agent.yaml", "    rollback:", "      - setWeight: 100\n    rollback:");
    // Unlike kubectl, promptfoo reads `no` as a string.
    edit(&directory, "templates.yaml", "value: Ann", "value: no");
    let output = serin_in(directory.path(), &["check"]);
    assert!(!output.stdout.contains("templates.yaml") && !output.stdout.contains("steps["), "{}", output.stdout);

    edit(&directory, "templates.yaml", "type: contains,", "type: javascript,");
    edit(&directory, "templates.yaml", "type: not-icontains-any", "type: not-icontain-any");
    let inline = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {name: inline, namespace: shop}\nspec:\n  \
        metrics:\n    - {name: a, interval: 1m, successCondition: 'result[0] > 0.99', verdict: {}, provider: {conversation: {tests: [\n        \
        {turns: [{message: hi, assert: [{type: similar, value: a}]}]}]}}}\n";
    fs::write(directory.path().join("inline.yaml"), inline).unwrap();
    let output = serin_in(directory.path(), &["check", "inline.yaml", "templates.yaml"]);
    assert_eq!(output.code, 1);
    insta::assert_snapshot!(output.stdout);
}

/// Commits the files, and previews a new candidate.
fn preview_of_candidate(directory: &TempDir) -> String {
    for args in [
        &["init", "--quiet"][..],
        &["add", "."],
        &["-c", "user.name=P", "-c", "user.email=p@example.com", "commit", "-qm", "a"],
    ] {
        assert!(hermetic_git().current_dir(directory.path()).args(args).status().unwrap().success());
    }
    edit(
        directory,
        "agent.yaml",
        "  rollout:\n",
        "  rollout:\n    candidate: {promptPackRef: {name: support, version: 1.1.0}}\n",
    );
    serin_in(directory.path(), &["preview"]).stdout
}

#[test]
fn preview_says_how_many_samples_a_verdict_needs() {
    let directory = manifests();
    edit(&directory, "templates.yaml", "maxSamples: 100", "maxSamples: 600");
    let shown = preview_of_candidate(&directory);
    let estimate =
        "a mean of 0.05 passes after about 247 samples, and one of 0.2 fails after about 97; undecided after 600";
    assert!(
        shown.contains(estimate)
            && shown.contains("measures smoke by test conversations once")
            && shown.trim_end().ends_with(": promoted"),
        "{shown}"
    );
}

#[test]
fn check_refuses_an_assertion_about_tools_that_could_pass_unseen() {
    let directory = manifests();
    edit(&directory, "templates.yaml", "type: contains, value: Ann", "type: 'not-trajectory:tool-used', value: refund");
    let check = || serin_in(directory.path(), &["check"]).stdout;
    let (shown, error) = (check(), "the protocol does not show which tools the agent calls");
    assert!(shown.contains(error) && shown.contains("value: refund"), "{shown}");
    let http =
        "protocol: http\n          http: {body: ['{{message}}'], toolCallsPath: '{.calls}'}\n          testsFrom:";
    edit(&directory, "templates.yaml", "testsFrom:", http);
    let shown = check();
    assert!(!shown.contains(error) && shown.contains("would also pass with a wrong `toolCallsPath`"), "{shown}");
}

#[test]
fn cost_needs_tokens_and_the_prices_of_the_agents_provider() {
    let (directory, (_agent, url)) = (manifests(), saying("Ann: 5 days"));
    edit(&directory, "templates.yaml", "type: contains, value: Ann", "type: cost, threshold: 0.01");
    let assert_shows = |text: &str| {
        let shown = serin_in(directory.path(), &["check"]).stdout;
        assert_eq!(
            shown.lines().find(|line| line.contains("`cost`")).is_some_and(|line| line.contains(text)),
            !text.is_empty(),
            "{shown}"
        );
    };
    assert_shows("needs counts of tokens, and the protocol has none");
    edit(&directory, "templates.yaml", "testsFrom:", "protocol: openai\n          testsFrom:");
    assert_shows("needs an agent with one Provider");
    edit(
        &directory,
        "agent.yaml",
        "  rollout:\n",
        "  providers: [{name: main, providerRef: {name: model}}]\n  rollout:\n",
    );
    let provider = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: model, namespace: shop}\n\
        spec: {type: mock}\n";
    fs::write(directory.path().join("model.yaml"), provider).unwrap();
    assert_shows("needs a number in spec.pricing.inputCostPer1K");
    edit(&directory, "model.yaml", "mock", "mock, pricing: {inputCostPer1K: '1', outputCostPer1K: '2'}");
    assert_shows("");

    // The only agent of the namespace needs no --arg.
    let output = eval(&directory, &["smoke", "--url", &url]);
    assert!(output.code == 4 && output.stdout.contains("the response has none"), "{}{}", output.stdout, output.stderr);
}

#[test]
fn a_required_case_decides_the_exit_code() {
    let (directory, (_agent, url)) = (manifests(), saying("Ann: soon"));
    run_each_case_once(&directory);
    edit(&directory, "templates.yaml", "result[0] >= 0.9", "result[0] >= 0.1");
    assert_eq!(eval(&directory, &["smoke", "--url", &url]).code, 0);
    edit(
        &directory,
        "templates.yaml",
        "- description: refund time",
        "- description: refund time\n        required: true",
    );
    let output = eval(&directory, &["smoke", "--url", &url]);
    assert!(
        output.code == 1 && output.stdout.contains("smoke fails a required case"),
        "{}{}",
        output.stdout,
        output.stderr
    );
}

#[test]
fn a_comparison_needs_queries_that_select_the_version_and_preview_estimates_its_samples() {
    let directory = manifests();
    edit(&directory, "templates.yaml", "maxSamples: 100", "maxSamples: 2000, compareWithStable: {margin: 0.05}");
    let check = || serin_in(directory.path(), &["check", "templates.yaml"]).stdout;
    assert_eq!(check().matches("must select the version to compare").count(), 2, "{}", check());
    (0..2).for_each(|_| edit(&directory, "templates.yaml", "track=\"canary\"", "track=\"{{args.track}}\""));
    assert!(check().contains("no problems"), "{}", check());
    let shown = preview_of_candidate(&directory);
    let estimate =
        "result[0] <= stable + 0.05: if stable has 0.05 and as many samples, a mean of 0.05 passes after about";
    assert!(shown.contains(estimate) && shown.trim_end().ends_with(": promoted"), "{shown}");
}

#[test]
fn without_a_baseline_a_stream_needs_an_end_marker_only_if_another_case_has_one() {
    for (complete_streams, code, text) in [(0, 0, "lack an end marker"), (3, 4, "ends before its last event")] {
        let requests = Arc::new(AtomicUsize::new(0));
        let reply = move || async move {
            let chunk = json!({"choices": [{"delta": {"content": "Ann: 5 days"}}]});
            let is_complete = requests.fetch_add(1, Ordering::SeqCst) < complete_streams;
            let end = if is_complete { "data: [DONE]\n\n" } else { "" };
            ([("content-type", "text/event-stream")], format!("data: {chunk}\n\n{end}"))
        };
        let server = HttpServer::start(0, None, Router::new().route("/v1/chat/completions", post(reply)));
        let output = eval(&manifests(), &["smoke", "--url", &format!("http://127.0.0.1:{}", server.port)]);
        let printed = output.stdout + &output.stderr;
        assert_eq!(output.code, code, "{printed}");
        assert!(printed.contains(text), "{printed}");
    }
}

/// Runs ten cases with `confirm`, of which the first is required and expects "5 days".
fn eval_confirmed(extent: &str, candidate: &'static str, baseline: &'static str, format: &str) -> Output {
    let case = |text: &str| json!({"required": text != "Ann", "turns": [{"message": text, "assert": [{"type": "contains", "value": text}]}]});
    let tests = Value::from_iter(["5 days"].into_iter().chain(["Ann"; 9]).map(case));
    let directory = tempfile::tempdir().unwrap();
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: smoke}}\n\
         spec: {{metrics: [{{name: smoke, interval: 1m, {extent}, successCondition: 'result[0] >= 0.5', \
         provider: {{conversation: {{confirm: true, tests: {tests}}}}}}}]}}"
    );
    fs::write(directory.path().join("smoke.yaml"), template).unwrap();
    let (_new, new) = saying(candidate);
    let (_old, old) = saying(baseline);
    eval(&directory, &["smoke", "--url", &new, "--baseline-url", &old, "-o", format])
}

#[test]
fn with_confirm_the_verdict_is_that_of_a_rollout() {
    let good = "Ann: 5 days";
    let compared = "verdict: {compareWithStable: {margin: 0.1}}";
    let few_samples = "verdict: {compareWithStable: {margin: 0.1}, maxSamples: 20}";
    for (extent, candidate, baseline, code, words) in [
        ("count: 1", good, "Ann", 0, "smoke passes: 9 of 10 cases passed, 1 fixed"),
        ("count: 1", "Ann", good, 1, "smoke is worse than stable: 9 of 10 cases passed, 1 broken"),
        ("count: 1", "Ann", "Ann", 1, "(passed 0 of 7, stable 0 of 7); a rollout would wait for a person"),
        ("count: 1", "Sorry", "Sorry", 1, "smoke: the test saw nothing"),
        (compared, good, good, 0, "samples, mean 1 (stable 1), passed; 10 of 10 cases passed"),
        (compared, "Ann", good, 1, "smoke is worse than stable: 9 of 10 cases passed, 1 broken"),
        (few_samples, good, good, 1, "20 samples, mean 1 (stable 1), undecided"),
    ] {
        let output = eval_confirmed(extent, candidate, baseline, "text");
        assert!(output.code == code && output.stdout.contains(words), "{}{}", output.stdout, output.stderr);
        let junit = eval_confirmed(extent, candidate, baseline, "junit").stdout;
        assert_eq!([junit.contains("<failure"), junit.contains("<error")], [code == 1, code == 4], "{junit}");
    }
    let report: Value = serde_json::from_str(&eval_confirmed("count: 1", "Ann", good, "json").stdout).unwrap();
    let case = &report["metrics"][0]["cases"][0];
    assert_eq!((&case["finding"], &case["tries"]["stable"]), (&json!("broken"), &json!({"passed": 7, "tries": 7})));
}

#[test]
fn a_junit_report_has_no_character_that_xml_forbids() {
    let (_server, url) = saying("No\u{fffe} idea\u{ffff}");
    let report = eval(&manifests(), &["smoke", "--url", &url, "-o", "junit"]).stdout;
    assert!(report.contains("No\u{fffd} idea\u{fffd}") && !report.contains(['\u{fffe}', '\u{ffff}']), "{report}");
}

#[test]
fn a_thought_of_a_graph_neither_passes_nor_fails_a_case() {
    for (answer, assertion, code) in [("No idea.", "contains", 1), ("In a week.", "not-contains", 0)] {
        let event = |node: &str, text: &str| json!({node: {"messages": [{"type": "ai", "content": text}]}});
        let stream = format!("data: {}\n\ndata: {}\n\n", event("reasoning", "five days"), event("respond", answer));
        let reply = move || async move { ([("content-type", "text/event-stream")], stream) };
        let server = HttpServer::start(0, None, Router::new().route("/chat", post(reply)));
        let tests = json!([{"turns": [{"message": "When?", "assert": [{"type": assertion, "value": "five days"}]}]}]);
        let http = json!({"body": {"message": "{{message}}"}});
        let directory = with_template(&json!({"protocol": "http", "path": "/chat", "http": http, "tests": tests}));
        let output = eval(&directory, &["smoke", "--url", &format!("http://127.0.0.1:{}", server.port)]);
        assert_eq!(output.code, code, "{}{}", output.stdout, output.stderr);
    }
}

fn with_template(conversation: &Value) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let template = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: RolloutAnalysis\nmetadata: {{name: smoke}}\n\
         spec: {{metrics: [{{name: smoke, interval: 1m, count: 1, successCondition: 'result[0] >= 1', \
         provider: {{conversation: {conversation}}}}}]}}"
    );
    fs::write(directory.path().join("smoke.yaml"), template).unwrap();
    directory
}

/// The most memory that `serin eval` uses, in KiB.
fn peak_memory(directory: &TempDir, args: &[&str]) -> u64 {
    let measure = "import resource, subprocess, sys; subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True); \
        print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";
    let mut command = Command::new("python3");
    command.args(["-c", measure, env!("CARGO_BIN_EXE_serin"), "eval"]).args(args);
    let output = run(in_clone(&mut command, directory.path()).env("SERIN_AGENT_TOKEN", "t0ken"));
    output.stdout.trim().parse().expect(&output.stderr)
}

#[test]
#[ignore = "needs Python"]
fn a_report_is_written_without_holding_it_in_memory() {
    // HTML needs five bytes for each of these characters.
    let (_server, url) = saying("&".repeat(60_000).leak());
    let directory = with_template(&json!({"tests": vec![json!({"turns": [{"message": "Hi"}]}); 200]}));
    let without = peak_memory(&directory, &["smoke", "--url", &url]);
    let with = peak_memory(&directory, &["smoke", "--url", &url, "--report", "report.html"]);
    let report = fs::metadata(directory.path().join("report.html")).unwrap().len() / 1024;
    assert!(report > 55_000 && with < without + report / 2, "{without} KiB, and {with} KiB for {report} KiB");
}

#[test]
fn check_and_eval_say_what_becomes_of_recorded_conversations() {
    let (directory, (_agent, url)) = (tempfile::tempdir().unwrap(), saying("Fine"));
    let message = |role: &str| json!({"role": role, "content": format!("private text of the {role}")});
    let asked = json!({"messages": [message("user"), message("assistant"), message("user"), message("assistant")]});
    let action = json!({"messages": [{"role": "user", "content": "private action"}, message("tool")]});
    let checked = json!({"turns": [{"message": "Hi", "assert": [{"type": "contains", "value": "Fine"}]}]});
    let conversation = json!({
        "protocol": "http", "path": "/v1/chat/completions", "http": {"body": {"q": "{{message}}"}}, "confirm": true,
        "testsFrom": {"configMap": "real", "key": "r.jsonl"},
        "judge": {"providerRef": {"name": "judge"}}, "pairwise": {"purpose": "Shoes"},
    });
    let metadata = json!({"name": "real", "namespace": "shop"});
    let metric = json!({"name": "m", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1", "provider": {"conversation": conversation}});
    let template = json!({"apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": metadata, "spec": {"metrics": [metric]}});
    let questions = String::from_iter((0..20).map(|number| {
        format!("\n{}", json!({"messages": [{"role": "user", "content": number.to_string()}, message("assistant")]}))
    }));
    let data = json!({"r.jsonl": format!("{asked}\n{action}\n{checked}{questions}")});
    let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    fs::write(directory.path().join("real.yaml"), format!("{template}\n---\n{config_map}\n")).unwrap();

    for output in [serin_in(directory.path(), &["check"]), eval(&directory, &["real", "--url", &url])] {
        let text = output.stdout + &output.stderr;
        assert!(output.code == 0 && !text.contains("private"), "{text}");
        assert!(text.contains("r.jsonl: skipping line 2, because the last answer called a tool"), "{text}");
        assert!(text.contains("uses only the first message of 1 recorded conversation"), "{text}");
    }
}
