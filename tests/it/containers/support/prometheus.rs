//! A real Prometheus in a pod.

use serde_json::json;

use super::cluster::Namespace;
use super::installation::Installation;

const POD: &str = "prometheus";

/// Starts a Prometheus that scrapes the agent's pods by their `prometheus.io` annotations, and
/// returns its address.
pub(crate) async fn start(site: &Installation) -> String {
    let home = &site.outside.home;
    let account = format!("--serviceaccount={}:{POD}", home.namespace);
    site.kubectl(&["create", "rolebinding", POD, "--clusterrole=view", &account]);
    let annotation = |name: &str| format!("__meta_kubernetes_pod_annotation_prometheus_io_{name}");
    let config = json!({"scrape_configs": [{
        "job_name": "pods",
        "scrape_interval": "1s",
        "kubernetes_sd_configs": [{"role": "pod", "namespaces": {"names": [site.namespace]}}],
        "relabel_configs": [
            {"source_labels": [annotation("scrape")], "regex": "true", "action": "keep"},
            {"source_labels": [annotation("path")], "regex": "(.+)", "target_label": "__metrics_path__"},
            {"source_labels": ["__meta_kubernetes_pod_ip", annotation("port")], "separator": ":", "target_label": "__address__"},
            {"source_labels": ["__meta_kubernetes_pod_name"], "target_label": "pod"},
        ],
    }]});
    let script = "cd /tmp && printenv CONFIG >prometheus.yml && exec prometheus";
    let container = json!({"command": ["sh", "-c", script], "env": [{"name": "CONFIG", "value": config.to_string()}]});
    home.serve(POD, &[9090], container).await;
    format!("http://{POD}.{}:9090", home.namespace)
}

/// Whether a query returns data now.
pub(crate) async fn returns_data(home: &Namespace, query: &str) -> bool {
    let answer = home.post(&format!("{POD}:9090"), "/api/v1/query", "query", query).await;
    !answer["data"]["result"].as_array().unwrap().is_empty()
}
