//! Counts the open connections of pods, from the metrics of their facades.

use std::time::Duration;

use futures::future::join_all;
use reqwest::Url;

use super::client::HttpClient;
use crate::ids::MetricValue;
use crate::rollout::MeasuredValue;

/// The metric of a facade: its open connections.
const METRIC: &str = "omnia_agent_connections_active";

/// How long a pod may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The sum for all pods. `pods` has the address of each metrics port, such as `10.0.0.7:8081`.
/// A path may follow; the default is `/metrics`.
pub(super) async fn count(client: &HttpClient, pods: &[String]) -> Result<MeasuredValue, String> {
    let counts = pods.iter().map(|pod| async move {
        let path = if pod.contains('/') { "" } else { "/metrics" };
        let url = Url::parse(&format!("http://{pod}{path}")).map_err(|error| format!("{pod}: {error}"))?;
        let response = client.send(&url, None, TIMEOUT, |client| client.get(url.clone())).await?;
        response.check_status()?;
        Ok::<f64, String>(open_connections(&String::from_utf8_lossy(&response.body)))
    });
    let (counts, errors): (Vec<_>, Vec<_>) = join_all(counts).await.into_iter().partition(Result::is_ok);
    // An error would end the wait for all pods, so pods without an answer are left out.
    if let (true, Some(error)) = (counts.is_empty(), errors.into_iter().next()) {
        error?;
    }
    let total: f64 = counts.into_iter().flatten().sum();
    let value = MetricValue::new(total).ok_or_else(|| format!("invalid value of {METRIC}"))?;
    Ok(MeasuredValue { value, warnings: Vec::new() })
}

/// The open connections that the metrics of a facade tell, in the text format of Prometheus.
pub(crate) fn open_connections(metrics: &str) -> f64 {
    let samples = metrics.lines().filter_map(|line| line.strip_prefix(METRIC));
    let samples = samples.filter(|rest| rest.starts_with(['{', ' ']));
    // A value may be followed by its time.
    samples.filter_map(|rest| rest.rsplit('}').next()?.split_whitespace().next()?.parse::<f64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_samples_of_the_metric_count() {
        let metrics = "# TYPE omnia_agent_connections_active gauge\n\
             omnia_agent_connections_active{agent=\"a } b\",namespace=\"n\"} 3\n\
             omnia_agent_connections_active{agent=\"c\"} 2 1700000000000\n\
             omnia_agent_connections_active_total 100\n\
             omnia_agent_connections_active 1\n";
        assert_eq!(open_connections(metrics), 6.0);
        assert_eq!(open_connections(""), 0.0);
    }
}
