//! Readiness: a set of named checks.
//!
//! A check becomes ready when its first attempt has ended, even if the attempt failed: Serin works
//! without a repository that cannot be reached, and an unready pod would help nobody.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

/// All checks of the process. A clone shares them with the original.
#[derive(Clone, Debug, Default)]
pub struct Health(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    checks: BTreeMap<String, CheckState>,
    is_stopping: bool,
}

#[derive(Debug)]
struct CheckState {
    is_ready: bool,
    detail: String,
}

/// A handle to update one check.
#[derive(Clone, Debug)]
pub struct HealthCheck {
    name: String,
    health: Health,
}

impl Health {
    /// No checks yet. This counts as ready.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the check `name`, which is not ready. `detail` says what it waits for.
    pub fn check(&self, name: impl Into<String>, detail: impl Into<String>) -> HealthCheck {
        let check = HealthCheck { name: name.into(), health: self.clone() };
        check.waits_for(detail);
        check
    }

    /// Makes the process unready for good, because it stops.
    pub(crate) fn stop(&self) {
        self.0.lock().is_stopping = true;
    }

    /// The body of `/readyz`.
    pub fn report(&self) -> Value {
        let state = self.0.lock();
        let check = |(name, check): (&String, &CheckState)| json!({"name": name, "ready": check.is_ready, "detail": check.detail});
        let checks: Vec<Value> = state.checks.iter().map(check).collect();
        let is_ready = !state.is_stopping && state.checks.values().all(|check| check.is_ready);
        json!({"ready": is_ready, "stopping": state.is_stopping, "checks": checks})
    }
}

impl HealthCheck {
    /// Makes the check ready. `detail` says what was found.
    pub(crate) fn ready(&self, detail: impl Into<String>) {
        self.set(CheckState { is_ready: true, detail: detail.into() });
    }

    /// Makes the check unready. `detail` says what it waits for.
    pub(crate) fn waits_for(&self, detail: impl Into<String>) {
        self.set(CheckState { is_ready: false, detail: detail.into() });
    }

    fn set(&self, state: CheckState) {
        self.health.0.lock().checks.insert(self.name.clone(), state);
    }
}
