//! Tells an answer that the cluster has lost from one that the version has not given.
//!
//! | Without an answer, if | It counts against the version |
//! |---|---|
//! | the pod was deleted, evicted or preempted, or its node is lost | never |
//! | the server does not listen yet, or the network blocks the request | after the progress deadline |
//! | the server has stopped listening | at once; with `confirm`, the second time |

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::endpoint::{AgentEndpoint, AgentServer, Respondent};
use super::line::Line;
use super::simulated_user::CaseScript;
use super::throttling::{LastResponse, RequestCounts};
use crate::MeasurementAccess;
use crate::port_forward::ConnectionFault;
use serin_api::analysis::conversation::Answer;
use serin_api::pods::{created, is_disrupted};
use serin_base::object::Object;
use serin_workload::AgentSide;

/// A kubelet can stop a pod before Serin's watch reports its deletion.
const WATCH_DELAY: Duration = Duration::from_secs(1);

/// The servers that have accepted a connection in one measurement, by pod or URL.
#[derive(Default)]
pub struct ListenerLog(Mutex<BTreeMap<String, ListenerState>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ListenerState {
    Listening,
    /// It has refused a connection since. Ends when a later attempt reaches it.
    Stopped,
    Restarted,
}

impl ListenerLog {
    /// Whether a server has stopped listening at some time.
    pub fn has_crash(&self) -> bool {
        self.0.lock().values().any(|state| *state != ListenerState::Listening)
    }
}

/// For which unreachable servers Serin still waits.
#[derive(Clone, Copy)]
pub enum ServerWait {
    ForAll,
    ForPodsCreatedAfter(Timestamp),
    Ended,
}

/// One version during one attempt at a measurement.
pub struct WatchedVersion<'a> {
    endpoint: &'a AgentEndpoint,
    listeners: &'a ListenerLog,
    wait: ServerWait,
    cluster: Option<(&'a dyn MeasurementAccess, AgentSide)>,
    has_lost_answer: AtomicBool,
    watch_delay: OnceCell<()>,
}

impl<'a> WatchedVersion<'a> {
    pub fn new(endpoint: &'a AgentEndpoint, listeners: &'a ListenerLog, wait: ServerWait) -> Self {
        let has_lost_answer = AtomicBool::new(false);
        Self { endpoint, listeners, wait, cluster: None, has_lost_answer, watch_delay: OnceCell::new() }
    }

    /// Also reads the pods of this `side` after a missing answer.
    pub(super) fn in_cluster(self, access: &'a dyn MeasurementAccess, side: AgentSide) -> Self {
        Self { cluster: Some((access, side)), ..self }
    }

    /// Whether a conversation has to run again, once a server can answer it.
    pub fn has_lost_answer(&self) -> bool {
        self.has_lost_answer.load(Ordering::Relaxed)
    }

    /// Notes how a connection has ended. Returns whether Serin waits for its `server`.
    fn waits_for(&self, server: &AgentServer, fault: Option<&ConnectionFault>) -> bool {
        let name = format!("{} {}", server.pod.as_deref().map_or("", Object::name), server.url);
        let mut listeners = self.listeners.0.lock();
        let may_wait = match (fault, listeners.get(&name)) {
            (Some(ConnectionFault::Blocked), _) | (Some(ConnectionFault::Refused), None) => true,
            (Some(ConnectionFault::Refused), Some(ListenerState::Restarted)) => false,
            // Only a repeat of the interrupted cases shows whether one of them causes the crash.
            (Some(ConnectionFault::Refused), Some(ListenerState::Listening | ListenerState::Stopped)) => {
                listeners.insert(name, ListenerState::Stopped);
                self.endpoint.settings.confirms
            }
            (Some(ConnectionFault::OfCluster(_)), _) => false,
            (Some(ConnectionFault::OfPod(_)) | None, _) => {
                let state = listeners.entry(name).or_insert(ListenerState::Listening);
                // In the attempt that has seen the crash, a connection can be older than that.
                if *state == ListenerState::Stopped && !self.has_lost_answer() {
                    *state = ListenerState::Restarted;
                }
                false
            }
        };
        match self.wait {
            ServerWait::ForAll => may_wait,
            ServerWait::ForPodsCreatedAfter(time) => may_wait && server.pod.as_deref().map(created) > Some(time),
            ServerWait::Ended => false,
        }
    }

    /// Says so if the cluster has taken the pod of a `server` away.
    async fn disruption(&self, server: &AgentServer, may_be_recent: bool) -> Option<String> {
        let (access, side) = self.cluster?;
        let pod = server.pod.as_ref()?;
        let uid = pod.uid()?;
        if may_be_recent {
            self.watch_delay.get_or_init(|| sleep(WATCH_DELAY)).await;
        }
        let pods = match access.pods(side).await {
            Ok(pods) => pods,
            Err(why) => return Some(why),
        };
        let is_intact = pods.iter().any(|live| live.uid().as_ref() == Some(&uid) && !is_disrupted(live));
        (!is_intact).then(|| format!("pod {} was deleted or evicted, or its node is lost", pod.name()))
    }
}

#[async_trait]
impl Respondent for WatchedVersion<'_> {
    async fn converse(
        &self,
        id: &str,
        script: CaseScript<'_>,
        counts: &mut RequestCounts,
    ) -> Result<Vec<Answer>, String> {
        let before = *counts;
        let line = Line::new(self.endpoint, id, before)?;
        let answers = self.endpoint.converse_on(&line, script, counts).await;
        // The simulated user or an identity provider has failed, perhaps before any connection.
        if counts.is_undelivered && counts.accepted == before.accepted && line.fault.lock().is_none() {
            return answers;
        }
        if counts.accepted > before.accepted {
            // An earlier turn has reached the server, whatever has happened to the last one.
            self.waits_for(line.server, None);
        }
        let fault = line.fault.lock().clone();
        let waits = self.waits_for(line.server, fault.as_ref());
        let lost = match &answers {
            Ok(all) if all.iter().all(|answer| !answer.lacks_end && !answer.text.is_empty()) => None,
            Err(why) if waits => Some(format!("the server does not accept connections yet: {why}")),
            Ok(_) | Err(_) => self.disruption(line.server, counts.last_response == LastResponse::Other).await,
        };
        let Some(why) = lost else { return answers };
        self.has_lost_answer.store(true, Ordering::Relaxed);
        // The 503 responses of a sidecar must not count as throttling either.
        *counts = RequestCounts { is_undelivered: true, ..before };
        Err(why)
    }

    fn mask(&self, text: &str) -> String {
        self.endpoint.mask(text)
    }
}
