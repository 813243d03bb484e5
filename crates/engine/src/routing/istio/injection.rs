//! Whether Istio gives the pods of an agent a sidecar, by the rules of its injector.

use crate::input::world::World;
use serin_base::object::Object;

const INJECT: &str = "sidecar.istio.io/inject";
const REVISION: &str = "istio.io/rev";

/// The injector skips these namespaces, whatever their labels say.
const IGNORED_NAMESPACES: [&str; 4] = ["kube-system", "kube-public", "kube-node-lease", "local-path-storage"];

/// Why the pods get no sidecar in `namespace`. `None`: they get one.
pub(super) fn why_no_sidecar(world: &World, namespace: &Object) -> Option<String> {
    let name = namespace.name();
    let label = pod_label(world, INJECT);
    // The label goes before the annotation.
    if label.or_else(|| pod_annotation(world, INJECT)) == Some("false") {
        return Some(format!("they have {INJECT}: \"false\""));
    }
    if IGNORED_NAMESPACES.contains(&name) {
        return Some(format!("Istio ignores namespace {name}"));
    }
    let is_selected = match namespace.label("istio-injection") {
        Some(injection) => injection == "enabled",
        None if namespace.label(REVISION).is_some() => true,
        None => label == Some("true") || pod_label(world, REVISION).is_some_and(|revision| !revision.is_empty()),
    };
    (!is_selected).then(|| format!("label namespace {name} with istio-injection=enabled"))
}

/// A label of the agent's pods.
pub(super) fn pod_label<'a>(world: &'a World, name: &str) -> Option<&'a str> {
    let of_workspace = || world.settings.pod_defaults(&world.agent)?.pod_labels.get(name).map(String::as_str);
    let of_template = || entry(world, "/spec/workload/template/metadata/labels", name);
    entry(world, "/spec/podOverrides/labels", name).or_else(of_template).or_else(of_workspace)
}

fn pod_annotation<'a>(world: &'a World, name: &str) -> Option<&'a str> {
    let of_workspace = || world.settings.pod_defaults(&world.agent)?.pod_annotations.get(name).map(String::as_str);
    let extra = || entry(world, "/spec/extraPodAnnotations", name);
    let of_template = || entry(world, "/spec/workload/template/metadata/annotations", name);
    entry(world, "/spec/podOverrides/annotations", name).or_else(of_template).or_else(of_workspace).or_else(extra)
}

fn entry<'a>(world: &'a World, map: &str, name: &str) -> Option<&'a str> {
    world.agent.at(map)?.get(name)?.as_str()
}
