//! `spec.runtime.autoscaling` of an AgentRuntime.

use serde_json::Value;

use crate::workload::kind_in;

/// The default of `maxReplicas`, as in the Omnia operator. The CRD of Serin has its own.
const DEFAULT_MAX_REPLICAS: u32 = 10;

/// The default of `maxReplicaCount` in KEDA.
const KEDA_MAX_REPLICAS: u64 = 100;

/// The settings of an autoscaler that is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Autoscaling {
    /// `type`.
    pub kind: AutoscalerKind,
    pub min_replicas: u32,
    pub max_replicas: u32,
}

/// What scales an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoscalerKind {
    /// A HorizontalPodAutoscaler.
    Hpa,
    /// A ScaledObject of KEDA.
    Keda,
}

impl Autoscaling {
    /// Reads the `spec` of an AgentRuntime. `None`: the agent is not autoscaled.
    pub fn read(spec: &Value) -> Option<Self> {
        kind_in(spec).autoscaling(spec)
    }

    pub(super) fn of_scaled_object(spec: &Value) -> Self {
        let max = spec["maxReplicaCount"].as_u64().unwrap_or(KEDA_MAX_REPLICAS);
        Self::of_fields(
            &serde_json::json!({"type": "keda", "minReplicas": spec["minReplicaCount"], "maxReplicas": max}),
        )
    }

    /// Reads `runtime.autoscaling`, or the spec of a HorizontalPodAutoscaler.
    pub(super) fn of_fields(autoscaling: &Value) -> Self {
        let replicas = |field| autoscaling[field].as_u64().and_then(|replicas| u32::try_from(replicas).ok());
        let (kind, lowest) = match autoscaling["type"].as_str() {
            Some("keda") => (AutoscalerKind::Keda, 0),
            // Without metrics from outside, an HPA cannot scale up from zero.
            _ => (AutoscalerKind::Hpa, 1),
        };
        Self {
            kind,
            min_replicas: replicas("minReplicas").unwrap_or(lowest).max(lowest),
            max_replicas: replicas("maxReplicas").unwrap_or(DEFAULT_MAX_REPLICAS),
        }
    }

    /// The number of pods to start with, if the agent had `replicas` so far.
    pub fn first_replicas(&self, replicas: u32) -> u32 {
        replicas.min(self.max_replicas).max(self.min_replicas)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(autoscaling: Value) -> Option<Autoscaling> {
        Autoscaling::read(&json!({"runtime": {"autoscaling": autoscaling}}))
    }

    #[test]
    fn only_keda_scales_to_zero() {
        let limits = |autoscaling| read(autoscaling).map(|it| (it.kind, it.min_replicas, it.max_replicas));
        assert_eq!(limits(json!({"minReplicas": 2})), None);
        assert_eq!(limits(json!({"enabled": true, "minReplicas": 0})), Some((AutoscalerKind::Hpa, 1, 10)));
        assert_eq!(
            limits(json!({"enabled": true, "type": "keda", "maxReplicas": 3})),
            Some((AutoscalerKind::Keda, 0, 3))
        );
    }

    #[test]
    fn an_agent_keeps_its_pods_within_the_limits_of_its_new_autoscaler() {
        let autoscaling = read(json!({"enabled": true, "minReplicas": 3, "maxReplicas": 8})).unwrap();
        assert_eq!([1, 5, 20].map(|replicas| autoscaling.first_replicas(replicas)), [3, 5, 8]);
    }
}
