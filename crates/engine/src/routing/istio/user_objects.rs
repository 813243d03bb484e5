//! Writes to Istio objects that belong to the user: the weights of the mode `external`, and the
//! hash of `stickySession`. Everything else in these objects stays as it is.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::input::context::AgentContext;
use crate::input::world::World;
use crate::plan::Stage;
use crate::routing::RoutedAgent;
use crate::routing::istio::plain_destination::PlainDestinations;
use crate::routing::istio::{RouteTarget, external};
use crate::routing::owned_fields::LiveSplit;
use crate::state::ReplacedLoadBalancer;
use crate::state::recorded::RolloutState;
use serin_api::istio::{added_rules, is_rule_of, sticky_load_balancer};
use serin_api::routing::split::Split;
use serin_api::workload::service_key;
use serin_api::{AgentRuntime, IstioRouting};
use serin_base::ids::{AgentKey, Weight};
use serin_base::object::{Kind, Object};

/// The load balancer that `stickySession` replaces, to be recorded before the first change. It
/// stays recorded until the DestinationRule has it back.
pub(crate) fn replaced_load_balancer(agent: &AgentContext<'_>, state: &RolloutState) -> Option<ReplacedLoadBalancer> {
    match (&state.load_balancer, sticky_session(agent, state)) {
        (None, None) => None,
        (None, Some((destination_rule, hash_on))) => {
            ReplacedLoadBalancer::read(agent.world, &destination_rule, hash_on)
        }
        (Some(replaced), wanted) => {
            let live = load_balancer(agent.world, &replaced.destination_rule);
            let is_replaced = || live == Some(&sticky_load_balancer(&replaced.hash_on));
            (replaced.is_for(wanted) || is_replaced()).then(|| replaced.clone())
        }
    }
}

impl ReplacedLoadBalancer {
    /// Reads the live load balancer. If it already is the hash of `stickySession`, Serin has set it
    /// and then lost its state, so the original counts as unset.
    fn read(world: &World, destination_rule: &str, hash_on: &str) -> Option<Self> {
        let live = load_balancer(world, destination_rule)?;
        Some(Self {
            original: Some(live).filter(|live| **live != sticky_load_balancer(hash_on)).cloned().unwrap_or_default(),
            destination_rule: destination_rule.to_owned(),
            hash_on: hash_on.to_owned(),
        })
    }

    fn is_for(&self, sticky_session: Option<(String, &str)>) -> bool {
        sticky_session.is_some_and(|(rule, header)| rule == self.destination_rule && header == self.hash_on)
    }
}

/// The DestinationRule and the header of `stickySession`, while a rollout uses them.
fn sticky_session<'a>(agent: &'a AgentContext<'_>, state: &RolloutState) -> Option<(String, &'a str)> {
    let routing: IstioRouting = state.routing()?.settings(external::MODE)?;
    Some((routing.destination_rule, agent.rollout_spec()?.sticky_session.as_deref()?))
}

/// The objects of the user for the next `state`.
pub(super) fn edited(agent: &AgentContext<'_>, state: &RolloutState, target: RouteTarget<'_>) -> Vec<(Stage, Object)> {
    let wanted = sticky_session(agent, state);
    let changes = Changes {
        routings: writable(agent.world, &agent.state, &agent.spec),
        target,
        load_balancer: state.load_balancer.as_ref().map(|replaced| (replaced, replaced.is_for(wanted))),
    };
    let live = weight(&agent.service, &changes.routings, agent.world.routers.user_objects.iter());
    let stage = if target.split().map(|split| split.weight) > live { Stage::GiveWeight } else { Stage::TakeWeight };
    changes.objects(agent.world).map(|object| (stage, object)).collect()
}

/// The candidate's share in the routes of the user.
pub(super) fn weight<'a>(
    agent: &AgentKey,
    routings: &[IstioRouting],
    objects: impl Iterator<Item = &'a Arc<Object>>,
) -> Option<Weight> {
    let of =
        |object: &Arc<Object>| routings.iter().filter_map(|it| it.in_service_of(agent, object).weight(object)).max();
    objects.filter(|object| object.is_of(&Kind::VIRTUAL_SERVICE)).filter_map(of).max()
}

/// The objects of the user without the changes of Serin.
pub(super) fn released(world: &World, RoutedAgent { state, spec, .. }: RoutedAgent<'_>) -> Vec<Object> {
    // `kubectl delete --cascade=foreground` deletes the state before the agent.
    let of_spec = || {
        let rollout = spec?.rollout.as_ref().filter(|_| state.active.is_none())?;
        let routing = rollout.external_routing().filter(|routing| external::problem(world, routing).is_none())?;
        ReplacedLoadBalancer::read(world, &routing.destination_rule, rollout.sticky_session.as_deref()?)
    };
    let replaced = state.load_balancer.clone().or_else(of_spec);
    let changes = Changes {
        routings: spec.map_or_else(|| external::in_use(state, None), |spec| writable(world, state, spec)),
        target: RouteTarget::Service,
        load_balancer: replaced.as_ref().map(|replaced| (replaced, false)),
    };
    changes.objects(world).collect()
}

/// Copies the split and the hash from a `live` object to its `manifest`. `sticky_session` has the
/// name of the DestinationRule and the header. If git sends the traffic to another host, the fields
/// are no longer the agent's.
pub(crate) fn keep_owned_fields(
    of: LiveSplit<'_>,
    routings: &[IstioRouting],
    sticky_session: Option<(&str, &str)>,
    manifest: &mut Object,
    live: &Object,
) {
    if live.is_of(&Kind::VIRTUAL_SERVICE) {
        for routing in routings {
            let own = routing.managed_for(of.agent, manifest).in_service_of(of.agent, live);
            if let Some(weight) = own.weight(live) {
                own.set_split(of.agent, manifest, &of.split(weight, added_rules(of.agent, [live])));
            }
        }
    } else if live.is_of(&Kind::DESTINATION_RULE)
        && let Some((name, header)) = sticky_session
        && name == live.name()
        && is_rule_of(of.agent, manifest)
        && let Some(set) = live.at("/spec/trafficPolicy/loadBalancer")
        && *set == sticky_load_balancer(header)
    {
        manifest.set(&["spec", "trafficPolicy", "loadBalancer"], set.clone());
    }
}

/// The routes in which Serin sets weights. Routes that it has changed always count. Routes in the
/// spec count only if they are valid, because an agent could name the routes of another
/// application.
fn writable(world: &World, state: &RolloutState, spec: &AgentRuntime) -> Vec<IstioRouting> {
    let changed = external::in_use(state, None);
    let mut routings = external::in_use(state, Some(spec));
    routings.retain(|routing| changed.contains(routing) || external::problem(world, routing).is_none());
    routings
}

/// The desired changes of the objects of the user.
struct Changes<'a> {
    routings: Vec<IstioRouting>,
    target: RouteTarget<'a>,
    /// The load balancer that was replaced, and whether its replacement is still needed.
    load_balancer: Option<(&'a ReplacedLoadBalancer, bool)>,
}

impl Changes<'_> {
    fn objects(&self, world: &World) -> impl Iterator<Item = Object> {
        let is_istio = |live: &&Arc<Object>| live.kind().group == Kind::VIRTUAL_SERVICE.group;
        world.routers.user_objects.iter().filter(is_istio).map(|live| {
            let mut desired = Object::clone(live);
            self.apply_to(&world.agent, &mut desired);
            desired
        })
    }

    fn apply_to(&self, agent: &Object, object: &mut Object) {
        if object.is_of(&Kind::VIRTUAL_SERVICE) {
            for routing in &self.routings {
                set_target(agent, routing, object, self.target);
            }
        } else if let Some((replaced, is_needed)) = self.load_balancer
            && replaced.destination_rule == object.name()
            && is_rule_of(&service_key(agent), object)
        {
            let load_balancer =
                if is_needed { sticky_load_balancer(&replaced.hash_on) } else { replaced.original.clone() };
            object.set(&["spec", "trafficPolicy", "loadBalancer"], load_balancer);
            object.remove_nulls();
            if object.at("/spec/trafficPolicy") == Some(&json!({})) {
                object.set(&["spec", "trafficPolicy"], Value::Null);
            }
            object.remove_nulls();
        }
    }
}

fn set_target(agent: &Object, routing: &IstioRouting, virtual_service: &mut Object, target: RouteTarget<'_>) {
    let plain = PlainDestinations::of(agent, routing);
    if let Some(plain) = &plain {
        plain.disable(virtual_service);
    }
    match target {
        RouteTarget::Subsets(split) => routing.set_split(&service_key(agent), virtual_service, split),
        RouteTarget::Service => routing.set_split(&service_key(agent), virtual_service, &Split::default()),
        RouteTarget::None => {}
    }
    if let Some(plain) = &plain
        && target.split().is_none()
    {
        plain.enable(virtual_service);
    }
}

/// `spec.trafficPolicy.loadBalancer` of a DestinationRule for the agent. Null if it is not set.
fn load_balancer<'a>(world: &'a World, destination_rule: &str) -> Option<&'a Value> {
    let is_named = |object: &&Arc<Object>| {
        object.name() == destination_rule
            && object.is_of(&Kind::DESTINATION_RULE)
            && is_rule_of(&service_key(&world.agent), object)
    };
    let live = world.routers.user_objects.iter().find(is_named)?;
    Some(live.at("/spec/trafficPolicy/loadBalancer").unwrap_or(&Value::Null))
}
