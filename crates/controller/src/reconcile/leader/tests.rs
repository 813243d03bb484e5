//! Several electors compete for one Lease in a simulated cluster. Time is real, so the expiry of a
//! Lease is tested in `lease.rs` and in `tests/it/faults/lease.rs`.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use tokio::time::timeout;

use super::lease::LeaseRecord;
use super::*;
use crate::telemetry::Metrics;
use crate::web::Health;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterFault, SimulatedCluster, Verb};
use serin_io::clock::{SimulatedClock, SystemClock};

struct TestLease {
    cluster: Arc<SimulatedCluster>,
    key: ObjectKey,
}

struct Runner {
    elector: Elector,
    name: String,
    health: Health,
    metrics: Metrics,
}

impl TestLease {
    fn new() -> Self {
        let cluster = Arc::new(SimulatedCluster::new(Arc::new(SystemClock)));
        Self { cluster, key: ObjectKey::new(Kind::LEASE, "serin", "serin") }
    }

    fn runner(&self) -> Runner {
        self.runner_with(Arc::new(SystemClock))
    }

    fn runner_with(&self, clock: Arc<dyn Clock>) -> Runner {
        let me = HolderIdentity::stored_in(std::path::Path::new("/proc/not writable"));
        let (health, metrics, name) = (Health::new(), Metrics::new(), me.name().to_owned());
        let check = health.check("lease", "the first look");
        let cluster = Arc::clone(&self.cluster) as Arc<dyn Cluster>;
        let elector = Elector::new(cluster, self.key.clone(), me, clock, metrics.clone(), check);
        Runner { elector, name, health, metrics }
    }

    fn record(&self) -> LeaseRecord {
        self.cluster.live(&self.key).map(|lease| LeaseRecord::read(&lease)).unwrap_or_default()
    }

    /// Another process writes the Lease.
    fn write(&self, record: &LeaseRecord) {
        let mut lease = Object::bare(&self.key);
        lease.set(&["spec"], record.spec());
        self.cluster.delete_by_hand("other", &self.key);
        self.cluster.create("other", &lease).unwrap();
    }
}

impl Runner {
    /// The change after the first attempt. The time is too short for a second one.
    async fn soon(&mut self) -> Option<LeadershipChange> {
        timeout(Duration::from_millis(700), self.elector.next_change()).await.ok()
    }

    async fn until_elected(&mut self) -> Leading {
        match timeout(Duration::from_secs(30), self.elector.next_change()).await {
            Ok(LeadershipChange::Elected(leading)) => leading,
            Ok(LeadershipChange::Lost | LeadershipChange::FetchRequested) => panic!("not elected, but lost or asked"),
            Err(_) => panic!("not elected"),
        }
    }

    fn is_leader(&self) -> bool {
        self.metrics.render().lines().any(|line| line == "serin_leader 1")
    }
}

#[tokio::test]
async fn the_first_process_creates_the_lease_and_the_second_is_a_ready_standby() {
    let lease = TestLease::new();
    let (mut first, mut second) = (lease.runner(), lease.runner());
    let leading = first.until_elected().await;
    leading.check().unwrap();
    assert!(first.is_leader());
    assert_eq!(lease.record().holder, first.name);
    assert_eq!(lease.record().duration, Duration::from_secs(12));
    assert!(second.soon().await.is_none());
    assert!(!second.is_leader());
    assert_eq!(second.health.report()["ready"], true);
    let report = second.health.report().to_string();
    assert!(report.contains(&format!("standby, Lease serin/serin is held by {}", first.name)), "{report}");
}

#[tokio::test]
async fn a_released_lease_is_acquired_at_once_and_the_old_proof_is_invalid() {
    let lease = TestLease::new();
    let (mut first, mut second) = (lease.runner(), lease.runner());
    let before = first.until_elected().await;
    assert!(second.soon().await.is_none());
    first.elector.release().await;
    assert_eq!((lease.record().holder.as_str(), lease.record().duration), ("", Duration::from_secs(1)));
    assert_eq!(before.check(), Err(NotLeading));
    let started = tokio::time::Instant::now();
    second.until_elected().await.check().unwrap();
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    assert_eq!((lease.record().holder, lease.record().transitions), (second.name, 1));
}

#[tokio::test]
async fn a_restarted_holder_keeps_its_lease() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    let now = SystemClock.now();
    let record = LeaseRecord {
        holder: runner.name.clone(),
        duration: Duration::from_secs(10),
        acquired: Some(now),
        renewed: Some(now),
        transitions: 4,
    };
    lease.write(&record);
    assert!(matches!(runner.soon().await, Some(LeadershipChange::Elected(_))));
    assert_eq!(lease.record().transitions, 4);
}

#[tokio::test]
async fn a_holder_that_was_replaced_stops_leading_at_its_next_renewal() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    let leading = runner.until_elected().await;
    lease.write(&LeaseRecord { holder: "another".into(), ..lease.record() });
    assert!(matches!(timeout(Duration::from_secs(10), runner.elector.next_change()).await, Ok(LeadershipChange::Lost)));
    assert_eq!(leading.check(), Err(NotLeading));
    assert!(!runner.is_leader());
    assert_eq!(lease.record().holder, "another");
    runner.elector.release().await;
    assert_eq!(lease.record().holder, "another", "only the holder releases the Lease");
}

#[tokio::test]
async fn a_holder_that_was_suspended_does_not_blame_the_api_server() {
    let (lease, clock) = (TestLease::new(), Arc::new(SimulatedClock::starting_at(SystemClock.now())));
    let mut runner = lease.runner_with(clock.clone());
    runner.until_elected().await;
    clock.advance(jiff::SignedDuration::from_mins(1));
    assert!(matches!(timeout(Duration::from_secs(30), runner.elector.next_change()).await, Ok(LeadershipChange::Lost)));
    let report = runner.health.report().to_string();
    assert!(report.contains("standby, Lease serin/serin was not renewed within 7s"), "{report}");
    runner.until_elected().await.check().unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_holder_that_cannot_renew_stops_at_the_deadline_and_can_be_elected_again() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    let leading = runner.until_elected().await;
    let is_down = Arc::new(AtomicBool::new(true));
    let down = Arc::clone(&is_down);
    lease.cluster.inject_faults(Box::new(move |_| {
        let error = || ClusterError::Unavailable { why: "away".into() };
        if down.load(Ordering::SeqCst) { ClusterFault::FailBefore(error()) } else { ClusterFault::None }
    }));
    let started = tokio::time::Instant::now();
    assert!(matches!(timeout(Duration::from_secs(30), runner.elector.next_change()).await, Ok(LeadershipChange::Lost)));
    assert!(started.elapsed() >= Duration::from_secs(6), "{:?}", started.elapsed());
    assert_eq!(leading.check(), Err(NotLeading));
    let report = runner.health.report().to_string();
    assert!(report.contains("standby, but Lease serin/serin cannot be read or written"), "{report}");
    is_down.store(false, Ordering::SeqCst);
    runner.until_elected().await.check().unwrap();
    assert_eq!(leading.check(), Err(NotLeading), "a proof is valid for one term");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lost_answer_to_a_renewal_does_not_end_the_term() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    let leading = runner.until_elected().await;
    let lost = Arc::new(AtomicBool::new(false));
    let was_lost = Arc::clone(&lost);
    lease.cluster.inject_faults(Box::new(move |call| {
        let is_first = call.verb == Verb::Patch && !was_lost.swap(true, Ordering::SeqCst);
        if is_first {
            ClusterFault::FailAfter(ClusterError::Unavailable { why: "cut".into() })
        } else {
            ClusterFault::None
        }
    }));
    assert!(timeout(Duration::from_secs(6), runner.elector.next_change()).await.is_err(), "nothing changes");
    assert!(lost.load(Ordering::SeqCst));
    leading.check().unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn the_leader_is_told_once_that_another_process_asks_for_a_fetch() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    let leading = runner.until_elected().await;
    let cluster = Arc::clone(&lease.cluster) as Arc<dyn Cluster>;
    request_fetch(&cluster, &lease.key, SystemClock.now()).await.unwrap();
    let change = timeout(Duration::from_secs(10), runner.elector.next_change()).await;
    assert!(matches!(change, Ok(LeadershipChange::FetchRequested)));
    assert!(timeout(Duration::from_secs(4), runner.elector.next_change()).await.is_err(), "nothing changes");
    leading.check().unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn a_deleted_lease_is_created_again_by_its_holder() {
    let lease = TestLease::new();
    let (mut first, mut second) = (lease.runner(), lease.runner());
    let leading = first.until_elected().await;
    assert!(second.soon().await.is_none());
    lease.cluster.delete_by_hand("kubectl", &lease.key);
    // The second process reads the Lease several times before the first one renews.
    let (change, other) = tokio::join!(
        timeout(Duration::from_secs(4), first.elector.next_change()),
        timeout(Duration::from_secs(4), second.elector.next_change()),
    );
    assert!(change.is_err() && other.is_err(), "nothing changes");
    leading.check().unwrap();
    assert_eq!((lease.record().holder, lease.record().transitions), (first.name, 0));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lease_without_a_namespace_is_retried_with_pauses() {
    let lease = TestLease::new();
    let mut runner = lease.runner();
    runner.until_elected().await.check().unwrap();
    let asked = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let (count, key) = (Arc::clone(&asked), lease.key.clone());
    lease.cluster.delete_by_hand("kubectl", &lease.key);
    lease.cluster.inject_faults(Box::new(move |call| match call.verb {
        Verb::Apply(..) | Verb::Patch => {
            count.fetch_add(1, Ordering::SeqCst);
            ClusterFault::FailBefore(ClusterError::NotFound { key: key.clone(), why: "no namespace".into() })
        }
        _ => ClusterFault::None,
    }));
    assert!(matches!(timeout(Duration::from_secs(30), runner.elector.next_change()).await, Ok(LeadershipChange::Lost)));
    assert!(asked.load(Ordering::SeqCst) < 20, "{asked:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn one_of_two_simultaneous_candidates_is_elected() {
    for _ in 0..5 {
        let lease = TestLease::new();
        let (mut first, mut second) = (lease.runner(), lease.runner());
        let (one, other) = tokio::join!(first.soon(), second.soon());
        assert_ne!(one.is_some(), other.is_some());
    }
}

#[tokio::test]
async fn an_empty_lease_that_a_person_created_is_acquired() {
    let lease = TestLease::new();
    let mut empty = Object::bare(&lease.key);
    empty.set(&["spec"], json!({}));
    lease.cluster.create("kubectl", &empty).unwrap();
    let mut runner = lease.runner();
    runner.until_elected().await;
    assert_eq!(lease.record().holder, runner.name);
}
