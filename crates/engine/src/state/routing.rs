//! How the candidate's share of traffic reaches its pods.
//!
//! Without routes, the Service spreads traffic evenly over all pods, so the ratio of pods is the
//! weight. With routes, stable keeps all its pods.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use serin_base::ids::Weight;

/// How many pods each version needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replicas {
    /// Pods of the candidate.
    pub(crate) candidate: u32,
    /// Pods of stable.
    pub(crate) stable: u32,
}

/// How a rollout splits the traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Routing {
    /// The spec has no `trafficRouting`, so weights have no effect.
    Unrouted,
    /// The ratio of pods is the weight.
    ReplicaWeighted,
    /// A router splits the traffic.
    Routes(Routes),
}

/// The routes of a rollout. If they change, the rollout is rolled back and starts again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Routes {
    /// The value of `status.rollout.trafficRoutingMode`.
    mode: String,
    /// What the router needs to find its objects again, after the spec has changed.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    settings: Value,
    pub(crate) bypasses_service: bool,
}

impl Routing {
    /// The routes of a mode, with its settings.
    pub(crate) fn routes(mode: &str, settings: impl Serialize) -> Self {
        Self::Routes(Routes { mode: mode.to_owned(), settings: json!(settings), bypasses_service: false })
    }

    /// The settings of the routes, if they have this mode.
    pub(crate) fn settings<T: DeserializeOwned>(&self, mode: &str) -> Option<T> {
        let Self::Routes(routes) = self else { return None };
        (routes.mode == mode).then(|| T::deserialize(&routes.settings).ok())?
    }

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
            (Self::Routes(_), weight) => {
                Replicas { candidate: weight.unwrap_or(Weight::ZERO).pods_at_least(total).max(1), stable: total }
            }
        }
    }

    /// The value of `status.rollout.trafficRoutingMode`.
    pub fn mode(&self) -> Option<&str> {
        match self {
            Self::Routes(routes) => Some(&routes.mode),
            Self::ReplicaWeighted => Some("replicaWeighted"),
            Self::Unrouted => None,
        }
    }

    pub(crate) fn has_routes(&self) -> bool {
        matches!(self, Self::Routes(_))
    }

    /// Whether traffic reaches the candidate without the Service of the agent. That Service then
    /// selects only stable.
    pub fn bypasses_service(&self) -> bool {
        matches!(self, Self::Routes(Routes { bypasses_service: true, .. }))
    }

    /// The candidate's share while the routes are missing. `None`: the Service reaches all pods.
    pub(crate) fn weight_without_routes(&self) -> Option<Weight> {
        self.bypasses_service().then_some(Weight::ZERO)
    }
}

/// The objections of proxies to the routes during a rollout. Empty for healthy routes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteRecord {
    /// The objections that the route has without a split.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) known: Vec<String>,
    /// If set, the routes stay without a split, so that stable has all traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refusal: Option<RefusedSplit>,
}

/// An objection that came with a split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RefusedSplit {
    /// A hash of the rollout and of all that the split depends on, except for the weight.
    pub(crate) routing: String,
    pub(crate) objection: String,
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
