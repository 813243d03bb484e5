//! `provider.web`: a number in the response of an HTTP endpoint.

use jiff::SignedDuration;
use serde_json::Value;

use super::{MetricProvider, MetricQuery, WebMethod, WebQuery};
use crate::api::analysis::provider_text::ProviderText;
use crate::api::reader::{SpecReader, text};

pub(super) const PROVIDER: MetricProvider = MetricProvider {
    name: "web",
    texts: &[("url", ProviderText::Url), ("jsonPath", ProviderText::JsonPath)],
    read: |reader, path, value| Some(MetricQuery::Web(read(reader, path, value))),
};

/// The default of `provider.web.timeout`.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// The longest timeout. A server that does not answer must not keep a connection for long.
const MAX_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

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
