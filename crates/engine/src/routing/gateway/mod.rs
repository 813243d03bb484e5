//! Gateway API: an HTTPRoute of Serin or of the user splits the traffic between one Service for
//! each track. These exist during a rollout. The agent's own Service selects only stable.
//!
//! A gateway accepts a route to a Service without pods, and fails its share of the requests. So
//! the order is: Service, ready endpoints, weight. On the way back: weight, acceptance, some
//! seconds, pods, Service.

mod acceptance;
mod refusal;

use std::sync::Arc;

use acceptance::{ObjectionKind, is_in_effect, objections};
use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::routes::LiveRoutes;
use crate::input::serving::Serving;
use crate::input::world::World;
use crate::plan::Stage;
use crate::routing::owned_fields::LiveSplit;
use crate::routing::{RouteChanges, RoutedAgent, Router, RouterKind, RouterLookup, SeenRoutes};
use crate::state::recorded::RolloutState;
use crate::state::routing::{RefusedSplit, RouteRecord, Routing};
use serin_api::names;
use serin_api::names::TRACK_SERVICE_LABEL;
use serin_api::routing::gateway::{FIELD, SplitForm, TIMEOUT, added_rules, set_header};
use serin_api::routing::split::{Split, VARIANT_HEADER};
use serin_api::workload::{service_key, service_name};
use serin_api::{AgentRuntime, GatewayRouting, GatewaySpec};
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_workload::{AgentSide, WorkloadSettings, owned_by, render_track_service, service_port};

/// The domains in the controller names of Envoy Gateway, Contour and kgateway.
const CONTROLLERS_WITH_TIMEOUT: [&str; 3] = ["gateway.envoyproxy.io", "projectcontour.io", "kgateway.dev"];

/// In Gateway API, this value disables a timeout.
const NO_TIMEOUT: &str = "0s";

const MODE: &str = "gateway";

/// The field of an EndpointSlice with the name of its Service.
const SERVICE_OF_SLICE: &str = "/metadata/labels/kubernetes.io~1service-name";

pub(super) struct GatewayApi;

fn is_installed(world: &World) -> bool {
    <dyn Router>::is_served(&GatewayApi, world)
}

fn of_spec(spec: &AgentRuntime) -> Option<&GatewaySpec> {
    spec.rollout.as_ref()?.traffic_routing.as_ref()?.gateway.as_ref()
}

/// The route of the rollout in progress, or else that of the spec.
fn in_use(state: &RolloutState, spec: Option<&AgentRuntime>) -> Option<GatewayRouting> {
    state.routing().map_or_else(|| Some(of_spec(spec?)?.routing.clone()), |routing| routing.settings(MODE))
}

/// The names of the Services of both tracks.
fn track_services(agent: &str) -> [(AgentSide, String); 2] {
    [(AgentSide::Stable, names::stable_service(agent)), (AgentSide::Candidate, names::candidate_deployment(agent))]
}

fn key_of(agent: &AgentKey, routing: &GatewayRouting) -> ObjectKey {
    let name = routing.http_route.clone().unwrap_or_else(|| names::routes(&agent.name));
    ObjectKey::new(Kind::HTTP_ROUTE, &agent.namespace, name)
}

/// The live route. One with the name of Serin's route counts only if the agent owns it.
fn find<'a>(
    agent: &Object,
    routing: &GatewayRouting,
    mut objects: impl Iterator<Item = &'a Arc<Object>>,
) -> Option<&'a Arc<Object>> {
    let key = key_of(&agent.agent_key(), routing);
    let is_own = |route: &Object| agent.uid().is_some_and(|uid| route.is_controlled_by(&uid));
    objects.find(|it| it.is_named_by(&key) && !it.is_terminating() && is_own(it) == routing.http_route.is_none())
}

/// Why Serin cannot split the traffic with this route. `None` if it can.
fn problem(world: &World, spec: &AgentRuntime, routing: &GatewayRouting) -> Option<String> {
    if !is_installed(world) {
        let why = "the CRDs of Gateway API are not installed, or Serin has no permission to read HTTPRoutes and EndpointSlices";
        return Some(why.to_owned());
    }
    let (agent, headers) = (service_key(&world.agent), &spec.rollout.as_ref()?.headers);
    routing.http_route.as_ref()?;
    match find(&world.agent, routing, world.objects()) {
        Some(route) => routing.problem(&agent, route, headers, SplitForm::of_agent(&world.agent)),
        None => Some(format!("{} not found", key_of(&agent, routing))),
    }
}

impl Router for GatewayApi {
    fn kinds(&self) -> Vec<RouterKind> {
        let slices =
            RouterKind { kind: Kind::ENDPOINT_SLICE, label: Some(TRACK_SERVICE_LABEL), indexes: &[SERVICE_OF_SLICE] };
        vec![RouterKind::all(Kind::HTTP_ROUTE), slices]
    }

    fn field(&self) -> Option<&'static str> {
        Some(FIELD)
    }

    fn choose(&self, world: &World, spec: &AgentRuntime) -> Result<Routing, String> {
        let routing = of_spec(spec).map(|spec| spec.routing.clone()).unwrap_or_default();
        problem(world, spec, &routing).map_or_else(|| Ok(Routing::routes(MODE, routing)), Err)
    }

    fn bypasses_service(&self) -> bool {
        true
    }

    fn own_keys(&self, agent: &AgentKey) -> Vec<ObjectKey> {
        let services =
            track_services(&agent.name).map(|(_, name)| ObjectKey::new(Kind::SERVICE, &agent.namespace, name));
        [key_of(agent, &GatewayRouting::default())].into_iter().chain(services).collect()
    }

    fn lookups(&self, agent: &Object, _: &WorkloadSettings) -> Vec<RouterLookup> {
        let slices = |(_, value)| {
            let namespace = agent.namespace().to_owned();
            RouterLookup::Indexed { kind: Kind::ENDPOINT_SLICE, namespace, field: SERVICE_OF_SLICE, value }
        };
        track_services(service_name(agent)).map(slices).into()
    }

    fn affected_agents(&self, changed: &ObjectKey, live: Option<&Object>) -> Vec<AgentKey> {
        // The name of a deleted slice is that of its Service with a suffix.
        let of_name = || changed.name.rsplit_once('-').map(|(service, _)| service);
        let service = live.and_then(|slice| slice.text(SERVICE_OF_SLICE)).or_else(of_name);
        let service = service.filter(|_| changed.kind == Kind::ENDPOINT_SLICE);
        let names = track_services("").into_iter().filter_map(|(_, suffix)| service?.strip_suffix(&suffix));
        names.map(|name| AgentKey::new(&changed.namespace, name)).collect()
    }

    fn references(&self, agent: &Object, state: &RolloutState) -> Vec<ObjectKey> {
        let of_spec = agent.at(FIELD).map(|it| GatewaySpec::read(it).routing);
        let of_user = of_spec.into_iter().chain(in_use(state, None)).filter(|routing| routing.http_route.is_some());
        of_user.map(|routing| key_of(&agent.agent_key(), &routing)).collect()
    }

    fn read(&self, agent: RoutedAgent<'_>, objects: &[&Arc<Object>]) -> SeenRoutes {
        let key = service_key(agent.object);
        let seen = in_use(agent.state, agent.spec).and_then(|routing| {
            let route = find(agent.object, &routing, objects.iter().copied())?;
            let weight = routing.weight(&key, route)?;
            let is_accepted = is_in_effect(&key, route);
            let routes = LiveRoutes { weight: Some(weight), added: added_rules(&key, route), is_accepted };
            Some(SeenRoutes { routes: Some(routes), content: vec![json!([weight, is_accepted])] })
        });
        seen.unwrap_or_default()
    }

    fn knows_pods(&self, agent: &AgentContext<'_>) -> bool {
        let has_endpoint = |service: &str| {
            let owned = agent.world.live(&Kind::SERVICE, service).is_some_and(|it| it.is_controlled_by(&agent.uid));
            let slices = agent
                .world
                .found(Kind::ENDPOINT_SLICE)
                .filter(|slice| owned && slice.text(SERVICE_OF_SLICE) == Some(service));
            let mut endpoints = slices.filter_map(|slice| slice.at("/endpoints")?.as_array()).flatten();
            endpoints.any(|endpoint| endpoint["conditions"]["ready"] != false)
        };
        let is_known = |(side, service): &(AgentSide, String)| {
            let has_pods = agent.deployment(*side).is_some_and(|deployment| deployment.available > 0);
            let is_cut_off = *side == AgentSide::Stable
                && matches!(agent.serving(agent.state.active.as_ref()), Serving::StableCutOff { .. });
            !has_pods || is_cut_off || has_endpoint(service)
        };
        in_use(&agent.state, None).is_none() || track_services(&agent.service.name).iter().all(is_known)
    }

    fn record(&self, agent: &AgentContext<'_>) -> Option<RouteRecord> {
        Some(refusal::observe(agent, &in_use(&agent.state, None)?))
    }

    fn plan(
        &self,
        agent: &AgentContext<'_>,
        state: &RolloutState,
        chosen: Option<&Routing>,
        split: Option<&Split>,
    ) -> RouteChanges {
        let (world, mut changes) = (agent.world, RouteChanges::default());
        let routing = in_use(state, Some(&agent.spec));
        let routing = routing.as_ref();
        // Even if Serin cannot split a route now, it restores the route's original backend.
        let at_rest = Split::default();
        let split = split.filter(|_| chosen.and_then(Routing::mode) == Some(MODE)).unwrap_or(&at_rest);
        let live = routing.and_then(|routing| find(&world.agent, routing, world.objects()));
        let is_more = Some(split.weight) > agent.routes.and_then(|routes| routes.weight);
        let stage = if is_more && live.is_some() { Stage::GiveWeight } else { Stage::TakeWeight };
        let form = SplitForm::of_agent(&world.agent);
        let with_split = |mut route: Object| {
            routing.into_iter().for_each(|routing| routing.set_split(&agent.service, &mut route, split, form));
            (stage, route)
        };
        if routing.is_some_and(|routing| routing.http_route.is_none()) {
            changes.own.extend(is_installed(world).then(|| own_route(agent, live)).flatten().map(with_split));
        } else {
            changes.obsolete.push(key_of(&agent.key, &GatewayRouting::default()));
            changes.edited.extend(live.map(|route| with_split(Object::clone(route))));
        }
        changes.problem = live.and_then(|route| why_not_in_effect(agent, route, form));
        let is_unused = live.is_none()
            || agent.routes.is_none()
            || agent.effective_weight() == Some(Weight::ZERO) && agent.routes.is_some_and(|it| !it.added.has_preview);
        for (side, name) in track_services(&agent.service.name) {
            if in_use(state, None).is_some() {
                changes.own.extend(render_track_service(&world.agent, &name, side).map(|it| (Stage::AddPods, it)));
            } else if is_unused {
                changes.obsolete.push(ObjectKey::new(Kind::SERVICE, &agent.key.namespace, name));
            }
        }
        changes
    }

    fn edits_user_objects(&self, state: &RolloutState) -> bool {
        in_use(state, None).is_some_and(|routing| routing.http_route.is_some())
    }

    fn keep_owned_fields(&self, agent: RoutedAgent<'_>, manifest: &mut Object, live: &Object) {
        let of = LiveSplit { agent: &service_key(agent.object), headers: agent.headers() };
        keep_owned_fields(of, in_use(agent.state, agent.spec).as_ref(), manifest, live);
    }

    fn release(&self, world: &World, agent: RoutedAgent<'_>) -> Vec<Object> {
        let (service, form) = (service_key(agent.object), SplitForm::of_agent(agent.object));
        let released = in_use(agent.state, agent.spec).and_then(|routing| {
            let mut route = Object::clone(find(agent.object, &routing, world.objects())?);
            routing.set_split(&service, &mut route, &Split::default(), form);
            Some(route)
        });
        released.into_iter().collect()
    }
}

/// Copies the split from the `live` route of the user to its `manifest`.
pub(crate) fn keep_owned_fields(
    of: LiveSplit<'_>,
    routing: Option<&GatewayRouting>,
    manifest: &mut Object,
    live: &Object,
) {
    let routing = routing.filter(|it| live.is_of(&Kind::HTTP_ROUTE) && it.http_route.as_deref() == Some(live.name()));
    if let Some((routing, weight)) = routing.and_then(|it| Some((it, it.weight(of.agent, live)?))) {
        let split = of.split(weight, added_rules(of.agent, live));
        routing.set_split(of.agent, manifest, &split, routing.live_form(of.agent, live));
    }
}

/// Why the parents do not apply a route. Anything but a refused split is reported only if it lasts
/// longer than a change takes.
fn why_not_in_effect(agent: &AgentContext<'_>, route: &Object, form: SplitForm) -> Option<String> {
    let filters = match form.has_backend_filters {
        true => "; if the gateway has no filters on backends, set trafficRouting.gateway.backendFilters to false",
        false => "",
    };
    if let Some(RefusedSplit { objection, .. }) = &agent.route_record.refusal {
        return Some(format!(
            "Serin has restored the route, because with the split, {objection}; to try again, change the rule or \
             trafficRouting, or start a new rollout{filters}"
        ));
    }
    let worst = objections(&agent.service, route).into_iter().max_by_key(|objection| objection.kind)?;
    let is_own = route.is_controlled_by(&agent.uid);
    let hint = match worst.kind {
        ObjectionKind::Silent => "; check that the Gateway exists, and that its controller runs",
        ObjectionKind::Refused => "; check `allowedRoutes` and `hostname` of its listeners",
        ObjectionKind::SomeBackend | ObjectionKind::SomeRules | ObjectionKind::OwnBackend => "",
    };
    let filters = if is_own && worst.kind != ObjectionKind::Silent { filters } else { "" };
    agent.have_routes_propagated().then(|| format!("{}{hint}{filters}", worst.text))
}

/// The route of Serin before its split, with the defaults of the API. If the spec no longer has it,
/// the `live` one keeps its parents until the rollout has ended.
fn own_route(agent: &AgentContext<'_>, live: Option<&Arc<Object>>) -> Option<Object> {
    let (parents, hostnames, timeout) = match of_spec(&agent.spec).filter(|spec| spec.routing.http_route.is_none()) {
        Some(spec) => (spec.parents.clone(), Value::from(spec.hostnames.clone()), agent.world.agent.at(TIMEOUT)),
        None => {
            let timeout = live?.at("/spec/rules/0/timeouts/request");
            (live?.spec()["parentRefs"].as_array()?.clone(), live?.spec()["hostnames"].clone(), timeout)
        }
    };
    let parent = |mut parent: Value| {
        parent["group"] = Kind::HTTP_ROUTE.group.as_ref().into();
        parent["kind"] = parent["kind"].as_str().unwrap_or("Gateway").into();
        parent
    };
    let port = service_port(&agent.world.agent)?;
    let mut route = owned_by(&agent.world.agent, &key_of(&agent.key, &GatewayRouting::default()))?;
    let mut backend = json!({"group": "", "kind": "Service", "name": agent.service.name, "port": port, "weight": 1});
    if SplitForm::of_agent(&agent.world.agent).has_backend_filters {
        set_header(&mut backend, VARIANT_HEADER, Some(AgentSide::Stable.omnia_variant()));
    }
    let mut rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [backend]});
    if let Some(timeout) = timeout {
        rule["timeouts"] = json!({"request": timeout});
    } else if live.is_some_and(|live| has_default_timeout(live)) {
        rule["timeouts"] = json!({"request": NO_TIMEOUT});
    }
    route.set(&["spec"], json!({"parentRefs": parents.into_iter().map(parent).collect::<Value>(), "rules": [rule]}));
    if hostnames.as_array().is_some_and(|hostnames| !hostnames.is_empty()) {
        route.set(&["spec", "hostnames"], hostnames);
    }
    Some(route)
}

/// Whether the gateways of a `route` would end a streamed answer after 15 seconds. Other gateways
/// have no such default, or refuse a route with `timeouts`.
fn has_default_timeout(route: &Object) -> bool {
    let controllers = Vec::from_iter(route.texts("/status/parents/*/controllerName"));
    let has_default =
        |name: &&str| name.split('/').next().is_some_and(|domain| CONTROLLERS_WITH_TIMEOUT.contains(&domain));
    !controllers.is_empty() && controllers.iter().all(has_default)
}
