//! Servers with the API of Prometheus, and proxies in front of them.

use super::*;
use serin_measurement::error::MeasurementError;

/// A response with the value 0 and further fields.
fn zero(fields: Value) -> Reply {
    let mut answer = json!({"status": "success", "data": {"resultType": "vector", "result": [{"value": [1, "0"]}]}});
    json_patch::merge(&mut answer, &fields);
    json_response("200 OK", &answer)
}

async fn ask(server: &TestServer) -> Result<Vec<String>, String> {
    Ok(source().value_of(&prometheus(format!("{}?tenant=a", server.url)), None).await?.warnings)
}

#[tokio::test]
async fn a_partial_answer_is_an_error() {
    let harmless = ["PromQL info: metric might not be a counter"; MAX_WARNINGS];
    for fields in [
        json!({"isPartial": true}),
        json!({"status": "error"}),
        json!({"warnings": ["No StoreAPIs matched for this query"]}),
        json!({"warnings": ["receive series from Addr: 10.0.0.1:10901: rpc error: code = Unavailable"]}),
        json!({"warnings": ([&harmless[..], &["remote_read: 503"]].concat())}),
    ] {
        let why = ask(&TestServer::always(zero(fields)).await).await.unwrap_err();
        assert!(why.starts_with("the answer is partial: "), "{why}");
    }
}

#[tokio::test]
async fn a_warning_about_the_query_is_no_error() {
    let warnings = ["PromQL warning: bucket label \"le\" is missing for \"store\"", "error_ratio is deprecated"];
    let server = TestServer::always(zero(json!({"isPartial": false, "warnings": warnings}))).await;
    assert_eq!(ask(&server).await.unwrap(), warnings);
}

#[tokio::test]
async fn a_scalar_is_one_series() {
    let server = TestServer::always(zero(json!({"data": {"resultType": "scalar", "result": [1, "0"]}}))).await;
    assert_eq!(ask(&server).await, Ok(Vec::new()));
}

#[tokio::test]
async fn a_server_that_refuses_post_or_unknown_parameters_gets_another_request() {
    for status in ["405 Method Not Allowed", "501 Not Implemented"] {
        let server = TestServer::start(None, move |request| match request {
            _ if request.starts_with("POST") => Reply::Response(response(status, "text/plain", "")),
            _ if request.contains("partial") => json_response("400 Bad Request", &json!({"error": {"code": 400}})),
            _ => zero(json!({})),
        });
        let server = server.await;
        assert_eq!(ask(&server).await, Ok(Vec::new()));
        let requests = server.requests();
        assert_eq!(
            requests.iter().filter_map(|request| request.split(" HTTP/").next()).collect::<Vec<_>>(),
            [
                "POST /api/v1/query?tenant=a",
                "GET /api/v1/query?tenant=a&partial_response=false&deny_partial_response=1&query=up+%3D%3D+1",
                "GET /api/v1/query?tenant=a&query=up+%3D%3D+1",
            ]
        );
    }
}

#[tokio::test]
async fn an_error_is_quoted_only_if_it_is_one_of_the_api_and_then_not_repeated() {
    for (status, kind, why, requests) in [
        ("422 Unprocessable Entity", json!("422"), "422: typo", 1),
        ("400 Bad Request", json!(400), "400: typo", 1),
        ("400 Bad Request", json!("bad_data"), "bad_data: typo", 1),
        ("400 Bad Request", json!("other"), "HTTP status 400 Bad Request", 2),
        ("405 Method Not Allowed", json!(null), "HTTP status 405 Method Not Allowed", 2),
    ] {
        let server = TestServer::always(json_response(status, &json!({"errorType": kind, "error": "typo"}))).await;
        assert_eq!((ask(&server).await, server.requests().len()), (Err(why.to_owned()), requests));
    }
}

#[tokio::test]
async fn a_share_needs_samples_and_no_more_events_than_that() {
    // Each query is its own value.
    let server = TestServer::start(None, |request| {
        let data = json!({"resultType": "scalar", "result": [0, request.rsplit("query=").next()]});
        json_response("200 OK", &json!({"status": "success", "data": data}))
    });
    let address = server.await.url;
    let share = async |events: &str, total: &str| {
        let query =
            MetricQuery::PrometheusShare { address: address.clone(), events: events.into(), total: total.into() };
        source().ask(&query, None).await.map(|it| (it.measured.value.get(), it.details.samples.unwrap().count()))
    };
    assert_eq!(share("10", "40").await, Ok((0.25, 40.0)));
    assert_eq!(share("41", "40").await, Ok((1.0, 40.0)));
    let idle = share("0", "0").await.unwrap_err();
    assert!(idle.error == MeasurementError::NoData && idle.why.contains("no requests, or finish none"));
    for (events, total) in [("80", "40"), ("-1", "40"), ("-2", "-1")] {
        let error = share(events, total).await.unwrap_err();
        assert!(
            error.error != MeasurementError::NoData && error.why.contains("must be a part of all samples"),
            "{events}"
        );
    }
}
