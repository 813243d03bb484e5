//! The analyses that `serin init` derives from a running agent, a judge and Prometheus.
//!
//! | File | Contents |
//! |---|---|
//! | `default_test` | the messages of the test without a judge |
//! | `suggestions` | the questions that the app itself suggests |
//! | `drafting`, `questions`, `rules` | lets the judge draft the tests |
//! | `passages`, `rule_file` | the parts of a prompt, and the file with their tests |
//! | `rehearsal` | tries the messages and the drafts on stable |
//! | `estimate` | what a release will cost |
//! | `error_rate` | what to measure in live traffic |
//! | `manifests` | how all that is written |

pub(crate) mod default_test;
pub(crate) mod drafting;
pub(crate) mod error_rate;
pub(crate) mod estimate;
pub(crate) mod manifests;
pub(crate) mod passages;
pub(crate) mod questions;
pub(crate) mod rehearsal;
pub(crate) mod rule_file;
pub(crate) mod rules;
pub(crate) mod suggestions;

pub use manifests::QualityGate;
