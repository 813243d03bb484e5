//! The Lease as data, and when a process may take it or has to stop: pure functions of what was
//! observed and the time.
//!
//! As in client-go, other machines' clocks are not trusted. What counts is how long this process
//! has seen the Lease unchanged, by its own monotonic clock. Our wall clock can only make us more
//! careful: it shows that the machine was suspended while we held the Lease.
//!
//! The intervals let another process take over within 15 s after a `kill -9`:
//!
//! * A process takes a Lease that it has seen unchanged for [`LEASE_DURATION`], 12 s. It polls
//!   every [`POLL_INTERVAL`], 1 s, plus up to a fifth.
//! * The holder stops writing [`RENEW_DEADLINE`], 7 s, after it sent its last successful renewal.
//!   This leaves 5 s for a request that is in flight, as many as client-go leaves.
//! * The holder renews every [`RENEW_INTERVAL`], 2 s, plus up to a fifth, counted from the last
//!   request. A renewal may take the rest of the term. So the holder stays as long as the API
//!   server answers within half of [`RENEW_DEADLINE`].
//!
//! A deleted Lease still belongs to its holder, which creates it again at the next renewal. Other
//! processes wait as if the Lease were unchanged. Only a process that starts within these 2.4 s
//! takes the Lease too. Then two processes lead until the older one renews and finds the new
//! holder.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use serin_base::object::Object;

/// How long after its last change a Lease belongs to its holder.
pub(crate) const LEASE_DURATION: Duration = Duration::from_secs(12);
/// How long after sending its last successful renewal the holder may write.
pub(crate) const RENEW_DEADLINE: Duration = Duration::from_secs(7);
/// How often the holder renews.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// How often other processes read the Lease.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the holder waits after a failed renewal.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a process that does not lead may take to read and write the Lease.
pub(crate) const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest duration that counts. Otherwise, a wrong one could stop all processes for hours.
const MAX_DURATION: Duration = Duration::from_secs(60);

/// The duration of a released Lease. Kubernetes does not allow 0.
const RELEASED_DURATION: Duration = Duration::from_secs(1);

/// The `spec` of a Lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaseRecord {
    /// `holderIdentity`. Empty: nobody holds the Lease.
    pub(crate) holder: String,
    /// `leaseDurationSeconds`.
    pub(crate) duration: Duration,
    /// `acquireTime`, by the holder's clock.
    pub(crate) acquired: Option<Timestamp>,
    /// `renewTime`, by the holder's clock. Only a change of it matters.
    pub(crate) renewed: Option<Timestamp>,
    /// `leaseTransitions`: how often the holder has changed.
    pub(crate) transitions: u32,
}

impl LeaseRecord {
    /// Reads a Lease. Missing and invalid fields have their defaults: such a Lease is free.
    pub(crate) fn read(lease: &Object) -> Self {
        let number = |pointer: &str| lease.integer(pointer).and_then(|number| u32::try_from(number).ok()).unwrap_or(0);
        let time = |pointer: &str| lease.text(pointer).and_then(|text| text.parse().ok());
        Self {
            holder: lease.text("/spec/holderIdentity").unwrap_or_default().to_owned(),
            duration: Duration::from_secs(u64::from(number("/spec/leaseDurationSeconds"))),
            acquired: time("/spec/acquireTime"),
            renewed: time("/spec/renewTime"),
            transitions: number("/spec/leaseTransitions"),
        }
    }

    pub(crate) fn spec(&self) -> Value {
        // The API type is MicroTime.
        let time = |time: &Option<Timestamp>| time.map(|time| format!("{time:.6}"));
        json!({
            "holderIdentity": self.holder,
            "leaseDurationSeconds": self.duration.as_secs(),
            "acquireTime": time(&self.acquired),
            "renewTime": time(&self.renewed),
            "leaseTransitions": self.transitions,
        })
    }

    /// The record with which `identity` acquires or renews the Lease.
    pub(crate) fn held_by(identity: &str, before: Option<&Self>, now: LeaseTime) -> Self {
        let own = before.filter(|before| before.holder == identity);
        Self {
            holder: identity.to_owned(),
            duration: LEASE_DURATION,
            acquired: own.and_then(|own| own.acquired).or(Some(now.wall)),
            renewed: Some(now.wall),
            transitions: match (before, own) {
                (None, _) => 0,
                (Some(_), Some(own)) => own.transitions,
                (Some(before), None) => before.transitions.saturating_add(1),
            },
        }
    }

    /// The record with which the holder releases the Lease.
    pub(crate) fn released(&self, now: LeaseTime) -> Self {
        Self { holder: String::new(), duration: RELEASED_DURATION, renewed: Some(now.wall), ..self.clone() }
    }
}

/// The same instant on two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseTime {
    /// Since the process began. Never jumps, but may stand still while the machine is suspended.
    pub(crate) monotonic: Duration,
    /// May jump in both directions.
    pub(crate) wall: Timestamp,
}

impl LeaseTime {
    fn at_least_since(self, earlier: Self) -> Duration {
        self.monotonic.saturating_sub(earlier.monotonic)
    }

    fn at_most_since(self, earlier: Self) -> Duration {
        let by_wall = Duration::try_from(self.wall.duration_since(earlier.wall)).unwrap_or_default();
        self.at_least_since(earlier).max(by_wall)
    }
}

/// A record, and when this process first saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObservedLease {
    pub(crate) record: LeaseRecord,
    pub(crate) since: LeaseTime,
}

impl ObservedLease {
    /// The observation after a read. `record` is `None` if the Lease does not exist. A deleted
    /// Lease counts as unchanged.
    pub(crate) fn update(before: Option<Self>, record: Option<LeaseRecord>, now: LeaseTime) -> Option<Self> {
        match (before, record) {
            (before, None) => before,
            (Some(before), Some(record)) if before.record == record => Some(before),
            (_, Some(record)) => Some(Self { record, since: now }),
        }
    }
}

/// What a process does next about the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseAction {
    Acquire,
    Renew,
    /// Another process holds the Lease. Read it again after this time.
    Wait(Duration),
}

/// What `identity` does next. `observed` is `None` if the Lease was never seen.
pub(crate) fn next_action(identity: &str, observed: Option<&ObservedLease>, now: LeaseTime) -> LeaseAction {
    let Some(ObservedLease { record, since }) = observed else { return LeaseAction::Acquire };
    if record.holder.is_empty() {
        return LeaseAction::Acquire;
    }
    if record.holder == identity {
        return LeaseAction::Renew;
    }
    match record.duration.min(MAX_DURATION).checked_sub(now.at_least_since(*since)) {
        None | Some(Duration::ZERO) => LeaseAction::Acquire,
        Some(left) => LeaseAction::Wait(left.min(with_jitter(POLL_INTERVAL, now))),
    }
}

/// How old the last renewal may be until a reader on another machine takes the Lease as unheld.
/// Long, because the clock of that machine may be wrong.
const READER_TOLERANCE: SignedDuration = SignedDuration::from_secs(60);

/// Since when no process holds a Lease, for people. `None`: one does, or the Lease does not say it.
/// A release counts as the last renewal, because another process usually takes over within seconds.
pub fn unheld_since(lease: &Object, now: Timestamp) -> Option<Timestamp> {
    LeaseRecord::read(lease).renewed.filter(|renewed| now.duration_since(*renewed) > READER_TOLERANCE)
}

/// How long the holder may still write, if it sent its last successful renewal at `renewed`.
pub(crate) fn time_left(renewed: LeaseTime, now: LeaseTime) -> Duration {
    RENEW_DEADLINE.saturating_sub(now.at_most_since(renewed))
}

/// How long the holder waits until its next renewal, if it sent the last one at `sent`.
pub(crate) fn until_next_renewal(sent: LeaseTime, now: LeaseTime) -> Duration {
    with_jitter(RENEW_INTERVAL, sent).saturating_sub(now.at_least_since(sent))
}

/// `interval`, up to a fifth longer, so that processes do not act together. The time itself serves
/// as the random number.
fn with_jitter(interval: Duration, now: LeaseTime) -> Duration {
    interval + interval / 5 * (now.monotonic.subsec_micros() % 1_000) / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: f64) -> LeaseTime {
        let start: Timestamp = "2026-03-01T10:00:00Z".parse().unwrap();
        LeaseTime {
            monotonic: Duration::from_secs_f64(seconds),
            wall: start + SignedDuration::try_from_secs_f64(seconds).unwrap(),
        }
    }

    /// The same instant if the wall clock is off by `hours`.
    fn off(time: LeaseTime, hours: i64) -> LeaseTime {
        LeaseTime { wall: time.wall + SignedDuration::from_hours(hours), ..time }
    }

    fn observed(holder: &str, since: LeaseTime) -> ObservedLease {
        ObservedLease { record: LeaseRecord::held_by(holder, None, since), since }
    }

    fn may_write(renewed: LeaseTime, now: LeaseTime) -> bool {
        !time_left(renewed, now).is_zero()
    }

    #[test]
    fn a_written_record_is_read_back() {
        let time: Timestamp = "2026-03-01T10:00:00.123456Z".parse().unwrap();
        let record = LeaseRecord {
            holder: "pod_1".into(),
            duration: Duration::from_secs(10),
            acquired: Some(time),
            renewed: Some("2026-03-01T10:00:02Z".parse().unwrap()),
            transitions: 3,
        };
        let spec = record.spec();
        assert_eq!(spec["acquireTime"], "2026-03-01T10:00:00.123456Z");
        assert_eq!(spec["renewTime"], "2026-03-01T10:00:02.000000Z");
        assert_eq!(LeaseRecord::read(&lease(spec)), record);
    }

    #[test]
    fn a_lease_without_valid_fields_is_free() {
        let invalid = json!({"leaseDurationSeconds": -1, "renewTime": "soon", "leaseTransitions": -7});
        for spec in [json!(null), json!({}), invalid] {
            assert_eq!(LeaseRecord::read(&lease(spec)), LeaseRecord::default());
        }
    }

    fn lease(spec: Value) -> Object {
        let mut lease =
            Object::bare(&serin_base::object::ObjectKey::new(serin_base::object::Kind::LEASE, "serin", "serin"));
        lease.set(&["spec"], spec);
        lease
    }

    #[test]
    fn a_lease_that_has_had_no_holder_or_no_renewal_for_a_minute_shows_that_nobody_leads() {
        let held = LeaseRecord::held_by("me", None, at(0.0));
        let since = |record: &LeaseRecord, seconds| unheld_since(&lease(record.spec()), at(seconds).wall);
        assert_eq!(since(&held, 59.0), None);
        assert_eq!(since(&held, 61.0), Some(at(0.0).wall));
        assert_eq!(since(&held.released(at(1.0)), 2.0), None, "another process is about to take over");
        assert_eq!(since(&held.released(at(1.0)), 62.0), Some(at(1.0).wall));
    }

    #[test]
    fn a_new_lease_and_a_released_lease_are_acquired_at_once() {
        assert_eq!(next_action("me", None, at(0.0)), LeaseAction::Acquire);
        let mut free = observed("other", at(1.0));
        free.record = free.record.released(at(1.0));
        assert_eq!(next_action("me", Some(&free), at(1.0)), LeaseAction::Acquire);
        assert_eq!(LeaseRecord::held_by("me", Some(&free.record), at(1.0)).transitions, 1);
    }

    #[test]
    fn the_holder_renews_a_lease_of_any_age_and_keeps_its_acquire_time() {
        let own = observed("me", at(0.0));
        assert_eq!(next_action("me", Some(&own), at(1000.0)), LeaseAction::Renew);
        let renewed = LeaseRecord::held_by("me", Some(&own.record), at(5.0));
        assert_eq!((renewed.acquired, renewed.renewed), (Some(at(0.0).wall), Some(at(5.0).wall)));
        assert_eq!(renewed.transitions, 0);
    }

    #[test]
    fn another_process_takes_a_lease_that_is_unchanged_for_its_duration_and_not_earlier() {
        let other = observed("other", at(3.0));
        let wait = next_action("me", Some(&other), at(14.9));
        assert!(matches!(wait, LeaseAction::Wait(wait) if wait < Duration::from_millis(101)));
        assert_eq!(next_action("me", Some(&other), at(15.0)), LeaseAction::Acquire);
        let renewed = LeaseRecord::held_by("other", Some(&other.record), at(14.9));
        let changed = ObservedLease::update(Some(other.clone()), Some(renewed), at(14.9));
        assert!(matches!(next_action("me", changed.as_ref(), at(15.0)), LeaseAction::Wait(_)));
        let same = ObservedLease::update(Some(other.clone()), Some(other.record.clone()), at(14.9));
        assert_eq!(same, Some(other));
    }

    #[test]
    fn a_deleted_lease_belongs_to_its_holder_for_as_long_as_an_unchanged_one() {
        let other = observed("other", at(3.0));
        let deleted = ObservedLease::update(Some(other.clone()), None, at(14.0));
        assert_eq!(deleted.as_ref(), Some(&other));
        assert!(matches!(next_action("me", deleted.as_ref(), at(14.9)), LeaseAction::Wait(_)));
        assert_eq!(next_action("me", deleted.as_ref(), at(15.0)), LeaseAction::Acquire);
        assert_eq!(next_action("other", deleted.as_ref(), at(14.0)), LeaseAction::Renew);
        let again = LeaseRecord::held_by("other", deleted.as_ref().map(|deleted| &deleted.record), at(14.0));
        assert_eq!((again.acquired, again.transitions), (other.record.acquired, other.record.transitions));
        let free = ObservedLease { record: other.record.released(at(5.0)), since: at(5.0) };
        let deleted = ObservedLease::update(Some(free), None, at(6.0));
        assert_eq!(next_action("me", deleted.as_ref(), at(6.0)), LeaseAction::Acquire);
    }

    #[test]
    fn the_duration_in_the_record_counts() {
        let mut other = observed("other", at(0.0));
        other.record.duration = Duration::from_secs(60);
        assert!(matches!(next_action("me", Some(&other), at(59.0)), LeaseAction::Wait(_)));
        other.record.duration = Duration::ZERO;
        assert_eq!(next_action("me", Some(&other), at(0.0)), LeaseAction::Acquire);
    }

    #[test]
    fn a_wrong_wall_clock_on_either_side_does_not_end_a_lease() {
        for hours in [-24, -1, 1, 24] {
            let mut other = observed("other", at(0.0));
            other.record = LeaseRecord::held_by("other", None, off(at(0.0), hours));
            assert!(matches!(next_action("me", Some(&other), at(11.9)), LeaseAction::Wait(_)));
            assert_eq!(next_action("me", Some(&other), at(12.0)), LeaseAction::Acquire);
            let other = observed("other", at(0.0));
            assert!(matches!(next_action("me", Some(&other), off(at(5.0), hours)), LeaseAction::Wait(_)));
            assert_eq!(next_action("me", Some(&other), off(at(12.0), hours)), LeaseAction::Acquire);
        }
    }

    #[test]
    fn the_holder_stops_at_the_deadline_and_earlier_if_the_machine_was_suspended() {
        assert!(may_write(at(0.0), at(6.9)));
        assert!(!may_write(at(0.0), at(7.0)));
        assert!(!may_write(at(0.0), off(at(1.0), 1)), "the machine may have been suspended for an hour");
        assert!(may_write(at(0.0), off(at(1.0), -1)), "a clock that is set back does not end the lease");
        assert!(!may_write(at(0.0), off(at(7.0), -1)), "and does not extend it");
        assert_eq!(time_left(at(0.0), at(5.0)), Duration::from_secs(2));
    }

    #[test]
    fn the_holder_stops_writing_before_another_process_may_take_the_lease() {
        // The other process sees a renewal when it is sent, at the earliest.
        let other = observed("holder", at(0.0));
        for tenth in 0..200 {
            let now = at(f64::from(tenth) / 10.0);
            let may_take = next_action("me", Some(&other), now) == LeaseAction::Acquire;
            assert!(!(may_write(at(0.0), now) && may_take), "{now:?}");
        }
        assert!(LEASE_DURATION - RENEW_DEADLINE >= Duration::from_secs(5), "time for a request in flight");
    }

    #[test]
    fn a_takeover_takes_less_than_15_seconds() {
        let fifth = |interval: Duration| interval + interval / 5;
        // Two reads and a write, of half a second each.
        let requests = 3 * Duration::from_millis(500);
        assert!(fifth(POLL_INTERVAL) + LEASE_DURATION + requests < Duration::from_secs(15));
    }

    #[test]
    fn the_time_of_a_slow_answer_counts_for_the_interval() {
        assert_eq!(until_next_renewal(at(0.0), at(1.5)), Duration::from_millis(500));
        assert_eq!(until_next_renewal(at(0.0), at(3.0)), Duration::ZERO);
    }

    #[test]
    fn renewals_are_spread_over_a_fifth_of_the_interval() {
        let waits: Vec<Duration> =
            (0..1000).map(|micros| at(f64::from(micros) / 1e6)).map(|now| until_next_renewal(now, now)).collect();
        assert!(waits.iter().all(|wait| (RENEW_INTERVAL..=RENEW_INTERVAL + RENEW_INTERVAL / 5).contains(wait)));
        assert!(waits.iter().max() > waits.iter().min());
    }
}
