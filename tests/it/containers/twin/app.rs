//! One installation of the chart. The commands block, so that each twin can get them in a thread.

use std::path::PathBuf;

use serde_json::json;

use crate::containers::support::cluster;
use serin_test_support::site::{AGENT, CANDIDATE};

pub(super) struct App {
    pub(super) namespace: String,
    chart: PathBuf,
    /// The only value in which the twins' Deployments differ.
    pub(super) replicas: u32,
    /// Empty until the Service exists. A rebuilt Service keeps it, so DNS caches do not matter.
    cluster_ip: String,
}

impl App {
    pub(super) fn install(namespace: &str, chart: PathBuf, key: &str) -> Self {
        let mut app = Self { namespace: namespace.to_owned(), chart, replicas: 1, cluster_ip: String::new() };
        app.deploy(key);
        app.cluster_ip = app.kubectl(&["get", "service", AGENT, "--output=jsonpath={.spec.clusterIP}"]);
        app
    }

    /// The address of its Service.
    pub(super) fn address(&self) -> String {
        format!("{}:8080", self.cluster_ip)
    }

    pub(super) fn kubectl(&self, arguments: &[&str]) -> String {
        cluster::run("kubectl", &[&["--namespace", &self.namespace], arguments].concat(), "")
    }

    pub(super) fn helm(&self, arguments: &[&str]) -> String {
        cluster::run("helm", &[arguments, &["--namespace", &self.namespace, "--force-conflicts"]].concat(), "")
    }

    pub(super) fn deploy(&self, key: &str) -> String {
        let chart = self.chart.display().to_string();
        let values = format!("--set=replicas={},key={key},clusterIP={}", self.replicas, self.cluster_ip);
        // Without validation, Helm does not have to parse the cluster's OpenAPI schema.
        self.helm(&[
            "upgrade",
            "--install",
            "--create-namespace",
            "--disable-openapi-validation",
            AGENT,
            &chart,
            &values,
        ])
    }

    /// Evicts the oldest plain or stable pod, as a drain does.
    pub(super) fn evict(&self) -> String {
        let oldest_first = "--sort-by=.metadata.creationTimestamp";
        let names = self.kubectl(&["get", "pods", oldest_first, "--output=jsonpath={.items[*].metadata.name}"]);
        let pod = names.split(' ').find(|name| !name.starts_with(CANDIDATE)).unwrap();
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction", self.namespace);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        cluster::run("kubectl", &["create", "--raw", &path, "--filename=-"], &eviction.to_string())
    }
}
