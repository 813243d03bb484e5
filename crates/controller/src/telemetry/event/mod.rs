//! The events that the daemon logs. Each function writes the log line and updates the metrics of
//! one event.
//!
//! | Level | Used for |
//! |---|---|
//! | error | Serin cannot continue until a person acts |
//! | warn | a person should look |
//! | info | a change, once |
//! | debug | repetitions and the steady state |
//!
//! Call these functions after the write that they report: a repeated reconcile then counts nothing
//! twice. No field may be named `message`, which is the key of the text in JSON.

pub mod daemon;
pub(crate) mod decision;
pub(crate) mod hook;
pub(crate) mod host;
pub(crate) mod lease;
pub(crate) mod rollout;
pub(crate) mod source;
pub(crate) mod status_branch;
