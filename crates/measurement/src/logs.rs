//! The comparison of the errors that two versions log. It has kinds and counts, but no log text.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::review::{ChangeSize, Figure, FigureChange, FigureValues, LoggedKind};

/// A model that invents an argument causes fewer lines.
pub const MIN_LINES: u32 = 3;

/// The logs to compare.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogRequest {
    pub candidate: Vec<LogSource>,
    /// Their earlier lines also show which kinds are known.
    pub stable: Vec<LogSource>,
    /// The digests of further kinds that are not new.
    pub known: BTreeSet<String>,
}

/// The log of one container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSource {
    pub pod: String,
    pub container: String,
    /// The start of the time that is compared.
    pub since: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogFindings {
    /// The kinds that only the candidate logs.
    pub new: Vec<ErrorCount>,
    /// How often stable has logged messages that the candidate does not log. They may be reworded.
    pub gone: u32,
    /// The digests of the kinds that say nothing about the release, such as those of stable. The
    /// most frequent come first.
    pub known: Vec<String>,
    /// Whether stable's logs have been read.
    pub has_stable: bool,
    /// Why a log could not be read.
    pub unread: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorCount {
    pub kind: LoggedKind,
    pub lines: u32,
    /// The different seconds with such a line. One failing request can log several lines.
    pub seconds: u32,
    pub minutes: u32,
    pub first: Timestamp,
    pub last: Timestamp,
}

impl LogFindings {
    /// The new kinds, unless they are messages that only take the place of as many of stable's.
    /// `odds` is the candidate's traffic divided by that of stable.
    pub fn unexplained(&self, odds: f64) -> impl Iterator<Item = &ErrorCount> {
        let messages: u32 = self.new.iter().filter(|it| it.kind.name.is_none()).map(|it| it.lines).sum();
        let is_reworded = f64::from(messages) < 2.0 * odds * f64::from(self.gone);
        self.new.iter().filter(move |count| count.kind.name.is_some() || !is_reworded)
    }

    /// The other new kinds, once both versions have logged too many lines for a coincidence.
    pub fn reworded(&self, odds: f64) -> impl Iterator<Item = &ErrorCount> {
        let is_frequent = move |count: &&ErrorCount| count.lines.min(self.gone) >= MIN_LINES;
        self.new.iter().filter(is_frequent).filter(move |count| self.unexplained(odds).all(|other| other != *count))
    }
}

impl ErrorCount {
    pub fn to_change(&self) -> FigureChange {
        let values = FigureValues { candidate: self.lines.into(), stable: 0.0 };
        FigureChange::new(Figure::LogError(self.kind.clone()), ChangeSize::Large, values, 0)
    }
}
