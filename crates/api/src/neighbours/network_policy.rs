//! Whether the NetworkPolicies let Serin call the pods of an agent.

use serde_json::{Value, json};

use super::selectors::pod_selector;
use super::{CheckedApp, TestTraffic};
use serin_base::object::{Kind, LabelSelector, Object};
use serin_base::text::some_of;

/// The labels of Serin's pods, if its Helm release has the usual name.
const OWN_LABELS: [(&str, &str); 2] = [("app.kubernetes.io/name", "serin"), ("app.kubernetes.io/instance", "serin")];
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

/// Calico has another kind with this name.
pub fn is_network_policy(kind: &Kind) -> bool {
    kind.group == "networking.k8s.io" && kind.kind == "NetworkPolicy"
}

/// Names the policies that keep Serin out, and the rule that would admit it.
pub(super) fn why_unreachable(app: &CheckedApp<'_>) -> Option<String> {
    let TestTraffic::From(namespace) = app.tests else { return None };
    let workload = app.newest.workload;
    let port = workload.target_port()?;
    let isolates = |policy: &&Object| {
        is_network_policy(&policy.kind())
            && is_empty_or(&policy.spec()["policyTypes"], |kind| kind == "Ingress")
            && pod_selector(policy).is_some_and(|selector| selector.selects_pods_of(&app.newest.template))
    };
    let policies = Vec::from_iter(app.others.iter().copied().filter(isolates));
    let is_beside = policies.first()?.namespace() == namespace;
    let is_serin = |peer: &Value| match peer["ipBlock"]["cidr"].as_str() {
        Some(addresses) => addresses.ends_with("/0"),
        None => {
            selects(&peer["namespaceSelector"], &[(NAMESPACE_LABEL, namespace)]).unwrap_or(is_beside)
                && selects(&peer["podSelector"], &OWN_LABELS).unwrap_or(true)
        }
    };
    let is_port = |it: &Value| {
        it["protocol"].as_str().is_none_or(|protocol| protocol == "TCP")
            && match &it["port"] {
                Value::String(name) => workload.port_named(name) == Some(port),
                first => {
                    first.as_u64().is_none_or(|first| (first..=it["endPort"].as_u64().unwrap_or(first)).contains(&port))
                }
            }
    };
    let mut rules = policies.iter().filter_map(|policy| policy.spec()["ingress"].as_array()).flatten();
    if rules.any(|rule| is_empty_or(&rule["from"], is_serin) && is_empty_or(&rule["ports"], is_port)) {
        return None;
    }
    let (name, value) = OWN_LABELS[0];
    let peer = json!({"namespaceSelector": {"matchLabels": {NAMESPACE_LABEL: namespace}}, "podSelector": {"matchLabels": {name: value}}});
    Some(format!(
        "NetworkPolicy {} may block the test conversations, and a rollout would then wait forever; add this `ingress` rule: {}",
        some_of(policies.iter().map(|it| format!("{:?}", it.name()))),
        json!({"from": [peer], "ports": [{"port": port}]})
    ))
}

/// In a NetworkPolicy, an empty list matches everything.
fn is_empty_or(list: &Value, matches: impl Fn(&Value) -> bool) -> bool {
    list.as_array().is_none_or(|items| items.is_empty() || items.iter().any(matches))
}

/// `None`: the selector is not set.
fn selects(selector: &Value, labels: &[(&str, &str)]) -> Option<bool> {
    LabelSelector::read(selector)?
        .matches(|key| Some(labels.iter().find(|(name, _)| *name == key).map(|(_, it)| (*it).to_owned())))
}
