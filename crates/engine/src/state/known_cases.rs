//! Which test cases are neither new nor edited. `rules/running` decides.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::recorded::RolloutState;
use serin_api::analysis::conversation::TestCase;
use serin_base::defaults::is_default;

/// `status.pods.knownCases` of an AgentRollout. It has the short digests of cases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KnownCases {
    /// Those that the last good release was tested with.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) released: BTreeSet<String>,
    /// Those that the rollout in progress has run, by `TEMPLATE/METRIC`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) measured: BTreeMap<String, BTreeSet<String>>,
}

impl RolloutState {
    /// See [`KnownCases::released`]. Without that record, the cases that stable fails are known.
    pub(crate) fn released_cases(&self) -> BTreeSet<String> {
        let running = &self.pods.running;
        if let Some(known) = &running.known_cases {
            return known.released.clone();
        }
        let failing = running.unguarded.iter().flat_map(|unguarded| unguarded.cases.values());
        failing.map(|digest| TestCase::shorten_digest(digest)).collect()
    }
}
