//! The figures of one version's responses, which its release keeps.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};
use serin_base::defaults::is_default;

/// Each of an agent's releases stores its parts.
const MAX_PARTS: usize = 12;

/// A figure has changed much if it has doubled or halved.
const LARGE_FACTOR: f64 = 2.0;

/// A smaller difference in latency is noise, whatever its factor.
const LARGE_SECONDS: f64 = 1.0;

/// A tool or a list in fewer answers can be chance.
const MIN_COUNT: f64 = 3.0;

/// What a version has responded in the first try of each case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ResponseProfile {
    pub cases: u32,
    /// The mean for one case.
    pub milliseconds: u32,
    /// The mean for one case. `None`: the responses have no counts.
    #[serde(skip_serializing_if = "is_default")]
    pub tokens: Option<u32>,
    /// The items of all lists, such as sources, in all cases.
    #[serde(skip_serializing_if = "is_default")]
    pub items: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub cases_with_tools: u32,
    /// The tools, blocks and lists whose loss counts.
    #[serde(skip_serializing_if = "is_default")]
    pub parts: BTreeSet<ResponsePart>,
}

/// The profiles of both versions, from the same cases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedProfiles {
    pub candidate: ResponseProfile,
    /// `None` in place, where stable does not run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stable: Option<ResponseProfile>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProfileFigure {
    /// Tokens in one case.
    Tokens,
    /// Seconds for one case.
    Latency,
    /// List items in one case.
    Sources,
    /// The share of cases with a tool call.
    Tools,
}

impl ProfileFigure {
    pub const ALL: [Self; 4] = [Self::Tokens, Self::Latency, Self::Sources, Self::Tools];

    pub fn name(self) -> &'static str {
        match self {
            Self::Tokens => "tokens",
            Self::Latency => "latency",
            Self::Sources => "sources",
            Self::Tools => "tools",
        }
    }

    pub fn show(self, value: f64) -> String {
        match self {
            Self::Tokens => format!("{value:.0}"),
            Self::Latency => format!("{value:.1}s"),
            Self::Sources => format!("{value:.1}"),
            Self::Tools => format!("{:.0}%", 100.0 * value),
        }
    }
}

impl ResponseProfile {
    pub(crate) fn of(cases: &[&ResponseTraits]) -> Self {
        let guarded = || cases.iter().flat_map(|traits| traits.parts.iter().map(move |part| (traits, part)));
        let guarded = || guarded().filter(|(_, part)| part.is_guarded());
        let lists = guarded().filter(|(_, part)| part.kind == PartKind::List);
        let has_tool = |traits: &&&ResponseTraits| traits.parts.iter().any(|part| part.kind == PartKind::Tool);
        let parts = BTreeSet::from_iter(guarded().map(|(_, part)| part));
        Self {
            cases: cases.len() as u32,
            milliseconds: mean(cases.iter().map(|traits| traits.milliseconds)).unwrap_or_default(),
            tokens: mean(cases.iter().filter_map(|traits| traits.tokens)),
            items: lists
                .filter_map(|(traits, list)| traits.items.get(&list.name))
                .fold(0, |sum, n| n.saturating_add(sum)),
            cases_with_tools: cases.iter().filter(has_tool).count() as u32,
            parts: parts.into_iter().take(MAX_PARTS).cloned().collect(),
        }
    }

    /// `None`: it was not measured.
    pub fn value(&self, figure: ProfileFigure) -> Option<f64> {
        let per_case = |count: u32| (self.cases > 0).then(|| f64::from(count) / f64::from(self.cases));
        match figure {
            ProfileFigure::Tokens => self.tokens.map(f64::from),
            ProfileFigure::Latency => Some(f64::from(self.milliseconds) / 1000.0),
            ProfileFigure::Sources => per_case(self.items),
            ProfileFigure::Tools => per_case(self.cases_with_tools),
        }
    }

    /// The figures that have at least doubled or halved since an `earlier` profile.
    pub fn large_changes(&self, earlier: &Self) -> BTreeSet<ProfileFigure> {
        let is_large = |figure: &ProfileFigure| {
            let Some((new, old)) = self.value(*figure).zip(earlier.value(*figure)) else { return false };
            let least_difference = match figure {
                ProfileFigure::Tokens => 1.0,
                ProfileFigure::Latency => LARGE_SECONDS,
                ProfileFigure::Sources | ProfileFigure::Tools => (MIN_COUNT - 0.5) / f64::from(self.cases),
            };
            new.max(old) >= LARGE_FACTOR * new.min(old) && (new - old).abs() >= least_difference
        };
        ProfileFigure::ALL.into_iter().filter(is_large).collect()
    }
}

fn mean(values: impl Iterator<Item = u32> + Clone) -> Option<u32> {
    let count = values.clone().count();
    (count > 0).then(|| (values.map(f64::from).sum::<f64>() / count as f64).round() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_doubled_or_halved_figure_beyond_noise_is_a_large_change() {
        let usual = ResponseProfile {
            cases: 12,
            milliseconds: 300,
            tokens: Some(500),
            items: 60,
            cases_with_tools: 2,
            ..ResponseProfile::default()
        };
        let changes = |new: ResponseProfile| Vec::from_iter(new.large_changes(&usual));
        assert_eq!(changes(ResponseProfile { milliseconds: 900, cases_with_tools: 0, ..usual.clone() }), []);
        assert_eq!(changes(ResponseProfile { tokens: None, items: 31, ..usual.clone() }), []);
        let worse =
            ResponseProfile { milliseconds: 1300, tokens: Some(2500), items: 12, cases_with_tools: 5, ..usual.clone() };
        assert_eq!(changes(worse), ProfileFigure::ALL);
    }
}
