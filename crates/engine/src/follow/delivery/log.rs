//! Which recent commits the live version has. `engine/releases.rs` adds them to its release.

use crate::follow::assess::FollowInput;
use crate::state::delivery::{ChangeState, TrackedChange};
use crate::state::followed::DeployRecord;
use serin_base::ids::CommitSha;

/// A pipeline rarely asks for a commit more than a few releases later.
const MAX_OTHER_COMMITS: usize = 5;

/// The log for the new `record`.
pub(super) fn updated(seen: &FollowInput<'_>, record: &DeployRecord) -> Vec<TrackedChange> {
    let mut log = seen.delivery.log.clone();
    // A pipeline can name a commit before Serin has fetched it.
    for change in log.iter_mut().filter(|change| change.is_undeployed()) {
        if let Some(named) = seen.before.delivery.other_commits.iter().find(|other| other.commit == change.commit) {
            change.state = state_of_named(named, seen);
        }
    }
    // The record of a refused Deployment still has the previous version.
    if seen.joined.is_ok() {
        end_previous_version(&mut log, seen, record);
        if seen.tool.independent.is_empty() {
            mark_deployed(&mut log, seen, record);
        } else {
            // Another tool has brought this version, so earlier commits may still be missing.
            for change in log.iter_mut().filter(|change| record.is_made_by(&change.commit)) {
                change.state = ChangeState::Deployed;
            }
        }
    }
    // An upgrade adds nothing to the state of an agent at rest.
    if log == record.change_log() { record.delivery.log.clone() } else { log }
}

/// See `DeliveryRecord::other_commits`. The log of the `record` is up to date.
pub(super) fn other_commits(seen: &FollowInput<'_>, record: &DeployRecord) -> Vec<TrackedChange> {
    let mut others = seen.before.delivery.other_commits.clone();
    if seen.joined.is_err() || seen.before.version.is_none() || seen.pushed.is_none() {
        return others;
    }
    for other in &mut others {
        let is_fetched = other.state == ChangeState::Pushed && seen.delivery.is_named_fetched;
        other.state = if is_fetched { ChangeState::Deployed } else { state_of_named(other, seen) };
    }
    let early = named_early(seen, record);
    end_previous_version(&mut others, seen, record);
    for other in others.iter_mut().filter(|other| Some(&other.commit) == early) {
        other.state = ChangeState::Deployed;
    }
    // A pipeline can annotate the Deployment long after it has changed the template, so each of its
    // commits is listed. Otherwise the previous annotation would count for the next version.
    let known = [seen.before.revision(), record.changes.applied.as_ref()];
    let reported = match &seen.delivery.named {
        Some(named) => (!known.contains(&Some(named))).then_some(named),
        None => record.revision().filter(|_| seen.is_new() || seen.before.revision().is_none()),
    };
    if let Some(commit) = reported.filter(|commit| others.iter().all(|other| other.commit != **commit)) {
        // Without a new version, only the commit itself says whether anything has to be tested.
        let is_unknown = seen.delivery.named.is_some() && !seen.delivery.is_named_fetched && !seen.is_new();
        let state = if is_unknown { ChangeState::Pushed } else { ChangeState::Deployed };
        others.insert(0, TrackedChange { commit: commit.clone(), state });
    }
    let log = record.change_log();
    others.retain(|other| log.iter().all(|change| change.commit != other.commit));
    others.truncate(MAX_OTHER_COMMITS);
    others
}

/// A commit that Serin has not fetched counts as deployed once the Deployment moves on.
fn state_of_named(change: &TrackedChange, seen: &FollowInput<'_>) -> ChangeState {
    let has_moved_on = seen.is_new() || seen.delivery.named.as_ref() != Some(&change.commit);
    if change.state == ChangeState::Pushed && has_moved_on { ChangeState::Deployed } else { change.state.clone() }
}

/// The commit with which a pipeline has annotated the Deployment before it changed the template.
/// An earlier commit explains the previous version, and no later commit can explain the new one.
fn named_early<'a>(seen: &FollowInput<'a>, record: &DeployRecord) -> Option<&'a CommitSha> {
    let earlier = seen.before.change_log();
    let mut listed = earlier.iter().chain(&seen.before.delivery.other_commits);
    let is_explained = listed.any(|change| change.state == ChangeState::Deployed && change.commit != *seen.tip);
    let is_named = seen.delivery.named.as_ref() == Some(seen.tip);
    (is_named && is_explained && seen.is_new() && !seen.is_stable(record)).then_some(seen.tip)
}

fn end_previous_version(log: &mut [TrackedChange], seen: &FollowInput<'_>, record: &DeployRecord) {
    if seen.before.version.is_none() || !seen.is_new() {
        return;
    }
    for change in log.iter_mut().filter(|change| change.state == ChangeState::Deployed) {
        change.state = ChangeState::Past;
    }
    // If the tool deploys an earlier version again, its commits get the verdict of that release.
    let is_redeployed = |change: &&mut TrackedChange| {
        seen.state.release_of(&change.commit).is_some_and(|release| record.digest() == Some(&release.digest))
    };
    for change in log.iter_mut().take_while(is_redeployed) {
        change.state = ChangeState::Deployed;
    }
}

/// The tool can skip a commit, and deploy it as a part of a later one. A return to stable says
/// nothing about the commits before the revert, because the tool may have rolled back by itself.
fn mark_deployed(log: &mut [TrackedChange], seen: &FollowInput<'_>, record: &DeployRecord) {
    let is_stable = seen.is_stable(record);
    let mut later = Vec::new();
    let mut is_included = false;
    for change in log.iter_mut().skip_while(|change| !record.is_deployed(&change.commit)) {
        is_included |= [record.commit(), record.changes.applied.as_ref()].contains(&Some(&change.commit));
        let has_arrived = is_included && change.is_undeployed() && !record.changes.overtaken.contains(&change.commit);
        let is_overwritten = matches!(&change.state, ChangeState::Overwritten { by } if later.contains(by));
        // Plain Helm does not confirm the commit with which an app joins.
        let is_live = record.is_made_by(&change.commit) || is_stable && record.is_deployed(&change.commit);
        let is_of_stable = record.stable.origin.as_ref() == Some(&change.commit) && !is_live;
        if has_arrived && is_of_stable {
            change.state = ChangeState::Past;
        } else if record.is_made_by(&change.commit) || has_arrived && !is_overwritten {
            change.state = ChangeState::Deployed;
        } else if has_arrived {
            change.state = ChangeState::Replaced;
        }
        later.push(change.commit.clone());
    }
    // Without a revision, a merge is known to be deployed once all that it merges is.
    if !record.can_confirm_commits() {
        let arrived =
            log.iter_mut().rev().take_while(|change| !change.is_undeployed() || change.state == ChangeState::Merged);
        for merge in arrived.filter(|change| change.state == ChangeState::Merged) {
            merge.state = ChangeState::Deployed;
        }
    }
}
