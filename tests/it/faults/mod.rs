//! Rollouts on real parts, while one of these parts fails.

mod admission;
mod api;
mod crowd;
mod disk;
mod git;
mod kill;
mod lease;
mod plane;
mod rights;
mod rivals;
