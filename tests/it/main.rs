//! All integration tests, one binary. Those with `#[ignore]` need more than git, or take long:
//! `tests/run --full` runs them.

/// The allocator of the `serin` binary. The fault search is a quarter faster with it.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

mod architecture;
mod bad_input;
mod cli;
mod cluster;
mod containers;
mod crds;
mod daemon;
mod decision;
mod docs;
mod e2e;
mod examples;
mod fault_search;
mod faults;
mod git;
mod git_host;
mod install;
mod releases;
mod scenarios;
mod stand_ins;
mod ui;
