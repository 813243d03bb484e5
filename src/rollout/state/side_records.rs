//! What a measurement finds besides the value of its metric.
//!
//! Each such finding has a [`MetricRecord`] of its own, whose name begins with that of the metric. So
//! the state, the history, commits and the page show it as they show a metric.

use crate::rollout::state::measurements::MetricRecord;

/// A record beside that of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SideRecord {
    /// The share of the cases with `required` that pass.
    RequiredCases,
}

impl SideRecord {
    /// Its name beside the metric `metric`.
    pub(crate) fn name(self, metric: &str) -> String {
        match self {
            Self::RequiredCases => format!("{metric} (required cases)"),
        }
    }
}

/// All records of one metric.
#[derive(Clone, Copy)]
pub(crate) struct MetricRecords<'a> {
    pub(crate) own: &'a MetricRecord,
    required: Option<&'a MetricRecord>,
}

impl<'a> MetricRecords<'a> {
    /// `own`, with its side records among `all`.
    pub(crate) fn of(own: &'a MetricRecord, all: impl IntoIterator<Item = &'a MetricRecord> + Clone) -> Self {
        let find = |side: SideRecord| {
            let name = side.name(&own.name);
            all.clone().into_iter().find(|record| record.name == name)
        };
        Self { own, required: find(SideRecord::RequiredCases) }
    }

    /// Whether a required case has failed in the last measurement that had one.
    pub(crate) fn has_failed_required_case(self) -> bool {
        self.required.and_then(|record| record.last.last()).is_some_and(|taken| !taken.passed)
    }

    /// The samples or the cases that decide, for a status or a commit message.
    pub(crate) fn findings(self) -> Option<String> {
        self.required.filter(|_| self.has_failed_required_case()).unwrap_or(self.own).findings()
    }
}
