//! The clock. Decisions take the time as an argument, and
//! `controller/reconcile` asks a [`Clock`] for it.

use std::sync::LazyLock;
use std::time::Instant;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

/// Tells the time.
pub trait Clock: Send + Sync + 'static {
    /// The current time.
    fn now(&self) -> Timestamp;

    /// How far the time has jumped in all, by a clock that cannot jump.
    fn jumped(&self) -> SignedDuration;
}

/// The machine's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "everything else asks a Clock")]
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    #[expect(clippy::disallowed_methods, reason = "everything else asks a Clock")]
    fn jumped(&self) -> SignedDuration {
        static START: LazyLock<(Timestamp, Instant)> = LazyLock::new(|| (SystemClock.now(), Instant::now()));
        let (shown, instant) = *START;
        self.now().duration_since(shown) - SignedDuration::try_from(instant.elapsed()).unwrap_or_default()
    }
}

/// A clock that only moves when the simulation moves it.
#[derive(Debug)]
pub struct SimulatedClock {
    now: Mutex<Timestamp>,
    jumped: Mutex<SignedDuration>,
}

impl SimulatedClock {
    /// A clock that shows `start`.
    pub fn starting_at(start: Timestamp) -> Self {
        Self { now: Mutex::new(start), jumped: Mutex::default() }
    }

    /// Sets the time, also to an earlier one, as happens to real clocks.
    pub fn set(&self, to: Timestamp) {
        *self.now.lock() = to;
    }

    /// Moves the clock although no time passes, as a correction by NTP does.
    pub fn jump(&self, by: SignedDuration) {
        self.advance(by);
        *self.jumped.lock() += by;
    }

    /// Moves the clock by `by`.
    pub fn advance(&self, by: SignedDuration) {
        let mut now = self.now.lock();
        *now = now.saturating_add(by).expect("a signed duration never overflows a saturating add");
    }
}

impl Clock for SimulatedClock {
    fn now(&self) -> Timestamp {
        *self.now.lock()
    }

    fn jumped(&self) -> SignedDuration {
        *self.jumped.lock()
    }
}
