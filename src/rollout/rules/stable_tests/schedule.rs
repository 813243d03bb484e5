//! Decides when the running version is tested. It does not know which workload has the pods.
//!
//! | When | Serin sends |
//! |---|---|
//! | the version became stable without a rollout | all test conversations, ever more rarely, until they pass |
//! | a rollback has ended | the same for the cases with `confirm` |
//! | a candidate has a ready pod, or cannot start | one message |
//! | the pods have been restarted, or the candidate has failed | one message |
//! | only the candidate has answered a case | one message, and that case three times |
//! | in a timed pause, and in an analysis with traffic | one a minute |
//! | the version has missed an answer | three messages, after 5 seconds |
//! | it is down, or the result during a test was unclear | one a minute |
//! | it fails a case, or an approval or a freeze holds the candidate | one a minute, for an hour |
//! | in any other wait | one every 10 minutes |

use jiff::{SignedDuration, Timestamp};

use crate::api::duration::{after, elapsed};
use crate::rollout::rules::measuring::RETRY;
use crate::rollout::state::first_test::FirstTest;
use crate::rollout::state::stable_check::{StableCheck, StableFinding};

const INTERVAL: SignedDuration = SignedDuration::from_mins(1);

/// People revoke an old key some time after its rotation. A wait can last for weeks, though, and
/// each message costs money.
const INTERVAL_IN_WAIT: SignedDuration = SignedDuration::from_mins(10);
const START_OF_WAIT: SignedDuration = SignedDuration::from_hours(1);

/// Longer than a dropped connection, and short enough to end an outage within 30 seconds.
const CONFIRMATION_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// The wait between first tests doubles up to this, because each attempt costs money.
const LONGEST_WAIT: SignedDuration = SignedDuration::from_hours(24);

/// The pods of the running version.
#[derive(Clone, Copy, Debug)]
pub(super) struct TestedPods {
    /// Whether all of them are available, and have this version.
    pub(super) are_complete: bool,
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

/// A test of the running version, with its last result.
#[derive(Clone, Copy, Debug)]
pub(super) enum RunningTest<'a> {
    /// All test conversations. `inputs` is the current value of [`FirstTest::inputs`].
    First { last: &'a FirstTest, inputs: Option<&'a str> },
    /// One message. `occasion` is the current value of [`StableCheck::occasion`].
    Message { last: Option<&'a StableCheck>, occasion: &'a str, next_version: NextVersion },
}

/// When a test runs.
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

/// Decides when a `test` runs on these `pods`.
pub(super) fn schedule(test: RunningTest<'_>, pods: TestedPods, now: Timestamp) -> TestTime {
    // If the clock was set back, the test is due.
    let later = |last: Timestamp, wait| if last > now { now } else { after(last, wait) };
    match test {
        RunningTest::First { last, .. } if last.result.is_final() => TestTime::Done,
        RunningTest::First { .. } if !pods.are_complete => TestTime::Deferred,
        RunningTest::First { last, inputs } if last.attempts == 0 || inputs != Some(&last.inputs) => TestTime::Due(now),
        // In a rebuilt namespace, a backend may start later than the app.
        RunningTest::First { last, .. } => {
            let wait = RETRY.saturating_mul(2_i32.saturating_pow(last.attempts - 1));
            TestTime::Repeats(later(last.at, wait.min(LONGEST_WAIT)))
        }
        RunningTest::Message { last, occasion, next_version } => {
            let is_at_rest = next_version == NextVersion::None && !last.is_some_and(StableCheck::has_missed);
            match last.filter(|last| last.occasion == occasion) {
                _ if is_at_rest && !pods.were_restarted => TestTime::NotNeeded,
                _ if !pods.are_settled => TestTime::Deferred,
                None => TestTime::Due(now),
                Some(_) if is_at_rest => TestTime::Done,
                Some(last) if last.finding == StableFinding::Missed => {
                    TestTime::Due(later(last.at, CONFIRMATION_DELAY))
                }
                Some(last) => TestTime::Repeats(later(last.at, interval(last, next_version))),
            }
        }
    }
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
    use crate::ids::Digest;
    use crate::rollout::state::first_test::FirstTestResult;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;
    const READY: TestedPods = TestedPods { are_complete: true, are_settled: true, were_restarted: false };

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
            let test = RunningTest::Message { last: Some(&last), occasion, next_version };
            assert_eq!(schedule(test, pods, NOW), expected, "{test:?}");
        }
    }

    #[test]
    fn a_failed_first_test_backs_off_to_a_day_until_its_inputs_change() {
        for (attempts, inputs, expected) in [
            (2, "same", TestTime::Repeats(in_seconds(60))),
            (99, "same", TestTime::Repeats(in_seconds(86_400))),
            (99, "new", TestTime::Due(NOW)),
        ] {
            let result = FirstTestResult::Failed(String::new());
            let last = FirstTest { version: Digest::new("1"), inputs: "same".into(), attempts, at: NOW, result };
            assert_eq!(schedule(RunningTest::First { last: &last, inputs: Some(inputs) }, READY, NOW), expected);
        }
    }
}
