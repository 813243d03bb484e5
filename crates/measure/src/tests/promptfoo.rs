//! Each test gets the verdict that promptfoo has given it, or is refused. `tests/promptfoo` has the
//! inputs, and describes the agent and the judge.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::conversation::body;
use super::{Reply, TestServer, json_response, source};
use crate::Credentials;
use crate::conversation::{
    AgentEndpoint, AgentLogin, AgentServer, CaseLog, CaseRunner, Comparison, EndpointSettings, Judge, JudgeSecret,
    TryKind,
};
use serin_api::ConversationQuery;
use serin_api::analysis::conversation::{ChatProtocol, JudgeModel, TestSource};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::read_cases;

const RECORDED: &str = include_str!("../../../../tests/promptfoo/verdicts.jsonl");

/// promptfoo takes `{polite}` in the thoughts of this judge for its verdict, and passes the answer.
/// Serin reads what the judge has said, which is the opposite.
const THINKS_IN_BRACES: &str = "%7Bpolite%7D";

/// The results of promptfoo have a message of JSON without its indentation.
fn is_same(recorded: &str, message: &str) -> bool {
    let json = |text| serde_json::from_str::<Value>(text).ok().filter(|it| it.is_object() || it.is_array());
    recorded == message || json(recorded).is_some_and(|recorded| json(message) == Some(recorded))
}

fn model(request: &str) -> Reply {
    let (request, decoded) = (body(request), |text| percent_decode_str(text).decode_utf8_lossy());
    let text = request["messages"].as_array().unwrap().last().unwrap()["content"].as_str().unwrap();
    let message = match text.split_once(':') {
        _ if request["model"] == "judge" => {
            json!({"content": decoded(text.split("grade:").nth(1).unwrap().split('"').next().unwrap())})
        }
        Some(("say", rest)) => json!({"content": decoded(rest)}),
        Some(("think", rest)) => json!({"content": "a", "reasoning_content": decoded(rest)}),
        _ if text == "tool" => json!({"content": null, "tool_calls": [{"function": {"name": "refund"}}]}),
        _ => json!({"content": text}),
    };
    json_response("200 OK", &json!({"choices": [{"message": message}]}))
}

#[tokio::test]
#[ignore = "holds thousands of conversations"]
async fn each_test_gets_the_verdict_of_promptfoo_or_is_refused() {
    let (server, source) = (TestServer::start(None, model).await, source());
    let query = ConversationQuery {
        check_message: None,
        pairwise: None,
        confirms: false,
        compares_responses: false,
        review_factor: serin_base::ids::MetricValue::new(2.0).unwrap(),
        tests: TestSource::ConfigMap { name: "tests".to_owned(), key: "a.yaml".to_owned() },
        judge: Some("judge".to_owned()),
        secret: None,
        login: None,
        protocol: None,
        path: None,
        model: None,
        concurrency: 1,
        timeout: jiff::SignedDuration::from_mins(1),
    };
    let settings = EndpointSettings::new(
        &query,
        ChatProtocol::OpenAi,
        "bot",
        AgentLogin::new(&super::source(), Arc::new(Credentials::none()), None).unwrap(),
    );
    let agent = AgentEndpoint::at(AgentServer::new(server.url.parse().unwrap(), None), settings).unwrap();
    let mut provider = Object::bare(&ObjectKey::new(Kind::PROVIDER, "shop", "judge"));
    provider.set(&["spec"], json!({"type": "openai", "model": "judge", "baseURL": server.url}));
    let judge = Judge::new(&source, JudgeModel::read(&provider).unwrap(), &JudgeSecret::default()).ok();
    let runner = CaseRunner {
        candidate: &agent,
        stable: None,
        judge: judge.as_ref(),
        comparison: Comparison::OfFailures,
        kind: TryKind::Only,
    };

    let (mut file, mut differences, mut counts) = (String::new(), Vec::new(), [0; 3]);
    for line in RECORDED.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        let Some(test) = line["test"].as_str() else {
            file = line["file"].as_str().unwrap().to_owned();
            continue;
        };
        let (text, mut tests) =
            (format!("{file}tests:\n  - {test}\n"), Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "tests")));
        tests.set(&["data", "a.yaml"], text.as_str());
        let Ok(cases) = read_cases(&query, Some(&tests)) else {
            counts[0] += 1;
            continue;
        };
        let mut expected = line["cases"].as_array().unwrap().clone();
        // Without cases, promptfoo has refused the file.
        for case in cases.iter().filter(|_| line["cases"][0].is_array()) {
            let result = runner.run("id", case, &CaseLog::default()).await;
            let verdict = result.ok().map(|it| if it.candidate.failure.is_none() { "passed" } else { "failed" });
            counts[1 + usize::from(verdict.is_some())] += 1;
            let message = &case.turns[0].message;
            let has_verdict =
                |it: &Value| verdict.is_none_or(|verdict| (it[1] == verdict) != message.contains(THINKS_IN_BRACES));
            match expected.iter().position(|it| is_same(it[0].as_str().unwrap(), message) && has_verdict(it)) {
                Some(index) => drop(expected.remove(index)),
                None => differences.push(format!("{}\t{test}\t{message:?} {verdict:?}", file.lines().next().unwrap())),
            }
        }
        differences.extend((!expected.is_empty()).then(|| format!("  promptfoo has {}", json!(expected))));
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    // Refused tests, cases without a result, and equal verdicts.
    assert_eq!(counts, [308, 46, 3799]);
}
