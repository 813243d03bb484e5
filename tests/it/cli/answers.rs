//! How `serin eval` reads each shape of a response. See `tests/answers/README.md`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use axum::Router;
use axum::routing::post;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use serin_test_support::http_server::HttpServer;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Shape {
    body: Option<String>,
    #[serde(default)]
    events: Vec<Value>,
    answer_path: Option<String>,
    assert: Option<String>,
    reads: Option<String>,
}

impl Shape {
    fn server(&self) -> HttpServer {
        let media_type = if self.body.is_some() { "application/json" } else { "text/event-stream" };
        let body = self.body.clone().unwrap_or_else(|| self.events.iter().map(event_text).collect());
        let reply = move || async move { ([("content-type", media_type)], body) };
        HttpServer::start(0, None, Router::new().route("/chat", post(reply)))
    }

    fn template(&self) -> Value {
        let mut http = json!({"body": {"message": "{{message}}"}});
        if let Some(path) = &self.answer_path {
            http["answerPath"] = json!(path);
        }
        let assertion = match &self.assert {
            Some(kind) => json!({"type": kind}),
            None => json!({"type": "contains", "value": "Five days"}),
        };
        let tests = json!([{"turns": [{"message": "How long?", "assert": [assertion]}]}]);
        let provider = json!({"conversation": {"protocol": "http", "path": "/chat", "http": http, "confirm": false, "tests": tests}});
        json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1",
            "kind": "RolloutAnalysis",
            "metadata": {"name": "smoke", "namespace": "shop"},
            "spec": {"metrics": [
                {"name": "smoke", "interval": "1m", "count": 1, "successCondition": "result[0] >= 1", "provider": provider},
            ]},
        })
    }

    fn read_by(&self, binary: &Path) -> String {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("smoke.yaml"), self.template().to_string()).unwrap();
        let server = self.server();
        let url = format!("http://127.0.0.1:{}", server.port);
        let arguments = ["eval", "smoke.yaml", "--output=json", "--url", &url, "--baseline-url", &url];
        let output = Command::new(binary).args(arguments).current_dir(&directory).env_clear().output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let case = &report["metrics"][0]["cases"][0];
        let failure = case["failure"].as_str().unwrap_or_default();
        // The wording of an error may change without a reason.
        let result = match output.status.code() {
            Some(0) => "passed".to_owned(),
            Some(1) => format!("failed ({failure})"),
            Some(4) if failure.contains("answerPath") => "error (names answerPath)".to_owned(),
            Some(4) => "error".to_owned(),
            _ => panic!("{output:?}"),
        };
        let text = case["answers"][0].as_str().unwrap_or_default();
        if text.is_empty() { result } else { format!("{result}: {text}") }
    }
}

fn event_text(event: &Value) -> String {
    match event.as_object().and_then(|named| named.iter().next()) {
        Some((name, data)) => format!("event: {name}\n{}", event_text(data)),
        None => format!("data: {}\n\n", event.as_str().expect("a string")),
    }
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/answers").join(name)
}

fn load<T: DeserializeOwned>(name: &str) -> T {
    serde_saphyr::from_str(&fs::read_to_string(file(name)).expect(name)).expect(name)
}

#[test]
fn each_response_is_read_as_its_shape_says() {
    let shapes: BTreeMap<String, Shape> = load("shapes.yaml");
    let mut problems = Vec::new();
    for (name, shape) in &shapes {
        let expected = shape.reads.as_deref().unwrap_or("passed: Five days");
        let found = shape.read_by(Path::new(env!("CARGO_BIN_EXE_serin")));
        if found != expected {
            problems.push(format!("{name}: expected `{expected}`, got `{found}`"));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
