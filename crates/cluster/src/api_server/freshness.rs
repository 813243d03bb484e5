//! Whether a watch is recent enough to conclude from it that nothing has changed.

use std::time::Duration;

use tokio::time::Instant;

use crate::ClusterError;

/// Grace period for a disconnected watch. Does not apply if the server refused the watch.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How long a resumed watch needs to deliver the missed changes. The server does not say when it is
/// done.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// The last interruption of a watch, if there was one since the last list.
#[derive(Debug, Default)]
pub(super) struct Freshness(Option<Interruption>);

#[derive(Clone, Copy, Debug)]
struct Interruption {
    started: Instant,
    /// `None` while the watch is down.
    resumed: Option<Instant>,
    /// Whether the server answered with an error.
    is_refused: bool,
}

impl Freshness {
    /// The watch failed, maybe again.
    pub(super) fn failed(&mut self, error: &ClusterError, now: Instant) {
        let current = self.0.filter(|interruption| !interruption.is_over(now));
        let is_refused = !matches!(error, ClusterError::Unavailable { .. });
        self.0 = Some(Interruption {
            started: current.map_or(now, |interruption| interruption.started),
            resumed: None,
            is_refused: is_refused || current.is_some_and(|interruption| interruption.is_refused),
        });
    }

    /// The server no longer has the changes since the last version.
    pub(super) fn expired(&mut self, now: Instant) {
        self.0 = Some(Interruption { started: now, resumed: None, is_refused: true });
    }

    /// The watch continues from its last version.
    pub(super) fn resumed(&mut self, now: Instant) {
        if let Some(interruption) = &mut self.0 {
            interruption.resumed.get_or_insert(now);
        }
    }

    /// All objects were listed again.
    pub(super) fn listed(&mut self) {
        self.0 = None;
    }

    pub(super) fn is_current(&self, now: Instant) -> bool {
        self.0.is_none_or(|interruption| interruption.is_over(now) || interruption.is_short(now))
    }
}

impl Interruption {
    fn is_short(&self, now: Instant) -> bool {
        !self.is_refused && self.resumed.unwrap_or(now).duration_since(self.started) < GRACE_PERIOD
    }

    fn is_over(&self, now: Instant) -> bool {
        self.resumed.is_some_and(|resumed| now.duration_since(resumed) >= CATCH_UP_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What happens to a watch, and after how many seconds.
    type Step = (f64, fn(&mut Freshness, Instant));

    fn failed(freshness: &mut Freshness, now: Instant) {
        freshness.failed(&ClusterError::Unavailable { why: "the connection is lost".into() }, now);
    }

    fn refused(freshness: &mut Freshness, now: Instant) {
        freshness.failed(&ClusterError::TooManyRequests { retry_after: None }, now);
    }

    /// Whether the watch is current after `steps`, at `seconds`.
    fn is_current(steps: &[Step], seconds: f64) -> bool {
        let start = Instant::now();
        let time = |seconds| start + Duration::from_secs_f64(seconds);
        let mut freshness = Freshness::default();
        for (seconds, step) in steps {
            step(&mut freshness, time(*seconds));
        }
        freshness.is_current(time(seconds))
    }

    #[test]
    fn a_disconnected_watch_is_current_during_the_grace_period() {
        assert!(is_current(&[], 1e6));
        assert!(is_current(&[(0.0, failed)], 4.9));
        assert!(!is_current(&[(0.0, failed)], 5.0));
        // A failed retry does not extend the grace period.
        assert!(!is_current(&[(0.0, failed), (4.0, failed)], 6.0));
        assert!(is_current(&[(0.0, failed), (1.0, Freshness::resumed)], 6.0));
    }

    #[test]
    fn a_refused_watch_has_no_grace_period() {
        assert!(!is_current(&[(0.0, refused)], 0.0));
        assert!(!is_current(&[(0.0, failed), (0.1, refused), (0.2, failed)], 0.3));
        assert!(!is_current(&[(0.0, refused), (1.0, Freshness::resumed)], 2.9));
        assert!(is_current(&[(0.0, refused), (1.0, Freshness::resumed)], 3.0));
    }

    #[test]
    fn an_expired_watch_is_not_current_until_the_next_list() {
        let expired: [Step; 3] = [(0.0, failed), (60.0, Freshness::resumed), (60.1, Freshness::expired)];
        assert!(!is_current(&expired, 100.0));
        assert!(is_current(&[expired[0], expired[1], expired[2], (90.0, |freshness, _| freshness.listed())], 90.0));
    }

    #[test]
    fn a_resumed_watch_is_current_after_the_catch_up_time() {
        let outage: [Step; 2] = [(0.0, failed), (60.0, Freshness::resumed)];
        assert!(!is_current(&outage, 61.9));
        assert!(is_current(&outage, 62.0));
        // A failure before that continues the interruption. A later one starts a new one.
        assert!(!is_current(&[outage[0], outage[1], (61.0, failed)], 63.0));
        assert!(!is_current(&[outage[0], outage[1], (61.0, failed), (61.5, Freshness::resumed)], 63.0));
        assert!(is_current(&[outage[0], outage[1], (70.0, failed)], 71.0));
        // A complete list is always current.
        assert!(is_current(&[(0.0, failed), (60.0, |freshness, _| freshness.listed())], 60.0));
    }
}
