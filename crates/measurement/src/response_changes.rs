//! What has changed in the responses of a release. This table is only shown.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::profile::{ComparedProfiles, ResponseProfile};
use serin_api::analysis::pairwise::findings::VersionSizes;
use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};

/// How many parts, and how many lists, the table has.
const MAX_ROWS: usize = 6;

/// Fields and Markdown vary from one answer to the next, so fewer cases are no change.
const MIN_CASES: u32 = 3;

/// A count has changed if the smaller one is at most this share of the other.
const SHORTER: f64 = 0.67;

/// The first tries of the cases that both versions have answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseChanges {
    pub(crate) cases: u32,
    /// The means for one case.
    pub(crate) characters: VersionSizes,
    pub(crate) milliseconds: VersionSizes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tokens: Option<VersionSizes>,
    /// The number of cases with each part that one version has much more often.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) parts: Vec<PartSizes>,
    /// The number of items in all cases, for each list that has become shorter or longer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lists: Vec<PartSizes>,
    /// `None`: a release before 0.8.0 has measured it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profiles: Option<ComparedProfiles>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartSizes {
    #[serde(flatten)]
    part: ResponsePart,
    #[serde(flatten)]
    sizes: VersionSizes,
}

/// What both versions have responded in one case.
#[derive(Clone, Copy)]
pub struct ComparedResponses<'a> {
    pub candidate: &'a ResponseTraits,
    pub stable: &'a ResponseTraits,
}

/// A line of the table.
pub struct ChangeRow {
    pub what: String,
    pub stable: String,
    pub candidate: String,
}

impl ResponseChanges {
    /// `None` without a case. `is_known` says which parts both versions would show.
    pub fn of(cases: &[ComparedResponses<'_>], is_known: impl Fn(&ResponsePart) -> bool) -> Option<Self> {
        let mean = |size: fn(&ResponseTraits) -> Option<u32>| {
            let sizes = |case: &ComparedResponses<'_>| {
                Some(VersionSizes { candidate: size(case.candidate)?, stable: size(case.stable)? })
            };
            VersionSizes::mean(&Vec::from_iter(cases.iter().filter_map(sizes)))
        };
        let all = cases.iter().flat_map(|case| case.candidate.parts.iter().chain(&case.stable.parts));
        let mut parts = Vec::new();
        let mut lists = Vec::new();
        for part in BTreeSet::from_iter(all.filter(|part| is_known(part))) {
            let sizes = sum(cases, |traits| traits.has(part).into());
            let items = sum(cases, |traits| traits.items.get(&part.name).copied().unwrap_or(0));
            let is_frequent = sizes.candidate.max(sizes.stable) >= MIN_CASES;
            let is_in_one = (sizes.candidate == 0) != (sizes.stable == 0);
            if is_in_one && (part.is_guarded() || is_frequent) || part.is_guarded() && is_frequent && differ(sizes) {
                parts.push(PartSizes { part: part.clone(), sizes });
            } else if part.kind == PartKind::List && is_frequent && differ(items) {
                lists.push(PartSizes { part: part.clone(), sizes: items });
            }
        }
        parts.truncate(MAX_ROWS);
        lists.truncate(MAX_ROWS);
        Some(Self {
            cases: cases.len() as u32,
            characters: mean(|traits| Some(traits.characters))?,
            milliseconds: mean(|traits| Some(traits.milliseconds))?,
            tokens: mean(|traits| traits.tokens),
            parts,
            lists,
            profiles: Some(ComparedProfiles {
                candidate: ResponseProfile::of(&Vec::from_iter(cases.iter().map(|case| case.candidate))),
                stable: Some(ResponseProfile::of(&Vec::from_iter(cases.iter().map(|case| case.stable)))),
            }),
        })
    }

    /// The same for responses of stable that the state has remembered.
    pub fn without_stable_profile(self) -> Self {
        Self { profiles: self.profiles.map(|profiles| ComparedProfiles { stable: None, ..profiles }), ..self }
    }

    pub fn rows(&self) -> Vec<ChangeRow> {
        let row = |what: &str, sizes: VersionSizes, cell: &dyn Fn(u32) -> String| ChangeRow {
            what: what.to_owned(),
            stable: cell(sizes.stable),
            candidate: cell(sizes.candidate),
        };
        let mut rows = vec![
            row("mean length", self.characters, &|count| format!("{count} characters")),
            row("mean latency", self.milliseconds, &|time| format!("{:.1}s", f64::from(time) / 1000.0)),
        ];
        rows.extend(self.tokens.map(|tokens| row("mean tokens", tokens, &|count| count.to_string())));
        for PartSizes { part, sizes } in &self.parts {
            rows.push(row(&part.to_string(), *sizes, &|count| format!("in {count} of {} cases", self.cases)));
        }
        for PartSizes { part, sizes } in &self.lists {
            let mean = |count: u32| format!("{:.1} items", f64::from(count) / f64::from(self.cases));
            rows.push(row(&part.to_string(), *sizes, &mean));
        }
        rows
    }
}

fn sum(cases: &[ComparedResponses<'_>], size: impl Fn(&ResponseTraits) -> u32) -> VersionSizes {
    let mut sum = VersionSizes { candidate: 0, stable: 0 };
    for case in cases {
        sum.candidate = sum.candidate.saturating_add(size(case.candidate));
        sum.stable = sum.stable.saturating_add(size(case.stable));
    }
    sum
}

/// Releases before 0.8.0 have remembered no lengths, so a version can lack them.
fn differ(items: VersionSizes) -> bool {
    let fewer = items.candidate.min(items.stable);
    fewer > 0 && f64::from(fewer) <= SHORTER * f64::from(items.candidate.max(items.stable))
}
