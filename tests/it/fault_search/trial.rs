//! What the smaller searches share: a simulation with faults, restarts after crashes, and a trace.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use jiff::SignedDuration;
use serin_controller::simulation::Simulation;
use serin_io::clock::Clock as _;

use super::faults::{self, Faults, SharedFaults};
use super::random::SeededRandom;

/// The maximum lag of a stale read, in writes.
pub(super) const MOST_LAG: u64 = 5;

pub(super) fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

pub(super) fn pick(random: &mut SeededRandom, bound: usize) -> usize {
    usize::try_from(random.below(bound as u64)).unwrap()
}

/// The seeds that `SEED`, or `FIRST` and `SEEDS`, select.
pub(super) fn seeds(default: u64) -> Range<u64> {
    let first = number("FIRST").unwrap_or(0);
    number("SEED").map_or(first..first + number("SEEDS").unwrap_or(default), |seed| seed..seed + 1)
}

pub(super) struct Trial {
    pub(super) simulation: Simulation,
    pub(super) faults: SharedFaults,
    pub(super) trace: Vec<String>,
}

impl Trial {
    pub(super) fn without_faults(simulation: Simulation) -> Self {
        let faults = Faults { random: SeededRandom::new(0), percent: 0, crash: false, log: Vec::new() };
        Self { simulation, faults: Arc::new(Mutex::new(faults)), trace: Vec::new() }
    }

    pub(super) fn begin_faults(&mut self, random: &mut SeededRandom) {
        self.faults.lock().unwrap().percent = [0, 1, 3, 8][pick(random, 4)];
        self.faults.lock().unwrap().random = SeededRandom::new(random.next_number());
        faults::inject_into_cluster(&self.faults, &self.simulation.cluster);
        faults::inject_into_repository(&self.faults, &self.simulation.repository);
        self.simulation.cluster.set_lag(random.below(MOST_LAG + 1) * random.below(2));
    }

    pub(super) fn end_faults(&mut self) {
        self.log("no more faults");
        self.faults.lock().unwrap().percent = 0;
        self.simulation.cluster.clear_faults();
        self.simulation.resync();
    }

    pub(super) fn log(&mut self, line: &str) {
        self.trace.push(format!("{} {line}", self.simulation.clock.now().strftime("%T")));
    }

    pub(super) fn restart(&mut self) {
        self.log("the process starts again");
        self.faults.lock().unwrap().crash = false;
        self.simulation.restart();
        faults::inject_into_repository(&self.faults, &self.simulation.repository);
    }
}

/// A trial with its invariants.
pub(super) trait Search {
    fn trial(&mut self) -> &mut Trial;

    fn check(&mut self) -> Result<(), String>;

    /// Checks the invariants after each reconcile.
    fn run_for(&mut self, time: SignedDuration) -> Result<(), String> {
        let end = self.trial().simulation.clock.now() + time;
        for _ in 0..100_000 {
            let trial = self.trial();
            let Some((task, outcome)) = trial.simulation.run_next() else {
                if !trial.simulation.advance_to_next_event(end) {
                    return Ok(());
                }
                continue;
            };
            trial.log(&outcome.map_or_else(|error| format!("{task}: {error}"), |()| task.to_string()));
            trial.trace.append(&mut trial.faults.lock().unwrap().log);
            if trial.simulation.cluster.is_crashed() || trial.faults.lock().unwrap().crash {
                trial.restart();
            }
            trial.simulation.follow();
            self.check()?;
        }
        Err("the reconciles do not end".to_owned())
    }

    fn check_resync_writes_nothing(&mut self) -> Result<(), String> {
        let writes = self.trial().simulation.cluster.write_log().len();
        self.trial().simulation.resync();
        self.run_for(SignedDuration::from_mins(5))?;
        let log = self.trial().simulation.cluster.write_log();
        log.get(writes).map_or(Ok(()), |write| Err(format!("a resync at rest wrote {}", write.key)))
    }
}
