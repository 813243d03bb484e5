//! The daemon and its reconciles.

use std::time::Duration;

use tracing::{debug, error, info, warn};

use crate::telemetry::Metrics;
use serin_base::ids::ClusterName;

pub(crate) fn started(cluster: &ClusterName, sources: usize) {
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
pub(crate) fn reconciled(metrics: &Metrics, kind: &'static str, key: &str, took: Duration) {
    metrics.sync.pass_ended(kind, "ok", took);
    debug!(kind, key, seconds = took.as_secs_f64(), "reconciled");
}

/// A reconcile that failed.
pub(crate) struct FailedReconcile<'a> {
    /// The metric label of the work queue's key.
    pub(crate) kind: &'static str,
    pub(crate) key: &'a str,
    /// What Serin could not do, such as `cannot fetch`.
    pub(crate) what: &'static str,
    /// The metric label of the error.
    pub(crate) result: &'static str,
    pub(crate) error: &'a str,
    pub(crate) retry_in: Duration,
    /// Whether the reconcile before failed too.
    pub(crate) is_repeated: bool,
}

pub(crate) fn reconcile_failed(metrics: &Metrics, failed: &FailedReconcile<'_>, took: Duration) {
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

pub(crate) fn reconcile_panicked(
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
