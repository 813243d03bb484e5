//! The `serin_*` metrics: fetches, writes to the cluster and to git, reconciles.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::metrics::Labels;
use serin_base::ids::SourceName;
use serin_base::object::Kind;

/// Upper bounds in seconds, from a local fetch without a new commit to the git timeout.
const FETCH_BUCKETS: [f64; 9] = [0.01, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 60.0];
/// Upper bounds in seconds. A reconcile without writes takes less than a millisecond.
const PASS_BUCKETS: [f64; 9] = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0];

/// What a sync does with an object: the label `verb`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncVerb {
    /// The object does not exist in the cluster.
    Create,
    /// The object differs from git.
    Update,
    /// The object was removed from git.
    Prune,
}

impl SyncVerb {
    /// The value of the label.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Prune => "prune",
        }
    }
}

/// How a webhook delivery was answered: the label `result`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HookResult {
    /// The source is fetched.
    Accepted,
    /// The source is already at the pushed commit.
    Known,
    /// The source does not follow the pushed branch or tag.
    NotFollowed,
    /// A test delivery.
    Ping,
    /// The signature is missing or invalid.
    Refused,
    /// The body is too long.
    TooLarge,
    /// The body did not arrive in time.
    TooSlow,
    /// Too many deliveries at the same time.
    Busy,
}

impl HookResult {
    /// The value of the label.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Known => "known",
            Self::NotFollowed => "not_followed",
            Self::Ping => "ping",
            Self::Refused => "refused",
            Self::TooLarge => "too_large",
            Self::TooSlow => "too_slow",
            Self::Busy => "busy",
        }
    }
}

/// The metric families. A clone shares its values with the original.
#[derive(Clone)]
pub struct SyncMetrics {
    fetches: Family<Labels<2>, Counter>,
    hooks: Family<Labels<2>, Counter>,
    fetch_duration: Family<Labels<1>, Histogram>,
    last_fetch: Family<Labels<1>, Gauge>,
    objects: Family<Labels<2>, Gauge>,
    writes: Family<Labels<3>, Counter>,
    publishes: Family<Labels<2>, Counter>,
    passes: Family<Labels<2>, Counter>,
    pass_duration: Family<Labels<1>, Histogram>,
    queue_depth: Gauge,
    leader: Gauge,
    settings_valid: Gauge,
    cluster_requests: Family<Labels<3>, Counter>,
}

impl SyncMetrics {
    /// Registers the families in a registry with the prefix `serin`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            fetches: Family::default(),
            hooks: Family::default(),
            fetch_duration: Family::new_with_constructor(|| Histogram::new(FETCH_BUCKETS)),
            last_fetch: Family::default(),
            objects: Family::default(),
            writes: Family::default(),
            publishes: Family::default(),
            passes: Family::default(),
            pass_duration: Family::new_with_constructor(|| Histogram::new(PASS_BUCKETS)),
            queue_depth: Gauge::default(),
            leader: Gauge::default(),
            settings_valid: Gauge::default(),
            cluster_requests: Family::default(),
        };
        // The library appends `_total` to the names of counters.
        registry.register("source_fetches", "Fetches by result", metrics.fetches.clone());
        registry.register("hooks", "Webhook deliveries by result", metrics.hooks.clone());
        registry.register("source_fetch_duration_seconds", "Duration of fetches", metrics.fetch_duration.clone());
        registry.register(
            "source_last_success_timestamp_seconds",
            "Time of the last successful fetch, in Unix time",
            metrics.last_fetch.clone(),
        );
        registry.register("source_objects", "Objects in the last loaded commit by state", metrics.objects.clone());
        registry.register("sync_writes", "Writes of objects from git to the cluster", metrics.writes.clone());
        registry.register("publish", "Pushes of decisions by result", metrics.publishes.clone());
        registry.register("reconciles", "Reconciles by result", metrics.passes.clone());
        registry.register("reconcile_duration_seconds", "Duration of reconciles", metrics.pass_duration.clone());
        registry.register("queue_depth", "Reconciles that wait for a worker", metrics.queue_depth.clone());
        registry.register("leader", "1 if this process leads, 0 if it stands by", metrics.leader.clone());
        registry.register(
            "settings_valid",
            "0 if the settings file has changed and is invalid, so that earlier settings stay in effect",
            metrics.settings_valid.clone(),
        );
        metrics.set_settings_valid(true);
        registry.register("cluster_requests", "Requests to the API server", metrics.cluster_requests.clone());
        metrics
    }

    pub(super) fn fetched(&self, source: &SourceName, result: &'static str, took: Duration) {
        self.fetches.get_or_create(&[("source", source.to_string()), ("result", result.into())]).inc();
        self.fetch_duration.get_or_create(&[("source", source.to_string())]).observe(took.as_secs_f64());
    }

    pub(super) fn set_last_success(&self, source: &SourceName, unix_seconds: i64) {
        self.last_fetch.get_or_create(&[("source", source.to_string())]).set(unix_seconds);
    }

    /// `source` is `None` if no source with a webhook has the requested name.
    pub(super) fn hook_received(&self, source: Option<&SourceName>, result: HookResult) {
        let source = source.map(ToString::to_string).unwrap_or_default();
        self.hooks.get_or_create(&[("source", source), ("result", result.as_str().into())]).inc();
    }

    /// Sets the number of objects in the last loaded commit that are in `state`.
    pub(crate) fn set_objects(&self, source: &SourceName, state: &'static str, count: usize) {
        let labels = [("source", source.to_string()), ("state", state.into())];
        self.objects.get_or_create(&labels).set(i64::try_from(count).unwrap_or(i64::MAX));
    }

    pub(super) fn wrote(&self, source: &SourceName, verb: SyncVerb, result: &'static str) {
        let labels = [("source", source.to_string()), ("verb", verb.as_str().into()), ("result", result.into())];
        self.writes.get_or_create(&labels).inc();
    }

    pub(super) fn published(&self, source: &SourceName, result: &'static str) {
        self.publishes.get_or_create(&[("source", source.to_string()), ("result", result.into())]).inc();
    }

    pub(super) fn pass_ended(&self, kind: &'static str, result: &'static str, took: Duration) {
        self.passes.get_or_create(&[("kind", kind.into()), ("result", result.into())]).inc();
        self.pass_duration.get_or_create(&[("kind", kind.into())]).observe(took.as_secs_f64());
    }

    /// Sets the number of reconciles that are due and wait for a worker.
    pub(crate) fn set_queue_depth(&self, waiting: usize) {
        self.queue_depth.set(i64::try_from(waiting).unwrap_or(i64::MAX));
    }

    /// Sets whether this process leads.
    pub(crate) fn set_leader(&self, is_leader: bool) {
        self.leader.set(i64::from(is_leader));
    }

    /// Sets whether the settings file is valid.
    pub fn set_settings_valid(&self, is_valid: bool) {
        self.settings_valid.set(i64::from(is_valid));
    }

    /// Counts a request to the API server. `verb` and `result` must be from fixed sets.
    pub(crate) fn cluster_request(&self, verb: &'static str, kind: &Kind, result: &'static str) {
        let labels = [("verb", verb.into()), ("kind", kind.to_string()), ("result", result.into())];
        self.cluster_requests.get_or_create(&labels).inc();
    }
}
