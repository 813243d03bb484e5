//! The fault search: whole rollouts in a simulation, with random faults, and invariants that are
//! checked after each reconcile. One seed makes one reproducible run.
//!
//! Run it with `cargo test --release --test it no_fault_ -- --ignored --nocapture`:
//!
//! * `SEEDS=70000` runs a million rollouts.
//! * `FIRST=70000` starts at this seed.
//! * `SEED=17` runs one seed and prints its trace.

mod agent_invariants;
mod at_rest;
mod content;
mod desired;
mod driver;
mod faults;
mod hotfix;
mod invariants;
mod lasting;
mod metrics;
mod people;
mod pods;
mod reviews;
mod routes;
mod trial;
mod workload_ref;

use std::sync::atomic::{AtomicU64, Ordering};

use driver::Driver;
use trial::number;

use serin_test_support::random;

/// How many seeds run by default. Each has about 15 rollouts. `tests/run --full` runs more.
const SEEDS: u64 = 14;

#[test]
#[ignore = "slow"]
fn no_fault_breaks_an_invariant() {
    if let Some(seed) = number("SEED") {
        let run = Driver::run(seed);
        println!("{}", run.trace());
        run.assert_correct();
        return;
    }
    let seeds = number("SEEDS").unwrap_or(SEEDS);
    // By default one thread, because other tests run at the same time and wait for real programs.
    let threads = number("SEEDS").and_then(|_| std::thread::available_parallelism().ok()).map_or(1, usize::from);
    let first = number("FIRST").unwrap_or(0);
    let next = AtomicU64::new(first);
    let totals = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|_| {
                scope.spawn(|| {
                    let mut totals = driver::Totals::default();
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed - first >= seeds {
                            return totals;
                        }
                        let run = Driver::run(seed);
                        run.assert_correct();
                        totals.add(run.totals());
                    }
                })
            })
            .collect();
        let mut sum = driver::Totals::default();
        for worker in workers {
            sum.add(&worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        sum
    });
    println!("{seeds} seeds from {first}: {totals:?}");
    // Without rollouts and crashes, the invariants would always hold.
    assert!(
        totals.started > seeds * 5
            && totals.promoted > seeds / 4
            && totals.rolled_back > seeds / 4
            && totals.triggered > seeds / 20
            && totals.pull_requests > seeds / 8
            && totals.crashes > seeds / 2
            && totals.lost_clusters > seeds / 5
            && totals.unstable_passes > seeds
            && totals.lasting_faults > seeds / 10,
        "{totals:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_seed_always_makes_the_same_run() {
    for seed in [1, 2, 3] {
        assert_eq!(Driver::run(seed).trace(), Driver::run(seed).trace());
    }
}
