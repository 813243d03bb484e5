//! The pods of the workloads, as readers of the cluster see them.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use super::DeploymentSpec;
use crate::simulated::PodView;
use crate::simulated::pods::{SimulatedPod, with_owner};
use crate::simulated::store::ClusterState;
use serin_api::names::{AGENT_LABEL, WORKLOAD_LABEL};
use serin_api::workload::TESTED_KINDS;
use serin_base::object::{Object, ObjectKey};

/// The pod with this `name`, unless it is terminating.
pub(in crate::simulated) fn pod_object(state: &ClusterState, namespace: &str, name: &str) -> Option<Object> {
    state.workloads.iter().filter(|(key, _)| key.namespace == namespace).find_map(|(_, workload)| {
        workload.sets.iter().find_map(|set| {
            let pod = set.pods.iter().find(|pod| pod.name == name)?;
            Some(pod.render(namespace, &set.template, workload.synced_at))
        })
    })
}

/// The pods with a label, as objects.
pub(in crate::simulated) fn pod_objects(
    state: &ClusterState,
    namespace: Option<&str>,
    label: (&str, &str),
) -> Vec<Arc<Object>> {
    // The names of an agent's Deployments begin with its own.
    let prefix = if [AGENT_LABEL, WORKLOAD_LABEL].contains(&label.0) && namespace.is_some() { label.1 } else { "" };
    let is_in_namespace = |found: &str| namespace.is_none_or(|namespace| namespace == found);
    let workloads = TESTED_KINDS.into_iter().flat_map(|kind| {
        let onwards = state.workloads.range(ObjectKey::new(kind.clone(), namespace.unwrap_or_default(), prefix)..);
        onwards.take_while(move |(key, _)| {
            key.kind == kind && is_in_namespace(&key.namespace) && key.name.starts_with(prefix)
        })
    });
    let mut objects = Vec::new();
    for (key, workload) in workloads {
        for set in workload.sets.iter().filter(|set| set.template["metadata"]["labels"][label.0] == label.1) {
            let render = |pod: &SimulatedPod| {
                let object = pod.render(&key.namespace, &set.template, workload.synced_at);
                Arc::new(with_owner(object, key, set.revision))
            };
            objects.extend(set.pods.iter().map(render));
        }
    }
    let terminating = state.terminating.iter().map(|pod| &pod.object);
    objects.extend(
        terminating.filter(|pod| is_in_namespace(pod.namespace()) && pod.label(label.0) == Some(label.1)).cloned(),
    );
    objects
}

/// The pods of some Deployments, in the order of their keys.
pub(in crate::simulated) fn pods(
    state: &ClusterState,
    is_wanted: impl Fn(&ObjectKey) -> bool,
    now: Timestamp,
) -> Vec<PodView> {
    let mut views = Vec::new();
    for (deployment, workload) in state.workloads.iter().filter(|(key, _)| is_wanted(key)) {
        let min_ready =
            state.current(deployment).map_or(SignedDuration::ZERO, |object| DeploymentSpec::of(&object).min_ready);
        for set in &workload.sets {
            views.extend(set.pods.iter().map(|pod| PodView {
                name: pod.name.clone(),
                deployment: deployment.clone(),
                track: set.track.clone(),
                version_digest: set.version_digest.clone(),
                template_revision: set.revision,
                created: pod.created,
                is_available: pod.is_available(now, min_ready),
            }));
        }
    }
    views
}
