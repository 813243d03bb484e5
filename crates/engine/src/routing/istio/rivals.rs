//! Other VirtualServices for the hosts of an agent. Istio merges them only for gateways: a sidecar
//! follows one of them, and ignores the others.

use crate::input::world::World;
use serin_api::istio::{HOSTS, is_for_mesh};
use serin_api::names::service_of_host;
use serin_base::object::{Kind, Object};

/// The VirtualServices that the agent does not own, and that are for one of these hosts.
pub(super) fn of<'a>(world: &'a World, hosts: &[&str]) -> impl Iterator<Item = &'a Object> {
    let namespace = world.agent.namespace();
    let has_host = move |other: &Object| {
        other.texts(HOSTS).any(|found| match service_of_host(other.namespace(), found) {
            Some(service) => hosts.iter().any(|host| service_of_host(namespace, host).as_ref() == Some(&service)),
            None => hosts.contains(&found),
        })
    };
    let is_own = |other: &Object| world.agent.uid().is_some_and(|uid| other.is_controlled_by(&uid));
    let all = world.found(Kind::VIRTUAL_SERVICE).map(AsRef::as_ref);
    all.filter(move |other| !is_own(other) && !other.is_terminating() && is_for_mesh(other) && has_host(other))
}

/// What is wrong with a rival, for people.
pub(super) fn describe(rival: &Object) -> String {
    format!("{} has a host of this agent too, and Istio follows only one VirtualService for a host", rival.key())
}
