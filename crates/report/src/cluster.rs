//! What a cluster tells the others that share its repository.

use std::collections::BTreeSet;

use jiff::civil::Date;
use jiff::{Timestamp, ToSpan, tz::TimeZone};
use serde::{Deserialize, Serialize};

use crate::FormatVersion;
use serin_base::ids::{BranchName, ClusterName, TreePath};

/// For how many days a cluster counts after its last record. It writes one on each day, and may be
/// off for a weekend.
const MAX_SILENT_DAYS: i64 = 3;

/// The record of a cluster: `cluster.yaml` on its status branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRecord {
    /// The version of this format.
    pub(crate) version: FormatVersion,
    pub cluster: ClusterName,
    /// The last day on which Serin ran there, in UTC.
    pub active_on: Date,
    /// Tells two installations with the same name apart: digests of the UIDs of a few objects.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub identity: BTreeSet<String>,
    /// The directories whose rollouts it decides.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decides: Vec<DecidedDirectory>,
}

/// A directory on a config branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DecidedDirectory {
    /// The config branch.
    pub branch: BranchName,
    /// The directory. Empty: the whole repository.
    pub path: TreePath,
    /// Whether only signed commits are applied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_signatures: bool,
}

impl ClusterRecord {
    /// The record for `now`.
    pub fn new(cluster: &ClusterName, decides: Vec<DecidedDirectory>, now: Timestamp) -> Self {
        Self {
            version: FormatVersion,
            cluster: cluster.clone(),
            active_on: day(now),
            identity: BTreeSet::new(),
            decides,
        }
    }

    pub fn with_identity(self, identity: BTreeSet<String>) -> Self {
        Self { identity, ..self }
    }

    /// Whether an installation that still runs has written this record, and not the one with this
    /// `identity`. One common digest is enough, because people recreate namespaces and Leases.
    pub fn is_of_other(&self, identity: &BTreeSet<String>, now: Timestamp) -> bool {
        let are_known = !self.identity.is_empty() && !identity.is_empty();
        are_known && self.identity.is_disjoint(identity) && self.is_active(now)
    }

    /// Whether Serin has run in the cluster during the last days.
    pub fn is_active(&self, now: Timestamp) -> bool {
        self.active_on.saturating_add(MAX_SILENT_DAYS.days()) >= day(now)
    }
}

/// The clusters other than `own` that also decide about manifests in `directory`.
pub fn rival_clusters(
    own: &ClusterName,
    directory: &DecidedDirectory,
    records: &[ClusterRecord],
    now: Timestamp,
) -> Vec<ClusterName> {
    let is_same = |other: &DecidedDirectory| other.branch == directory.branch && other.path.overlaps(&directory.path);
    let others = records.iter().filter(|record| record.cluster != *own && record.is_active(now));
    others.filter(|record| record.decides.iter().any(is_same)).map(|record| record.cluster.clone()).collect()
}

fn day(at: Timestamp) -> Date {
    at.to_zoned(TimeZone::UTC).date()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_are_rivals_while_both_are_active_and_decide_about_the_same_manifests() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let directory = |branch: &str, path: &str| DecidedDirectory {
            branch: BranchName::new(branch),
            path: TreePath::new(path),
            requires_signatures: false,
        };
        let record = |cluster: &str, decides: Vec<DecidedDirectory>, now| {
            ClusterRecord::new(&ClusterName::new(cluster), decides, at(now))
        };
        let now = "2026-01-05T00:10:00Z";
        let records = [
            record("a", vec![directory("main", "prod")], now),
            record("same", vec![directory("main", "prod")], now),
            record("above", vec![directory("main", "dev"), directory("main", "")], "2026-01-02T23:00:00Z"),
            record("gone", vec![directory("main", "prod")], "2026-01-01T23:00:00Z"),
            record("beside", vec![directory("main", "production"), directory("next", "prod")], now),
            record("follower", vec![], now),
        ];
        let rivals = rival_clusters(&ClusterName::new("a"), &directory("main", "prod"), &records, at(now));
        assert_eq!(rivals, [ClusterName::new("same"), ClusterName::new("above")]);
    }
}
