//! What the engine asks to measure, and what a measurement finds. Plain data.
//!
//! `serin-measure` answers a [`request`], and the engine keeps the results as [`records`] in its
//! state. So most of these types are stored data.

pub mod cases;
pub mod confirmation;
pub mod error;
pub mod excerpt;
pub mod logs;
pub mod pairwise;
pub mod profile;
pub mod records;
pub mod request;
pub mod response_changes;
pub mod review;
pub mod summary;
pub mod transcript;
