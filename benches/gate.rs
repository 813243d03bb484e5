//! Counts the releases that the gate of `serin init` rejects, with and without a judge.
//!
//! The agents and the judge are scripted, so this measures Serin's statistics and not a model.
//!
//! `cargo bench --profile dev --bench gate -- --seeds=20 --good=300`

#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::process::Command;

use common::{Goal, Table, option};
use serin_test_support::git_clone::hermetic_git;
use serin_test_support::shoe_shop::{FAULTS, ShoeShop};
use tempfile::TempDir;

/// A kind counts as caught if this percentage of its releases is rejected.
const CAUGHT: f64 = 90.0;

fn main() {
    let shop = ShoeShop::start();
    let judge = ["--judge-url", &shop.url(0, "judge"), "--judge-model=script", "--purpose=Support for a shoe shop"];
    let (gates, mut table, mut caught) = ([init(&judge), init(&[])], Table::default(), [0.0; 2]);
    for (release, ..) in FAULTS {
        let rates = gates.each_ref().map(|gate| rejected(gate, release, option("seeds", 20)));
        table.row(release, rates[0], Some(rates[1]), "%", Goal::None);
        caught = [0, 1].map(|gate| caught[gate] + f64::from(rates[gate] >= CAUGHT));
    }
    table.row("kinds caught", caught[0], Some(caught[1]), "", Goal::AtLeast(9.0));
    let [ours, baseline] = gates.each_ref().map(|gate| rejected(gate, "reworded", option("good", 300)));
    table.row("reworded", ours, Some(baseline), "%", Goal::AtMost(2.0));
    table.print("the gate without a judge");
}

fn serin(directory: &TempDir, arguments: &[&str]) -> Option<i32> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_serin"));
    let output = command.current_dir(directory).env("SERIN_TEST_SPEED", "500").args(arguments).output();
    output.expect("serin starts").status.code()
}

fn init(flags: &[&str]) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    assert!(hermetic_git().current_dir(&directory).args(["init", "--quiet"]).status().is_ok_and(|it| it.success()));
    assert_eq!(serin(&directory, &[&["init"], flags].concat()), Some(0));
    directory
}

/// The percentage of `seeds` for which the gate stops a release. An overload gets no verdict.
fn rejected(gate: &TempDir, release: &str, seeds: u64) -> f64 {
    let shop = ShoeShop::start();
    let fails = |seed: &u64| {
        let [url, stable, judge] = [release, "stable", "judge"].map(|name| shop.url(*seed, name));
        let flags = ["eval", "assistant-smoke", "--url", &url, "--baseline-url", &stable, "--judge-url", &judge];
        // A rollout also repeats a measurement that has an error.
        (0..3).find_map(|_| serin(gate, &flags).filter(|code| *code <= 1)) != Some(0)
    };
    100.0 * (1..=seeds).filter(fails).count() as f64 / seeds as f64
}
