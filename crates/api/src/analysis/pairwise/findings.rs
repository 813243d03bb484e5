//! What a comparison has found besides its wins and losses.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use serin_base::ids::MetricValue;
use serin_base::text::{counted, inert};

/// Below this share of stable's length, a judge's preference for length can explain a loss.
const MUCH_SHORTER: f64 = 0.7;

/// How many kinds of cases a result has. Users can give each case its own.
const MAX_KINDS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TieReason {
    Identical,
    /// The judge has called it a tie in one order.
    Equal,
    /// The judge has chosen the same position in both orders.
    Order,
    /// Both versions give this answer to most questions.
    Repeated,
}

impl TieReason {
    pub fn words(self) -> &'static str {
        match self {
            Self::Identical => "identical answers",
            Self::Equal => "the judge sees no clear difference",
            Self::Order => "the judge's choice depends on the order",
            Self::Repeated => "one answer to different questions",
        }
    }
}

/// A size for each version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionSizes {
    pub candidate: u32,
    pub stable: u32,
}

impl VersionSizes {
    /// The rounded means. `None` without sizes.
    pub fn mean(all: &[Self]) -> Option<Self> {
        let mean = |size: fn(&Self) -> u32| {
            (all.iter().map(size).map(f64::from).sum::<f64>() / all.len() as f64).round() as u32
        };
        (!all.is_empty()).then(|| Self { candidate: mean(|sizes| sizes.candidate), stable: mean(|sizes| sizes.stable) })
    }

    /// The candidate's size divided by stable's, with three decimals.
    pub fn ratio(self) -> Option<MetricValue> {
        MetricValue::new((1000.0 * f64::from(self.candidate) / f64::from(self.stable)).round() / 1000.0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PairFindings {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tie_reasons: BTreeMap<TieReason, u32>,
    /// Only the kinds with the most losses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub losses_by_kind: BTreeMap<String, u32>,
    /// How many cases both versions or the judge have refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_out: Option<u32>,
    /// The characters of all answers in a case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mean_length: Option<VersionSizes>,
    /// The input and output tokens of a case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mean_tokens: Option<VersionSizes>,
}

impl PairFindings {
    pub fn ties(&self, reason: TieReason) -> u32 {
        self.tie_reasons.get(&reason).copied().unwrap_or(0)
    }

    /// The kinds with the most losses, the worst first.
    pub fn main_kinds(&self) -> impl Iterator<Item = (String, u32)> {
        let mut kinds = Vec::from_iter(self.losses_by_kind.clone());
        kinds.sort_by_key(|(_, losses)| Reverse(*losses));
        kinds.into_iter().take(MAX_KINDS)
    }

    /// What can explain the losses of a candidate.
    pub fn about_losses(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if !self.losses_by_kind.is_empty() {
            let kinds = self.main_kinds().map(|(kind, losses)| format!("{} ({losses})", inert(&kind)));
            remarks.push(format!("most losses: {}", Vec::from_iter(kinds).join(", ")));
        }
        if self.mean_length.and_then(VersionSizes::ratio).is_some_and(|ratio| ratio.get() < MUCH_SHORTER) {
            remarks.push(
                "the answers are also much shorter, and judges favour length, so if only brevity has changed, \
                 state that intent in `pairwise.purpose`"
                    .to_owned(),
            );
        }
        remarks
    }

    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if let Some((reason, count)) = self.tie_reasons.iter().max_by_key(|(_, count)| **count) {
            remarks.push(format!("most ties: {} ({count})", reason.words()));
        }
        remarks.extend(self.left_out.map(|count| {
            format!("left out {} that the judge refused or stable did not answer", counted(count, "case"))
        }));
        if let Some(VersionSizes { candidate, stable }) = self.mean_length {
            remarks.push(format!("mean length {} (stable {stable})", counted(candidate, "character")));
        }
        remarks.extend(self.about_tokens());
        remarks
    }

    pub fn about_tokens(&self) -> Option<String> {
        let VersionSizes { candidate, stable } = self.mean_tokens?;
        Some(format!("mean tokens {candidate} (stable {stable})"))
    }
}
