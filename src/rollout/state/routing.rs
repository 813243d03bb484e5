//! How the candidate's share of traffic reaches its pods.
//!
//! Without routes, the Service spreads traffic evenly over all pods, so the ratio of pods is the
//! weight. With routes, stable keeps all its pods.

use serde::{Deserialize, Serialize};

use crate::api::{GatewayRouting, IstioRouting};
use crate::ids::Weight;

/// The routing mode of a rollout. If the mode changes, the rollout is rolled back and starts again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoutingMode {
    /// Istio objects of Serin split the traffic.
    Mesh,
    /// These Istio objects of the user split the traffic.
    External(IstioRouting),
    /// This HTTPRoute of Gateway API splits the traffic.
    Gateway(GatewayRouting),
    /// The ratio of pods is the weight.
    ReplicaWeighted,
    /// The spec has no `trafficRouting`, so weights have no effect.
    Unrouted,
}

/// How many pods each version needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replicas {
    /// Pods of the candidate.
    pub candidate: u32,
    /// Pods of stable.
    pub stable: u32,
}

impl RoutingMode {
    /// How many pods each version needs for `weight`, if the agent has `total` pods. `weight` is
    /// `None` before the first `setWeight`.
    pub(crate) fn replicas(&self, total: u32, weight: Option<Weight>) -> Replicas {
        // The candidate of an agent with zero pods still needs one to be tried.
        let pods = total.max(1);
        match (self, weight) {
            (Self::Unrouted, _) | (Self::ReplicaWeighted, None) => Replicas { candidate: pods, stable: total },
            (Self::ReplicaWeighted, Some(weight)) => {
                let candidate = weight.nearest_pods(pods);
                Replicas { candidate, stable: (pods - candidate).min(total) }
            }
            // At weight 0, an analysis can test the candidate without traffic.
            (Self::Mesh | Self::External(_) | Self::Gateway(_), weight) => {
                Replicas { candidate: weight.unwrap_or(Weight::ZERO).pods_at_least(total).max(1), stable: total }
            }
        }
    }

    /// The value of `status.rollout.trafficRoutingMode`.
    pub(crate) fn name(&self) -> Option<&'static str> {
        match self {
            Self::Mesh => Some("mesh"),
            Self::External(_) => Some("external"),
            Self::Gateway(_) => Some("gateway"),
            Self::ReplicaWeighted => Some("replicaWeighted"),
            Self::Unrouted => None,
        }
    }

    /// Whether routes split the traffic.
    pub(crate) fn has_routes(&self) -> bool {
        !matches!(self, Self::ReplicaWeighted | Self::Unrouted)
    }

    /// Whether traffic reaches the candidate without the Service of the agent. That Service then
    /// selects only stable.
    pub(crate) fn bypasses_service(&self) -> bool {
        matches!(self, Self::Gateway(_))
    }

    /// The candidate's share while the routes are missing. `None`: the Service reaches all pods.
    pub(crate) fn weight_without_routes(&self) -> Option<Weight> {
        self.bypasses_service().then_some(Weight::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_of(total: u32, percent: u64) -> (u32, u32, u32) {
        let candidate = Weight::new(percent).unwrap().nearest_pods(total);
        let stable = total - candidate;
        (candidate, stable, Weight::from_pods(candidate, stable).percent())
    }

    #[test]
    fn weights_are_rounded_to_pods() {
        assert_eq!(split_of(10, 10), (1, 9, 10));
        assert_eq!(split_of(10, 50), (5, 5, 50));
        assert_eq!(split_of(10, 100), (10, 0, 100));
        assert_eq!(split_of(10, 0), (0, 10, 0));
        assert_eq!(split_of(4, 50), (2, 2, 50));
        assert_eq!(split_of(4, 10), (0, 4, 0));
        assert_eq!(split_of(3, 50), (2, 1, 67));
        assert_eq!(split_of(1, 50), (1, 0, 100));
        assert_eq!(split_of(1, 49), (0, 1, 0));
    }

    #[test]
    fn each_pod_has_its_threshold() {
        let first = |total: u32, pods: u32| (0..=100).find(|w| split_of(total, *w).0 == pods).unwrap();
        assert_eq!((first(2, 1), first(2, 2)), (25, 75));
        assert_eq!((first(3, 1), first(3, 2), first(3, 3)), (17, 50, 84));
        assert_eq!((first(4, 1), first(4, 2), first(4, 3), first(4, 4)), (13, 38, 63, 88));
        assert_eq!((1..=5).map(|pods| first(5, pods)).collect::<Vec<_>>(), [10, 30, 50, 70, 90]);
        let delivered: Vec<u32> = (1..8).map(|pods| Weight::from_pods(pods, 8 - pods).percent()).collect();
        assert_eq!(delivered, [13, 25, 38, 50, 63, 75, 88]);
    }

    #[test]
    fn the_total_never_changes_and_more_weight_is_never_fewer_pods() {
        for total in 0..60 {
            let mut last = 0;
            for percent in 0..=100 {
                let (candidate, stable, _) = split_of(total, percent);
                assert_eq!(candidate + stable, total);
                assert!(candidate >= last);
                last = candidate;
            }
        }
        assert_eq!(Weight::from_pods(0, 0), Weight::ZERO);
    }
}
