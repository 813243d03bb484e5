//! A running Envoy that gets its configuration from files, so that a change closes no connection.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::istio::EnvoyConfig;
use crate::control_plane::tool;
use crate::process::{self, Running};
use crate::until;

const TYPES: &str = "type.googleapis.com/envoy";

/// An Envoy. Dropping it ends it.
pub struct Envoy {
    _process: Running,
    files: ConfigFiles,
    /// The port for clients.
    pub port: u16,
    admin: String,
    http: reqwest::Client,
}

impl Envoy {
    pub fn start(config: &EnvoyConfig) -> Self {
        let directory = process::scratch("envoy");
        let (port, admin) = (process::free_port(), process::free_port());
        let mut files = ConfigFiles { directory: directory.clone(), version: 0 };
        files.write_clusters(config);
        files.write_routes(config);
        let bootstrap = directory.join("bootstrap.json");
        std::fs::write(&bootstrap, files.bootstrap(port, admin).to_string()).expect("a file");
        let bootstrap = bootstrap.to_str().expect("UTF-8");
        let arguments = ["-c", bootstrap, "--concurrency", "1", "--disable-hot-restart", "--log-level", "warning"];
        let arguments = arguments.map(str::to_owned);
        let mut process = Running::start(&tool("envoy"), &arguments, directory.join("envoy.log"));
        process::wait_for_port(port, &mut process);
        // The client wants a provider for TLS, although it does not use it. A second call has no
        // effect.
        crate::certificates::install_provider();
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let admin = format!("http://127.0.0.1:{admin}/stats?format=json&filter=version_text");
        Self { _process: process, files, port, admin, http }
    }

    /// Changes the configuration, and returns when Envoy follows it. Clusters exist before the
    /// routes to them, as in Istio.
    pub async fn apply(&mut self, config: &EnvoyConfig) {
        self.files.write_clusters(config);
        let clusters = config.clusters.keys().map(|name| format!("cluster.{name}"));
        self.until_loaded(clusters.chain(["cluster_manager.cds".into()]).collect()).await;
        self.files.write_routes(config);
        self.until_loaded(vec!["http.client.rds.client".into()]).await;
    }

    /// Waits until Envoy has read the newest version of these.
    async fn until_loaded(&self, names: Vec<String>) {
        let newest = Value::from(self.files.version.to_string());
        until("Envoy reads its configuration", || async {
            let answer = self.http.get(&self.admin).send().await.expect("Envoy runs").text().await.expect("an answer");
            let stats: Value = serde_json::from_str(&answer).expect("JSON");
            let stats = stats["stats"].as_array().expect("a list");
            let versions: BTreeMap<&str, &Value> =
                stats.iter().filter_map(|stat| Some((stat["name"].as_str()?, &stat["value"]))).collect();
            names.iter().all(|name| versions.get(format!("{name}.version_text").as_str()) == Some(&&newest))
        })
        .await;
    }
}

/// The files that Envoy watches.
struct ConfigFiles {
    directory: PathBuf,
    version: u64,
}

impl ConfigFiles {
    /// The configuration that never changes.
    fn bootstrap(&self, port: u16, admin: u16) -> Value {
        let router = json!({"@type": format!("{TYPES}.extensions.filters.http.router.v3.Router")});
        let connections = json!({
            "@type": format!("{TYPES}.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"),
            "stat_prefix": "client",
            "rds": {"route_config_name": "client", "config_source": self.source("routes")},
            "strip_any_host_port": true,
            "upgrade_configs": [{"upgrade_type": "websocket"}],
            "http_filters": [{"name": "router", "typed_config": router}],
        });
        let listener = json!({
            "name": "client",
            "address": address("127.0.0.1", port),
            "filter_chains": [{"filters": [{"name": "http", "typed_config": connections}]}],
        });
        json!({
            "node": {"id": "tests", "cluster": "tests"},
            "admin": {"address": address("127.0.0.1", admin)},
            "dynamic_resources": {"cds_config": self.source("clusters")},
            "static_resources": {"listeners": [listener]},
        })
    }

    fn write_clusters(&mut self, config: &EnvoyConfig) {
        self.version += 1;
        for (name, pods) in &config.endpoints {
            let pods: Vec<_> = pods
                .iter()
                .map(|pod| json!({"endpoint": {"address": address(&pod.ip().to_string(), pod.port())}}))
                .collect();
            let kind = "config.endpoint.v3.ClusterLoadAssignment";
            self.write(name, kind, [json!({"cluster_name": name, "endpoints": [{"lb_endpoints": pods}]})]);
        }
        let clusters = config.clusters.iter().map(|(name, cluster)| {
            let mut cluster = cluster.clone();
            cluster["eds_cluster_config"] = json!({"eds_config": self.source(name)});
            cluster
        });
        self.write("clusters", "config.cluster.v3.Cluster", clusters);
    }

    fn write_routes(&self, config: &EnvoyConfig) {
        let host = |(name, routes)| json!({"name": name, "domains": [name], "routes": routes});
        let hosts: Vec<_> = config.hosts.iter().map(host).collect();
        let routes = json!({"name": "client", "virtual_hosts": hosts});
        self.write("routes", "config.route.v3.RouteConfiguration", [routes]);
    }

    fn write(&self, name: &str, kind: &str, resources: impl IntoIterator<Item = Value>) {
        let resources = resources.into_iter().map(|mut resource| {
            resource["@type"] = format!("{TYPES}.{kind}").into();
            resource
        });
        let response = json!({"version_info": self.version.to_string(), "resources": resources.collect::<Vec<_>>()});
        // Envoy reads a file when it is replaced.
        let new = self.directory.join("new");
        std::fs::write(&new, response.to_string()).expect("a file");
        std::fs::rename(new, self.path(name)).expect("a file");
    }

    fn source(&self, name: &str) -> Value {
        json!({"resource_api_version": "V3", "path_config_source": {"path": self.path(name)}})
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.json"))
    }
}

fn address(ip: &str, port: u16) -> Value {
    json!({"socket_address": {"address": ip, "port_value": port}})
}
