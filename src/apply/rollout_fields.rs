//! Fields of routes in git that belong to rollouts: the weights, the rules for headers, and the
//! hash of `stickySession`. An apply keeps their live values.

use crate::api::istio::{self, is_rule_of, sticky_load_balancer};
use crate::api::split::{AddedRules, Split};
use crate::api::{GatewayRouting, HeaderRouting, IstioRouting, gateway};
use crate::ids::{AgentKey, RolloutId, Weight};
use crate::object::{Kind, Object};

/// The fields that the rollouts of one agent may set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutFields {
    /// The agent. The objects are in its namespace.
    pub agent: AgentKey,
    /// Where it sets weights.
    pub routings: Vec<IstioRouting>,
    /// The name of the DestinationRule with a hash, and the header of the hash.
    pub sticky_session: Option<(String, String)>,
    /// The HTTPRoute of the user in which it sets weights.
    pub gateway: Option<GatewayRouting>,
    /// The rollout in progress, and the headers by which it routes.
    pub headers: Option<(RolloutId, HeaderRouting)>,
}

impl RolloutFields {
    /// Whether objects of this kind can have such fields.
    pub fn are_in(kind: &Kind) -> bool {
        [Kind::VIRTUAL_SERVICE, Kind::DESTINATION_RULE, Kind::HTTP_ROUTE].contains(kind)
    }

    fn split(&self, weight: Weight, added: AddedRules) -> Split {
        let of_rollout = self.headers.as_ref().map(|(rollout, headers)| headers.split(rollout, weight, added));
        of_rollout.unwrap_or(Split { weight, rules: Vec::new() })
    }

    /// Copies their values from the live object to its manifest. If git sends the traffic to
    /// another destination, the fields are no longer the agent's.
    pub(super) fn keep(&self, manifest: &mut Object, live: &Object) {
        if live.namespace() != self.agent.namespace {
            return;
        }
        if live.is_of(&Kind::VIRTUAL_SERVICE) {
            for routing in &self.routings {
                let own = routing.managed_for(&self.agent, manifest).in_service_of(&self.agent, live);
                if let Some(weight) = own.weight(live) {
                    own.set_split(&self.agent, manifest, &self.split(weight, istio::added_rules(&self.agent, [live])));
                }
            }
        } else if live.is_of(&Kind::HTTP_ROUTE) {
            let routing = self.gateway.as_ref().filter(|it| it.http_route.as_deref() == Some(live.name()));
            if let Some((routing, weight)) = routing.and_then(|it| Some((it, it.weight(&self.agent, live)?))) {
                let split = self.split(weight, gateway::added_rules(&self.agent, live));
                routing.set_split(&self.agent, manifest, &split, routing.live_form(&self.agent, live));
            }
        } else if live.is_of(&Kind::DESTINATION_RULE)
            && let Some((name, header)) = &self.sticky_session
            && name == live.name()
            && is_rule_of(&self.agent, manifest)
            && let Some(set) = live.at("/spec/trafficPolicy/loadBalancer")
            && *set == sticky_load_balancer(header)
        {
            manifest.set(&["spec", "trafficPolicy", "loadBalancer"], set.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::object::ObjectKey;

    fn object(kind: Kind, spec: Value) -> Object {
        let mut object = Object::bare(&ObjectKey::new(kind, "shop", "web"));
        object.set(&["spec"], spec);
        object
    }

    fn routes(host: &str, weight: u32) -> Object {
        let destination = |subset, weight| json!({"destination": {"host": host, "subset": subset}, "weight": weight});
        let route = json!([destination("stable", 100 - weight), destination("canary", weight)]);
        object(Kind::VIRTUAL_SERVICE, json!({"http": [{"name": "chat", "route": route}]}))
    }

    fn rule(host: &str, load_balancer: Value) -> Object {
        object(Kind::DESTINATION_RULE, json!({"host": host, "trafficPolicy": {"loadBalancer": load_balancer}}))
    }

    #[test]
    fn the_live_values_stay_until_git_sends_the_traffic_to_another_host() {
        let istio = json!({"virtualService": {"name": "web", "routes": ["chat"]}, "destinationRule": {"name": "web"}});
        let fields = RolloutFields {
            agent: AgentKey::new("shop", "support"),
            routings: vec![IstioRouting::read(&istio)],
            sticky_session: Some(("web".into(), "x-user".into())),
            gateway: None,
            headers: None,
        };
        let kept = |mut manifest: Object, live: &Object| {
            fields.keep(&mut manifest, live);
            manifest
        };
        let live = routes("support", 25);
        assert_eq!(kept(routes("support", 0), &live), live);
        let full = "support.shop.svc.cluster.local";
        assert_eq!(kept(routes(full, 0), &live), routes(full, 25));
        assert_eq!(kept(routes("billing", 0), &live), routes("billing", 0));
        let (random, live) = (json!({"simple": "RANDOM"}), rule("support", sticky_load_balancer("x-user")));
        assert_eq!(kept(rule("support", random.clone()), &live), live);
        assert_eq!(kept(rule("billing", random.clone()), &live), rule("billing", random));
    }
}
