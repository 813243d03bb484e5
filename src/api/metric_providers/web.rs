//! `provider.web`: a number in the response of an HTTP endpoint.

use std::collections::BTreeMap;
use std::fmt;

use jiff::SignedDuration;
use serde_json::Value;

use super::{MetricProvider, MetricQuery};
use crate::api::agent_runtime::{SpecReader, text};
use crate::api::provider_text::ProviderText;

pub(super) const PROVIDER: MetricProvider = MetricProvider {
    name: "web",
    texts: &[("url", ProviderText::Url), ("jsonPath", ProviderText::JsonPath)],
    read: |reader, path, value| Some(MetricQuery::Web(read(reader, path, value))),
};

/// `provider.web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebQuery {
    /// The URL.
    pub url: String,
    /// The request method.
    pub method: WebMethod,
    /// The request headers.
    pub headers: BTreeMap<String, String>,
    /// The path of the number in a JSON response. `None`: the response is the number.
    pub json_path: Option<String>,
    /// How long the request may take.
    pub timeout: SignedDuration,
}

/// `provider.web.method`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum WebMethod {
    Get,
    Post,
}

/// The default of `provider.web.timeout`.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The longest timeout. A server that does not answer must not keep a connection for long.
const MAX_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

impl fmt::Display for WebMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Get => "GET",
            Self::Post => "POST",
        })
    }
}

fn read(reader: &mut SpecReader, path: &str, value: &Value) -> WebQuery {
    let methods = [WebMethod::Get, WebMethod::Post].map(|method| (method.to_string(), method));
    let methods = methods.each_ref().map(|(name, method)| (name.as_str(), *method));
    let headers = value.get("headers").and_then(Value::as_object).into_iter().flatten();
    if let Some((name, _)) = headers.clone().find(|(name, _)| name.eq_ignore_ascii_case("host")) {
        // Another server behind the same address could get the credentials.
        reader.error(format!("{path}.headers.{name}"), "must not be set; write the host in `url`");
    }
    let timeout = value.get("timeout").and_then(Value::as_i64).filter(|seconds| *seconds > 0);
    WebQuery {
        url: reader.url(path, value, "/url"),
        method: reader.choice(format!("{path}.method"), value.get("method"), &methods).unwrap_or(WebMethod::Get),
        headers: headers.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect(),
        json_path: text(value, "/jsonPath"),
        timeout: timeout.map_or(DEFAULT_TIMEOUT, SignedDuration::from_secs).min(MAX_TIMEOUT),
    }
}
