//! Random faults of the API server and the git server, for each call of Serin.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::random::SeededRandom;
use serin_cluster::ClusterError;
use serin_cluster::simulated::{ClusterCall, ClusterFault, SimulatedCluster, Verb};
use serin_git::RepositoryError;
use serin_git::simulated::{GitCall, GitFault, SimulatedRepository};

/// The random faults of a run.
pub(super) struct Faults {
    pub(super) random: SeededRandom,
    /// The percentage of writes to the cluster that fail. The rates of other calls follow from it.
    pub(super) percent: u64,
    /// Whether Serin crashes after this call.
    pub(super) crash: bool,
    /// The injected faults, for the trace.
    pub(super) log: Vec<String>,
}

impl Faults {
    fn call_fails(&mut self) -> bool {
        self.random.is_in_percent(self.percent)
    }

    /// A reconcile reads dozens of objects first. If reads failed as often as writes, few reconciles
    /// would get to a write.
    fn read_fails(&mut self) -> bool {
        self.call_fails() && self.random.is_in_percent(5)
    }
}

pub(super) type SharedFaults = Arc<Mutex<Faults>>;

/// Injects faults into the requests to the cluster.
pub(super) fn inject_into_cluster(faults: &SharedFaults, cluster: &SimulatedCluster) {
    let faults = Arc::clone(faults);
    cluster.inject_faults(Box::new(move |call| {
        let mut faults = faults.lock().unwrap();
        let fails = if is_write(call) { faults.call_fails() } else { faults.read_fails() };
        if !fails {
            return ClusterFault::None;
        }
        let fate = cluster_fate(&mut faults.random, call);
        faults.log.push(format!("  {:?} {}: {fate:?}", call.verb, call.key));
        fate
    }));
}

pub(super) fn is_write(call: &ClusterCall<'_>) -> bool {
    matches!(call.verb, Verb::Apply(..) | Verb::Patch | Verb::Delete)
}

fn cluster_fate(random: &mut SeededRandom, call: &ClusterCall<'_>) -> ClusterFault {
    let is_write = is_write(call);
    let error = match random.below(4) {
        0 => ClusterError::TooManyRequests { retry_after: Some(Duration::from_secs(1)) },
        1 => ClusterError::Unavailable { why: "500".into() },
        2 if is_write => ClusterError::Conflict { key: call.key.clone(), why: "409".into() },
        _ => ClusterError::Unavailable { why: "timeout".into() },
    };
    match random.below(6) {
        0 if is_write => ClusterFault::CrashBefore,
        1 if is_write => ClusterFault::CrashAfter,
        2 | 3 if is_write => ClusterFault::FailAfter(error),
        _ => ClusterFault::FailBefore(error),
    }
}

/// Injects faults into the calls of the repository.
pub(super) fn inject_into_repository(faults: &SharedFaults, repository: &SimulatedRepository) {
    let faults = Arc::clone(faults);
    repository.inject_faults(move |call| {
        let mut faults = faults.lock().unwrap();
        let is_push = matches!(call, GitCall::Publish(_));
        let fails = match call {
            // Pushes are rare, so they get two chances.
            GitCall::Publish(_) => faults.call_fails() || faults.call_fails(),
            GitCall::Fetch => faults.call_fails(),
            _ => faults.read_fails(),
        };
        if !fails {
            return GitFault::None;
        }
        let unreachable = RepositoryError::Unreachable { address: "git".into(), why: "timeout".into() };
        let fate = match faults.random.below(6) {
            0 if is_push => GitFault::RivalPush,
            1 | 2 if is_push => GitFault::FailAfter(unreachable),
            3 if matches!(call, GitCall::Fetch) => GitFault::StaleFetch(1),
            _ => GitFault::FailBefore(unreachable),
        };
        if is_push && faults.random.is_in_percent(20) {
            faults.crash = true;
        }
        faults.log.push(format!("  git {call:?}: {fate:?}"));
        fate
    });
}
