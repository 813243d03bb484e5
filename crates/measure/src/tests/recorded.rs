//! What the agents and the judge receive of a recorded conversation.

use std::sync::Arc;

use serde_json::{Value, json};

use super::conversation::{Agent, body, completion};
use super::pairwise::{choice, judge};
use super::{TestServer, json_response};
use serin_base::object::{Kind, Object, ObjectKey};

/// The first line has a history, and the second line is skipped. `assert` applies to the first.
fn replaying(candidate: &TestServer, stable: &TestServer, fields: &str, assert: &Value) -> Agent {
    let message = |role: &str, content: &str| json!({"role": role, "content": content});
    let history = [
        message("system", "old prompt"),
        message("user", "I am {{answer}}"),
        message("assistant", "Hello"),
        message("user", "7"),
        message("assistant", "old answer"),
    ];
    let action = json!({"messages": [message("user", "Refund it"), message("tool", "ok")]});
    let mut config_map = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "t"));
    config_map.set(&["data", "r.jsonl"], format!("{}\n{action}", json!({"messages": history, "assert": assert})));
    let fields = format!("testsFrom: {{configMap: t, key: r.jsonl}}, {fields}");
    let mut agent = Agent::new(&candidate.url, &stable.url, &fields);
    agent.request.config_map = Some(Arc::new(config_map));
    agent
}

fn bodies(server: &TestServer) -> Vec<Value> {
    server.requests().iter().map(|request| body(request)).collect()
}

const SKIPPED: &str = "r.jsonl: skipping line 2, because the last answer called a tool";

#[tokio::test]
async fn each_version_gets_the_history_in_one_request_even_after_a_miss() {
    let candidate = TestServer::always(completion("wrong")).await;
    let stable = TestServer::always(completion("right")).await;
    let agent = replaying(&candidate, &stable, "confirm: true", &json!([{"type": "equals", "value": "right"}]));
    let observed = agent.observe().await.unwrap();
    assert_eq!(observed.details.cases.unwrap().failed[0].case, "r.jsonl:1");
    assert_eq!(observed.measured.warnings, [SKIPPED]);
    let expected = json!([
        {"role": "user", "content": "I am {{answer}}"},
        {"role": "assistant", "content": "Hello"},
        {"role": "user", "content": "7"},
    ]);
    for server in [&candidate, &stable] {
        assert_eq!(Vec::from_iter(bodies(server).iter().map(|body| &body["messages"])), [&expected]);
    }
}

#[tokio::test]
async fn an_own_api_gets_the_history_or_else_the_first_message() {
    let with_history = "{q: '{{message}}', h: '{{history}}'}, historyItems: [['{{message}}', '{{answer}}']]";
    for (request, expected, warnings) in [
        (with_history, json!({"q": "7", "h": [["I am {{answer}}", "Hello"]]}), 1),
        ("{q: '{{message}}'}", json!({"q": "I am {{answer}}"}), 2),
    ] {
        let server = TestServer::always(json_response("200 OK", &json!({"a": "fine"}))).await;
        let fields = format!("protocol: http, http: {{answerPath: '{{.a}}', body: {request}}}");
        let measured = replaying(&server, &server, &fields, &Value::Null).observe().await.unwrap().measured;
        assert_eq!(bodies(&server), [expected]);
        assert_eq!(measured.warnings.len(), warnings, "{:?}", measured.warnings);
    }
}

#[tokio::test]
async fn the_judge_reads_the_history() {
    let candidate = TestServer::always(completion("new")).await;
    let stable = TestServer::always(completion("old")).await;
    let grader = TestServer::always(completion(r#"{"pass": true, "reason": "Fine."}"#)).await;
    let comparer = judge(|_, first| choice(first == "new")).await;
    for (judge, fields, assert) in [
        (&grader, "", json!([{"type": "llm-rubric", "value": "Is polite"}])),
        (&comparer, "pairwise: {purpose: Shoes}", Value::Null),
    ] {
        let fields = format!("judge: {{providerRef: {{name: judge}}}}, {fields}");
        let mut agent = replaying(&candidate, &stable, &fields, &assert);
        agent.request.judge = Agent::judged(&candidate, judge, "openai", "").request.judge;
        agent.observe().await.unwrap();
        let tasks = bodies(judge);
        let task =
            |body: &Value| serde_json::from_str::<Value>(body["messages"][1]["content"].as_str().unwrap()).unwrap();
        let expected = json!([{"message": "I am {{answer}}", "answer": "Hello"}]);
        assert!(tasks.iter().any(|body| task(body)["earlier"] == expected), "{tasks:?}");
    }
}
