//! Measures the CPU time and the memory of each command, and of the controller's reaction to a
//! release, on a usual input and on ten times that.
//!
//! `cargo bench --bench commands -- --runs=1`
//!
//! `--scale=10` selects one size, and `--part=1` to `--part=3` the repository, the cluster or `eval`.

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[path = "common/busy_cluster.rs"]
mod busy_cluster;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
#[path = "common/evals.rs"]
mod evals;
#[path = "common/old_repository.rs"]
mod old_repository;
#[path = "common/timed.rs"]
mod timed;

use common::{option, repeat};
use timed::Rows;

fn main() {
    let is_chosen = |name: &str, value: u64| option(name, value) == value;
    let table = repeat(async |table| {
        for scale in [1, 10].into_iter().filter(|scale| is_chosen("scale", *scale)) {
            let mut rows = Rows { table, scale: scale as usize };
            if is_chosen("part", 1) {
                old_repository::measure(&mut rows).await;
            }
            if is_chosen("part", 2) {
                busy_cluster::measure(&mut rows).await;
            }
            if is_chosen("part", 3) {
                evals::measure(&mut rows);
            }
        }
    });
    table.print("the git or kubectl command for the same job, or the same answers without a stream");
}
