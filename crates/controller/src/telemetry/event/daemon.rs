//! The daemon and its reconciles.

use std::time::Duration;

use tracing::{debug, error, info, warn};

use crate::telemetry::Metrics;
use serin_base::ids::ClusterName;

pub fn started(cluster: &ClusterName, sources: usize) {
    info!(version = env!("CARGO_PKG_VERSION"), %cluster, sources, "started");
}

pub fn stopping(signal: &str) {
    info!(signal, "stopping after the running reconciles; a second signal stops at once");
}

/// A setting that is valid but probably a mistake.
pub fn doubtful_setting(warning: &str) {
    warn!("{warning}");
}

/// The settings file has other settings.
pub fn settings_changed() {
    info!("the settings have changed; starting again with the new ones");
}

/// A problem in the changed settings file. `problem` may have a hint on a second line.
pub fn invalid_settings(problem: &str) {
    let (problem, hint) = problem.split_once("\n  hint: ").map_or((problem, None), |(what, hint)| (what, Some(hint)));
    error!(problem, hint, "the changed settings are invalid; the earlier ones stay in effect");
}

/// `kind` is the metric label of the work queue's key.
pub fn reconciled(metrics: &Metrics, kind: &'static str, key: &str, took: Duration) {
    metrics.sync.pass_ended(kind, "ok", took);
    debug!(kind, key, seconds = took.as_secs_f64(), "reconciled");
}

/// A reconcile that failed.
pub struct FailedReconcile<'a> {
    /// The metric label of the work queue's key.
    pub kind: &'static str,
    pub key: &'a str,
    /// What Serin could not do, such as `cannot fetch`.
    pub what: &'static str,
    /// The metric label of the error.
    pub result: &'static str,
    pub error: &'a str,
    pub retry_in: Duration,
    /// Whether the reconcile before failed too.
    pub is_repeated: bool,
}

pub fn reconcile_failed(metrics: &Metrics, failed: &FailedReconcile<'_>, took: Duration) {
    let FailedReconcile { kind, key, what, result, error, retry_in, is_repeated } = *failed;
    metrics.sync.pass_ended(kind, result, took);
    let retry_seconds = retry_in.as_secs_f64();
    // Expected: another process has written the object or leads now, or a push is not finished.
    let is_expected = matches!(result, "conflict" | "not_leading" | "pushing");
    if is_expected || is_repeated {
        debug!(key, error, retry_seconds, "{what}, retrying");
    } else {
        warn!(key, error, retry_seconds, "{what}, retrying");
    }
}

pub fn reconcile_panicked(
    metrics: &Metrics,
    kind: &'static str,
    key: &str,
    panic: &str,
    retry_in: Duration,
    took: Duration,
) {
    metrics.sync.pass_ended(kind, "panic", took);
    error!(
        kind,
        key,
        panic,
        retry_seconds = retry_in.as_secs_f64(),
        "reconcile panicked, retrying; this is a bug, please report it"
    );
}
