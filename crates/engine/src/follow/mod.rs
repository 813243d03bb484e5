//! Decides what the live state of a followed Deployment means. `reconcile/follow` reads it. Pure.
//!
//! | File | Decides |
//! |---|---|
//! | `identity` | which version the template is, whatever restarts it has had |
//! | `tool_report` | which revision the deployment tool names for that version |
//! | `assess` | whether the version is stable, on trial or reverted, and what to record |
//! | `delivery` | how far the tool has come with each commit, and what stops it |
//! | `replaced` | which earlier releases that version builds on |

pub mod assess;
pub mod delivery;
pub mod identity;
mod replaced;
pub mod tool_report;
