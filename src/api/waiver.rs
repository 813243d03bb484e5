//! The annotation `serin.dev/accept`: the tests that one version need not pass.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::api::analysis::responses::Loss;
use crate::ids::Digest;
use crate::text::some_of;

/// How many cases of a metric one rejection offers to waive. The state and the manifest list them.
pub(crate) const MAX_WAIVED_CASES: usize = 100;

/// The value of the annotation, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiver {
    pub(crate) reason: String,
    /// The digest of the only version that it applies to.
    pub(crate) version: Digest,
    pub(crate) tests: Vec<WaivedTests>,
}

/// What is waived of one metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WaivedTests {
    /// The name of the RolloutAnalysis.
    pub(crate) analysis: String,
    pub(crate) metric: String,
    /// The cases whose assertions do not apply. They still need an answer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) cases: BTreeSet<String>,
    /// What `compareResponses` lets the version lose.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) losses: BTreeSet<Loss>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) pairwise: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) max_token_ratio: bool,
}

impl Waiver {
    pub(crate) fn parse(annotation: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(annotation)
    }

    pub(crate) fn to_annotation(&self) -> String {
        serde_json::to_string(self).expect("a waiver has only string keys")
    }
}

impl WaivedTests {
    pub(crate) fn is_empty(&self) -> bool {
        self.cases.is_empty() && self.losses.is_empty() && !self.pairwise && !self.max_token_ratio
    }

    pub(crate) fn is_of(&self, analysis: &str, metric: &str) -> bool {
        self.analysis == analysis && self.metric == metric
    }

    /// Adds these tests to `all`, which has one entry for each metric.
    pub(crate) fn add_to(self, all: &mut Vec<Self>) {
        let Some(known) = all.iter_mut().find(|known| known.is_of(&self.analysis, &self.metric)) else {
            return all.push(self);
        };
        known.cases.extend(self.cases);
        known.losses.extend(self.losses);
        known.pairwise |= self.pairwise;
        known.max_token_ratio |= self.max_token_ratio;
    }
}

impl fmt::Display for WaivedTests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if !self.cases.is_empty() {
            parts.push(format!("the assertions of {}", some_of(self.cases.iter().map(|case| format!("\"{case}\"")))));
        }
        if !self.losses.is_empty() {
            parts.push(format!("that the version {}", some_of(self.losses.iter().map(Loss::to_string))));
        }
        if self.pairwise {
            parts.push("the pairwise comparison".to_owned());
        } else if self.max_token_ratio {
            parts.push("maxTokenRatio".to_owned());
        }
        f.write_str(&parts.join(", and "))
    }
}
