//! What Serin remembers about the pods of an agent: `status.pods` of its AgentRollout.
//!
//! Apart from the end of an isolation, a healthy rollout needs no writes for it.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::control::RestartCheck;
use super::hold::{Hold, ReviewedTests};
use super::review::ReleaseReview;
use crate::state::check::{CheckCause, CheckRecord};
use crate::state::failure::{PendingFailure, StandIn};
use crate::state::images::ImageRecord;
use crate::state::known_cases::KnownCases;
use crate::state::left_revert::LeftRevert;
use crate::state::release_check::ReleaseCheck;
use crate::state::replaced::KeptVersion;
use crate::state::restart::OriginalIdentity;
use crate::state::stability::{Instability, Stability};
use crate::state::stable_check::StableCheck;
use crate::state::unguarded::UnguardedCases;
use serin_api::duration::elapsed;
use serin_base::defaults::is_default;
use serin_measurement::error::MeasurementError;

/// What Serin remembers about the pods of an agent, grouped by lifetime. The JSON has no groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodRecord {
    #[serde(flatten)]
    pub timers: StepTimers,
    #[serde(flatten)]
    pub failures: PodFailures,
    #[serde(flatten)]
    pub(crate) placement: PodPlacement,
    #[serde(flatten)]
    pub running: RunningVersion,
    /// Since when a rollback waits for pods of stable.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rollback_waits_since: Option<Timestamp>,
    /// How many pods of the agent fit into a quota that has refused more.
    #[serde(skip_serializing_if = "is_default")]
    pub room: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) standstill: Option<Standstill>,
    #[serde(skip_serializing_if = "is_default")]
    pub inherited: Option<InheritedPods>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) hold: Option<Box<Hold>>,
}

/// A wait that has a deadline, and the last progress in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Standstill {
    pub(crate) since: Timestamp,
    /// The available stable pods with the version in the spec.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) stable_pods: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) candidate_pods: u32,
}

/// The canary Deployment still has pods of the rollout that this one has replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct InheritedPods {
    /// Whether their version has failed, so that any stable pod is better.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_rejected: bool,
    /// How many of them stay, after one has made room in a quota.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) at_most: Option<u32>,
}

/// The timers of one run through the steps. They start anew if the rollout starts again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StepTimers {
    /// Since when the current pause does not count, because its weight is not delivered.
    #[serde(skip_serializing_if = "is_default")]
    pub pause_stopped: Stopped,
    /// Since when the progress deadline does not count, because the fault is not the candidate's.
    #[serde(skip_serializing_if = "is_default")]
    pub deadline_stopped: Stopped,
    /// When Serin first saw a candidate pod crash, or Kubernetes refuse it for good.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) broken_since: Option<Timestamp>,
    /// When the candidate fails before its progress deadline, if its pods stay broken. It is only
    /// shown, and no decision reads it.
    #[serde(skip_serializing_if = "is_default")]
    pub fails_at: Option<Timestamp>,
    /// What has become of the traffic of a candidate that could not be measured.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unmeasured: Option<Unmeasured>,
    /// Why the current step has no value, if the app gives no answers.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) app_error: Option<MeasurementError>,
    /// Since when all timers are stopped, because the agent is suspended.
    #[serde(skip_serializing_if = "is_default")]
    pub suspended: Stopped,
    /// The end of the last suspension. Kubernetes counts that time towards its deadline.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unsuspended_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "is_default")]
    pub failure: Option<Box<PendingFailure>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) reviewed: Option<ReviewedTests>,
}

/// The failures of pods. They count until the promotion or the rollback begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodFailures {
    /// The failures of the candidate's pods during its steps.
    #[serde(skip_serializing_if = "is_default")]
    pub candidate: Stability,
    /// The failures of stable's pods during the steps.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stable: Stability,
    /// How often the candidate has started again, because its failure may have been outdated.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) retries: u32,
}

/// How new pods join the agent. It lasts to the end of a promotion, or the start of a rollback.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PodPlacement {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) exposure: Option<Exposure>,
    /// Whether the cluster has had no capacity for an extra pod during this rollout.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) cannot_surge: bool,
}

/// What Serin knows about the running version. It outlasts rollouts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RunningVersion {
    #[serde(skip_serializing_if = "is_default")]
    pub images: ImageRecord,
    #[serde(skip_serializing_if = "is_default")]
    pub stable_check: Option<Box<StableCheck>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) first_test: Option<Box<CheckRecord>>,
    /// The same after a rollback. It also ends when a rollout starts.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) retest: Option<Box<CheckRecord>>,
    #[serde(skip_serializing_if = "is_default")]
    pub stand_in: Option<StandIn>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) versions: Vec<KeptVersion>,
    /// It ends with the rejection, or when the Deployment gets another version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) left_revert: Option<LeftRevert>,
    #[serde(skip_serializing_if = "is_default")]
    pub original: Option<OriginalIdentity>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) restart_check: Option<Box<RestartCheck>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) release_check: Option<Box<ReleaseCheck>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) known_cases: Option<Box<KnownCases>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unguarded: Option<UnguardedCases>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) review: Option<Box<ReleaseReview>>,
    /// Whether stable may still have pods of a promotion that was reverted or replaced.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_restoring: bool,
}

impl RunningVersion {
    pub(crate) fn check(&self, cause: CheckCause) -> Option<&CheckRecord> {
        match cause {
            CheckCause::FirstVersion => self.first_test.as_deref(),
            CheckCause::Rollback => self.retest.as_deref(),
            CheckCause::Release => Some(&self.release_check.as_ref()?.test),
            CheckCause::TestsEdited => self.release_check.as_ref()?.edited_tests.as_ref(),
        }
    }

    pub(crate) fn check_mut(&mut self, cause: CheckCause) -> Option<&mut CheckRecord> {
        match cause {
            CheckCause::FirstVersion => self.first_test.as_deref_mut(),
            CheckCause::Rollback => self.retest.as_deref_mut(),
            CheckCause::Release => Some(&mut self.release_check.as_mut()?.test),
            CheckCause::TestsEdited => self.release_check.as_mut()?.edited_tests.as_mut(),
        }
    }
}

/// When a candidate that was isolated has joined the Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Exposure {
    /// `None`: it is still isolated.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) since: Option<Timestamp>,
    /// When Serin has restarted its pods, so that they get readiness gates.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) restarted_at: Option<Timestamp>,
}

/// The traffic of a candidate whose analysis has had no value for the progress deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "traffic", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Unmeasured {
    /// The candidate has none, because of an error. Ends when the servers answer.
    Withheld,
    /// The candidate has none, because the servers have no data. Ends with a value, or at `until`.
    Suspended { until: Timestamp },
    /// The candidate has its traffic again. The deadline counts from `since`.
    Returned { since: Timestamp },
}

impl PodRecord {
    /// The failures of the candidate's pods, if there were several.
    pub fn repeated_failures(&self) -> Option<&Instability> {
        self.failures.candidate.instability.as_ref().filter(|instability| instability.is_repeated())
    }

    /// Whether the candidate has no traffic because it cannot be measured.
    pub(crate) fn withholds_traffic(&self) -> bool {
        matches!(self.timers.unmeasured, Some(Unmeasured::Withheld | Unmeasured::Suspended { .. }))
    }
}

/// Since when a timer has been stopped. `None`: it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped(pub(super) Option<Timestamp>);

impl Stopped {
    pub fn is_stopped(self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn since(self) -> Option<Timestamp> {
        self.0
    }

    /// Stops the timer, if it runs.
    pub(crate) fn stop(&mut self, now: Timestamp) {
        self.0.get_or_insert(now);
    }

    /// Lets the timer run. Returns how long it was stopped, if it was.
    pub(crate) fn resume(&mut self, now: Timestamp) -> Option<SignedDuration> {
        self.0.take().map(|since| elapsed(since, now))
    }
}
