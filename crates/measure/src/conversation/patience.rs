//! How long a request waits for a server that limits its rate.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use super::throttling::{FIRST_WAIT, MAX_ATTEMPTS};

/// Most limits count by the minute. A server that accepts nothing for two windows is down.
const LONGEST_STALL: Duration = Duration::from_secs(125);

/// Other requests can take the whole quota of several windows.
const LONGEST_TOTAL: Duration = Duration::from_secs(600);

/// Some limiters also count refused requests, so the last attempts leave a whole window free.
const LONGEST_BACKOFF: Duration = Duration::from_secs(60);

const NOTICEABLE: Duration = Duration::from_secs(5);

/// What all requests to one server share.
#[derive(Default)]
pub(super) struct ServerProgress {
    accepted: AtomicU32,
    /// Whether a request has waited in vain since the server last accepted one.
    is_stalled: AtomicBool,
    long_wait: Notify,
}

impl ServerProgress {
    pub(super) fn note_accepted(&self) {
        self.accepted.fetch_add(1, Ordering::Relaxed);
        self.is_stalled.store(false, Ordering::Relaxed);
    }

    /// Ends once a request has waited so long that a person may wonder why.
    pub(super) async fn until_long_wait(&self) {
        self.long_wait.notified().await;
    }

    pub(super) fn accepted(&self) -> u32 {
        self.accepted.load(Ordering::Relaxed)
    }
}

/// The waits of one request.
#[derive(Default)]
pub(super) struct RequestPatience {
    refusals: u32,
    /// What the server had accepted at the last refusal.
    accepted: Option<u32>,
    stalled_for: Duration,
    total: Duration,
}

impl RequestPatience {
    /// Whether a refusal is a new event. While a server accepts nothing, it repeats one refusal.
    pub(super) fn is_new_refusal(&self, server: &ServerProgress) -> bool {
        self.accepted != Some(server.accepted())
    }

    /// How long to wait after a refusal. `None`: waiting is unlikely to help.
    pub(super) fn next_wait(&mut self, server: &ServerProgress, retry_after: Option<Duration>) -> Option<Duration> {
        // With a longer backoff than newer requests, it would always miss the next window.
        if self.is_new_refusal(server) {
            self.stalled_for = Duration::ZERO;
            self.refusals = 0;
        }
        self.accepted = Some(server.accepted());
        self.refusals += 1;
        let backoff = FIRST_WAIT.saturating_mul(2_u32.saturating_pow(self.refusals - 1)).min(LONGEST_BACKOFF);
        // A server that keeps asking for short waits would otherwise get hundreds of requests.
        let asked = retry_after.filter(|asked| self.refusals < MAX_ATTEMPTS || *asked > backoff);
        let wait = asked.unwrap_or(backoff);
        if wait > LONGEST_STALL || server.is_stalled.load(Ordering::Relaxed) {
            return None;
        }
        self.stalled_for += wait;
        self.total += wait;
        if self.stalled_for > LONGEST_STALL {
            server.is_stalled.store(true, Ordering::Relaxed);
            return None;
        }
        if self.total >= NOTICEABLE {
            server.long_wait.notify_one();
        }
        (self.total <= LONGEST_TOTAL).then(|| asked.unwrap_or_else(|| shortened_in_tests(backoff)))
    }
}

/// A wait that Serin has chosen. Tests and benchmarks divide it by `SERIN_TEST_SPEED`.
pub fn shortened_in_tests(wait: Duration) -> Duration {
    let speed = std::env::var("SERIN_TEST_SPEED").ok().and_then(|speed| speed.parse().ok());
    let usual = if cfg!(test) { 100 } else { 1 };
    wait.checked_div(speed.unwrap_or(usual)).unwrap_or(wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits(server: &ServerProgress, retry_after: Option<u64>, between: impl Fn()) -> Duration {
        let mut patience = RequestPatience::default();
        let mut waited = Duration::ZERO;
        while patience.next_wait(server, retry_after.map(Duration::from_secs)).is_some() {
            waited = patience.total;
            between();
        }
        waited
    }

    #[test]
    fn a_server_gets_two_minutes_to_accept_a_request_and_only_once() {
        for retry_after in [None, Some(0), Some(1), Some(60)] {
            let server = ServerProgress::default();
            assert!((116..=125).contains(&waits(&server, retry_after, || {}).as_secs()), "{retry_after:?}");
            assert_eq!(waits(&server, retry_after, || {}), Duration::ZERO);
            server.note_accepted();
            assert_ne!(waits(&server, retry_after, || {}), Duration::ZERO);
        }
    }

    #[test]
    fn a_request_waits_ten_minutes_at_most_while_others_get_through() {
        let server = ServerProgress::default();
        assert_eq!(waits(&server, Some(60), || server.note_accepted()), LONGEST_TOTAL);
    }
}
