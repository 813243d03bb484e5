//! What the live routes and the Service of an agent send to its candidate.

use std::sync::Arc;

use serin_api::names::{BESIDE_GATEWAY_ANNOTATION, TRACK_LABEL};
use serin_api::routing::split::AddedRules;
use serin_api::workload::service_name;
use serin_base::ids::Weight;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::AgentSide;

/// The live routes of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LiveRoutes {
    /// The candidate's share. `None`: the traffic is spread evenly over all pods.
    pub weight: Option<Weight>,
    /// Their rules for headers.
    pub(crate) added: AddedRules,
    /// Whether the proxies have accepted the routes. `true` if the proxies do not report that.
    pub(crate) is_accepted: bool,
}

impl LiveRoutes {
    /// Routes with this weight and nothing else.
    pub(crate) fn with(weight: Option<Weight>) -> Self {
        Self { weight, added: AddedRules::default(), is_accepted: true }
    }

    /// The share that is delivered for certain.
    pub(crate) fn delivered(self) -> Option<Weight> {
        if self.is_accepted { self.weight } else { Some(Weight::ZERO) }
    }
}

/// How the traffic differs from what the spec says.
#[derive(Clone, Debug, Default)]
pub struct RoutingFindings {
    /// What needs a person.
    pub(crate) problem: Option<String>,
    /// Why some users do not get the weight, although their requests succeed.
    pub(crate) bypasses: Vec<String>,
    /// What does not change the weight, or could not be checked.
    pub(crate) warnings: Vec<String>,
}

/// Whether the Service of `agent`, which is among `live`, keeps all users from the candidate.
pub fn hides_candidate(agent: &Object, live: &[Arc<Object>]) -> bool {
    narrowed_service(agent, live).is_some_and(|service| service.annotation(BESIDE_GATEWAY_ANNOTATION).is_none())
}

/// The Service of `agent`, if it selects only stable.
pub(crate) fn narrowed_service<'a>(agent: &Object, live: &'a [Arc<Object>]) -> Option<&'a Arc<Object>> {
    let key = ObjectKey::new(Kind::SERVICE, agent.namespace(), service_name(agent));
    let service = live.iter().find(|object| object.is_named_by(&key));
    let service = service.filter(|service| agent.uid().is_some_and(|uid| service.is_controlled_by(&uid)));
    service.filter(|it| it.spec()["selector"][TRACK_LABEL] == AgentSide::Stable.label())
}

/// The routes that decide what users get. A hidden candidate gets nothing, whatever they say.
pub fn reaching_users(routes: Option<LiveRoutes>, is_hidden: bool) -> Option<LiveRoutes> {
    if is_hidden { Some(LiveRoutes::with(Some(Weight::ZERO))) } else { routes }
}
