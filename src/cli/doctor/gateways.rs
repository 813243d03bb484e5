//! Whether the gateways of the agents have the optional features that their routes need.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::report::DoctorCheck;
use serin_api::routing::gateway::{FIELD, GatewaySpec, SplitForm, TIMEOUT, items};
use serin_base::chain::Chain;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader;

const CHECK: &str = "gateway";

/// A name in `status.supportedFeatures` of a GatewayClass, and what to do without the feature.
type Feature = (&'static str, &'static str);

const BACKEND_FILTERS: Feature =
    ("HTTPRouteBackendRequestHeaderModification", "set trafficRouting.gateway.backendFilters to false");
const REQUEST_TIMEOUT: Feature = ("HTTPRouteRequestTimeout", "remove trafficRouting.gateway.timeout");

/// One check for each Gateway and each feature that an agent needs of it.
pub(super) async fn check(cluster: &dyn ClusterReader, agents: &[Arc<Object>]) -> Vec<DoctorCheck> {
    let (mut checks, mut seen) = (Vec::new(), BTreeSet::new());
    for agent in agents {
        let needs = [
            (BACKEND_FILTERS, SplitForm::of_agent(agent).has_backend_filters),
            (REQUEST_TIMEOUT, agent.at(TIMEOUT).is_some()),
        ];
        for gateway in gateways_of(cluster, agent).await {
            for (feature, _) in needs.into_iter().filter(|(_, is_needed)| *is_needed) {
                if seen.insert((gateway.clone(), feature)) {
                    checks.push(judge(agent, &gateway, feature, class_of(cluster, &gateway).await));
                }
            }
        }
    }
    checks.dedup();
    checks
}

fn kind(name: &'static str) -> Kind {
    Kind { kind: name.into(), ..Kind::HTTP_ROUTE }
}

/// The Gateways of an agent. Ignores a route that cannot be read, because the status of the agent
/// reports it.
async fn gateways_of(cluster: &dyn ClusterReader, agent: &Object) -> Vec<ObjectKey> {
    let Some(GatewaySpec { routing, mut parents, .. }) = agent.at(FIELD).map(GatewaySpec::read) else {
        return Vec::new();
    };
    if let Some(name) = routing.http_route
        && let Ok(Some(route)) = cluster.get(&ObjectKey::new(Kind::HTTP_ROUTE, agent.namespace(), name)).await
    {
        parents = items(&route.spec()["parentRefs"]).to_vec();
    }
    let key = |parent: &Value| {
        let namespace = parent["namespace"].as_str().unwrap_or(agent.namespace());
        Some(ObjectKey::new(kind("Gateway"), namespace, parent["name"].as_str()?))
    };
    parents
        .iter()
        .filter(|parent| parent["kind"].as_str().is_none_or(|kind| kind == "Gateway"))
        .filter_map(key)
        .collect()
}

async fn class_of(cluster: &dyn ClusterReader, gateway: &ObjectKey) -> Result<Arc<Object>, String> {
    let get = async |key: &ObjectKey| {
        cluster.get(key).await.map_err(|error| Chain(&error).to_string())?.ok_or_else(|| format!("{key} not found"))
    };
    let gateway = get(gateway).await?;
    get(&ObjectKey::new(kind("GatewayClass"), "", gateway.text("/spec/gatewayClassName").unwrap_or_default())).await
}

fn judge(
    agent: &Object,
    gateway: &ObjectKey,
    (feature, hint): Feature,
    class: Result<Arc<Object>, String>,
) -> DoctorCheck {
    let unknown = |why| {
        let hint = format!("if its documentation does not list {feature}, {hint}");
        DoctorCheck::unknown(CHECK, format!("cannot tell the features of {gateway}: {why}"), hint)
    };
    let class = match class {
        Ok(class) => class,
        Err(why) => return unknown(why),
    };
    match class.at("/status/supportedFeatures").map(items).unwrap_or_default() {
        [] => unknown(format!("{} lists none", class.key())),
        // Before Gateway API 1.2, the items are the names.
        features if features.iter().any(|it| it["name"] == feature || it == feature) => {
            DoctorCheck::ok(CHECK, format!("{gateway} has {feature}"))
        }
        _ => DoctorCheck::failed(CHECK, format!("{gateway} lacks {feature}, which {} needs", agent.agent_key()), hint),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use serde_json::json;

    use super::*;
    use crate::cli::doctor::report::CheckResult;
    use serin_base::object::{Apply, Expect, FieldManager, Part};
    use serin_cluster::Cluster as _;
    use serin_cluster::simulated::SimulatedCluster;
    use serin_io::clock::SystemClock;

    #[test]
    fn a_feature_that_the_class_does_not_list_fails_the_agents_that_need_it() {
        let results = |features: Value, gateway: Value| -> Vec<CheckResult> {
            let cluster = SimulatedCluster::new(Arc::new(SystemClock));
            let mut edge = Object::bare(&ObjectKey::new(kind("Gateway"), "shop", "edge"));
            edge.set(&["spec", "gatewayClassName"], "nginx");
            let mut class = Object::bare(&ObjectKey::new(kind("GatewayClass"), "", "nginx"));
            class.set(&["status", "supportedFeatures"], features);
            cluster.create("admin", &edge).unwrap();
            let expect = Expect::of(Some(&cluster.create("admin", &class).unwrap()));
            let status = Apply { object: class, manager: FieldManager::Sync, expect, part: Part::Status };
            cluster.apply(&status).now_or_never().unwrap().unwrap();
            let mut agent = Object::bare(&ObjectKey::new(Kind::AGENT_RUNTIME, "shop", "bot"));
            agent.set(&["spec", "rollout", "trafficRouting", "gateway"], gateway);
            agent.set(&["spec", "rollout", "trafficRouting", "gateway", "parentRefs"], json!([{"name": "edge"}]));
            check(&cluster, &[Arc::new(agent)]).now_or_never().unwrap().iter().map(|check| check.result).collect()
        };
        let features = || json!([{"name": "HTTPRoute"}, {"name": "HTTPRouteRequestTimeout"}]);
        assert_eq!(results(features(), json!({"timeout": "1m"})), [CheckResult::Failed, CheckResult::Ok]);
        assert_eq!(results(features(), json!({"backendFilters": false})), []);
        assert_eq!(results(json!([]), json!({})), [CheckResult::Unknown]);
    }
}
