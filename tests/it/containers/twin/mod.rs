//! A guarded app recovers within a bound of a plain one. Each test installs one chart twice,
//! performs the same operations on both under the same traffic, and compares their failed requests.
//!
//! | File | Has |
//! |---|---|
//! | `app` | one installation of the chart |
//! | `twins` | both installations, and what a team does to them |
//! | `comparison` | the traffic, and how many requests may fail |
//! | `state` | the state after an operation, in the pods and in `serin status` |
//! | the others | the tests |

mod app;
mod comparison;
mod state;
mod twins;

mod busy_team;
mod keys;
mod lifecycle;
mod migrations;
mod outside;
mod releases;
mod services;
mod stuck;
mod tags;
