//! The kinds that the checks read from a cluster.

use crate::workload::AUTOSCALER_KINDS;
use serin_base::object::Kind;

/// The chart's roles must allow `list` and `watch` for each of them.
const WATCHED: [(&str, &str); 12] = [
    ("v1", "Service"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("cilium.io/v2", "CiliumNetworkPolicy"),
    ("security.istio.io/v1beta1", "AuthorizationPolicy"),
    ("security.istio.io/v1beta1", "PeerAuthentication"),
    ("monitoring.coreos.com/v1", "PodMonitor"),
    ("autoscaling.k8s.io/v1", "VerticalPodAutoscaler"),
    ("flagger.app/v1beta1", "Canary"),
    ("argoproj.io/v1alpha1", "Rollout"),
    ("elbv2.k8s.aws/v1beta1", "TargetGroupBinding"),
    ("eks.amazonaws.com/v1", "TargetGroupBinding"),
];

/// Advice about these is needed once, and does not justify more permissions for the daemon.
const ONLY_FOR_INIT: [(&str, &str); 5] = [
    ("v1", "PersistentVolumeClaim"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("batch/v1", "CronJob"),
    ("keda.sh/v1alpha1", "TriggerAuthentication"),
];

pub const INGRESS: Kind = Kind::known("networking.k8s.io", "v1", "Ingress");
pub const SIDECAR: Kind = Kind::known("networking.istio.io", "v1", "Sidecar");

/// The daemon watches these kinds, because they can let requests bypass Istio's routes.
pub const ROUTE_NEIGHBOURS: [Kind; 2] = [INGRESS, SIDECAR];

/// The kinds that the daemon watches for the status.
pub fn watched_neighbours() -> impl Iterator<Item = Kind> {
    WATCHED.into_iter().map(|(version, kind)| Kind::from_api_version(version, kind))
}

/// Whether only the opt-in role `serin-neighbours` allows reading this kind.
pub fn needs_neighbours_role(kind: &Kind) -> bool {
    let is_in_other_role = ["", "policy", "elbv2.k8s.aws"].contains(&&*kind.group);
    !is_in_other_role && watched_neighbours().chain(ROUTE_NEIGHBOURS).any(|watched| watched == *kind)
}

/// The kinds that `serin init` lists, apart from Deployments.
pub fn kinds_for_init() -> impl Iterator<Item = Kind> {
    let others = ONLY_FOR_INIT.into_iter().map(|(version, kind)| Kind::from_api_version(version, kind));
    watched_neighbours().chain(AUTOSCALER_KINDS).chain(others).chain([INGRESS])
}
