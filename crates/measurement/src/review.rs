//! The review of a release: the figures of both versions, and the one rule for a large change.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::profile::ProfileFigure;
use serin_api::analysis::responses::{PartKind, ResponsePart};
use serin_base::ids::MetricValue;
use serin_base::text::counted;

/// A review is a few lines.
pub const MAX_CHANGES: usize = 5;

/// A difference in one or two cases can be a habit of the model.
const SEVERAL_CASES: f64 = 2.25;

/// One case that shows it in nearly all tries.
const ONE_CASE: f64 = 0.75;

/// Tokens or characters. The size of a very short answer says nothing.
const FEW_WORDS: f64 = 30.0;

/// In bytes. A smaller change of the results of tools hardly changes the size of the prompt.
const FEW_SENTENCES: f64 = 500.0;

/// Something that Serin measures of both versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "figure", content = "of", rename_all = "camelCase")]
pub enum Figure {
    InputTokens,
    OutputTokens,
    /// The bytes that the tools return. They stand in for input tokens that no response counts.
    ToolResults,
    /// In seconds.
    Latency,
    /// In characters.
    Length,
    /// The cases with a tool, a block or a list.
    Part(ResponsePart),
    /// The length of this list, where both versions have it.
    Items(String),
    /// The cases in which this tool fails, among those in which both versions call it.
    FailedCalls(String),
    /// The cases with an answer in this language.
    Language(String),
    Refusals,
    Reasoning,
    CutOff,
    /// How often the pods have logged a kind of error.
    LogError(LoggedKind),
    /// The characters of a variable, or of a key of a ConfigMap.
    Text(String),
}

/// A kind of error in a log, without any text of its lines.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LoggedKind {
    pub digest: String,
    /// The type of an exception, or an HTTP status. `None`: the kind is the start of a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl LoggedKind {
    /// How the name of a status begins.
    pub const STATUS_PREFIX: &str = "HTTP status";
}

/// The way in which a figure has moved from stable to the candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trend {
    Rise,
    Fall,
}

/// The values of a figure, for one try or for all cases.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FigureValues {
    pub candidate: f64,
    pub stable: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FigureUnit {
    /// The figure is a mean for one case.
    Amount,
    /// It is a number of cases.
    Cases,
    /// The same, and a change must show in most cases.
    MostCases,
}

/// When the change of a figure is large.
pub struct FigureRule {
    pub unit: FigureUnit,
    /// The trend that can be a fault. `None`: both can.
    trend: Option<Trend>,
    /// A smaller difference is noise, whatever its factor.
    least: f64,
    /// Multiplies the factor.
    slack: f64,
}

impl Figure {
    pub fn rule(&self) -> FigureRule {
        use FigureUnit::{Amount, Cases, MostCases};
        let rule = |unit, trend, least| FigureRule { unit, trend, least, slack: 1.0 };
        match self {
            Self::InputTokens => rule(Amount, None, FEW_WORDS),
            Self::OutputTokens => rule(Amount, Some(Trend::Rise), FEW_WORDS),
            Self::ToolResults => rule(Amount, None, FEW_SENTENCES),
            Self::Latency | Self::LogError(_) => rule(Amount, Some(Trend::Rise), 1.0),
            // A request to be brief halves the answers.
            Self::Length => FigureRule { slack: 1.5, ..rule(Amount, Some(Trend::Fall), FEW_WORDS) },
            Self::Items(_) | Self::Text(_) => rule(Amount, Some(Trend::Fall), 1.0),
            Self::Part(_) => rule(Cases, Some(Trend::Fall), SEVERAL_CASES),
            Self::FailedCalls(_) => rule(MostCases, Some(Trend::Rise), ONE_CASE),
            Self::Language(_) => rule(MostCases, None, SEVERAL_CASES),
            Self::Refusals => rule(MostCases, Some(Trend::Rise), SEVERAL_CASES),
            Self::Reasoning | Self::CutOff => rule(Cases, Some(Trend::Rise), ONE_CASE),
        }
    }

    /// One fault can change a figure, and log an exception, a status and a message. Each of these
    /// says less about the cause than the one before.
    fn vagueness(&self) -> u8 {
        match self {
            Self::LogError(LoggedKind { name: None, .. }) => 3,
            Self::LogError(LoggedKind { name: Some(name), .. }) if name.starts_with(LoggedKind::STATUS_PREFIX) => 2,
            Self::LogError(_) => 1,
            _ => 0,
        }
    }

    /// The column of `serin history` that shows it.
    pub fn in_profile(&self) -> Option<ProfileFigure> {
        match self {
            Self::InputTokens | Self::OutputTokens => Some(ProfileFigure::Tokens),
            Self::Latency => Some(ProfileFigure::Latency),
            Self::Items(_) | Self::Part(ResponsePart { kind: PartKind::List, .. }) => Some(ProfileFigure::Sources),
            Self::FailedCalls(_) | Self::Part(ResponsePart { kind: PartKind::Tool, .. }) => Some(ProfileFigure::Tools),
            _ => None,
        }
    }
}

impl FigureRule {
    /// The trend of the `values` of so many `cases`, if they differ by the `factor`.
    pub fn large_trend(&self, values: FigureValues, cases: u32, factor: f64) -> Option<Trend> {
        let least = match self.unit {
            FigureUnit::Amount | FigureUnit::Cases => self.least,
            FigureUnit::MostCases => self.least.max(f64::from(cases) / 2.0 + 0.25),
        };
        self.trend_beyond(values, factor, least).filter(|trend| self.trend.is_none_or(|fault| fault == *trend))
    }

    /// The trend in one try, which can be the harmless one.
    pub fn trend_of_try(&self, values: FigureValues, factor: f64) -> Option<Trend> {
        self.trend_beyond(values, factor, if self.unit == FigureUnit::Amount { self.least } else { 1.0 })
    }

    /// Whether the `values` differ by enough to be shown, in either direction.
    pub fn is_notable(&self, values: FigureValues, factor: f64) -> bool {
        let least = if self.unit == FigureUnit::Amount { self.least } else { SEVERAL_CASES };
        self.trend_beyond(values, factor.sqrt() / self.slack, least).is_some()
    }

    fn trend_beyond(&self, values: FigureValues, factor: f64, least: f64) -> Option<Trend> {
        let high = values.candidate.max(values.stable);
        let low = values.candidate.min(values.stable);
        let limit = factor * self.slack * low;
        let is_beyond = if self.unit == FigureUnit::Amount { high >= limit } else { high > limit };
        let trend = if values.candidate > values.stable { Trend::Rise } else { Trend::Fall };
        (is_beyond && high - low >= least).then_some(trend)
    }
}

/// What follows from a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChangeSize {
    /// A person must approve it.
    Large,
    Approved,
    /// It is only shown. The repeats may also have left a larger change unconfirmed.
    Small,
}

/// One line of a review.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureChange {
    #[serde(flatten)]
    pub figure: Figure,
    pub size: ChangeSize,
    pub candidate: MetricValue,
    pub stable: MetricValue,
    /// The cases in which both versions have the figure.
    #[serde(default)]
    pub cases: u32,
}

impl FigureChange {
    pub fn new(figure: Figure, size: ChangeSize, values: FigureValues, cases: u32) -> Self {
        let rounded = |value: f64| MetricValue::new((value * 10.0).round() / 10.0).unwrap_or(MetricValue::ZERO);
        Self { figure, size, candidate: rounded(values.candidate), stable: rounded(values.stable), cases }
    }

    pub fn is_large(&self) -> bool {
        self.size == ChangeSize::Large
    }

    /// The factor between the versions. The added noise keeps it finite.
    fn magnitude(&self) -> f64 {
        let noise = self.figure.rule().least;
        let ratio = (self.candidate.get() + noise) / (self.stable.get() + noise);
        ratio.max(ratio.recip())
    }

    /// Whether this line already says what the `other` one would.
    fn explains(&self, other: &Self) -> bool {
        let is_as_large = self.size <= other.size;
        match (&self.figure, &other.figure) {
            (Figure::FailedCalls(tool), Figure::Part(part)) => {
                is_as_large && part.kind == PartKind::Tool && part.name == *tool
            }
            (Figure::Language(_), Figure::Language(_)) => {
                is_as_large && self.candidate.get() > self.stable.get() && other.candidate.get() < other.stable.get()
            }
            _ => false,
        }
    }
}

/// Sorts the lines of a review, the largest change first, and drops those that add nothing.
pub fn in_order(mut changes: Vec<FigureChange>) -> Vec<FigureChange> {
    let all = changes.clone();
    changes.retain(|change| !all.iter().any(|other| other.explains(change)));
    let rank = |change: &FigureChange| (change.size, change.figure.vagueness());
    changes.sort_by(|one, other| rank(one).cmp(&rank(other)).then(other.magnitude().total_cmp(&one.magnitude())));
    changes.truncate(MAX_CHANGES);
    changes
}

/// The large changes in one line. `None`: there are none.
pub fn large_changes(changes: &[FigureChange]) -> Option<String> {
    let mut large = changes.iter().filter(|change| change.is_large());
    let first = large.next()?;
    Some(match large.count() {
        0 => first.to_string(),
        others => format!("{first}, and {}", counted(others, "more large change")),
    })
}

impl fmt::Display for FigureChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let candidate = self.candidate.get();
        let stable = self.stable.get();
        let in_cases = format!("in {candidate} of {} (stable: {stable})", counted(self.cases, "case"));
        match &self.figure {
            Figure::InputTokens => write!(f, "{candidate:.0} input tokens per case (stable: {stable:.0})"),
            Figure::OutputTokens => write!(f, "{candidate:.0} output tokens per case (stable: {stable:.0})"),
            Figure::ToolResults => write!(f, "the tools return {candidate:.0} bytes per case (stable: {stable:.0})"),
            Figure::Latency => write!(f, "a latency of {candidate:.1}s per case (stable: {stable:.1}s)"),
            Figure::Length => write!(f, "answers of {candidate:.0} characters (stable: {stable:.0})"),
            Figure::Part(part) => write!(f, "the {part} {in_cases}"),
            Figure::Items(list) => {
                write!(
                    f,
                    "the {} has a length of {candidate} (stable: {stable})",
                    ResponsePart::new(PartKind::List, list)
                )
            }
            Figure::FailedCalls(tool) => write!(f, "calls of the tool \"{tool}\" fail {in_cases}"),
            Figure::Language(language) => write!(f, "the language of the answers reads as {language} {in_cases}"),
            Figure::Refusals => write!(f, "apologies or refusals {in_cases}"),
            Figure::Reasoning => write!(f, "the model's reasoning is part of the answer {in_cases}"),
            Figure::CutOff => write!(f, "answers are cut off at the token limit {in_cases}"),
            Figure::LogError(kind) => {
                write!(f, "a new error in the log, {}: {kind}", counted(candidate as u64, "time"))
            }
            Figure::Text(place) => write!(f, "{place} is empty (stable: {})", counted(stable as u64, "character")),
        }
    }
}

impl fmt::Display for LoggedKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.as_deref().unwrap_or("a message at the level ERROR"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_large(figure: &Figure, stable: f64, candidate: f64, factor: f64) -> bool {
        figure.rule().large_trend(FigureValues { candidate, stable }, 12, factor).is_some()
    }

    #[test]
    fn a_change_is_large_beyond_the_factor_and_the_noise() {
        let tool = Figure::Part(ResponsePart::new(PartKind::Tool, "search"));
        for (figure, stable, small, large) in [
            (Figure::InputTokens, 500.0, 999.0, 1000.0),
            (Figure::InputTokens, 500.0, 251.0, 250.0),
            (Figure::OutputTokens, 100.0, 1.0, 200.0),
            (Figure::Latency, 0.3, 1.2, 1.3),
            (Figure::Length, 300.0, 101.0, 100.0),
            (Figure::Items("sources".to_owned()), 4.0, 2.1, 2.0),
            (tool.clone(), 6.0, 3.0, 2.0),
            (tool, 3.0, 1.0, 0.0),
            (Figure::Refusals, 0.0, 6.0, 7.0),
        ] {
            assert!(!is_large(&figure, stable, small, 2.0) && is_large(&figure, stable, large, 2.0), "{figure:?}");
        }
        assert!(!is_large(&Figure::InputTokens, 500.0, 1400.0, 3.0));
    }

    #[test]
    fn an_exception_comes_before_its_status_and_its_message() {
        let names = [None, Some("HTTP status 500"), Some("KeyError")];
        let change = |(name, lines): (Option<&str>, f64)| {
            let kind = LoggedKind { digest: String::new(), name: name.map(str::to_owned) };
            FigureChange::new(
                Figure::LogError(kind),
                ChangeSize::Large,
                FigureValues { candidate: lines, stable: 0.0 },
                0,
            )
        };
        let changes = in_order(names.into_iter().zip([30.0, 20.0, 10.0]).map(change).collect());
        assert_eq!(Vec::from_iter(changes.iter().map(|it| it.candidate.get())), [10.0, 20.0, 30.0]);
    }

    #[test]
    fn the_largest_change_comes_first_and_a_failing_tool_is_named_once() {
        let change =
            |figure, size, stable, candidate| FigureChange::new(figure, size, FigureValues { candidate, stable }, 12);
        let changes = in_order(vec![
            change(Figure::Length, ChangeSize::Small, 100.0, 900.0),
            change(Figure::InputTokens, ChangeSize::Large, 500.0, 1100.0),
            change(Figure::Part(ResponsePart::new(PartKind::Tool, "pay")), ChangeSize::Large, 12.0, 0.0),
            change(Figure::FailedCalls("pay".to_owned()), ChangeSize::Large, 0.0, 12.0),
            change(Figure::LogError(LoggedKind { digest: String::new(), name: None }), ChangeSize::Large, 0.0, 50.0),
        ]);
        assert_eq!(changes.len(), 4);
        let expected = "calls of the tool \"pay\" fail in 12 of 12 cases (stable: 0), and 2 more large changes";
        assert_eq!(large_changes(&changes).as_deref(), Some(expected));
    }
}
