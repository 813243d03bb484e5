//! `provider.web`: a number in the response of an HTTP endpoint.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{MetricProvider, MetricQuery};
use crate::analysis::conversation::http_template::strings_mut;
use crate::analysis::placeholders::{fill_known, only_argument};
use crate::analysis::provider_text::ProviderText;
use crate::reader::{SpecReader, text};
use serin_base::object::non_null;

pub const PROVIDER: MetricProvider = MetricProvider {
    name: "web",
    texts: &[("url", ProviderText::Url), ("jsonPath", ProviderText::JsonPath), ("totalPath", ProviderText::JsonPath)],
    read: |reader, path, value| Some(MetricQuery::Web(Box::new(read(reader, path, value)))),
};

/// The default of `provider.web.timeout`.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The longest timeout. A server that does not answer must not keep a connection for long.
const MAX_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The start of the analysis and the time of the measurement, in RFC 3339 and in Unix milliseconds.
pub const TIME_ARGUMENTS: [&str; 4] = ["since", "now", "sinceMs", "nowMs"];

/// `provider.web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebQuery {
    pub url: String,
    /// The request method.
    pub method: WebMethod,
    /// The request headers.
    pub headers: BTreeMap<String, String>,
    /// The parameters to add to the URL.
    pub params: BTreeMap<String, String>,
    pub body: Option<Value>,
    /// If set, the number is a mean of scores from 0 to 1.
    pub total: Option<WebTotal>,
    /// The path of the number in a JSON response. `None`: the response is the number.
    pub json_path: Option<String>,
    /// How long the request may take.
    pub timeout: SignedDuration,
}

/// Where the number of scores is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebTotal {
    pub path: String,
    /// The body of a second request. `None`: one response has both numbers.
    pub body: Option<Value>,
}

/// `provider.web.method`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum WebMethod {
    Get,
    Post,
}

impl fmt::Display for WebMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Get => "GET",
            Self::Post => "POST",
        })
    }
}

impl WebQuery {
    pub(super) fn texts_mut(&mut self) -> Vec<(ProviderText, &mut String)> {
        let mut texts = Vec::from_iter(self.headers.values_mut().map(|value| (ProviderText::HeaderValue, value)));
        texts.push((ProviderText::Url, &mut self.url));
        texts.extend(self.json_path.iter_mut().map(|path| (ProviderText::JsonPath, path)));
        let mut bodies = Vec::from_iter(&mut self.body);
        if let Some(WebTotal { path, body }) = &mut self.total {
            texts.push((ProviderText::JsonPath, path));
            bodies.extend(body);
        }
        let values = self.params.values_mut().chain(bodies.into_iter().flat_map(strings_mut));
        texts.extend(values.map(|value| (ProviderText::Name, value)));
        texts
    }

    /// All text that selects the mean, and the same for a count with its own request.
    pub(super) fn sample_texts(&self) -> Vec<(&'static str, String)> {
        let Some(total) = &self.total else { return Vec::new() };
        let text = |body, path: Option<&String>| json!([self.url, self.params, self.headers, body, path]).to_string();
        let mut texts = vec![("web", text(&self.body, self.json_path.as_ref()))];
        if total.body.is_some() {
            texts.push(("web.totalBody", text(&total.body, Some(&total.path))));
        }
        texts
    }

    /// The query with the values of the [`TIME_ARGUMENTS`].
    pub(super) fn at(&self, since: Timestamp, now: Timestamp) -> Self {
        let values = [
            format!("{since:.3}"),
            format!("{now:.3}"),
            since.as_millisecond().to_string(),
            now.as_millisecond().to_string(),
        ];
        let times = BTreeMap::from_iter(TIME_ARGUMENTS.into_iter().zip(values));
        let mut query = self.clone();
        let total_body = query.total.iter_mut().flat_map(|total| &mut total.body);
        for body in query.body.iter_mut().chain(total_body) {
            fill_numbers(body, &times);
        }
        for (_, text) in query.texts_mut() {
            *text = fill_known(text, |name| times.get(name).map(String::as_str));
        }
        query
    }
}

/// Replaces each string that is only a placeholder for milliseconds with that number.
fn fill_numbers(value: &mut Value, times: &BTreeMap<&str, String>) {
    match value {
        Value::String(text) => {
            if let Some(number) = only_argument(text).and_then(|name| times.get(name)?.parse::<i64>().ok()) {
                *value = number.into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| fill_numbers(item, times)),
        Value::Object(fields) => fields.values_mut().for_each(|field| fill_numbers(field, times)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn string_map(value: &Value) -> BTreeMap<String, String> {
    let entries = value.as_object().into_iter().flatten();
    entries.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect()
}

fn read(reader: &mut SpecReader, path: &str, value: &Value) -> WebQuery {
    let methods = [WebMethod::Get, WebMethod::Post].map(|method| (method.to_string(), method));
    let methods = methods.each_ref().map(|(name, method)| (name.as_str(), *method));
    let headers = string_map(&value["headers"]);
    if let Some(name) = headers.keys().find(|name| name.eq_ignore_ascii_case("host")) {
        // Another server behind the same address could get the credentials.
        reader.error(format!("{path}.headers.{name}"), "must not be set; write the host in `url`");
    }
    for (field, needed) in [("totalPath", "jsonPath"), ("totalBody", "totalPath")] {
        if !value[field].is_null() && value[needed].as_str().is_none_or(str::is_empty) {
            reader.error(format!("{path}.{field}"), format!("needs `{needed}`"));
        }
    }
    for field in ["body", "totalBody"] {
        if !value[field].is_null() && value["method"] != "POST" {
            reader.error(format!("{path}.{field}"), "needs `method: POST`");
        }
    }
    let timeout = value.get("timeout").and_then(Value::as_i64).filter(|seconds| *seconds > 0);
    WebQuery {
        url: reader.url(path, value, "/url"),
        method: reader.choice(format!("{path}.method"), value.get("method"), &methods).unwrap_or(WebMethod::Get),
        headers,
        params: string_map(&value["params"]),
        body: non_null(value, "/body").cloned(),
        total: text(value, "/totalPath").map(|path| WebTotal { path, body: non_null(value, "/totalBody").cloned() }),
        json_path: text(value, "/jsonPath"),
        timeout: timeout.map_or(DEFAULT_TIMEOUT, SignedDuration::from_secs).min(MAX_TIMEOUT),
    }
}
