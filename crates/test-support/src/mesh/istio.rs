//! Translates routing objects into the configuration of a sidecar or a gateway, as Istio does.
//! `istio_examples.yaml` shows the results.
//!
//! Unlike Istio, the sidecar never repeats a request, so that tests notice each lost one. A field
//! that the translator does not know is an error.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The proxy that gets the configuration.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Caller {
    /// `None`: that of the Service.
    pub namespace: Option<String>,
    /// The name of its Gateway. `None`: it is a sidecar.
    pub gateway: Option<String>,
}

/// The objects that decide where the requests of a caller go, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RoutingObjects {
    pub caller: Caller,
    pub services: Vec<Value>,
    pub virtual_services: Vec<Value>,
    pub destination_rules: Vec<Value>,
}

/// A pod that can serve requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadyPod {
    pub labels: Labels,
    pub address: SocketAddr,
}

pub type Labels = BTreeMap<String, String>;

/// What an Envoy gets from Istio.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EnvoyConfig {
    /// Clusters by name.
    pub(crate) clusters: BTreeMap<String, Value>,
    /// The pods of each cluster.
    pub(crate) endpoints: BTreeMap<String, Vec<SocketAddr>>,
    /// The virtual hosts by domain.
    pub(crate) hosts: BTreeMap<String, Vec<Value>>,
}

/// The pods of each cluster, and the weights.
impl fmt::Display for EnvoyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (cluster, pods) in &self.endpoints {
            write!(f, "{cluster} has {} pods, ", pods.len())?;
        }
        for weighted in self
            .hosts
            .values()
            .flatten()
            .filter_map(|route| route.pointer("/route/weighted_clusters/clusters")?.as_array())
            .flatten()
        {
            write!(f, "{} gets {}, ", weighted["name"], weighted["weight"])?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
struct Parsed<Spec> {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    namespace: String,
}

#[derive(Deserialize)]
struct Service {
    selector: Labels,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct VirtualService {
    hosts: Vec<String>,
    #[serde(default)]
    gateways: Vec<String>,
    http: Vec<HttpRoute>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct HttpRoute {
    #[serde(default, rename = "name")]
    _name: Value,
    #[serde(default)]
    r#match: Vec<RequestMatch>,
    route: Vec<WeightedDestination>,
    #[serde(default)]
    headers: Headers,
}

/// All parts have to match.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct RequestMatch {
    uri: Option<StringMatch>,
    headers: BTreeMap<String, HeaderMatch>,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum HeaderMatch {
    Value(StringMatch),
    IsPresent {},
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum StringMatch {
    Exact(String),
    Prefix(String),
    Regex(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct WeightedDestination {
    destination: Destination,
    weight: Option<u32>,
    #[serde(default)]
    headers: Headers,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Destination {
    host: String,
    subset: Option<String>,
    /// Pods have the same server on all ports.
    #[serde(default, rename = "port")]
    _port: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Headers {
    request: HeaderChanges,
    response: HeaderChanges,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct HeaderChanges {
    set: BTreeMap<String, String>,
    add: BTreeMap<String, String>,
    remove: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct DestinationRule {
    host: String,
    #[serde(default)]
    subsets: Vec<Subset>,
    traffic_policy: Option<TrafficPolicy>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Subset {
    name: String,
    #[serde(default)]
    labels: Labels,
    traffic_policy: Option<TrafficPolicy>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct TrafficPolicy {
    load_balancer: Option<LoadBalancer>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct LoadBalancer {
    consistent_hash: Option<ConsistentHash>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ConsistentHash {
    http_header_name: String,
}

/// The configuration for these objects and pods.
pub fn translate(objects: &RoutingObjects, pods: &[ReadyPod]) -> EnvoyConfig {
    let rules = Vec::from_iter(parse::<DestinationRule>(&objects.destination_rules));
    let mut translation = Translation { config: EnvoyConfig::default(), hash_headers: BTreeMap::new(), pods };

    for (service, spec) in parse::<Service>(&objects.services) {
        let host = service.host(&service.name);
        let namespaces = objects.caller.namespace.iter().chain([&service.namespace]);
        let chosen =
            namespaces.map(|namespace| most_specific(&rules, namespace, &host)).find(|found| !found.is_empty());
        let rules = || chosen.iter().flatten();
        let policy = rules().find_map(|rule| rule.traffic_policy.clone());
        translation.add_cluster(cluster(&host, None), &spec.selector, policy.as_ref());
        // The oldest subset of a name is added last, and stays.
        for subset in rules().rev().flat_map(|rule| &rule.subsets) {
            let labels = spec.selector.clone().into_iter().chain(subset.labels.clone()).collect();
            let policy = subset.traffic_policy.as_ref().or(policy.as_ref());
            translation.add_cluster(cluster(&host, Some(&subset.name)), &labels, policy);
        }
    }
    for (object, spec) in parse::<VirtualService>(&objects.virtual_services) {
        // Without gateways, the routes are for all sidecars.
        let gateways = if spec.gateways.is_empty() { vec!["mesh".to_owned()] } else { spec.gateways };
        if !gateways.iter().any(|gateway| gateway == objects.caller.gateway.as_deref().unwrap_or("mesh")) {
            continue;
        }
        let routes: Vec<Value> = spec.http.iter().flat_map(|route| translation.routes(&object, route)).collect();
        for host in &spec.hosts {
            translation.config.hosts.entry(object.host(host)).or_insert_with(|| routes.clone());
        }
    }
    if objects.caller.gateway.is_some() {
        return translation.config;
    }
    for (service, _) in parse::<Service>(&objects.services) {
        let destination = Destination { host: service.name.clone(), subset: None, _port: Value::Null };
        let destination = WeightedDestination { destination, weight: None, headers: Headers::default() };
        let route =
            HttpRoute { _name: Value::Null, r#match: vec![], route: vec![destination], headers: Headers::default() };
        let routes = translation.routes(&service, &route);
        translation.config.hosts.entry(service.host(&service.name)).or_insert(routes);
    }
    translation.config
}

/// The rules in a namespace for `host` itself, or else those for the longest matching wildcard.
fn most_specific<'a>(
    rules: &'a [(Metadata, DestinationRule)],
    namespace: &str,
    host: &str,
) -> Vec<&'a DestinationRule> {
    let mut by_length = BTreeMap::<usize, Vec<_>>::new();
    for (metadata, rule) in rules.iter().filter(|(metadata, _)| metadata.namespace == namespace) {
        if metadata.host(&rule.host) == host {
            by_length.entry(usize::MAX).or_default().push(rule);
        } else if rule.host.strip_prefix('*').is_some_and(|suffix| host.ends_with(suffix)) {
            by_length.entry(rule.host.len()).or_default().push(rule);
        }
    }
    by_length.into_values().next_back().unwrap_or_default()
}

fn parse<'a, Spec: serde::de::DeserializeOwned + 'a>(
    objects: &'a [Value],
) -> impl Iterator<Item = (Metadata, Spec)> + 'a {
    objects.iter().map(|object| {
        let parsed = Parsed::deserialize(object).unwrap_or_else(|error| panic!("{error} in {object:#}"));
        (parsed.metadata, parsed.spec)
    })
}

impl Metadata {
    /// The full name of a host that the object refers to.
    fn host(&self, name: &str) -> String {
        let is_short = !name.contains(['.', '*']);
        if is_short { format!("{name}.{}.svc.cluster.local", self.namespace) } else { name.to_owned() }
    }
}

fn cluster(host: &str, subset: Option<&str>) -> String {
    subset.map_or_else(|| host.to_owned(), |subset| format!("{subset}|{host}"))
}

struct Translation<'a> {
    config: EnvoyConfig,
    /// The header that chooses the pod, by cluster.
    hash_headers: BTreeMap<String, String>,
    pods: &'a [ReadyPod],
}

impl Translation<'_> {
    fn add_cluster(&mut self, name: String, labels: &Labels, policy: Option<&TrafficPolicy>) {
        let hash = policy.and_then(|policy| policy.load_balancer.as_ref()?.consistent_hash.as_ref());
        let balancer = if hash.is_some() { "RING_HASH" } else { "LEAST_REQUEST" };
        let cluster = json!({"name": name, "type": "EDS", "connect_timeout": "10s", "lb_policy": balancer});
        self.config.clusters.insert(name.clone(), cluster);
        let is_selected = |pod: &&ReadyPod| labels.iter().all(|(name, value)| pod.labels.get(name) == Some(value));
        let pods = self.pods.iter().filter(is_selected).map(|pod| pod.address).collect();
        self.config.endpoints.insert(name.clone(), pods);
        self.hash_headers.extend(hash.map(|hash| (name, hash.http_header_name.clone())));
    }

    /// One route for each match, because Envoy has no alternatives in a match.
    fn routes(&self, object: &Metadata, route: &HttpRoute) -> Vec<Value> {
        let cluster =
            |it: &WeightedDestination| cluster(&object.host(&it.destination.host), it.destination.subset.as_deref());
        let weighted = route.route.iter().map(|destination| {
            // Only a single destination may have no weight.
            let weight = destination.weight.unwrap_or(if route.route.len() == 1 { 100 } else { 0 });
            let mut weighted = destination.headers.changes();
            weighted.insert("name".into(), cluster(destination).into());
            weighted.insert("weight".into(), weight.into());
            weighted
        });
        let weighted: Vec<_> = weighted.collect();
        let hash_headers = route.route.iter().filter_map(|destination| self.hash_headers.get(&cluster(destination)));
        let hash_policy: Vec<_> = hash_headers.map(|name| json!({"header": {"header_name": name}})).collect();
        let anything = [RequestMatch::default()];
        let matches = if route.r#match.is_empty() { &anything[..] } else { &route.r#match };
        let translate = |request: &RequestMatch| {
            let mut translated = route.headers.changes();
            translated.insert("match".into(), request.translate());
            let action =
                json!({"weighted_clusters": {"clusters": weighted}, "hash_policy": hash_policy, "timeout": "0s"});
            translated.insert("route".into(), action);
            translated.into()
        };
        matches.iter().map(translate).collect()
    }
}

impl RequestMatch {
    fn translate(&self) -> Value {
        let headers = self.headers.iter().map(|(name, value)| match value {
            HeaderMatch::Value(value) => json!({"name": name, "string_match": value.translate("exact")}),
            HeaderMatch::IsPresent {} => json!({"name": name, "present_match": true}),
        });
        let mut translated = match &self.uri {
            Some(uri) => uri.translate("path"),
            None => json!({"prefix": "/"}),
        };
        translated["headers"] = headers.collect();
        translated
    }
}

impl StringMatch {
    /// `exact` is Envoy's name of an exact match.
    fn translate(&self, exact: &str) -> Value {
        match self {
            Self::Exact(text) => json!({exact: text}),
            Self::Prefix(text) => json!({"prefix": text}),
            Self::Regex(text) => json!({"safe_regex": {"regex": text}}),
        }
    }
}

impl Headers {
    /// The fields of a route or of a destination that change headers.
    fn changes(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        for (side, changes) in [("request", &self.request), ("response", &self.response)] {
            let change = |action: &'static str| move |(name, value): (&String, &String)| json!({"header": {"key": name, "value": value}, "append_action": action});
            let set = changes.set.iter().map(change("OVERWRITE_IF_EXISTS_OR_ADD"));
            let add = changes.add.iter().map(change("APPEND_IF_EXISTS_OR_ADD"));
            fields.insert(format!("{side}_headers_to_add"), set.chain(add).collect());
            fields.insert(format!("{side}_headers_to_remove"), json!(changes.remove));
        }
        fields
    }
}
