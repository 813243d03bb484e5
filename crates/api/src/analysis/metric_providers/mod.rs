//! `provider` of a metric. A provider translates its fields into a [`MetricQuery`], and `measure`
//! sends that query, with the credentials and limits that all providers share.
//!
//! To add a provider:
//!
//! 1. Add a file here with a [`MetricProvider`], and list it in [`PROVIDERS`]. A service with its
//!    own API becomes a [`web::WebQuery`]: a request, and the JSONPath of the number. API keys come
//!    from the fields `header.<name>` of the template's Secret.
//! 2. Add its fields to `rolloutanalyses.yaml`, marked as `apply/added_fields.rs` describes.
//! 3. If the request contains a time, write a variable in its place, and replace that in
//!    [`MetricQuery::at`].

pub mod prometheus;
mod query;
pub mod web;

use serde_json::Value;

use crate::analysis::conversation::ConversationQuery;
use crate::analysis::provider_text::ProviderText;
use crate::reader::SpecReader;
use serin_base::object::Object;

pub use query::MetricQuery;

/// If a metric sets several providers, the first in this list is used.
pub const PROVIDERS: &[MetricProvider] = &[prometheus::PROVIDER, web::PROVIDER, ARENA_EVAL, CONVERSATION];

/// One field of `provider`.
pub struct MetricProvider {
    pub name: &'static str,
    /// The fields in which `serin check` checks syntax and placeholders, besides `headers`.
    pub texts: &'static [(&'static str, ProviderText)],
    /// Reads the value of the field, which is at the given path.
    pub(super) read: fn(&mut SpecReader, &str, &Value) -> Option<MetricQuery>,
}

const ARENA_EVAL: MetricProvider = MetricProvider {
    name: "arenaEval",
    texts: &[("evalDef", ProviderText::Name)],
    read: |reader, path, value| Some(MetricQuery::ArenaEval { evaluation: reader.name(path, value, "/evalDef") }),
};

const CONVERSATION: MetricProvider = MetricProvider {
    name: "conversation",
    texts: &[],
    read: |reader, path, value| Some(MetricQuery::Conversation(Box::new(reader.conversation(path, value)?))),
};

impl ConversationQuery {
    /// Whether a RolloutAnalysis has a metric with this provider. Faster than reading all of it.
    pub fn is_in(template: &Object) -> bool {
        let is_used =
            |provider: &Value| MetricProvider::of(provider).is_some_and(|used| used.name == CONVERSATION.name);
        let metrics = template.at("/spec/metrics").and_then(Value::as_array);
        metrics.into_iter().flatten().any(|metric| is_used(&metric["provider"]))
    }
}

impl MetricProvider {
    /// The provider that the field `provider` selects.
    pub(super) fn of(provider: &Value) -> Option<&'static Self> {
        PROVIDERS.iter().find(|known| !provider[known.name].is_null())
    }
}

impl SpecReader {
    /// `provider` of a metric.
    pub(super) fn query(&mut self, path: &str, value: &Value) -> Option<MetricQuery> {
        let Some(MetricProvider { name, read, .. }) = MetricProvider::of(value) else {
            let names: Vec<&str> = PROVIDERS.iter().map(|provider| provider.name).collect();
            self.error(path, format!("must set one of {}", names.join(", ")));
            return None;
        };
        read(self, &format!("{path}.{name}"), &value[name])
    }

    /// A URL, which can start with a placeholder.
    fn url(&mut self, path: &str, value: &Value, pointer: &str) -> String {
        let url = self.name(path, value, pointer);
        let starts = ["http://", "https://", "{{"];
        if !url.is_empty() && !starts.iter().any(|start| url.to_ascii_lowercase().starts_with(start)) {
            self.error(format!("{path}{}", pointer.replace('/', ".")), "must start with http:// or https://");
        }
        url
    }
}
