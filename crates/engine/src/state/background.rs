//! The measurements of the background analysis.

use std::iter;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::state::AnalysisProblem;
use crate::state::side_records::MetricRecords;
use serin_base::ids::Weight;
use serin_measurement::records::{MetricRecord, TemplateVersion};

/// The measurements of the background analysis of a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackgroundProgress {
    /// When the candidate got its first traffic.
    pub(crate) since: Timestamp,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) metrics: Vec<WatchedMetric>,
    /// Why a metric cannot be measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<AnalysisProblem>,
}

/// One metric. Its size does not depend on the number of measurements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WatchedMetric {
    /// Its template with the arguments. After a change, the measurements start again.
    pub(crate) template: TemplateVersion,
    pub(crate) record: MetricRecord,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) side_records: Vec<MetricRecord>,
    /// The numbers of the failed measurements among the last `count`. Has only as many as
    /// `failureLimit` needs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failures: Vec<u32>,
    /// Set if the metric compares live traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) period: Option<WeightPeriod>,
}

/// The time with one weight. Over several weights, an outage would count more for the version that
/// had more traffic then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WeightPeriod {
    /// The delivered weight.
    pub(crate) weight: Weight,
    pub(crate) since: Timestamp,
    /// How many periods came before.
    pub(crate) number: u32,
    /// How many of them had this weight, and ended with an outage of both versions.
    #[serde(default)]
    pub(crate) outages: u32,
}

impl WatchedMetric {
    pub(crate) fn records(&self) -> MetricRecords<'_> {
        MetricRecords::of(&self.record, &self.side_records)
    }
}

impl BackgroundProgress {
    /// The metrics that have measurements.
    pub fn records(&self) -> impl Iterator<Item = &MetricRecord> {
        self.metrics
            .iter()
            .flat_map(|metric| iter::once(&metric.record).chain(&metric.side_records))
            .filter(|record| record.taken() > 0)
    }
}
