//! What `serin init` reads from Prometheus.

use serde_json::Value;

use super::{HttpMetricSource, prometheus};

impl HttpMetricSource {
    /// The labels of each series that a query returns.
    pub async fn series(&self, address: &str, query: &str) -> Result<Vec<Value>, String> {
        let answer = prometheus::ask(&self.client, address, query, None).await?;
        let all = answer["data"]["result"].as_array().ok_or("the response is not one of Prometheus")?;
        Ok(all.iter().map(|series| series["metric"].clone()).collect())
    }
}
