//! `provider.web`: a number in the response of an HTTP endpoint, or a mean with its count.

use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;

use super::client::{HttpClient, HttpResponse};
use super::no_value::NoValue;
use super::{Credentials, Observation, parse_value};
use serin_api::analysis::json_path;
use serin_api::analysis::metric_providers::web::{WebMethod, WebQuery};
use serin_api::analysis::provider_text::parse_url;
use serin_api::analysis::verdict::Samples;
use serin_base::ids::MetricValue;
use serin_io::http::header_value;
use serin_measurement::request::{MeasuredDetails, MeasuredValue};

const NO_SCORES: &str = "no scores found; if this lasts, check the name of the score, \
    and that the app marks its traces with the version";

/// Sends the request, and reads the number in the response.
pub(super) async fn measure(
    client: &HttpClient,
    query: &WebQuery,
    credentials: Option<&Credentials>,
) -> Result<Observation, NoValue> {
    let ask = |body| send(client, query, body, credentials);
    if let Some((total, mean_path)) = query.total.as_ref().zip(query.json_path.as_ref()) {
        // The count comes first, so that it includes no score that the mean lacks.
        let mut reply = ask(total.body.as_ref().or(query.body.as_ref())).await?.json()?;
        let count = number_at(&reply, "totalPath", &total.path)?;
        if count.get() == 0.0 {
            return Err(NoValue::without_data(NO_SCORES));
        }
        if total.body.is_some() {
            reply = ask(query.body.as_ref()).await?.json()?;
        }
        return Ok(scores(number_at(&reply, "jsonPath", mean_path)?, count)?);
    }
    let response = ask(query.body.as_ref()).await?;
    let value = match &query.json_path {
        // Without requests, a server may leave the number out.
        Some(path) => parse_value(&json_path::select_number(&response.json()?, path).map_err(NoValue::without_data)?)?,
        None => match str::from_utf8(&response.body) {
            Ok(text) if text.trim().parse::<f64>().is_ok() => parse_value(text)?,
            _ => return Err(response.is_not("a number").into()),
        },
    };
    Ok(MeasuredValue { value, warnings: Vec::new() }.into())
}

/// A mean or a count. No error quotes the `reply`, which could have the text of users.
fn number_at(reply: &Value, field: &str, path: &str) -> Result<MetricValue, NoValue> {
    if reply["errors"].as_array().is_some_and(|errors| !errors.is_empty()) {
        return Err("the response has `errors`; send the query by hand to read them".to_owned().into());
    }
    if json_path::select(reply, path)?.iter().all(|found| found.is_null()) {
        return Err(NoValue::without_data(format!("{field} selects no value; {NO_SCORES}")));
    }
    parse_value(&json_path::select_number(reply, path)?)
}

/// Scores of only 0 and 1 vary most, so counting them as such never overstates the evidence.
fn scores(mean: MetricValue, count: MetricValue) -> Result<Observation, String> {
    // A count of 0.9 means that the paths are swapped.
    let samples = Samples::of_share(mean.get(), count.get()).filter(|_| count.get() >= 1.0);
    if samples.is_none() {
        return Err(format!("the mean is {mean} and the count {count}; expected at least one score from 0 to 1"));
    }
    let details = MeasuredDetails { samples, ..MeasuredDetails::default() };
    Ok(Observation { measured: MeasuredValue { value: mean, warnings: Vec::new() }, details })
}

async fn send(
    client: &HttpClient,
    query: &WebQuery,
    body: Option<&Value>,
    credentials: Option<&Credentials>,
) -> Result<HttpResponse, NoValue> {
    let mut url = parse_url(&query.url)?;
    for (name, value) in &query.params {
        url.query_pairs_mut().append_pair(name, value);
    }
    let method = match query.method {
        WebMethod::Get => Method::GET,
        WebMethod::Post => Method::POST,
    };
    let mut headers = HeaderMap::new();
    for (name, value) in &query.headers {
        let header = HeaderName::try_from(name).ok().zip(header_value(value));
        let (name, value) = header.ok_or_else(|| format!("invalid name or value of header {name:?}"))?;
        headers.insert(name, value);
    }
    if body.is_some() {
        headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
    } else if method == Method::POST {
        // Some servers, such as IIS, answer 411 to a POST without a length.
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    let request = |client: &reqwest::Client| {
        let request = client.request(method, url.clone()).headers(headers);
        if let Some(body) = body { request.body(body.to_string()) } else { request }
    };
    let response = client.send(&url, credentials, query.timeout.unsigned_abs(), request).await?;
    response.check_status().map_err(|why| NoValue { retry_after: response.retry_after, ..why.into() })?;
    Ok(response)
}
