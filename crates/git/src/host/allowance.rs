//! Keeps the calls of Serin within the limits of GitHub, and leaves room for rollbacks.
//!
//! GitHub allows 5000 requests an hour. Of them, 80 a minute and 500 an hour may create content.
//! Other hosts publish no limits, and Serin only obeys their answers.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use super::{GITHUB, HostProgram};

const MINUTE: SignedDuration = SignedDuration::from_mins(1);
const HOUR: SignedDuration = SignedDuration::from_hours(1);

/// For each kind of call: a time, and how many calls each [`Urgency`] may have made in it.
const LIMITS: [(HostCall, SignedDuration, [usize; 3]); 3] = [
    (HostCall::Write, MINUTE, [75, 60, 40]),
    (HostCall::Write, HOUR, [480, 400, 300]),
    (HostCall::Read, HOUR, [4300, 3300, 2300]),
];

/// What a call is for, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    Rollback,
    OtherDecision,
    Information,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostCall {
    Read,
    Write,
}

/// The calls to one host during the last hour. All its sources share them.
#[derive(Debug)]
pub struct Allowance(Option<Mutex<[VecDeque<Timestamp>; 2]>>);

impl Allowance {
    pub fn new(program: &'static HostProgram) -> Self {
        Self((*program == GITHUB).then(Mutex::default))
    }

    /// Counts a call.
    ///
    /// # Errors
    /// The time at which the limits allow it.
    pub fn spend(&self, call: HostCall, urgency: Urgency, now: Timestamp) -> Result<(), Timestamp> {
        let Some(all) = &self.0 else { return Ok(()) };
        let calls = &mut all.lock()[call as usize];
        // The clock may have been set back.
        calls.retain(|at| *at <= now && now.duration_since(*at) < HOUR);
        let free_at = LIMITS.iter().filter(|(kind, ..)| *kind == call).filter_map(|(_, time, limits)| {
            calls.get(calls.len().checked_sub(limits[urgency as usize])?)?.checked_add(*time).ok()
        });
        if let Some(at) = free_at.max().filter(|at| *at > now) {
            return Err(at);
        }
        calls.push_back(now);
        Ok(())
    }

    /// Counts the further pages of a list.
    pub fn add_pages(&self, items: usize, now: Timestamp) {
        self.0.iter().for_each(|all| all.lock()[HostCall::Read as usize].extend(vec![now; items / 100]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_promotions_stay_within_the_limits_and_delay_no_rollback() {
        let (allowance, mut now, mut writes) = (Allowance::new(&GITHUB), Timestamp::UNIX_EPOCH, Vec::new());
        for number in 1..=1000 {
            while let Err(at) = allowance.spend(HostCall::Write, Urgency::OtherDecision, now) {
                now = at;
            }
            writes.push(now);
            if number % 10 == 0 {
                assert_eq!(allowance.spend(HostCall::Write, Urgency::Rollback, now), Ok(()));
                writes.push(now);
            }
        }
        for (most, time) in [(80, MINUTE), (500, HOUR)] {
            assert!(writes.windows(most + 1).all(|calls| calls[most].duration_since(calls[0]) >= time));
        }
        assert!(now < Timestamp::UNIX_EPOCH + 3 * HOUR);
    }
}
