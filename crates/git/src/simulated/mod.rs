//! A repository in memory, for simulations and tests.
//!
//! It behaves like a [`Mirror`](super::mirror::Mirror) of a remote, and passes the same tests.
//! Calls never wait. Commit ids depend only on contents and history, so every run has the same ids.
//!
//! * [`SimulatedRepository`] is a mirror of the simulated remote. [`following`] returns another
//!   mirror of it.
//! * [`SimulatedPerson`] pushes commits to the remote.
//! * [`GitFault`] makes one call fail. [`refuse_pushes`] and [`set_reachable`] last until they are
//!   reset.
//!
//! [`following`]: SimulatedRepository::following
//! [`refuse_pushes`]: SimulatedRepository::refuse_pushes
//! [`set_reachable`]: SimulatedRepository::set_reachable

mod history;
mod person;
mod remote;
mod repository;
#[cfg(test)]
mod tests;

pub use history::LoggedCommit;
pub use person::SimulatedPerson;
pub use repository::{GitCall, GitFault, SimulatedRepository};
