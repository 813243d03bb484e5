//! Reads and writes the Lease, and reports when this process starts or stops leading.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::fetch_request::last_request;
use super::identity::HolderIdentity;
use super::lease::{
    ACQUIRE_TIMEOUT, LeaseAction, LeaseRecord, LeaseTime, ObservedLease, RENEW_DEADLINE, RETRY_INTERVAL, next_action,
    until_next_renewal,
};
use super::{Leading, LeaseClock, Term};
use crate::telemetry::{Metrics, event};
use crate::web::HealthCheck;
use serin_base::chain::Chain;
use serin_base::object::{Apply, Expect, FieldManager, MergePatch, Object, ObjectKey, Part};
use serin_cluster::{Cluster, ClusterError};
use serin_io::clock::Clock;

/// How long until the next attempt after another process wrote the Lease first.
const CONFLICT_RETRY: Duration = Duration::from_millis(50);

/// How long releasing the Lease may take. After a failure, other processes wait until it expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// What this process has to know about the Lease.
pub enum LeadershipChange {
    /// It leads from now on.
    Elected(Leading),
    /// It does not lead any more.
    Lost,
    /// It leads, and another process asks it to fetch all sources.
    FetchRequested,
}

/// Competes for a Lease.
pub struct Elector {
    cluster: Arc<dyn Cluster>,
    lease: ObjectKey,
    identity: HolderIdentity,
    clock: LeaseClock,
    metrics: Metrics,
    check: HealthCheck,
    observed: Option<ObservedLease>,
    /// The Lease as our last write returned it. Saves a read at each renewal.
    live: Option<Arc<Object>>,
    term: Option<Arc<Term>>,
    next_attempt_in: Duration,
    /// The last request to fetch, and whether the leader has to follow it.
    fetch_request: Option<String>,
    is_fetch_due: bool,
    /// The last reported obstacle. It is logged again only if it changes.
    obstacle: Option<Obstacle>,
}

/// Why this process has not acquired or renewed the Lease.
#[derive(PartialEq)]
enum Obstacle {
    /// Another process holds it.
    Holder(String),
    /// A request has failed.
    Error(String),
    /// The term has expired without a failed request, as after a suspension.
    Expired,
}

/// The result of one attempt to acquire or renew the Lease.
enum Attempt {
    /// This process holds the Lease. The request was sent at this time.
    Held(LeaseTime),
    /// Another process holds the Lease. Try again after this time.
    HeldByOther(String, Duration),
    /// Another process wrote the Lease first.
    Conflict,
}

impl Elector {
    /// Prepares the election. `check` shows its state in `/readyz`.
    pub fn new(
        cluster: Arc<dyn Cluster>,
        lease: ObjectKey,
        identity: HolderIdentity,
        clock: Arc<dyn Clock>,
        metrics: Metrics,
        check: HealthCheck,
    ) -> Self {
        Self {
            cluster,
            lease,
            identity,
            clock: LeaseClock::new(clock),
            metrics,
            check,
            observed: None,
            live: None,
            term: None,
            next_attempt_in: Duration::ZERO,
            fetch_request: None,
            is_fetch_due: false,
            obstacle: None,
        }
    }

    /// The Lease.
    pub(crate) fn lease(&self) -> &ObjectKey {
        &self.lease
    }

    /// Acquires or renews the Lease until there is a change.
    pub async fn next_change(&mut self) -> LeadershipChange {
        loop {
            tokio::time::sleep(std::mem::take(&mut self.next_attempt_in)).await;
            let limit = self.time_left().unwrap_or(ACQUIRE_TIMEOUT);
            if limit.is_zero() {
                return self.expired();
            }
            let change = match within(limit, self.attempt()).await {
                Ok(Attempt::Held(sent)) => self.held(sent),
                Ok(Attempt::HeldByOther(holder, wait)) => self.held_by_other(&holder, wait),
                Ok(Attempt::Conflict) => {
                    self.live = None;
                    self.next_attempt_in = CONFLICT_RETRY;
                    None
                }
                Err(error) => {
                    self.failed(&error);
                    None
                }
            };
            if let Some(change) = change {
                return change;
            }
        }
    }

    /// Releases the Lease if this process holds it, so that another one can take over at once.
    pub(crate) async fn release(mut self) {
        let Some(term) = self.term.take() else { return };
        term.end();
        self.metrics.sync.set_leader(false);
        match within(RELEASE_TIMEOUT, self.write_release()).await {
            Ok(()) => event::lease::released(&self.lease),
            Err(error) => event::lease::release_failed(&self.lease, &error),
        }
    }

    async fn write_release(&self) -> Result<(), ClusterError> {
        loop {
            // A renewal that timed out may have changed the Lease since the last answer.
            let Some(live) = self.cluster.get(&self.lease).await? else { return Ok(()) };
            let record = LeaseRecord::read(&live);
            if record.holder != self.identity.name() {
                return Ok(());
            }
            match self.patch(&live, &record.released(self.clock.now())).await {
                Err(ClusterError::Conflict { .. }) => tokio::time::sleep(CONFLICT_RETRY).await,
                outcome => return outcome.map(drop),
            }
        }
    }

    async fn attempt(&mut self) -> Result<Attempt, ClusterError> {
        let live = match self.live.take().filter(|_| self.term.is_some()) {
            Some(live) => Some(live),
            None => self.cluster.get(&self.lease).await?,
        };
        let request = live.as_deref().and_then(last_request);
        if request != self.fetch_request {
            self.fetch_request = request;
            self.is_fetch_due = self.term.is_some();
        }
        let now = self.clock.now();
        self.observed = ObservedLease::update(self.observed.take(), live.as_deref().map(LeaseRecord::read), now);
        let before = self.observed.as_ref().map(|observed| &observed.record);
        if let LeaseAction::Wait(wait) = next_action(self.identity.name(), self.observed.as_ref(), now) {
            let holder = before.map(|before| before.holder.clone()).unwrap_or_default();
            return Ok(Attempt::HeldByOther(holder, wait));
        }
        let record = LeaseRecord::held_by(self.identity.name(), before, now);
        let written = match &live {
            Some(live) => self.patch(live, &record).await,
            None => self.create(&record).await,
        };
        match written {
            Ok(written) => {
                self.observed = Some(ObservedLease { record: LeaseRecord::read(&written), since: now });
                self.live = Some(written);
                Ok(Attempt::Held(now))
            }
            Err(ClusterError::Conflict { .. } | ClusterError::Exists { .. }) => Ok(Attempt::Conflict),
            // The Lease was deleted. If it did not exist before, its namespace does not exist.
            Err(ClusterError::NotFound { .. }) if live.is_some() => Ok(Attempt::Conflict),
            Err(error) => Err(error),
        }
    }

    async fn create(&self, record: &LeaseRecord) -> Result<Arc<Object>, ClusterError> {
        let mut object = Object::bare(&self.lease);
        object.set(&["spec"], record.spec());
        let (manager, expect, part) = (FieldManager::Rollout, Expect::Absent, Part::Main);
        self.cluster.apply(&Apply { object, manager, expect, part }).await
    }

    /// Patches the Lease. Fails with a conflict if it has changed since `live`.
    async fn patch(&self, live: &Object, record: &LeaseRecord) -> Result<Arc<Object>, ClusterError> {
        let Some(patch) = MergePatch::of(live, Part::Main, json!({"spec": record.spec()})) else {
            return Err(ClusterError::Unavailable { why: format!("{} has no uid or resourceVersion", self.lease) });
        };
        self.cluster.patch(&patch).await
    }

    fn held(&mut self, sent: LeaseTime) -> Option<LeadershipChange> {
        self.next_attempt_in = until_next_renewal(sent, self.clock.now());
        if let Some(term) = &self.term {
            term.renew(sent);
            self.report(None);
            return std::mem::take(&mut self.is_fetch_due).then_some(LeadershipChange::FetchRequested);
        }
        let term = Term::begin(self.clock.clone(), sent);
        let leading = Leading::in_term(&term);
        self.term = Some(term);
        self.report(None);
        self.metrics.sync.set_leader(true);
        let transitions = self.observed.as_ref().map_or(0, |observed| observed.record.transitions);
        event::lease::acquired(&self.lease, self.identity.name(), transitions);
        Some(LeadershipChange::Elected(leading))
    }

    /// Shows the state in `/readyz`. Returns whether the obstacle has changed.
    fn report(&mut self, obstacle: Option<Obstacle>) -> bool {
        let (role, lease) = (if self.term.is_some() { "leading" } else { "standby" }, &self.lease);
        self.check.ready(match &obstacle {
            None => format!("{role}, holds {lease}"),
            Some(Obstacle::Holder(holder)) => format!("{role}, {lease} is held by {holder}"),
            Some(Obstacle::Error(error)) => format!("{role}, but {lease} cannot be read or written: {error}"),
            Some(Obstacle::Expired) => format!("{role}, {}", self.not_renewed()),
        });
        std::mem::replace(&mut self.obstacle, obstacle) != self.obstacle
    }

    fn not_renewed(&self) -> String {
        format!("{} was not renewed within {RENEW_DEADLINE:?}", self.lease)
    }

    fn held_by_other(&mut self, holder: &str, wait: Duration) -> Option<LeadershipChange> {
        self.next_attempt_in = wait;
        let change = self.lose(&format!("{} is held by {holder}", self.lease));
        if self.report(Some(Obstacle::Holder(holder.to_owned()))) {
            event::lease::held_by_other(&self.lease, holder);
        }
        change
    }

    fn failed(&mut self, error: &ClusterError) {
        self.live = None;
        self.next_attempt_in = match (self.time_left(), error) {
            (Some(left), _) => left.min(RETRY_INTERVAL),
            (None, ClusterError::TooManyRequests { retry_after: Some(asked) }) => (*asked).max(RETRY_INTERVAL),
            (None, _) => RETRY_INTERVAL,
        };
        let error = Chain(error).to_string();
        if self.report(Some(Obstacle::Error(error.clone()))) {
            event::lease::unavailable(&self.lease, &error);
        }
    }

    /// Ends a term that was not renewed in time, after failed requests or a suspension.
    fn expired(&mut self) -> LeadershipChange {
        let obstacle = self.obstacle.take().unwrap_or(Obstacle::Expired);
        self.lose(&self.not_renewed());
        self.report(Some(obstacle));
        LeadershipChange::Lost
    }

    /// How long this process may try to renew the Lease. `None`: it does not lead.
    fn time_left(&self) -> Option<Duration> {
        self.term.as_ref()?.time_left()
    }

    fn lose(&mut self, why: &str) -> Option<LeadershipChange> {
        self.term.take()?.end();
        self.metrics.sync.set_leader(false);
        event::lease::lost(&self.lease, why);
        Some(LeadershipChange::Lost)
    }
}

async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, ClusterError>>) -> Result<T, ClusterError> {
    let timeout = |_| ClusterError::Unavailable { why: format!("no answer within {limit:?}") };
    tokio::time::timeout(limit, request).await.map_err(timeout)?
}
