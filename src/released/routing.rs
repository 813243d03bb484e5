//! The released items that name the routers one by one.

use std::sync::Arc;

use imbl::OrdSet;

use crate::api::{GatewayRouting, HeaderRouting, IstioRouting};
use crate::apply::plan::{self, KeptFields};
use crate::apply::{Prune, SourceViews, SyncPlan};
use crate::ids::{AgentKey, RolloutId, SourceName};
use crate::object::{Kind, Object, ObjectKey};
use crate::rollout::routing::owned_fields::{LiveSplit, RoutedFields};
use crate::rollout::routing::{ROUTERS, gateway, istio};
use crate::workload::{AgentSide, version_keys};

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
        RoutedFields::are_in(kind)
    }
}

impl KeptFields for RolloutFields {
    fn are_in(kind: &Kind) -> bool {
        RoutedFields::are_in(kind)
    }

    fn keep(&self, manifest: &mut Object, live: &Object) {
        if live.namespace() == self.agent.namespace {
            let of =
                LiveSplit { agent: &self.agent, headers: self.headers.as_ref().map(|(id, headers)| (id, headers)) };
            let sticky_session = self.sticky_session.as_ref().map(|(rule, header)| (&**rule, &**header));
            istio::keep_owned_fields(of, &self.routings, sticky_session, manifest, live);
            gateway::keep_owned_fields(of, self.gateway.as_ref(), manifest, live);
        }
    }
}

/// Plans the sync of `source`.
///
/// `desired` are valid objects of the source, and `invalid` all objects with an invalid manifest.
/// `live` are the live objects with the keys of `desired`, and those that may have to be deleted.
/// `rollouts` are the fields that rollouts may have set.
pub fn plan_sync<'a>(
    desired: impl IntoIterator<Item = (&'a ObjectKey, Arc<Object>)>,
    invalid: &OrdSet<ObjectKey>,
    prune: Prune,
    live: &[Arc<Object>],
    rollouts: &[RolloutFields],
    source: &SourceName,
    sources: &SourceViews<'_>,
) -> SyncPlan {
    plan::plan_sync(desired, invalid, prune, live, rollouts, source, &sources.to_successor())
}

/// The keys of all possible objects of one side in the order to delete them: the Deployment is
/// first.
pub fn keys(agent: &AgentKey, side: AgentSide) -> Vec<ObjectKey> {
    let routes = ROUTERS.iter().filter(|_| side == AgentSide::Stable).flat_map(|router| router.own_keys(agent));
    version_keys(agent, side).into_iter().chain(routes).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::istio::sticky_load_balancer;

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
