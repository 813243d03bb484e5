//! The annotation `serin.dev/accept`: the tests that one version need not pass.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::analysis::responses::Loss;
use serin_base::ids::Digest;
use serin_base::text::some_of;

/// How many cases of a metric one rejection offers to waive. The state and the manifest list them.
pub const MAX_WAIVED_CASES: usize = 100;

/// The value of the annotation, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiver {
    pub reason: String,
    /// The digest of the only version that it applies to.
    pub version: Digest,
    pub tests: Vec<WaivedTests>,
}

/// What is waived of one metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WaivedTests {
    /// The name of the RolloutAnalysis.
    pub analysis: String,
    pub metric: String,
    /// The cases whose assertions do not apply. They still need an answer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub cases: BTreeSet<String>,
    /// What `compareResponses` lets the version lose.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub losses: BTreeSet<Loss>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pairwise: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub max_token_ratio: bool,
}

impl Waiver {
    pub fn parse(annotation: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(annotation)
    }

    pub fn to_annotation(&self) -> String {
        serde_json::to_string(self).expect("a waiver has only string keys")
    }
}

impl WaivedTests {
    pub fn is_empty(&self) -> bool {
        self.cases.is_empty() && self.losses.is_empty() && !self.pairwise && !self.max_token_ratio
    }

    pub fn is_of(&self, analysis: &str, metric: &str) -> bool {
        self.analysis == analysis && self.metric == metric
    }

    /// Adds these tests to `all`, which has one entry for each metric.
    pub fn add_to(self, all: &mut Vec<Self>) {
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
