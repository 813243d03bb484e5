//! `spec.strategy.rollingUpdate` of a Deployment.

use serde_json::Value;

/// The limits of a rolling update, in pods.
#[derive(Clone, Copy)]
pub struct UpdateLimits {
    pub max_surge: u32,
    /// Never all pods, because an untested candidate cannot stand in for the last one.
    pub max_unavailable: u32,
}

impl UpdateLimits {
    /// Resolves the limits in the `spec` of a Deployment with `total` pods, as Kubernetes does.
    pub fn of(spec: &Value, total: u32) -> Self {
        let hundredths = |field: &str| {
            let value = &spec["strategy"]["rollingUpdate"][field];
            let percent: u32 = value.as_str().and_then(|it| it.strip_suffix('%')?.parse().ok()).unwrap_or(25);
            value
                .as_u64()
                .and_then(|it| u32::try_from(it).ok())
                .map_or(percent.saturating_mul(total), |pods| pods.saturating_mul(100))
        };
        let max_surge = hundredths("maxSurge").div_ceil(100);
        let max_unavailable = (hundredths("maxUnavailable") / 100).max((max_surge == 0).into());
        Self { max_surge, max_unavailable: max_unavailable.min(total.saturating_sub(1)) }
    }
}
