//! The warning about a query with more than one series.

use std::fmt;

const BEFORE: &str = "the query returned ";
const AFTER: &str = " series, and only the first counts";

/// The number of series that a query has returned. Measurements have it as one of their warnings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeveralSeries(pub u32);

impl SeveralSeries {
    /// Reads a warning of a measurement. `None` if it is about something else.
    pub fn read(warning: &str) -> Option<Self> {
        warning.strip_prefix(BEFORE)?.strip_suffix(AFTER)?.parse().ok().map(Self)
    }
}

impl fmt::Display for SeveralSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{BEFORE}{}{AFTER}", self.0)
    }
}
