//! Counts the open connections of pods, from the metrics of their facades.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, Request, Url};
use tokio::time::timeout;

use super::HttpMetricSource;
use super::access::pod_address;
use super::client::{HttpClient, read};
use super::port_forward::{ForwardedPort, LastFault, OPEN_TIMEOUT};
use serin_api::names::{METRICS_PATH_ANNOTATION, METRICS_PORT_ANNOTATION, STANDALONE_LABEL};
use serin_base::ids::MetricValue;
use serin_base::object::Object;
use serin_measurement::request::MeasuredValue;

/// The metric of a facade: its open connections.
const METRIC: &str = "omnia_agent_connections_active";

/// How long a pod may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The address of the metrics with the open connections of a pod. `None` if the pod is not running,
/// or has no metrics.
fn metrics_address(pod: &Object) -> Option<String> {
    let address = pod_address(pod)?;
    if pod.label(STANDALONE_LABEL.0).is_some() {
        let port = pod.annotation(METRICS_PORT_ANNOTATION)?.parse().ok()?;
        // Any other start could change the host.
        let path = pod.annotation(METRICS_PATH_ANNOTATION).filter(|path| path.starts_with('/'))?;
        return Some(format!("{}{path}", SocketAddr::new(address, port)));
    }
    let containers = pod.at("/spec/containers")?.as_array()?;
    let facade = containers.iter().find(|container| container["name"] == "facade")?;
    let port = facade["ports"].as_array()?.iter().find(|port| port["name"] == "metrics")?;
    Some(SocketAddr::new(address, port["containerPort"].as_u64()?.try_into().ok()?).to_string())
}

/// The sum for all pods. Connects through port forwarding if the `source` uses it.
pub(super) async fn of_pods(source: &HttpMetricSource, pods: &[Arc<Object>]) -> Result<MeasuredValue, String> {
    let mut counts = Vec::new();
    for pod in pods {
        let Some(address) = metrics_address(pod) else { continue };
        counts.push(async move {
            let url = metrics_url(&address)?;
            let port = url.port_or_known_default().unwrap_or_default();
            count_at(&source.client, &url, ForwardedPort::of(source.forwarder.as_ref(), pod, port)).await
        });
    }
    sum(join_all(counts).await)
}

fn metrics_url(address: &str) -> Result<Url, String> {
    let path = if address.contains('/') { "" } else { "/metrics" };
    Url::parse(&format!("http://{address}{path}")).map_err(|error| format!("{address}: {error}"))
}

async fn count_at(client: &HttpClient, url: &Url, forwarded: Option<ForwardedPort>) -> Result<f64, String> {
    let response = match forwarded {
        Some(port) => {
            let request = Request::new(Method::GET, url.clone());
            let response = async { read(port.execute(request, &LastFault::default()).await?).await };
            timeout(OPEN_TIMEOUT + TIMEOUT, response).await.map_err(|_| format!("request to {url} timed out"))??
        }
        None => client.send(url, None, TIMEOUT, |client| client.get(url.clone())).await?,
    };
    response.check_status()?;
    Ok(open_connections(&String::from_utf8_lossy(&response.body)))
}

fn sum(results: Vec<Result<f64, String>>) -> Result<MeasuredValue, String> {
    let (counts, errors): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    // An error would end the wait for all pods, so pods without an answer are left out.
    if let (true, Some(error)) = (counts.is_empty(), errors.into_iter().next()) {
        error?;
    }
    let total: f64 = counts.into_iter().flatten().sum();
    let value = MetricValue::new(total).ok_or_else(|| format!("invalid value of {METRIC}"))?;
    Ok(MeasuredValue { value, warnings: Vec::new() })
}

/// The open connections that the metrics of a facade tell, in the text format of Prometheus.
pub fn open_connections(metrics: &str) -> f64 {
    let samples = metrics.lines().filter_map(|line| line.strip_prefix(METRIC));
    let samples = samples.filter(|rest| rest.starts_with(['{', ' ']));
    // A value may be followed by its time.
    samples.filter_map(|rest| rest.rsplit('}').next()?.split_whitespace().next()?.parse::<f64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::{Kind, ObjectKey};

    #[test]
    fn the_metrics_of_a_standalone_pod_are_where_its_annotations_say() {
        let address = |path: &str| {
            let mut pod = Object::bare(&ObjectKey::new(Kind::POD, "prod", "support-1"));
            pod.set(&["status"], serde_json::json!({"phase": "Running", "podIP": "127.0.0.7"}));
            pod.set(&["metadata", "labels", STANDALONE_LABEL.0], STANDALONE_LABEL.1);
            pod.set(&["metadata", "annotations", METRICS_PORT_ANNOTATION], "9090");
            pod.set(&["metadata", "annotations", METRICS_PATH_ANNOTATION], path);
            metrics_address(&pod)
        };
        assert_eq!(address("/stats").as_deref(), Some("127.0.0.7:9090/stats"));
        assert_eq!(address("@example.com/"), None);
    }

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
