//! The examples for stores of scores, with recorded replies.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use reqwest::Url;
use serde_json::{Value, json};

use super::conversation::body;
use super::protocols::ok;
use super::{NoValue, TestServer, json_response, source};
use serin_api::analysis::RolloutAnalysis;
use serin_api::analysis::placeholders::BuiltInArguments;
use serin_base::ids::AgentKey;
use serin_base::object::Object;
use serin_measurement::error::MeasurementError;

fn read(path: &str) -> Value {
    serde_saphyr::from_str(&std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap())
        .unwrap()
}

/// The candidate's mean and count from second 1 to second 2, with the example for a `store`.
async fn scores(store: &str, server: &TestServer, arguments: &[(&str, &str)]) -> Result<(f64, f64), NoValue> {
    let mut example = read(&format!("examples/analysis/live-scores-{store}.yaml"));
    example["spec"]["metrics"][0]["provider"]["web"]["url"] = server.url.clone().into();
    let template = RolloutAnalysis::read(&Object::from_value(example).unwrap()).unwrap();
    let arguments = BTreeMap::from_iter(arguments.iter().map(|(name, value)| (name.to_string(), value.to_string())));
    let agent = AgentKey::new("shop", "support-agent");
    let metrics = template.resolved_metrics(&arguments, BuiltInArguments::with_any_versions(&agent)).unwrap();
    let query = metrics[0].query.at(Timestamp::constant(1, 0), Timestamp::constant(2, 0));
    let observed = source().ask(&query, None).await?;
    Ok((observed.measured.value.get(), observed.details.samples.unwrap().count()))
}

async fn replaying(store: &str, name: &'static str) -> TestServer {
    let exchanges = read(&format!("tests/fixtures/stores/{store}.json"));
    TestServer::start(None, move |request| {
        let fits = |exchange: &&Value| {
            let is_same = |field: &&str| exchange["request"][field] == body(request)[field];
            exchange["name"].as_str().unwrap().starts_with(name)
                && ["query", "metric_name", "aggregations"].iter().all(is_same)
        };
        ok(exchanges.as_array().unwrap().iter().find(fits).unwrap()["response"].clone())
    })
    .await
}

#[tokio::test]
async fn recorded_scores_are_samples_and_no_scores_are_no_data() {
    for store in ["mlflow", "phoenix"] {
        assert_eq!(scores(store, &replaying(store, "bad scores").await, &[]).await, Ok((0.5, 200.0)));
        for name in ["no scores", "unknown"] {
            assert!(
                scores(store, &replaying(store, name).await, &[]).await.unwrap_err().error == MeasurementError::NoData
            );
        }
    }
}

#[tokio::test]
async fn a_body_has_milliseconds_as_numbers_and_arguments_as_text() {
    let server = replaying("mlflow", "bad scores").await;
    scores("mlflow", &server, &[("experiment", "1\", \"2")]).await.unwrap();
    assert_eq!(server.requests().len(), 2);
    for request in server.requests() {
        let sent = body(&request);
        assert_eq!([&sent["start_time_ms"], &sent["end_time_ms"]], [1000, 2000]);
        assert_eq!(sent["experiment_ids"], json!(["1\", \"2"]));
        assert_eq!(sent["filters"][1], "trace.tag.track = 'canary'");
        assert!(request.contains("content-type: application/json"), "{request}");
    }
}

#[tokio::test]
async fn parameters_are_encoded_and_a_step_can_override_a_time() {
    let server = TestServer::always(ok(json!({"data": [{"avg_value": 0, "count_count": "12"}]}))).await;
    assert_eq!(scores("langfuse", &server, &[("score", "a&b=c #"), ("now", "today")]).await, Ok((0.0, 12.0)));
    let url = Url::parse(&format!("http://host{}", server.requests()[0].split(' ').nth(1).unwrap())).unwrap();
    let query: Value = serde_json::from_str(&url.query_pairs().next().unwrap().1).unwrap();
    assert_eq!(query["filters"][0]["value"], "a&b=c #");
    assert_eq!([&query["fromTimestamp"], &query["toTimestamp"]], ["1970-01-01T00:00:01.000Z", "today"]);
}

#[tokio::test]
async fn no_other_reply_becomes_a_score_or_is_quoted() {
    let row = |mean: Value, count: Value| json!({"data": [{"avg_value": mean, "count_count": count}]});
    for (reply, why, lacks_data) in [
        (json!({"data": []}), "marks its traces", true),
        (row(json!(0), json!(0)), "marks its traces", true),
        (row(Value::Null, json!(4)), "jsonPath selects no value", true),
        (row(json!(4.5), json!(4)), "the mean is 4.5", false),
        (row(json!(1), json!(-4)), "the count -4", false),
        (row(json!("hush"), json!(4)), "not a number", false),
        (json!({"errors": [{"message": "hush"}]}), "has `errors`", false),
    ] {
        let error = scores("langfuse", &TestServer::always(ok(reply)).await, &[]).await.unwrap_err();
        assert!(
            error.why.contains(why)
                && !error.why.contains("hush")
                && (error.error == MeasurementError::NoData) == lacks_data,
            "{error:?}"
        );
    }
    let limited = TestServer::always(json_response("429 Too Many Requests\r\nretry-after: 900", &json!({}))).await;
    assert_eq!(scores("mlflow", &limited, &[]).await.unwrap_err().retry_after, Some(Duration::from_mins(15)));
    assert_eq!(limited.requests().len(), 1);
}
