//! Reads the statuses of earlier releases, and those from which the installed CRD prunes `details`.
//! Only this directory derives a verdict from conditions, or searches Serin's own messages.
//!
//! | Release | Its status lacks | File |
//! |---|---|---|
//! | up to 0.6.0 | the verdict | `release` for the cluster, `commit` for the status branch |
//! | up to 0.5.0 | all `details` | `messages` |
//! | up to 0.2.0 | `waitsFor` | `messages` |

pub mod commit;
mod messages;
mod release;

pub use messages::leaves_revert_to_person;
pub(super) use messages::{revert_state, waits_for};
pub(super) use release::verdict_of_conditions;
