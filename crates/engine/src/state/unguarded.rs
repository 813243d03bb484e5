//! The cases that stable fails, and that therefore stop no release. `rules/running` decides.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::recorded::RolloutState;
use serin_base::text::{inert, some_of};

/// `status.pods.unguarded` of an AgentRollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnguardedCases {
    /// A hash of the tests that had these cases.
    pub(crate) tests: String,
    /// A digest of each case, by its name. An edit of the case may correct it.
    pub(crate) cases: BTreeMap<String, String>,
}

impl RolloutState {
    pub fn unguarded_warning(&self) -> Option<String> {
        let cases = &self.pods.running.unguarded.as_ref()?.cases;
        let names = some_of(cases.keys().map(|name| format!("\"{}\"", inert(name))));
        Some(if cases.len() == 1 {
            format!("case {names} guards nothing, because stable fails it; correct the case or the agent")
        } else {
            format!("the cases {names} guard nothing, because stable fails them; correct the cases or the agent")
        })
    }
}
