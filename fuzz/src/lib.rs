//! Serin's pure modules, for the fuzz targets.
//!
//! The fuzzer compiles all code with instrumentation. All of Serin has about 300 dependencies; its
//! pure modules need few of them and compile in a tenth of the time. They are included by path, and
//! this crate is also named `serin`, so that `cargo test` can use the same properties.
//!
//! If a pure module needs another module or library, add it here or in `Cargo.toml`.

// The rest of Serin calls the unused code.
#![allow(dead_code, unused_imports)]

#[path = "../../src/api/mod.rs"]
pub mod api;
#[path = "../../src/apply/mod.rs"]
pub mod apply;
#[path = "../../src/chain.rs"]
pub mod chain;
#[path = "../../src/characters.rs"]
mod characters;
#[path = "../../src/decision/mod.rs"]
pub mod decision;
#[path = "../../src/encoding.rs"]
mod encoding;
#[path = "../../src/ids.rs"]
pub mod ids;
#[path = "../../src/manifest/mod.rs"]
pub mod manifest;
#[path = "../../src/object/mod.rs"]
pub mod object;
#[path = "../../src/packed.rs"]
pub mod packed;
#[path = "../../src/rollout/mod.rs"]
pub mod rollout;
#[path = "../../src/spelling.rs"]
mod spelling;
#[path = "../../src/text.rs"]
mod text;
#[path = "../../src/workload/mod.rs"]
pub mod workload;

// The pure parts of other modules.
pub mod git;
pub mod web;
