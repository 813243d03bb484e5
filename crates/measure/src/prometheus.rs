//! `provider.prometheus`: an instant query.

use std::time::Duration;

use reqwest::{Client, Method, StatusCode, Url};
use serde_json::Value;

use super::client::{HttpClient, HttpResponse};
use super::no_value::NoValue;
use super::{Credentials, NO_FINISHED_REQUEST, Observation, parse_value};
use serin_api::analysis::provider_text::parse_url;
use serin_api::analysis::several_series::SeveralSeries;
use serin_api::analysis::verdict::Samples;
use serin_base::ids::MetricValue;
use serin_measurement::request::{MeasuredDetails, MeasuredValue};

/// The default of web metrics.
const TIMEOUT: Duration = Duration::from_secs(30);

/// `increase` extrapolates, so two queries can count the same events a little differently.
const MAX_EXTRAPOLATION: f64 = 1.25;

/// The errors of the Prometheus API. VictoriaMetrics has the HTTP status instead.
const ERROR_TYPES: [&str; 8] =
    ["timeout", "canceled", "execution", "bad_data", "internal", "unavailable", "not_found", "not_acceptable"];

/// Without these parameters, Thanos and VictoriaMetrics leave out the data of a store that is down.
const COMPLETE_ANSWER: [(&str, &str); 2] = [("partial_response", "false"), ("deny_partial_response", "1")];

/// Prometheus begins its remarks about the query itself with these words.
const ABOUT_QUERY: [&str; 2] = ["PromQL warning", "PromQL info"];

/// Any other warning with one of these words says that data is missing. Warnings have no type, and
/// proxies pass on the errors of their stores as they are.
const ABOUT_MISSING_DATA: &str = "store stores storeapi storeapis shard shards remote remote_read fetch receive \
    partial incomplete truncated exceeded fail failed failure error unable cannot unavailable unreachable down \
    timeout timed deadline canceled refused dial connection rpc eof";

/// Runs `query` on the server at `address`.
pub(super) async fn measure(
    client: &HttpClient,
    address: &str,
    query: &str,
    credentials: Option<&Credentials>,
) -> Result<MeasuredValue, NoValue> {
    let answer = ask(client, address, query, credentials).await?;
    let texts = |name: &str| answer[name].as_array().into_iter().flatten().filter_map(Value::as_str);
    if let Some(warning) = texts("warnings").find(|warning| is_about_missing_data(warning)) {
        return Err(format!("the answer is partial: {warning}").into());
    }
    if answer["isPartial"] == true {
        return Err("the answer is partial: the server has not reached all of its storage nodes".to_owned().into());
    }
    let value = read_result(&answer)?;
    // This warning is the first, because only a few are kept.
    let several = several_series(&answer).map(|several| several.to_string());
    let warnings = several.into_iter().chain(texts("warnings").chain(texts("infos")).map(str::to_owned));
    Ok(MeasuredValue { value, warnings: warnings.collect() })
}

/// The ratio of two counts: the events, and all samples.
pub(super) async fn measure_share(
    client: &HttpClient,
    address: &str,
    [events, total]: [&str; 2],
    credentials: Option<&Credentials>,
) -> Result<Observation, NoValue> {
    let events = measure(client, address, events, credentials).await?;
    let total = measure(client, address, total, credentials)
        .await
        .map_err(|error| error.reworded(|why| format!("totalQuery: {why}")))?;
    let (of_events, of_all) = (events.value.get(), total.value.get());
    if of_all == 0.0 {
        return Err(NoValue::without_data(format!("totalQuery is 0; {NO_FINISHED_REQUEST}")));
    }
    let share = (of_events <= of_all * MAX_EXTRAPOLATION).then(|| (of_events / of_all).min(1.0));
    let (samples, value) = (share.and_then(|share| Samples::of_share(share, of_all)), share.and_then(MetricValue::new));
    let value = value.filter(|_| samples.is_some()).ok_or_else(|| {
        format!(
            "query counts {} and totalQuery {}; the events must be a part of all samples",
            events.value, total.value
        )
    })?;
    let measured = MeasuredValue { value, warnings: [events.warnings, total.warnings].concat() };
    Ok(Observation { measured, details: MeasuredDetails { samples, ..MeasuredDetails::default() } })
}

/// The successful response to a query. A server that refuses the form of the request gets another.
pub(super) async fn ask(
    client: &HttpClient,
    address: &str,
    query: &str,
    credentials: Option<&Credentials>,
) -> Result<Value, String> {
    let mut url = parse_url(address)?;
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().extend(["api", "v1", "query"]);
    }
    // POST comes first, because the length of URLs is limited.
    let (mut method, mut options) = (Method::POST, COMPLETE_ANSWER.as_slice());
    loop {
        let parameters = [options, &[("query", query)]].concat();
        let response = client.send(&url, credentials, TIMEOUT, |client| request(client, &method, &url, &parameters));
        let response = response.await?;
        match (response.status, error_of(&response)) {
            (StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED, _) if method == Method::POST => {
                method = Method::GET;
            }
            (_, Some(error)) => return Err(error),
            // Google's managed service refuses parameters that it does not know.
            (StatusCode::BAD_REQUEST, None) if !options.is_empty() => options = &[],
            (_, None) => return response.check_status().and_then(|()| response.json()),
        }
    }
}

fn request(client: &Client, method: &Method, url: &Url, parameters: &[(&str, &str)]) -> reqwest::RequestBuilder {
    let mut url = url.clone();
    if method == Method::POST {
        return client.post(url).form(parameters);
    }
    url.query_pairs_mut().extend_pairs(parameters);
    client.get(url)
}

/// The error in a response of the Prometheus API. Other servers may answer with internals that the
/// author of a template must not see.
fn error_of(response: &HttpResponse) -> Option<String> {
    let answer = response.json().ok()?;
    let kind = answer["errorType"].as_str().map_or_else(|| answer["errorType"].to_string(), str::to_owned);
    let is_known = ERROR_TYPES.contains(&kind.as_str()) || kind.parse::<StatusCode>().is_ok();
    answer["error"].as_str().filter(|_| is_known).map(|error| format!("{kind}: {error}"))
}

fn is_about_missing_data(warning: &str) -> bool {
    let is_known = |word: &str| ABOUT_MISSING_DATA.split_whitespace().any(|known| known.eq_ignore_ascii_case(word));
    !ABOUT_QUERY.iter().any(|start| warning.starts_with(start))
        && warning.split(|c: char| !c.is_alphanumeric() && c != '_').any(is_known)
}

fn several_series(answer: &Value) -> Option<SeveralSeries> {
    let series = answer["data"]["result"].as_array().filter(|_| answer["data"]["resultType"] == "vector")?;
    u32::try_from(series.len()).ok().filter(|count| *count > 1).map(SeveralSeries)
}

/// The first sample of a successful response.
fn read_result(answer: &Value) -> Result<MetricValue, NoValue> {
    let text = |pointer: &str| answer.pointer(pointer).and_then(Value::as_str);
    let why = match text("/data/resultType") {
        // An error can come with the data that the server has found until then.
        Some(_) if text("/status") == Some("error") => "the answer is partial: its status is \"error\"",
        Some("vector") if answer.pointer("/data/result/0").is_none() => {
            let why =
                "the query selects no series; check its metric names and labels, and whether a request has finished";
            return Err(NoValue::without_data(why));
        }
        Some("vector") => match text("/data/result/0/value/1") {
            Some(value) => return parse_value(value),
            None => "the query returns a histogram, not a number; use a function such as histogram_quantile",
        },
        Some("scalar") => return parse_value(text("/data/result/1").unwrap_or_default()),
        Some("matrix") => {
            "the query returns several samples of each series; use a function such as rate, or remove the range"
        }
        Some("string") => "the query returns a string, not a number",
        _ => "the response is not one of Prometheus; check the address",
    };
    Err(why.to_owned().into())
}
