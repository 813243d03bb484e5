//! Decides when the running version is tested. It does not know which workload has the pods.
//!
//! A check runs for each [`CheckCause`], one at a time, and ever more rarely until it passes. The
//! test message is cheap, and has its own times:
//!
//! | When | Serin sends |
//! |---|---|
//! | a candidate has a ready pod, or cannot start | one message |
//! | the pods have been restarted, or the candidate has failed | one message |
//! | only the candidate has answered a case | one message, and that case three times |
//! | in a timed pause, and in an analysis with traffic | one a minute |
//! | the version has missed an answer | three messages, after 5 seconds |
//! | it is down, or the result during a test was unclear | one a minute |
//! | it fails a case, or an approval or a freeze holds the candidate | one a minute, for an hour |
//! | in any other wait | one every 10 minutes |

use jiff::{SignedDuration, Timestamp};

use crate::rules::measuring::RETRY;
use crate::rules::outcome::Transition;
use crate::state::check::{CheckCause, CheckRecord};
use crate::state::stable_check::{StableCheck, StableFinding};
use serin_api::duration::{after, elapsed};

const INTERVAL: SignedDuration = SignedDuration::from_mins(1);

/// People revoke an old key some time after its rotation. A wait can last for weeks, though, and
/// each message costs money.
const INTERVAL_IN_WAIT: SignedDuration = SignedDuration::from_mins(10);
const START_OF_WAIT: SignedDuration = SignedDuration::from_hours(1);

/// Longer than a dropped connection, and short enough to end an outage within 30 seconds.
const CONFIRMATION_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// A tool applies the objects of a release one after another.
const QUIET_TIME: SignedDuration = SignedDuration::from_secs(2);

/// The wait between the attempts of a check doubles up to this, because each one costs money.
const LONGEST_WAIT: SignedDuration = SignedDuration::from_hours(24);

/// The pods of the running version.
#[derive(Clone, Copy, Debug)]
pub(super) struct TestedPods {
    /// Whether a missed answer would say something about the version, and not about a late pod.
    pub(super) are_settled: bool,
    pub(super) were_restarted: bool,
}

/// Where the next version stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextVersion {
    None,
    /// It is tested without traffic.
    InTests,
    /// It is in a timed pause, or in an analysis with traffic.
    Observed,
    /// An approval or a freeze holds it.
    Held,
    /// It waits for anything else, or was rejected.
    Waiting,
}

/// What calls for a test message.
#[derive(Clone, Copy, Debug)]
pub(super) struct MessageOccasion<'a> {
    pub(super) last: Option<&'a StableCheck>,
    /// The current value of [`StableCheck::occasion`].
    pub(super) occasion: &'a str,
    pub(super) next_version: NextVersion,
}

/// When the test message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TestTime {
    /// Nothing calls for the test, and its last result no longer matters.
    NotNeeded,
    /// It waits for the pods.
    Deferred,
    /// It has no confirmed result yet, and runs at this time.
    Due(Timestamp),
    /// It has a result, and runs again at this time.
    Repeats(Timestamp),
    /// Its result is final.
    Done,
}

/// Which of the `open` checks runs. They would all send the same conversations to the same pods.
pub(super) fn first_of(open: &[CheckCause]) -> Option<CheckCause> {
    open.iter().copied().min_by_key(|cause| match cause {
        // It has all cases, and the release check takes over its result.
        CheckCause::FirstVersion => 0,
        // It has the cases of the check after a rollback, and knows which of them used to pass.
        CheckCause::Release => 1,
        CheckCause::Rollback => 2,
        // It cannot fail, so it must not delay a check that can.
        CheckCause::TestsEdited => 3,
    })
}

/// When the next attempt of a check is due.
pub(super) fn check_time(cause: CheckCause, record: &CheckRecord, now: Timestamp) -> Timestamp {
    match record.attempts {
        0 if cause == CheckCause::Release => later(record.at, QUIET_TIME, now),
        0 => now,
        // In a rebuilt namespace, a backend may start later than the app.
        attempts => later(record.at, RETRY.saturating_mul(2_i32.saturating_pow(attempts - 1)).min(LONGEST_WAIT), now),
    }
}

/// Decides when the test message is sent to these `pods`.
pub(super) fn message_time(message: MessageOccasion<'_>, pods: TestedPods, now: Timestamp) -> TestTime {
    let MessageOccasion { last, occasion, next_version } = message;
    let is_at_rest = next_version == NextVersion::None && !last.is_some_and(StableCheck::has_missed);
    match last.filter(|last| last.occasion == occasion) {
        _ if is_at_rest && !pods.were_restarted => TestTime::NotNeeded,
        _ if !pods.are_settled => TestTime::Deferred,
        None => TestTime::Due(now),
        Some(_) if is_at_rest => TestTime::Done,
        Some(last) if last.finding == StableFinding::Missed => TestTime::Due(later(last.at, CONFIRMATION_DELAY, now)),
        Some(last) => TestTime::Repeats(later(last.at, interval(last, next_version), now)),
    }
}

/// Whether a test that is due `at` runs now. If it runs later, this schedules the evaluation.
pub(super) fn has_come(at: Timestamp, now: Timestamp, next: &mut Transition) -> bool {
    if at > now {
        next.wake_by(at);
    }
    at <= now
}

/// If the clock was set back, the test is due.
fn later(last: Timestamp, wait: SignedDuration, now: Timestamp) -> Timestamp {
    if last > now { now } else { after(last, wait) }
}

fn interval(last: &StableCheck, next_version: NextVersion) -> SignedDuration {
    let has_just_begun = elapsed(last.since, last.at) < START_OF_WAIT;
    let is_frequent = match next_version {
        _ if last.fails_case() => has_just_begun,
        _ if last.has_missed() => true,
        NextVersion::Observed => true,
        NextVersion::InTests => last.finding == StableFinding::Unclear,
        NextVersion::Held => has_just_begun,
        NextVersion::Waiting | NextVersion::None => false,
    };
    if is_frequent { INTERVAL } else { INTERVAL_IN_WAIT }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::Digest;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;
    const READY: TestedPods = TestedPods { are_settled: true, were_restarted: false };

    fn in_seconds(seconds: i64) -> Timestamp {
        after(NOW, SignedDuration::from_secs(seconds))
    }

    #[test]
    fn a_message_depends_on_the_last_finding_the_next_version_and_the_pods() {
        use StableFinding::{Answers, Missed, Unclear};
        let restarted = TestedPods { were_restarted: true, ..READY };
        let starting = TestedPods { are_settled: false, ..restarted };
        for (finding, occasion, next_version, pods, expected) in [
            (Answers, "same", NextVersion::None, READY, TestTime::NotNeeded),
            (Answers, "new", NextVersion::None, starting, TestTime::Deferred),
            (Answers, "new", NextVersion::None, restarted, TestTime::Due(NOW)),
            (Answers, "same", NextVersion::None, restarted, TestTime::Done),
            (Missed, "same", NextVersion::None, READY, TestTime::Due(in_seconds(5))),
            (Answers, "same", NextVersion::InTests, READY, TestTime::Repeats(in_seconds(600))),
            (Unclear, "same", NextVersion::InTests, READY, TestTime::Repeats(in_seconds(60))),
        ] {
            let last = StableCheck {
                version: Digest::new("1"),
                occasion: "same".into(),
                since: NOW,
                at: NOW,
                finding,
                suspect: None,
            };
            let test = MessageOccasion { last: Some(&last), occasion, next_version };
            assert_eq!(message_time(test, pods, NOW), expected, "{test:?}");
        }
    }

    #[test]
    fn a_check_backs_off_to_a_day() {
        for (cause, attempts, seconds) in [
            (CheckCause::FirstVersion, 0, 0),
            (CheckCause::Release, 0, 2),
            (CheckCause::TestsEdited, 1, 30),
            (CheckCause::Rollback, 2, 60),
            (CheckCause::FirstVersion, 99, 86_400),
        ] {
            let record = CheckRecord { attempts, ..CheckRecord::new(&Digest::new("1"), NOW) };
            assert_eq!(check_time(cause, &record, NOW), in_seconds(seconds), "{cause:?} {attempts}");
        }
    }

    #[test]
    fn only_one_check_runs_at_a_time() {
        use CheckCause::{FirstVersion, Release, Rollback, TestsEdited};
        for (open, expected) in [
            (&[][..], None),
            (&[Release, FirstVersion], Some(FirstVersion)),
            (&[Rollback, Release], Some(Release)),
            (&[TestsEdited, Rollback], Some(Rollback)),
        ] {
            assert_eq!(first_of(open), expected);
        }
    }
}
