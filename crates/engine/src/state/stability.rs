//! The counted failures of the pods of one version. `rules/pods/stability.rs` counts them.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use serin_api::duration::after;
use serin_base::defaults::is_default;
use serin_base::text::counted;
use serin_workload::AgentSide;

/// The failures of the pods of one version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Stability {
    /// The pods that have restarted or failed, by name.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pods: BTreeMap<String, CountedPod>,
    /// `None`: its pods stay ready.
    #[serde(skip_serializing_if = "is_default")]
    pub instability: Option<Instability>,
}

/// What has been counted of one pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CountedPod {
    pub(crate) restarts: u32,
    /// Since when it is not ready. The next restart belongs to this outage.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) outage: Option<Timestamp>,
    /// Whether it has had a part in the instability.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_failed: bool,
}

/// Failures without a long enough time of readiness between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Instability {
    /// When the first one was seen. The progress deadline counts from then.
    pub since: Timestamp,
    /// When the last one was seen, or has ended.
    pub(crate) last_failure: Timestamp,
    /// When the last pod that was down has recovered. `None`: one is down.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) recovered: Option<Timestamp>,
    pub(crate) failures: u32,
    /// The restarts of the pods in this time.
    #[serde(default)]
    pub(crate) restarts: u32,
    /// The last exit of a container, or else the container that has failed its readiness probe.
    pub(crate) cause: String,
}

impl Instability {
    pub(crate) fn is_repeated(&self) -> bool {
        self.failures > 1
    }

    /// How long the pods have to stay ready.
    pub(crate) fn calm_needed(&self, side: AgentSide, deadline: SignedDuration) -> SignedDuration {
        if self.is_repeated() || side == AgentSide::Stable { deadline } else { deadline / 2 }
    }

    /// When it ends without a further failure. `None`: a pod is down.
    pub fn end(&self, side: AgentSide, deadline: SignedDuration) -> Option<Timestamp> {
        self.recovered.map(|recovered| after(recovered, self.calm_needed(side, deadline)))
    }

    /// Whether the pods still fail after the progress deadline.
    pub(crate) fn is_overdue(&self, deadline: SignedDuration, now: Timestamp) -> bool {
        let failing_until = if self.recovered.is_some() { self.last_failure } else { now };
        self.is_repeated() && failing_until >= after(self.since, deadline)
    }
}

impl fmt::Display for Instability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.failures {
            1 => f.write_str("a pod of the candidate has failed")?,
            failures => write!(f, "pods of the candidate have failed {failures} times")?,
        }
        write!(f, ": {}", with_restarts(&self.cause, self.restarts))
    }
}

/// `words` about a container, and the number of restarts if there were any.
pub fn with_restarts(words: &str, restarts: u32) -> String {
    if restarts == 0 { words.to_owned() } else { format!("{words}, {}", counted(restarts, "restart")) }
}
