//! Public types as an earlier release had them.
//!
//! A new field or variant breaks programs that compile today. So a public type that has to grow
//! gets a private successor with the same name, and moves here with its conversion. It is
//! re-exported at its old path, and no other code uses it. The functions here only call the working
//! code.

pub mod world;

use jiff::Timestamp;

use crate::rollout::{Evaluation, engine};

/// Decides what to do about one agent.
#[must_use]
pub fn evaluate(world: &world::World, now: Timestamp) -> Evaluation {
    engine::evaluate(&world.clone().into_successor(), now)
}
