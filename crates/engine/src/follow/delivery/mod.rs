//! Decides how far the tool has come with each commit, and what stops it. Pure.
//!
//! | File | Decides |
//! |---|---|
//! | `partial` | whether the cluster has only a part of a version |
//! | `problem` | which commit an error of the tool is about, and whether it is final |
//! | `correction` | whether a commit waits behind the release that it corrects |
//! | `log` | which recent commits are deployed |

pub mod correction;
mod log;
pub mod partial;
pub mod problem;

use std::collections::BTreeMap;

use super::assess::FollowInput;
use crate::state::delivery::{DeliveryRecord, PartialRelease, TrackedChange};
use crate::state::followed::DeployRecord;
use serin_api::workload::ReleaseStamp;
use serin_base::ids::{CommitSha, Digest};

/// What a pass has found out for the [`DeliveryRecord`].
#[derive(Default)]
pub struct DeliveryInput {
    /// The recorded log, with the new commits of the branch.
    pub log: Vec<TrackedChange>,
    pub partial: Option<PartialRelease>,
    /// Whether the last commit changes the candidate again. See [`correction::may_wait`].
    pub is_corrected: bool,
    /// See [`DeliveryRecord::overrides`]. Only a search of the history sets this.
    pub overrides: Option<String>,
    /// The current stamp of the Deployment. The recorded version keeps its original stamp.
    pub stamp: ReleaseStamp,
    /// The commit in the annotation `serin.dev/revision`.
    pub named: Option<CommitSha>,
    /// Whether Serin has fetched it. Until then, nothing says what it changes.
    pub is_named_fetched: bool,
}

/// Completes a `record` whose other fields are decided.
pub(super) fn complete(seen: &FollowInput<'_>, mut record: DeployRecord) -> DeployRecord {
    record.delivery.log = log::updated(seen, &record);
    record.delivery = DeliveryRecord {
        other_commits: log::other_commits(seen, &record),
        problem: problem::of(seen, &record),
        partial: seen.delivery.partial.clone(),
        correction: correction::of(seen),
        overrides: overrides(seen, &record),
        stamps: stamps(seen, &record),
        ..record.delivery
    };
    record
}

fn overrides(seen: &FollowInput<'_>, record: &DeployRecord) -> Option<String> {
    let recorded = if seen.is_new() { None } else { seen.before.delivery.overrides.as_ref() };
    let overrides = seen.delivery.overrides.as_ref().or(recorded)?;
    (!seen.is_stable(record)).then(|| overrides.clone())
}

fn stamps(seen: &FollowInput<'_>, record: &DeployRecord) -> BTreeMap<Digest, ReleaseStamp> {
    let mut stamps = seen.before.delivery.stamps.clone();
    let Ok(joined) = &seen.joined else { return stamps };
    let own = ReleaseStamp::of(&joined.version.pod_template());
    if seen.is_new() {
        let stable = seen.state.last_proven().map(|stable| stable.digest(seen.manifest.namespace()));
        stamps.retain(|digest, _| {
            seen.state.rejection(digest).is_some()
                || record.replaced.iter().any(|release| release.digest == *digest)
                || stable.as_ref() == Some(digest)
        });
        if !own.is_empty() && !seen.is_stable(record) {
            stamps.insert(joined.digest.clone(), own.clone());
        }
    }
    let has_other_stamp = *stamps.get(&joined.digest).unwrap_or(&own) != seen.delivery.stamp;
    if has_other_stamp && seen.delivery.partial.is_none() && seen.is_stable(record) {
        stamps.insert(joined.digest.clone(), seen.delivery.stamp.clone());
    }
    stamps
}
