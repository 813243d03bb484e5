//! The figures of one version's responses, which its release keeps.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use serin_api::analysis::responses::{PartKind, ResponsePart, ResponseTraits};
use serin_base::defaults::is_default;

/// Each of an agent's releases stores its parts.
const MAX_PARTS: usize = 12;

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
}

fn mean(values: impl Iterator<Item = u32> + Clone) -> Option<u32> {
    let count = values.clone().count();
    (count > 0).then(|| (values.map(f64::from).sum::<f64>() / count as f64).round() as u32)
}
