//! `provider.prometheus`: an instant query, or the ratio of two.

use serde_json::Value;

use super::query::RANGE_VARIABLE;
use super::{MetricProvider, MetricQuery};
use crate::analysis::provider_text::ProviderText;
use crate::reader::SpecReader;
use serin_base::object::non_null;

pub const PROVIDER: MetricProvider = MetricProvider {
    name: "prometheus",
    texts: &[("address", ProviderText::Url), ("query", ProviderText::Query), ("totalQuery", ProviderText::Query)],
    read: |reader, path, value| Some(read(reader, path, value)),
};

fn read(reader: &mut SpecReader, path: &str, value: &Value) -> MetricQuery {
    let (address, query) = (reader.url(path, value, "/address"), reader.name(path, value, "/query"));
    if non_null(value, "/totalQuery").is_none() {
        return MetricQuery::Prometheus { address, query };
    }
    let total = reader.name(path, value, "/totalQuery");
    for (field, _) in [("query", &query), ("totalQuery", &total)].iter().filter(|it| !it.1.contains(RANGE_VARIABLE)) {
        let example = format!("sum(increase(requests_total[{RANGE_VARIABLE}]))");
        reader.error(format!("{path}.{field}"), format!("must count since the start of the analysis, as in {example}"));
    }
    MetricQuery::PrometheusShare { address, events: query, total }
}
