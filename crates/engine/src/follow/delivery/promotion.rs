//! The commits of a version that the Deployment leaves before its promotion has ended.

use std::collections::BTreeSet;

use crate::follow::assess::FollowInput;
use crate::state::active::Phase;
use crate::state::delivery::{ChangeState, DeliveryRecord, UnfinishedPromotion};
use crate::state::recorded::RolloutState;
use serin_base::ids::{CommitSha, Digest};
use serin_manifest::decision::RollbackReason;

/// Notes the commits that the logs of `delivery` mark as released during a promotion. After the
/// promotion, gives them its result.
pub(super) fn track(seen: &FollowInput<'_>, delivery: &mut DeliveryRecord) {
    let unfinished = delivery.promotion.take();
    if let Some(rollout) = seen.promotion() {
        let version = rollout.candidate.digest.clone();
        let mut commits = unfinished.map(|promotion| promotion.commits).unwrap_or_default();
        // Until the version is proven, a commit that becomes released belongs to the one before.
        if seen.state.last_proven().is_some_and(|proven| proven.digest(seen.manifest.namespace()) == version) {
            commits.extend(&released(delivery) - &released(&seen.before.delivery));
        }
        delivery.promotion = (!commits.is_empty()).then_some(UnfinishedPromotion { version, commits });
    } else if let Some(UnfinishedPromotion { version, commits }) = unfinished {
        let result = result_of_promotion(seen.state, version);
        for change in delivery.log.iter_mut().chain(&mut delivery.other_commits) {
            if change.state == ChangeState::Released && commits.contains(&change.commit) {
                change.state = result.clone();
            }
        }
    }
}

fn released(delivery: &DeliveryRecord) -> BTreeSet<CommitSha> {
    let changes = delivery.log.iter().chain(&delivery.other_commits);
    changes.filter(|change| change.state == ChangeState::Released).map(|change| change.commit.clone()).collect()
}

/// The result of the promotion of `version`, which has just ended.
fn result_of_promotion(state: &RolloutState, version: Digest) -> ChangeState {
    let rolled_back = match state.active.as_ref().map(|rollout| &rollout.phase) {
        Some(Phase::RollingBack { reason }) => Some(*reason),
        Some(_) | None => state.last_result.as_ref().and_then(|result| result.rolled_back),
    };
    match rolled_back {
        None => ChangeState::Released,
        Some(RollbackReason::Superseded) => ChangeState::Replaced,
        Some(_) => ChangeState::RolledBack { version },
    }
}
