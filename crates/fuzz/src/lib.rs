//! The properties that the fuzz targets in `.targets` check. `cargo test` checks them on the corpus.

pub mod conversations;
pub mod duration;
pub mod edit;
pub mod logs;
pub mod manifest;
pub mod webhook;

#[cfg(test)]
mod tests;
