//! What a measurement finds besides the value of its metric.
//!
//! Each such finding has a [`MetricRecord`] of its own, whose name begins with that of the metric.
//! So the state, the history, commits and the page show it as they show a metric.

use super::control::ControlTest;
use crate::state::failure::FailureEvidence;
use serin_api::analysis::verdict::comparison::{PairCounts, STABLE_SUFFIX};
use serin_base::ids::MetricValue;
use serin_measurement::cases::StableResult;
use serin_measurement::confirmation::Confirmation;
use serin_measurement::pairwise::PairwiseResult;
use serin_measurement::records::MetricRecord;

/// A record beside that of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SideRecord {
    /// The share of the cases with `required` that pass.
    RequiredCases,
    /// With `confirm`, the number of regressions. It exists only after one was found.
    Regressions,
    /// The mean of stable in a comparison. With conversations, its `cases` count those that the
    /// candidate has failed so far, and how many of them stable has passed.
    Stable,
    /// The result of `pairwise`.
    Pairwise,
    /// With `maxTokenRatio`, the candidate's tokens divided by those of stable.
    TokenRatio,
}

impl SideRecord {
    /// Its name beside the metric `metric`.
    pub fn name(self, metric: &str) -> String {
        match self {
            Self::RequiredCases => format!("{metric} (required cases)"),
            Self::Regressions => format!("{metric} (regressions)"),
            Self::Stable => format!("{metric}{STABLE_SUFFIX}"),
            Self::Pairwise => format!("{metric} (pairwise)"),
            Self::TokenRatio => format!("{metric} (token ratio)"),
        }
    }
}

/// All records of one metric.
#[derive(Clone, Copy)]
pub struct MetricRecords<'a> {
    pub(crate) own: &'a MetricRecord,
    required: Option<&'a MetricRecord>,
    regressions: Option<&'a MetricRecord>,
    stable: Option<&'a MetricRecord>,
    pairwise: Option<&'a MetricRecord>,
    token_ratio: Option<&'a MetricRecord>,
}

impl<'a> MetricRecords<'a> {
    /// `own`, with its side records among `all`.
    pub fn of(own: &'a MetricRecord, all: impl IntoIterator<Item = &'a MetricRecord> + Clone) -> Self {
        let find = |side: SideRecord| {
            let name = side.name(&own.name);
            all.clone().into_iter().find(|record| record.name == name)
        };
        let pairwise = find(SideRecord::Pairwise).filter(|record| record.is_pairwise());
        Self {
            own,
            required: find(SideRecord::RequiredCases),
            regressions: own.confirmation().and_then(|_| find(SideRecord::Regressions)),
            stable: find(SideRecord::Stable),
            pairwise,
            token_ratio: pairwise.and_then(|_| find(SideRecord::TokenRatio)),
        }
    }

    /// Whether a required case has failed in the last measurement that had one.
    pub(crate) fn has_failed_required_case(self) -> bool {
        self.required.is_some_and(has_just_failed)
    }

    pub(crate) fn has_regression(self) -> bool {
        self.regressions.is_some_and(has_just_failed)
    }

    pub(crate) fn has_lost_pairwise(self) -> bool {
        self.pairwise.is_some_and(has_just_failed)
    }

    pub(crate) fn exceeds_token_ratio(self) -> bool {
        self.token_ratio.is_some_and(has_just_failed)
    }

    pub(crate) fn pairwise(self) -> Option<PairwiseResult> {
        PairwiseResult::of(self.pairwise?)
    }

    /// The side record that fails the metric, whatever its value and `failureLimit` are.
    pub(crate) fn failed_side(self) -> Option<&'a MetricRecord> {
        [self.regressions, self.required, self.pairwise, self.token_ratio]
            .into_iter()
            .flatten()
            .find(|record| has_just_failed(record))
    }

    /// What the failure of this metric says about both versions.
    pub(crate) fn failure_evidence(self) -> FailureEvidence {
        let has_required_case = self.has_failed_required_case();
        let deciding = self.required.into_iter().chain([self.own]);
        let is_worse =
            self.has_regression() || self.has_lost_pairwise() || self.exceeds_token_ratio() || self.stable.is_some();
        let stable = match deciding.flat_map(MetricRecord::failed_cases).map(|case| case.stable).min() {
            Some(StableResult::Failed) if is_worse => StableResult::Unknown,
            best => best.unwrap_or(StableResult::Unknown),
        };
        FailureEvidence { has_required_case, stable, explanation: None, control_test: self.control_test() }
    }

    /// The cases that a control gets after the failure of this metric.
    fn control_test(self) -> ControlTest {
        let confirmation = self.own.confirmation();
        let failed = self.required.into_iter().chain([self.own]).flat_map(MetricRecord::failed_cases);
        let mut failed = Vec::from_iter(failed);
        // A case that stable fails too says nothing beside one that it passes.
        let best = failed.iter().map(|case| case.stable).min();
        failed.retain(|case| Some(case.stable) == best);
        let is_spread = confirmation.is_some_and(|found| found.loss.is_some() || found.excess.is_some());
        let has_all_cases = !is_spread && self.pairwise.is_none() && self.own.evidence().is_none();
        failed.retain(|case| has_all_cases || case.stable == StableResult::Passed);
        let cases = failed.into_iter().map(|case| case.case.clone()).collect();
        ControlTest { metric: Some(self.own.name.clone()), cases, has_all_cases, pods: None }
    }

    /// The mean of stable in the last measurement of a comparison.
    pub fn stable_mean(self) -> Option<MetricValue> {
        Some(self.stable?.last.last()?.value)
    }

    /// The cases that both versions have got so far. `None` before the first.
    pub(crate) fn pairs(self) -> Option<PairCounts> {
        let (evidence, stable) = (self.own.evidence()?, self.stable?.last.last()?);
        let total = u32::try_from(evidence.samples).ok()?;
        let [candidate, of_stable] =
            [evidence.mean, stable.value].map(|mean| (mean.get() * f64::from(total)).round() as u32);
        Some(PairCounts { total, candidate, stable: of_stable, only_stable: stable.cases.as_ref()?.passed })
    }

    /// The samples or the cases that decide, for a status or a commit message.
    pub(crate) fn findings(self) -> Option<String> {
        if self.own.confirmation().is_some_and(Confirmation::fails) {
            return self.own.findings(None);
        }
        let findings = self.failed_side().unwrap_or(self.own).findings(self.stable_mean());
        findings.or_else(|| self.pairwise()?.findings.about_tokens())
    }
}

fn has_just_failed(record: &MetricRecord) -> bool {
    record.last.last().is_some_and(|taken| !taken.passed)
}
