//! Leader election: of several replicas of Serin, only the holder of the Lease decides and writes.
//!
//! Two daemons that roll out the same agent would undo each other's writes. Each write is also safe
//! by itself (uid, resource version, compare-and-swap in git), so nothing breaks in the moment in
//! which the Lease changes hands.
//!
//! [`Elector`] reads and writes the Lease, and `lease.rs` decides what to write. The result is a
//! [`Leading`], without which [`Controller`](crate::reconcile::Controller) writes nothing.
//!
//! A standby process keeps its watches and mirrors up to date. When it takes over, it does not have
//! to read them first.

mod elector;
mod fetch_request;
mod identity;
mod lease;
#[cfg(test)]
mod tests;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use serin_cluster::{Cluster, ClusterReader};
use serin_io::clock::Clock;

pub(crate) use lease::RENEW_INTERVAL;
pub use lease::unheld_since;
use lease::{LeaseTime, time_left};

pub use elector::{Elector, LeadershipChange};
pub(crate) use fetch_request::request_fetch;
pub use identity::HolderIdentity;

/// How this process becomes the leader.
pub enum Leadership {
    /// No other Serin works on the cluster.
    Alone,
    /// By holding a Lease.
    Elected(Box<Elector>),
}

/// This process does not lead: another one may decide and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this process does not hold the Lease")]
pub struct NotLeading;

/// Proof that this process leads. Every write needs it.
///
/// It ends when the Lease is lost. If the process leads again later, it has a new proof.
#[derive(Clone)]
pub struct Leading(Basis);

#[derive(Clone)]
enum Basis {
    Alone,
    Term(Arc<Term>),
}

impl Leading {
    /// For a process that runs without leader election.
    pub fn alone() -> Self {
        Self(Basis::Alone)
    }

    fn in_term(term: &Arc<Term>) -> Self {
        Self(Basis::Term(Arc::clone(term)))
    }

    /// Checks the proof. Called right before each write, because the Lease may be lost at any time.
    ///
    /// # Errors
    /// If this process does not lead any more.
    pub(crate) fn check(&self) -> Result<(), NotLeading> {
        match &self.0 {
            Basis::Alone => Ok(()),
            Basis::Term(term) => match term.time_left() {
                Some(left) if !left.is_zero() => Ok(()),
                Some(_) | None => Err(NotLeading),
            },
        }
    }
}

/// A cluster that can always be read, but written only with a [`Leading`].
pub(crate) struct GuardedCluster(Arc<dyn Cluster>);

impl GuardedCluster {
    /// Guards the writes to `cluster`.
    pub(crate) fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self(cluster)
    }

    /// The cluster for one write. Call this again before the next write.
    ///
    /// # Errors
    /// If this process does not lead any more.
    pub(crate) fn as_leader(&self, leading: &Leading) -> Result<&dyn Cluster, NotLeading> {
        leading.check()?;
        Ok(self.0.as_ref())
    }

    /// Like `as_leader`, but impersonates `user`. `None`: Serin writes as itself.
    ///
    /// # Errors
    /// If this process does not lead any more.
    pub(crate) fn as_writer(&self, leading: &Leading, user: Option<&str>) -> Result<Arc<dyn Cluster>, NotLeading> {
        leading.check()?;
        let cluster = Arc::clone(&self.0);
        Ok(match user {
            Some(user) => cluster.acting_as(user),
            None => cluster,
        })
    }
}

impl Deref for GuardedCluster {
    type Target = dyn ClusterReader;

    fn deref(&self) -> &Self::Target {
        self.0.as_ref()
    }
}

/// The two clocks of a process.
#[derive(Clone)]
struct LeaseClock {
    start: Instant,
    clock: Arc<dyn Clock>,
}

impl LeaseClock {
    fn new(clock: Arc<dyn Clock>) -> Self {
        Self { start: Instant::now(), clock }
    }

    fn now(&self) -> LeaseTime {
        LeaseTime { monotonic: self.start.elapsed(), wall: self.clock.now() }
    }
}

/// The time from acquiring the Lease until losing it.
struct Term {
    clock: LeaseClock,
    /// When the last successful renewal was sent. `None`: the term is over.
    renewed: Mutex<Option<LeaseTime>>,
}

impl Term {
    fn begin(clock: LeaseClock, renewed: LeaseTime) -> Arc<Self> {
        Arc::new(Self { clock, renewed: Mutex::new(Some(renewed)) })
    }

    fn renew(&self, renewed: LeaseTime) {
        *self.renewed.lock() = Some(renewed);
    }

    fn end(&self) {
        *self.renewed.lock() = None;
    }

    /// How long this process may still write without a renewal. `None`: the term is over.
    fn time_left(&self) -> Option<Duration> {
        let renewed = *self.renewed.lock();
        renewed.map(|renewed| time_left(renewed, self.clock.now()))
    }
}
