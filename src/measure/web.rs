//! `provider.web`: a number in the response of an HTTP endpoint.

use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue};

use super::client::HttpClient;
use super::no_value::NoValue;
use super::{Credentials, parse_value};
use crate::api::analysis::json_path;
use crate::api::analysis::provider_text::parse_url;
use crate::api::{WebMethod, WebQuery};
use crate::rollout::MeasuredValue;

/// Sends the request, and reads the number in the response.
pub(super) async fn measure(
    client: &HttpClient,
    query: &WebQuery,
    credentials: Option<&Credentials>,
) -> Result<MeasuredValue, NoValue> {
    let url = parse_url(&query.url)?;
    let method = match query.method {
        WebMethod::Get => Method::GET,
        WebMethod::Post => Method::POST,
    };
    let mut headers = HeaderMap::new();
    for (name, value) in &query.headers {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) = header.ok_or_else(|| format!("invalid name or value of header {name:?}"))?;
        headers.insert(name, value);
    }
    if method == Method::POST {
        // Some servers, such as IIS, answer 411 to a POST without a length.
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    let request = |client: &reqwest::Client| client.request(method, url.clone()).headers(headers);
    let response = client.send(&url, credentials, query.timeout.unsigned_abs(), request).await?;
    response.check_status()?;
    let value = match &query.json_path {
        // Without requests, a server may leave the number out.
        Some(path) => parse_value(&json_path::select_number(&response.json()?, path).map_err(NoValue::without_data)?)?,
        None => match str::from_utf8(&response.body) {
            Ok(text) if text.trim().parse::<f64>().is_ok() => parse_value(text)?,
            _ => return Err(response.is_not("a number").into()),
        },
    };
    Ok(MeasuredValue { value, warnings: Vec::new() })
}
